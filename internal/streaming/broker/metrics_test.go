package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/metric"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
)

// TestMetrics compares a few metrics with the requests of clients.
func TestMetrics(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, nil)
	c.createTopic("songs", 1, 3, nil)
	client := c.client(kgo.ConsumeTopics("songs"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 10 {
		must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "songs", Value: []byte("la la la")}).FirstErr())
	}
	for read := 0; read < 10; {
		read += client.PollFetches(t.Context()).NumRecords()
	}
	sums := map[string]float64{}
	for _, b := range c.brokers {
		for _, m := range b.Metrics() {
			if len(m.Labels) == 0 && m.Kind != metric.Summary {
				sums[m.Name] += m.Value
			}
		}
		if ready, reason := b.Ready(); !ready {
			t.Errorf("broker %d is not ready: %s", b.ID(), reason)
		}
	}
	for name, want := range map[string]float64{
		"kafka_controller_kafkacontroller_activecontrollercount":      1,
		"kafka_controller_kafkacontroller_offlinepartitionscount":     0,
		"kafka_server_brokertopicmetrics_messagesin_total":            10,
		"kafka_server_brokertopicmetrics_failedproducerequests_total": 0,
		"kafka_server_replicamanager_underreplicatedpartitions":       0,
		"kafka_server_replicamanager_partitioncount":                  3,
		"kafka_server_replicamanager_leadercount":                     1,
	} {
		if got, found := sums[name]; !found || got != want {
			t.Errorf("%s is %v, want %v (known: %v)", name, got, want, found)
		}
	}
	if in, out := sums["kafka_server_brokertopicmetrics_bytesin_total"], sums["kafka_server_brokertopicmetrics_bytesout_total"]; in != out || in == 0 {
		t.Errorf("%v bytes in, %v out", in, out)
	}
}

// TestMetricsOfAFailure kills a leader that is not the controller, and reads the controller's metrics.
func TestMetricsOfAFailure(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, nil)
	controller := int(c.brokers[1].metadata.Image().ControllerID())
	c.createTopic("songs", 3, 3, map[string]*string{"flush.messages": kadm.StringPtr("1")})
	victim := 1 + controller%3
	c.crash(victim)
	c.await("other leaders", func(image *metadata.Image) bool {
		return !image.Alive(cluster.BrokerID(victim)) && image.AllLed("songs")
	})
	must.NoError(t, c.client().ProduceSync(t.Context(), &kgo.Record{Topic: "songs", Value: []byte("la")}).FirstErr())
	c.brokers[controller].controller.AwaitAnswers(t.Context()) // and the election is recorded

	var out strings.Builder
	for _, b := range c.brokers {
		must.NoError(t, metric.WritePrometheus(&out, b.Metrics(), nil))
	}
	for _, want := range []string{
		`understudy_failure_detection_ms_count{cause="died"} 1`,
		`understudy_leaderless_ms_count{cause="died"} 1`,
		`understudy_elections_total{cause="died"} 1`,
		`understudy_isr_shrinks_total{cause="died"} 3`,
	} {
		if !strings.Contains(out.String(), want+"\n") {
			t.Errorf("no broker has the metric %s", want)
		}
	}
	if strings.Contains(out.String(), "kafka_log_logflushstats_logflushrateandtimems_count 0\n") {
		t.Error("a broker has acknowledged a durable record without an fsync")
	}
	if t.Failed() {
		t.Log(out.String())
	}
}

func TestMetricsNameTheSickBrokers(t *testing.T) {
	now := time.Unix(100, 0)
	sick := journal.Sickness{{Broker: 2, Symptom: journal.SlowDisk}, {Broker: 5, Symptom: journal.LateProbes, Until: now.Add(40 * time.Second)}}
	var out strings.Builder
	must.NoError(t, metric.WritePrometheus(&out, sickMetrics(sick, now), nil))
	got := slices.DeleteFunc(slices.Collect(strings.Lines(out.String())), func(line string) bool { return line[0] == '#' })
	slices.Sort(got)
	if want := `understudy_broker_sick{sick_broker="2",symptom="slow-disk"} 1
understudy_broker_sick{sick_broker="5",symptom="late-probes"} 1
understudy_sick_broker_return_seconds{sick_broker="5"} 40
understudy_sick_brokers 2
`; strings.Join(got, "") != want {
		t.Error(out.String())
	}
}
