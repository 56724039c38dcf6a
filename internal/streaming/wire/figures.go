package wire

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/metric"
)

// figures count the requests of one API, and how long they took.
type figures struct {
	requests []atomic.Int64 // by version

	mu sync.Mutex
	// The phases of a request are in this order. Together they are the total.
	local         metric.Distribution // until the handler returned
	remote        metric.Distribution // waiting for followers, records or another broker
	responseQueue metric.Distribution // waiting for the responses to earlier requests of the connection
	responseSend  metric.Distribution
	total         metric.Distribution
	variants      map[string]*metric.Distribution // the total under a second name; see CountAs
	throttle      metric.Distribution             // the pauses of clients that exceeded a quota
}

func newFigures(maxVersion int16) *figures {
	return &figures{requests: make([]atomic.Int64, maxVersion+1), variants: map[string]*metric.Distribution{}}
}

// CountAs also counts the request under a second name: Kafka distinguishes the fetches of consumers
// from those of followers. The handler calls it before the request can be answered.
func (r *Request) CountAs(name string) { r.timing.variant = name }

// timing measures one request. Its durations are counted from began.
type timing struct {
	variant  string   // see CountAs
	api      *handler // nil if the request is not measured
	began    time.Time
	handled  atomic.Int64 // when the handler returned; 0 before that
	answered time.Duration
}

func (t *timing) begin(api *handler, version int16) {
	t.api, t.began = api, time.Now()
	api.requests[version].Add(1)
}

func (t *timing) returned() { t.handled.Store(int64(time.Since(t.began))) }

func (t *timing) throttled(pause time.Duration) {
	if t.api != nil {
		t.api.mu.Lock()
		defer t.api.mu.Unlock()
		t.api.throttle.Add(1, pause)
	}
}

// HandlerTime returns how long the request's handler ran, or has been running.
func (r *Request) HandlerTime() time.Duration {
	if handled := r.timing.handled.Load(); handled > 0 || r.timing.api == nil {
		return time.Duration(handled)
	}
	return time.Since(r.timing.began)
}

// sent counts a request whose response was written between two moments.
func (t *timing) sent(from, total time.Duration) {
	if t.api == nil {
		return
	}
	local := t.answered
	if handled := time.Duration(t.handled.Load()); handled > 0 {
		local = min(local, handled) // a handler may answer before it returns
	}
	f, now := t.api.figures, metric.MinuteOf(t.began.Add(total))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.local.AddIn(now, 1, local)
	f.remote.AddIn(now, 1, t.answered-local)
	f.responseQueue.AddIn(now, 1, from-t.answered)
	f.responseSend.AddIn(now, 1, total-from)
	f.total.AddIn(now, 1, total)
	if t.variant != "" {
		if f.variants[t.variant] == nil {
			f.variants[t.variant] = new(metric.Distribution)
		}
		f.variants[t.variant].AddIn(now, 1, total)
	}
}

func (f *figures) handlerTime() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.local.Sum
}

// metrics returns the metrics of an API with the names that the JMX exporter gives to Kafka's.
// There is no requestqueuetimems: the goroutine that reads a request also handles it.
func (f *figures) metrics(api string) (list []metric.Metric) {
	f.mu.Lock()
	defer f.mu.Unlock()
	times := func(part, request string, times metric.Distribution) {
		if times.Count > 0 {
			list = append(list, metric.Metric{
				Name: "kafka_network_requestmetrics_" + part, Kind: metric.Summary, Times: &times, Labels: []metric.Label{{Name: "request", Value: request}},
			})
		}
	}
	times("totaltimems", api, f.total)
	times("localtimems", api, f.local)
	times("remotetimems", api, f.remote)
	times("responsequeuetimems", api, f.responseQueue)
	times("responsesendtimems", api, f.responseSend)
	times("throttletimems", api, f.throttle)
	for variant, total := range f.variants {
		times("totaltimems", variant, *total)
	}
	for version := range f.requests {
		if count := f.requests[version].Load(); count > 0 {
			labels := []metric.Label{{Name: "request", Value: api}, {Name: "version", Value: strconv.Itoa(version)}}
			list = append(list, metric.Metric{Name: "kafka_network_requestmetrics_requests_total", Kind: metric.Counter, Value: float64(count), Labels: labels})
		}
	}
	return list
}

// Metrics returns the server's metrics, with the names that the JMX exporter gives to Kafka's.
func (s *Server) Metrics() []metric.Metric {
	var list []metric.Metric
	for _, api := range s.APIs() {
		list = append(list, s.apis[api.Key].metrics(kmsg.NameForKey(api.Key))...)
	}
	return slices.Concat(list, s.loadMetrics())
}
