package replication

import (
	"fmt"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

// Broker 2 has the offsets up to 5 and is away, while broker 1 leads, with or without the last four of them, and
// deletes records. When broker 2 returns, it keeps aside exactly those that the leader has never had.
func TestLateReplicaBelowTheLeadersStart(t *testing.T) {
	const shared, late, end = 2, 6, 10
	for _, lost := range []bool{true, false} {
		for _, start := range []cluster.Offset{shared, 4, late, 8, end} {
			for _, leader := range []string{"running", "restarted", "a new replica"} {
				t.Run(fmt.Sprintf("lost %v, start %d, leader %s", lost, start, leader), func(t *testing.T) {
					t.Parallel()
					c := newTestCluster(t, 3, nil)
					fillUpTo := func(id cluster.BrokerID, end cluster.Offset) {
						for c.describe(id, t0).LogEnd < end {
							c.mustProduce(id, t0, "x")
						}
					}
					c.elect(t0, 2, ids(2, 1))
					fillUpTo(2, shared)
					if lost {
						c.kill(1)
						c.publish()
						c.elect(t0, 2, ids(2))
					}
					fillUpTo(2, late)
					c.stopCleanly(2)
					if lost {
						c.restart(1)
					}
					c.publish()
					c.elect(t0, 1, ids(1))
					fillUpTo(1, end-1)
					c.elect(t0, 1, ids(1))
					fillUpTo(1, end)
					must.NoError(t, c.brokers[1].logs.Get(t0).AdvanceStart(start))
					next := cluster.BrokerID(1)
					switch leader {
					case "restarted":
						c.stopCleanly(1)
						c.restart(1)
					case "a new replica":
						c.mu.Lock()
						c.replicas[t0] = ids(2, 1, 3)
						c.mu.Unlock()
						c.elect(t0, 1, ids(1))
						c.eventually("the new replica is in sync", func() bool { return len(c.describe(1, t0).ISR) == 2 })
						c.kill(1)
						next = 3
					}
					c.restart(2)
					c.publish()
					c.elect(t0, next, ids(next))
					c.eventually("the late replica is in sync", func() bool { return len(c.describe(next, t0).ISR) == 2 })
					got := c.brokers[2].logs.Get(t0).Truncations()
					kept := len(got) == 1 && got[0].From == shared && got[0].Committed == late && got[0].End == late && got[0].Path != ""
					if lost && !kept || !lost && len(got) > 0 {
						t.Errorf("truncations: %+v", got)
					}
				})
			}
		}
	}
}
