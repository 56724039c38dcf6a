package replication

import (
	"errors"
	"testing"
	"time"

	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

func TestOnlyTheCopyWritesWhileClosed(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, ids(1))
	m := c.brokers[1].manager
	copyIn := func(epoch cluster.LeaderEpoch) error {
		done := make(chan AppendResult, 1)
		m.Append(AppendRequest{
			Parts: []AppendPart{{TP: t0, Records: batchOf("a"), InEpoch: epoch}}, Acks: AcksAll, Timeout: time.Minute, Origin: commitlog.Standby,
		}, func(results []AppendResult) { done <- results[0] })
		return c.await(done).Err
	}
	if copyIn(0) == nil {
		t.Error("the copy writes to an active cluster")
	}
	m.SetClosed(true)
	if err := c.await(c.produce(1, t0, AcksLeader, "b")).Err; !errors.Is(err, admission.ErrClosed) {
		t.Errorf("a producer gets %v", err)
	}
	if other, own := copyIn(1), copyIn(0); other == nil || own != nil {
		t.Errorf("the copy gets %v in another epoch, and %v in the leader's", other, own)
	}
}

func TestAnEpochOfTheSourceEndsWhereTheCopyEnds(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	for range 4 { // one record in each of the epochs 0 to 3
		c.elect(t0, 1, ids(1))
		c.mustProduce(1, t0, "a")
	}
	for _, test := range []struct {
		asked, promotion cluster.LeaderEpoch
		end              cluster.Offset
	}{{0, 0, 1}, {0, 2, 2}, {1, 2, 2}, {2, 2, 3}, {0, 9, 4}} {
		part := EndOffsetPart{TP: t0, CurrentLeaderEpoch: cluster.NoLeaderEpoch, LeaderEpoch: test.asked, Takeover: Takeover{Promotion: test.promotion}}
		if got := c.brokers[1].manager.EndOffsetForLeaderEpoch([]EndOffsetPart{part})[0]; got != (EndOffsetResult{nil, test.asked, test.end}) {
			t.Errorf("%+v: %+v", test, got)
		}
	}
}
