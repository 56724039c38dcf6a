package replication

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

// keyedCluster has two replicas with a segment for each row. A row is its own key and value; "-x" is the tombstone of x.
func keyedCluster(t *testing.T, compact bool, rows string) *testCluster {
	t.Helper()
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, func(config *Config) { config.RepairWait = time.Nanosecond })
	c.topic.SegmentBytes, c.topic.Compact, c.topic.Delete, c.topic.Compaction.DeleteRetentionMs = 100, compact, !compact, 0
	c.topic.Compaction.MinDirtyRatio = 0
	c.elect(t0, 1, ids(1, 2))
	c.writeRows(rows)
	return c
}

func (c *testCluster) writeRows(rows string) {
	c.t.Helper()
	for row := range strings.FieldsSeq(rows) {
		builder, value := record.NewBuilder(record.DefaultOptions()), []byte(row)
		key, deletes := strings.CutPrefix(row, "-")
		if deletes {
			value = nil
		}
		builder.Append(time.Now().UnixMilli(), []byte(key), value)
		batch, err := builder.Build()
		must.NoError(c.t, err)
		done := make(chan AppendResult, 1)
		request := AppendRequest{Parts: []AppendPart{{TP: t0, Records: batch}}, Acks: AcksAll, Timeout: time.Minute, Origin: commitlog.Client}
		c.brokers[1].manager.Append(request, func(results []AppendResult) { done <- results[0] })
		must.NoError(c.t, c.await(done).Err)
	}
	c.eventually("the follower knows what is committed", func() bool { return c.describe(2, t0).HighWatermark == c.describe(1, t0).LogEnd })
}

// stopAndLose deletes the segment that holds an offset.
func (c *testCluster) stopAndLose(id cluster.BrokerID, offset int) {
	c.t.Helper()
	c.stopCleanly(id)
	for os.Remove(filepath.Join(c.brokers[id].dir, "t-0", fmt.Sprintf("%020d.log", offset))) != nil {
		if offset--; offset < 0 {
			c.t.Fatal("no such segment")
		}
	}
}

// expectRepaired compares a replica's values. A tombstone's is empty.
func (c *testCluster) expectRepaired(id cluster.BrokerID, want ...string) {
	c.t.Helper()
	c.eventually("the damage has ended", func() bool { return len(c.brokers[id].logs.Damaged()) == 0 })
	if got := strings.Join(c.values(id, t0), ","); !slices.Contains(want, got) {
		c.t.Errorf("broker %d has %s, not %s", id, got, want)
	}
}

func TestAFollowerKeepsWhatItsLeaderHasGivenUp(t *testing.T) {
	for _, compact := range []bool{false, true} {
		for lost, left := range map[int]string{0: "b,c,d,e,f", 1: "a,c,d,e,f", 4: "a,b,c,d,f"} {
			t.Run(fmt.Sprint(compact, lost), func(t *testing.T) {
				c := keyedCluster(t, compact, "a b c d e f")
				c.stopAndLose(2, 2)
				c.stopAndLose(1, lost)
				c.restart(1)
				c.elect(t0, 1, ids(1))
				c.expectRepaired(1, left)
				c.kill(1)
				c.restart(1)
				c.restart(2)
				c.elect(t0, 1, ids(1, 2))
				c.expectRepaired(2, "a,b,c,d,e,f")
			})
		}
	}
}

// Both replicas have a hole, and only one has removed x and its tombstone.
func TestALogFromPiecesBringsNoDeletedKeyBack(t *testing.T) {
	const value, tombstone, other = 1, 4, 6
	for name, test := range map[string]struct {
		cleaner cluster.BrokerID
		lacks   [2]int
	}{
		"the leader lacks the tombstone":     {2, [2]int{tombstone, other}},
		"the follower lacks the tombstone":   {1, [2]int{other, tombstone}},
		"the leader would fetch the value":   {1, [2]int{value, other}},
		"the follower would fetch the value": {2, [2]int{other, value}},
	} {
		t.Run(name, func(t *testing.T) {
			c := keyedCluster(t, true, "a x b c -x d e")
			logs := c.brokers[test.cleaner].logs
			for _, row := range []string{"f", "g"} { // the second cleaning drops the tombstone
				must.NoError(t, logs.Get(t0).Flush())
				logs.Compact()
				c.writeRows(row)
			}
			c.expectRepaired(test.cleaner, "a,b,c,d,e,f,g")
			c.stopAndLose(2, test.lacks[1])
			c.stopAndLose(1, test.lacks[0])
			c.restart(1)
			c.restart(2)
			c.elect(t0, 1, ids(1, 2))
			for _, id := range ids(1, 2) {
				c.expectRepaired(id, "a,b,c,d,e,f,g", "a,x,b,c,,d,e,f,g")
			}
		})
	}
}

// A broker finds a file empty that was deleted while it had it closed.
func TestSegmentsVanishUnderRunningBrokers(t *testing.T) {
	for _, compact := range []bool{false, true} {
		t.Run(fmt.Sprint(compact), func(t *testing.T) {
			c := keyedCluster(t, compact, "a b c d e f")
			for id, pattern := range map[cluster.BrokerID]string{1: "*0[013].*", 2: "*0[34].*"} {
				must.NoError(t, c.brokers[id].logs.Get(t0).Flush())
				paths, err := filepath.Glob(filepath.Join(c.brokers[id].dir, "t-0", pattern))
				must.NoError(t, err)
				for _, path := range paths {
					must.NoError(t, os.Truncate(path, 0))
				}
			}
			for _, id := range ids(1, 2) {
				for offset := range cluster.Offset(6) {
					c.eventually("a consumer is served", func() bool {
						result := c.fetchOnce(id, offset)
						if result.Slice == nil {
							return false
						}
						defer result.Slice.Close()
						_, err := result.Slice.ReadAll()
						return err == nil
					})
				}
				c.expectRepaired(id, "a,b,c,e,f")
			}
		})
	}
}

func TestConsumersPassASegmentThatIsCutWithinABatchEverywhere(t *testing.T) {
	c := keyedCluster(t, false, "a b c")
	for _, id := range ids(1, 2) {
		c.stopCleanly(id)
		must.NoError(t, os.Truncate(filepath.Join(c.brokers[id].dir, "t-0", fmt.Sprintf("%020d.log", 1)), record.HeaderSize+1))
		c.restart(id)
	}
	c.elect(t0, 1, ids(1, 2))
	c.expectRepaired(1, "a,c")
	c.expectRepaired(2, "a,c")
}
