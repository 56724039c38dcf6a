package replication

import (
	"path/filepath"
	"testing"

	"understudy/internal/streaming/cluster"
)

func TestAMoveContinuesOnlyItsOwnCopy(t *testing.T) {
	for name, test := range map[string]struct {
		joining, cancelled, restarted, onlyCopy, compacted, wantAside bool
	}{
		"a replica that has missed its removal":  {wantAside: true},
		"a kept folder":                          {restarted: true, cancelled: true, wantAside: true},
		"a compacted one, just after the start":  {restarted: true, compacted: true, wantAside: true},
		"a copy that may have missed tombstones": {joining: true, restarted: true, compacted: true, wantAside: true},
		"the copy of an earlier version":         {restarted: true},
		"the only copy":                          {restarted: true, onlyCopy: true, wantAside: true},
		"the copy of a cancelled move":           {joining: true, restarted: true, cancelled: true, wantAside: true},
		"its own copy":                           {joining: true},
		"its own copy after a restart":           {joining: true, restarted: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t, 2, nil)
			c.elect(t0, 1, ids(1, 2))
			c.mustProduce(1, t0, "old")
			c.kill(2)
			move := func(epoch int32, isr ...int32) {
				request := c.leaderAndISR(c.brokers[1].epoch, t0)
				state := &request.TopicStates[0].PartitionStates[0]
				state.Leader, state.LeaderEpoch, state.ISR, state.AddingReplicas = 2, epoch, isr, []int32{1}
				if code := c.brokers[1].manager.LeaderAndISR(request).Topics[0].Partitions[0].ErrorCode; code != 0 {
					t.Fatalf("error %d", code)
				}
			}
			if test.joining {
				move(5, 2, 1)
			}
			if test.restarted {
				c.stopCleanly(1)
				c.topic.Compact, c.topic.Compaction.DeleteRetentionMs = test.compacted, 0
				c.restart(1)
			}
			b := c.brokers[1]
			if test.cancelled {
				b.manager.ResignLeftover(t0, 6)
			}
			b.logs.Get(t0).SetOnlyCopy(test.onlyCopy)
			move(7, 2)

			pattern, wantEnd := "*-stray/*.log", cluster.Offset(1)
			if test.onlyCopy {
				pattern = "*-stray/*/*.log"
			}
			if test.wantAside {
				wantEnd = 0
			}
			kept, _ := filepath.Glob(filepath.Join(b.dir, pattern))
			end, reported := b.logs.Get(t0).EndOffset(), b.logs.Strays(b.dir)
			if end != wantEnd || (len(kept) == 1) != test.wantAside || (len(reported) == 1) != test.onlyCopy {
				t.Errorf("the replica ends at %d; kept: %v; reported: %v", end, kept, reported)
			}
		})
	}
}
