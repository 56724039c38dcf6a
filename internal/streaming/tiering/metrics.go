package tiering

import (
	"maps"
	"slices"
	"sync"

	"understudy/internal/platform/metric"
	"understudy/internal/streaming/metadata"
)

const metricPrefix = "kafka_server_brokertopicmetrics_"

// The kinds of calls to the store, as Kafka's metrics name them.
const (
	copyCalls   = "remotecopy"
	fetchCalls  = "remotefetch"
	deleteCalls = "remotedelete"
	buildCalls  = "buildremotelogauxstate"
)

var (
	counterNames = []string{
		copyCalls + "requests", copyCalls + "errors", copyCalls + "bytes", fetchCalls + "requests", fetchCalls + "errors", fetchCalls + "bytes",
		deleteCalls + "requests", deleteCalls + "errors", buildCalls + "requests", buildCalls + "errors",
	}
	gaugeNames = []string{
		"remotelogsizebytes", "remotelogmetadatacount", "remotecopylagbytes", "remotecopylagsegments", "remotedeletelagbytes", "remotedeletelagsegments",
	}
)

// series is a metric of a topic, or with "" of all topics.
type series struct{ topic, name string }

// counts has the calls to the store.
type counts struct {
	sync.Mutex
	values map[series]int64
}

func (c *counts) add(topic, kind string, bytes int64, err error) {
	c.Lock()
	defer c.Unlock()
	for _, topic := range []string{"", topic} {
		if c.values[series{topic, kind + "requests"}]++; err != nil {
			c.values[series{topic, kind + "errors"}]++
		} else {
			c.values[series{topic, kind + "bytes"}] += bytes
		}
	}
}

// forgetDeleted keeps the counts small on a broker whose metrics are never read.
func (c *counts) forgetDeleted(image *metadata.Image) {
	c.Lock()
	defer c.Unlock()
	maps.DeleteFunc(c.values, func(s series, _ int64) bool { return s.topic != "" && image.Complete() && image.Topic(s.topic) == nil })
}

// Metrics returns those of tiered storage. As in Kafka, only leaders report sizes.
func (t *Tier) Metrics() (list []metric.Metric) {
	if t == nil {
		return nil
	}
	topics, gauges, failing := map[string]bool{"": true}, map[series]int64{}, t.failingDeletions()
	for _, log := range t.Logs.All() {
		status, topic := t.Status(log), log.TopicPartition().Topic
		if status == nil {
			continue
		}
		r := status.Remote
		if topics[topic] = true; len(status.Failures) > 0 || r == nil || r.Gap != nil {
			failing++
		}
		if r == nil || !status.Leads {
			continue
		}
		for i, value := range []int64{r.Bytes, int64(r.Segments), r.CopyLagBytes, int64(r.CopyLagSegments), r.DeleteLagBytes, int64(r.DeleteLagSegments)} {
			gauges[series{topic, gaugeNames[i]}] += value
			gauges[series{"", gaugeNames[i]}] += value
		}
	}
	bytes, waiting := t.reader.Used()
	t.counts.Lock()
	defer t.counts.Unlock()
	maps.DeleteFunc(t.counts.values, func(s series, _ int64) bool { return !topics[s.topic] })
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		var labels []metric.Label
		if topic != "" {
			labels = []metric.Label{{Name: "topic", Value: topic}}
		}
		for _, name := range counterNames {
			value := float64(t.counts.values[series{topic, name}])
			list = append(list, metric.Metric{Name: metricPrefix + name + "_total", Kind: metric.Counter, Value: value, Labels: labels})
		}
		for _, name := range gaugeNames {
			list = append(list, metric.Metric{Name: metricPrefix + name, Value: float64(gauges[series{topic, name}]), Labels: labels})
		}
	}
	return append(list,
		metric.Metric{Name: "understudy_remote_failing_replicas", Value: float64(failing)},
		metric.Metric{Name: "understudy_remote_read_memory_bytes", Value: float64(bytes)},
		metric.Metric{Name: "understudy_remote_reads_waiting", Value: float64(waiting)})
}
