package web

import (
	"fmt"
	"io"
	"net/http"

	"understudy/internal/platform/metric"
	"understudy/internal/platform/release"
)

// Monitored is a server whose metrics and readiness can be read over HTTP.
type Monitored interface {
	Metrics() []metric.Metric
	// Ready reports whether clients should use the server, and whether the next server may be
	// restarted.
	Ready() (ready bool, reason string)
}

// Monitoring returns the routes for Prometheus and orchestrators. They cover a broker, a
// member of an ensemble, or both in one process. A server that the process does not have is nil.
func Monitoring(kafka, zookeeper Monitored) map[string]http.Handler {
	servers := []struct {
		set       string
		server    Monitored
		quantiles []string
	}{{"kafka", kafka, metric.KafkaQuantiles}, {"zookeeper", zookeeper, metric.ZooKeeperQuantiles}}
	details := map[string]func(Monitored) []metric.Metric{"": Monitored.Metrics, "full": Monitored.Metrics, "low": briefMetrics}
	return map[string]http.Handler{
		// Dashboards expect brokers and members as different jobs: ?set= selects one.
		"GET /metrics": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			read, known := details[r.URL.Query().Get("detail")]
			if !known {
				http.Error(w, "detail must be full or low", http.StatusBadRequest)
				return
			}
			w.Header().Set("Content-Type", metric.ContentType)
			wanted := r.URL.Query().Get("set")
			for _, s := range servers {
				if s.server != nil && (wanted == "" || wanted == s.set) {
					_ = metric.WritePrometheus(w, read(s.server), s.quantiles) // the reader may be gone
				}
			}
			build := metric.Metric{Name: "understudy_build_info", Value: 1, Labels: []metric.Label{{Name: "version", Value: release.Version}}}
			_ = metric.WritePrometheus(w, append(metric.Process(), build), nil)
		}),
		// This check never fails: a restart helps only if the process does not answer at all.
		"GET /health/live": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "alive\n")
		}),
		"GET /health/serving": health("serving", serving, kafka, zookeeper),
		"GET /health/ready":   health("ready", Monitored.Ready, kafka, zookeeper),
	}
}

// briefMetrics leaves out the series for each group and partition. Only brokers have those.
func briefMetrics(server Monitored) []metric.Metric {
	if broker, is := server.(interface{ BriefMetrics() []metric.Metric }); is {
		return broker.BriefMetrics()
	}
	return server.Metrics()
}

// serving reports whether a server takes clients. Only brokers do that without being ready.
func serving(server Monitored) (ok bool, reason string) {
	if broker, is := server.(interface{ Serving() (bool, string) }); is {
		return broker.Serving()
	}
	return server.Ready()
}

// health answers with the name of a state if all servers are in it.
func health(state string, check func(Monitored) (bool, string), servers ...Monitored) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for _, server := range servers {
			if server == nil {
				continue
			}
			if ok, reason := check(server); !ok {
				http.Error(w, "not "+state+": "+reason, http.StatusServiceUnavailable)
				return
			}
		}
		_, _ = fmt.Fprintln(w, state)
	}
}
