package api

import (
	"sync"
	"sync/atomic"

	"understudy/internal/platform/metric"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/replication"
)

// Traffic counts the requests and records of producers and consumers, and the bytes that followers
// fetch.
type Traffic struct {
	all    topicTraffic
	topics sync.Map // by name: *topicTraffic

	replicationOut atomic.Int64 // bytes that followers fetched here
}

// topicTraffic has the counters of one topic, or of all topics together.
type topicTraffic struct {
	messagesIn, bytesIn, bytesOut      atomic.Int64
	produces, failedProduces, rejected atomic.Int64
	fetches, failedFetches             atomic.Int64
}

// each calls add for the counters of a topic, and for those of all topics together.
func (t *Traffic) each(topic string, add func(*topicTraffic)) {
	of, found := t.topics.Load(topic)
	if !found {
		of, _ = t.topics.LoadOrStore(topic, new(topicTraffic))
	}
	add(of.(*topicTraffic))
	add(&t.all)
}

// produced counts an append to a partition.
func (t *Traffic) produced(tp cluster.TopicPartition, bytes int, result *replication.AppendResult) {
	t.each(tp.Topic, func(of *topicTraffic) {
		of.produces.Add(1)
		if result.Err != nil {
			of.failedProduces.Add(1)
			of.rejected.Add(int64(bytes))
			return
		}
		of.bytesIn.Add(int64(bytes))
		of.messagesIn.Add(int64(result.Info.Last - result.Info.First + 1))
	})
}

// fetched counts one partition of a Fetch response.
func (t *Traffic) fetched(topic string, follower bool, result *replication.FetchResult) {
	bytes := 0
	if result.Slice != nil {
		bytes = result.Slice.Size()
	}
	if follower {
		t.replicationOut.Add(int64(bytes))
		return
	}
	t.each(topic, func(of *topicTraffic) {
		of.fetches.Add(1)
		if result.Err != nil {
			of.failedFetches.Add(1)
		}
		of.bytesOut.Add(int64(bytes))
	})
}

// forget drops the counters of topics that no longer exist.
func (t *Traffic) forget(exists func(topic string) bool) {
	t.topics.Range(func(topic, _ any) bool {
		if !exists(topic.(string)) {
			t.topics.Delete(topic)
		}
		return true
	})
}

// metrics returns each metric for all topics together, and for each topic.
func (t *Traffic) metrics() []metric.Metric {
	list := t.all.metrics(nil)
	t.topics.Range(func(topic, of any) bool {
		list = append(list, of.(*topicTraffic).metrics([]metric.Label{{Name: "topic", Value: topic.(string)}})...)
		return true
	})
	return append(list, counter("replicationbytesout", &t.replicationOut, nil))
}

func (t *topicTraffic) metrics(labels []metric.Label) []metric.Metric {
	var list []metric.Metric
	for name, value := range map[string]*atomic.Int64{
		"messagesin": &t.messagesIn, "bytesin": &t.bytesIn, "bytesout": &t.bytesOut, "bytesrejected": &t.rejected,
		"totalproducerequests": &t.produces, "failedproducerequests": &t.failedProduces,
		"totalfetchrequests": &t.fetches, "failedfetchrequests": &t.failedFetches,
	} {
		list = append(list, counter(name, value, labels))
	}
	return list
}

func counter(name string, value *atomic.Int64, labels []metric.Label) metric.Metric {
	return metric.Metric{Name: "kafka_server_brokertopicmetrics_" + name + "_total", Kind: metric.Counter, Value: float64(value.Load()), Labels: labels}
}

// Metrics returns the traffic of the topics that exist.
func (h *Handlers) Metrics() []metric.Metric {
	image := h.metadata.Image()
	h.traffic.forget(func(topic string) bool { return image.Topic(topic) != nil })
	return h.traffic.metrics()
}

// Totals returns the bytes of records that producers have written here, and that consumers and followers have fetched.
func (t *Traffic) Totals() (produced, fetched int64) {
	return t.all.bytesIn.Load(), t.all.bytesOut.Load() + t.replicationOut.Load()
}
