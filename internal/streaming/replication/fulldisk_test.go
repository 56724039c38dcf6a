package replication

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

func TestLeaderRefusesProducersIfMostReplicasAreFull(t *testing.T) {
	longtest.Slow(t)
	for name, test := range map[string]struct {
		full, isr []cluster.BrokerID
		origin    commitlog.Origin
		want      error
	}{
		"both followers":            {ids(2, 3), ids(1, 2, 3), commitlog.Client, kerr.NotEnoughReplicas},
		"one of them is in sync":    {ids(2, 3), ids(1, 2), commitlog.Client, kerr.NotEnoughReplicas},
		"neither is in sync":        {ids(2, 3), ids(1), commitlog.Client, nil},
		"one follower":              {ids(2), ids(1, 2, 3), commitlog.Client, nil},
		"the leader has room again": {ids(1, 2), ids(1, 2, 3), commitlog.Client, nil},
		"commits and markers":       {ids(2, 3), ids(1, 2, 3), commitlog.Coordinator, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t, 3, nil)
			c.elect(t0, 1, ids(1, 2, 3), 1)
			c.elect(t0, 1, test.isr, test.isr...)
			m := c.brokers[1].manager
			m.SetFullReplicas(func(id cluster.BrokerID, _ cluster.TopicPartition) bool { return slices.Contains(test.full, id) })
			done := make(chan AppendResult, 1)
			request := AppendRequest{Parts: []AppendPart{{TP: t0, Records: batchOf("a")}}, Acks: AcksAll, Timeout: time.Minute, Origin: test.origin}
			m.Append(request, func(results []AppendResult) { done <- results[0] })
			err := c.await(done).Err
			if stored := m.partitions.get(t0).log.EndOffset() > 0; !errors.Is(err, test.want) || stored != (err == nil) {
				t.Errorf("%v instead of %v; stored: %t", err, test.want, stored)
			}
			m.SetFullReplicas(nil)
			c.mustProduce(1, t0, "b")
		})
	}
}
