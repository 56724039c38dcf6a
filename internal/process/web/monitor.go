package web

import (
	"fmt"
	"io"
	"net/http"

	"understudy/internal/platform/metric"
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
	return map[string]http.Handler{
		// Dashboards expect brokers and members as different jobs: ?set= selects one.
		"GET /metrics": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", metric.ContentType)
			wanted := r.URL.Query().Get("set")
			for _, s := range servers {
				if s.server != nil && (wanted == "" || wanted == s.set) {
					_ = metric.WritePrometheus(w, s.server.Metrics(), s.quantiles) // the reader may be gone
				}
			}
			_ = metric.WritePrometheus(w, metric.Process(), nil)
		}),
		// This check never fails: a restart helps only if the process does not answer at all.
		"GET /health/live": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "alive\n")
		}),
		"GET /health/ready": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			for _, s := range servers {
				if s.server == nil {
					continue
				}
				if ready, reason := s.server.Ready(); !ready {
					http.Error(w, "not ready: "+reason, http.StatusServiceUnavailable)
					return
				}
			}
			_, _ = fmt.Fprintln(w, "ready")
		}),
	}
}
