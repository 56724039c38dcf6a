package cruisecontrol

import (
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"understudy/internal/platform/metric"
)

func TestEncoding(t *testing.T) {
	for want, s := range map[string]sample{
		"000005" + "00000000000003e8" + "00000007" + "3fe0000000000000":                             {kind: processorShare, value: 0.5},
		"010002" + "00000000000003e8" + "00000007" + "0000000161" + "4000000000000000":              {kind: 2, topic: "a", value: 2},
		"020004" + "00000000000003e8" + "00000007" + "0000000161" + "00000003" + "4000000000000000": {partitionSize, "a", 3, 2},
	} {
		if got := hex.EncodeToString(s.encode(1000, 7)); got != want {
			t.Errorf("%+v: %s, want %s", s, got, want)
		}
	}
}

func TestSamplesDescribeOneInterval(t *testing.T) {
	var times metric.Distribution
	read := func(second int64, took time.Duration) reading {
		times.Add(20, took)
		copied, topic := times, metric.Label{Name: "topic", Value: "a.b"}
		return newReading(time.Unix(second, 0), []metric.Metric{
			{Name: "kafka_server_brokertopicmetrics_bytesin_total", Value: float64(100 * second), Labels: []metric.Label{topic}},
			{Name: "kafka_server_brokertopicmetrics_bytesin_total", Value: float64(300 * second)},
			{Name: "kafka_log_log_size", Value: float64(second), Labels: []metric.Label{topic, {Name: "partition", Value: "3"}}},
			{Name: "process_cpu_seconds_total", Value: float64(second)},
			{Name: "kafka_network_requestmetrics_totaltimems", Times: &copied, Labels: []metric.Label{{Name: "request", Value: "FetchConsumer"}}},
		})
	}
	got := map[string]float64{}
	for _, s := range samples(read(50, time.Minute), read(60, time.Microsecond), 4) {
		got[fmt.Sprint(s.kind, " ", s.topic, " ", s.partition)] = s.value
	}
	for of, want := range map[string]float64{
		"2 a_b 0": 100, "0  0": 300, "4 a_b 3": 60, "5  0": 0.25, "6  0": 0, "17  0": 2, "30  0": 0.001, "31  0": 0.001, "52  0": 0.001, "28  0": 0,
	} {
		if value, found := got[of]; !found || fmt.Sprintf("%.6f", value) != fmt.Sprintf("%.6f", want) {
			t.Errorf("%s: %v, %t; want %v", of, value, found, want)
		}
	}
}
