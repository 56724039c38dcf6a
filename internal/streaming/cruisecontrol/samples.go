package cruisecontrol

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"
	"time"

	"understudy/internal/platform/metric"
)

// sample is one value, of the broker, of a topic or of a partition.
type sample struct {
	kind      byte   // Cruise Control's RawMetricType
	topic     string // "": of the broker
	partition int32  // of the kind partitionSize
	value     float64
}

// The kinds that are not in the tables below.
const (
	partitionSize      = 4
	processorShare     = 5
	replicationBytesIn = 6
	flushRate          = 40
)

// rateKinds has the kinds of a counter's rate per second: for all topics, and for one.
var rateKinds = map[string][2]byte{
	"bytesin": {0, 2}, "bytesout": {1, 3}, "replicationbytesout": {7, 12},
	"totalproducerequests": {8, 13}, "totalfetchrequests": {9, 14}, "messagesin": {10, 15},
}

var gaugeKinds = map[string]byte{
	"kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent": 19,
	"kafka_network_requestchannel_requestqueuesize":                     20,
	"kafka_network_requestchannel_responsequeuesize":                    21,
}

// encode appends the value of a record, as Cruise Control's MetricSerde reads it. All numbers are big-endian.
//
//	class:1 (0 broker, 1 topic, 2 partition)  version:1 (0)  kind:1  time in ms:8  broker:4
//	[length:4  topic  [partition:4]]  value:8 (IEEE 754)
func (s *sample) encode(timeMs int64, broker int32) []byte {
	data := binary.BigEndian.AppendUint64([]byte{0, 0, s.kind}, uint64(timeMs))
	data = binary.BigEndian.AppendUint32(data, uint32(broker))
	if s.topic != "" {
		data[0] = 1
		data = append(binary.BigEndian.AppendUint32(data, uint32(len(s.topic))), s.topic...)
	}
	if s.kind == partitionSize {
		data[0] = 2
		data = binary.BigEndian.AppendUint32(data, uint32(s.partition))
	}
	return binary.BigEndian.AppendUint64(data, math.Float64bits(s.value))
}

// series identifies a metric by its name, and the labels that matter here.
type series struct{ name, topic, partition, request string }

// reading has a broker's metrics at one moment.
type reading struct {
	at      time.Time
	metrics map[series]metric.Metric
}

func newReading(at time.Time, metrics []metric.Metric) reading {
	r := reading{at, map[series]metric.Metric{}}
	for _, m := range metrics {
		labels := map[string]string{}
		for _, label := range m.Labels {
			labels[label.Name] = label.Value
		}
		r.metrics[series{m.Name, labels["topic"], labels["partition"], labels["request"]}] = m
	}
	return r
}

// samples describes the time between two readings.
func samples(before, now reading, processors int) (all []sample) {
	seconds := now.at.Sub(before.at).Seconds()
	rate := func(of series) float64 { return max(now.metrics[of].Value-before.metrics[of].Value, 0) / seconds } // a new topic begins at 0
	for of, m := range now.metrics {
		topic := strings.ReplaceAll(of.topic, ".", "_") // as in the names of Kafka's metrics
		counter := strings.TrimSuffix(strings.TrimPrefix(of.name, "kafka_server_brokertopicmetrics_"), "_total")
		switch kinds, isRate := rateKinds[counter]; {
		case isRate:
			all = append(all, sample{kind: kinds[min(len(topic), 1)], topic: topic, value: rate(of)})
		case gaugeKinds[of.name] != 0:
			all = append(all, sample{kind: gaugeKinds[of.name], value: m.Value})
		case of.name == "kafka_log_log_size":
			partition, _ := strconv.ParseInt(of.partition, 10, 32) // the broker has written it
			all = append(all, sample{partitionSize, topic, int32(partition), m.Value})
		case of.name == "process_cpu_seconds_total":
			all = append(all, sample{kind: processorShare, value: min(rate(of)/float64(processors), 1)})
		}
	}
	// Cruise Control replaces this by the sum of the topics' values. It needs it while it knows of other topics than the broker.
	all = append(all, sample{kind: replicationBytesIn})
	return append(all, timeSamples(before, now)...)
}

// timeSamples returns the rates and durations of requests and flushes. Each duration has four kinds: the longest and the
// mean, and in a later range the median and the 99.9th percentile.
func timeSamples(before, now reading) (all []sample) {
	during := func(of series) *metric.Distribution {
		var times metric.Distribution
		if last := now.metrics[of].Times; last != nil {
			times = last.Since(before.metrics[of].Times)
		}
		return &times
	}
	add := func(longest, median byte, times *metric.Distribution) {
		ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
		all = append(all, sample{kind: longest, value: ms(times.Quantile(1))},
			sample{kind: longest + 1, value: ms(times.Sum) / float64(max(times.Count, 1))},
			sample{kind: median, value: ms(times.Quantile(0.5))}, sample{kind: median + 1, value: ms(times.Quantile(0.999))})
	}
	seconds := now.at.Sub(before.at).Seconds()
	for i, request := range []struct{ name, api string }{{"Produce", "Produce"}, {"FetchConsumer", "Fetch"}, {"FetchFollower", "Fetch"}} {
		total := during(series{name: "kafka_network_requestmetrics_totaltimems", request: request.name})
		all = append(all, sample{kind: 16 + byte(i), value: float64(total.Count) / seconds})
		add(22+2*byte(i), 43+2*byte(i), &metric.Distribution{}) // the time in the queue: there is none
		add(28+2*byte(i), 49+2*byte(i), total)
		add(34+2*byte(i), 55+2*byte(i), during(series{name: "kafka_network_requestmetrics_localtimems", request: request.api}))
	}
	flushes := during(series{name: "kafka_log_logflushstats_logflushrateandtimems"})
	add(41, 61, flushes)
	return append(all, sample{kind: flushRate, value: float64(flushes.Count) / seconds})
}
