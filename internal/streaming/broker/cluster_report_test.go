package broker

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/metric"
)

// TestLagIsReportedOnce reads the lag of a group, which exactly one broker of the cluster reports.
func TestLagIsReportedOnce(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, nil)
	c.createTopic("songs", 2, 3, nil)
	client := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range 10 {
		must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "songs", Partition: 1}).FirstErr())
	}
	committed := kadm.Offsets{}
	committed.AddOffset("songs", 1, 7, -1)
	must.NoError(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "listeners", committed))
	lags := map[string][]float64{}
	for _, b := range c.brokers {
		for _, m := range b.Metrics() {
			if m.Name == "kafka_consumergroup_lag" && slices.Contains(m.Labels, metric.Label{Name: "consumergroup", Value: "listeners"}) {
				partition := m.Labels[2].Value
				lags[partition] = append(lags[partition], m.Value)
			}
		}
	}
	if !slices.Equal(lags["0"], []float64{-1}) || !slices.Equal(lags["1"], []float64{3}) {
		t.Errorf("the lags by partition are %v, want -1 for 0, without an offset, and 3 for 1", lags)
	}
}
