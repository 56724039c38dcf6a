package replication

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/metric"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

// damageSegment flips a bit at a position in the first segment of a broker's log.
func (c *testCluster) damageSegment(id cluster.BrokerID, at int64) {
	c.t.Helper()
	file, err := os.OpenFile(filepath.Join(c.brokers[id].dir, "t-0", fmt.Sprintf("%020d.log", 0)), os.O_RDWR, 0)
	must.NoError(c.t, err)
	defer func() { _ = file.Close() }()
	var b [1]byte
	if _, err := file.ReadAt(b[:], at); err != nil {
		c.t.Fatal(err)
	}
	b[0] ^= 4
	if _, err := file.WriteAt(b[:], at); err != nil {
		c.t.Fatal(err)
	}
}

// fill produces records, so that the first batches are below the recovery point.
func (c *testCluster) fill(count int) (values []string) {
	for i := range count {
		value := fmt.Sprintf("%d %s", i, strings.Repeat("x", 100))
		c.mustProduce(1, t0, value)
		values = append(values, value)
	}
	return values
}

// stopCleanly closes a broker's logs like a shutdown.
func (c *testCluster) stopCleanly(id cluster.BrokerID) {
	c.t.Helper()
	must.NoError(c.t, c.brokers[id].logs.Close(true))
	c.kill(id)
}

func (c *testCluster) fetchOnce(id cluster.BrokerID, from cluster.Offset) FetchResult {
	c.t.Helper()
	answered := make(chan FetchResult, 1)
	c.brokers[id].manager.Fetch(FetchRequest{
		Caller: Client, MaxBytes: 1 << 20,
		Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: cluster.NoLeaderEpoch, LastFetchedEpoch: cluster.NoLeaderEpoch, FetchOffset: from, MaxBytes: 1 << 20}},
	}, func(results []FetchResult) { answered <- results[0] })
	return <-answered
}

// A bit is flipped in a leader's log. Reads of the damaged batches get an error that clients retry,
// until the leader has repaired the batches from a follower.
func TestDamagedLeaderIsRepairedFromAFollower(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	values := c.fill(20)
	c.stopCleanly(1)
	c.damageSegment(1, 300)
	c.restart(1)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.eventually("the log is repaired", func() bool {
		result := c.fetchOnce(1, 0)
		if result.Slice != nil {
			_ = result.Slice.Close()
		}
		if result.Err != nil && !errors.Is(result.Err, kerr.KafkaStorageError) {
			t.Fatalf("answered %v", result.Err)
		}
		return result.Err == nil && len(c.brokers[1].logs.Damaged()) == 0 && slices.Equal(c.values(1, t0), values)
	})
	c.eventually("the damage and its repair are counted", func() bool {
		var out strings.Builder
		must.NoError(t, metric.WritePrometheus(&out, c.brokers[1].logs.Metrics(), nil))
		return strings.Contains(out.String(), `understudy_damage_found_total{kind="records"} 1`) &&
			strings.Contains(out.String(), `understudy_damage_repaired_total{kind="records"} 1`) &&
			strings.Contains(out.String(), "understudy_damage_unrepaired 0")
	})
}

// A flipped bit in a follower's log is repaired from the leader. The follower stays in sync.
func TestDamagedFollowerIsRepairedFromTheLeader(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	values := c.fill(20)
	c.stopCleanly(2)
	c.damageSegment(2, 300)
	c.restart(2)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.eventually("the follower reads its log", func() bool {
		result := c.fetchOnce(2, 0)
		if result.Slice != nil {
			_ = result.Slice.Close()
		}
		return result.Err == nil && len(c.brokers[2].logs.Damaged()) == 0
	})
	c.elect(t0, 2, []cluster.BrokerID{1, 2})
	c.eventually("the repaired log leads", func() bool { return slices.Equal(c.values(2, t0), values) })
}

// A damaged batch is repaired even if its first records are deleted. The repairer fetches from the
// log start offset on.
func TestDamageAroundTheLogStartIsRepaired(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.mustProduce(1, t0, "a", "b", strings.Repeat("c", 500))
	c.fill(5)
	if got := c.awaitDeleted(c.deleteRecords(1, time.Minute, DeleteRecordsPart{t0, 1})); got.Err != nil {
		t.Fatal(got)
	}
	c.stopCleanly(2)
	c.damageSegment(2, 300)
	c.restart(2)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.eventually("the follower reads its log", func() bool {
		result := c.fetchOnce(2, 1)
		if result.Slice != nil {
			_ = result.Slice.Close()
		}
		return result.Err == nil && len(c.brokers[2].logs.Damaged()) == 0
	})
}

// Without another replica, reads of the damaged batches keep failing with CORRUPT_MESSAGE. The rest
// of the log is served.
func TestDamageWithoutACopyIsRefused(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, []cluster.BrokerID{1})
	c.fill(20)
	c.stopCleanly(1)
	c.damageSegment(1, 300)
	c.restart(1)
	c.elect(t0, 1, []cluster.BrokerID{1})
	refused := 0
	for at := range cluster.Offset(20) {
		result := c.fetchOnce(1, at)
		if errors.Is(result.Err, kerr.CorruptMessage) {
			refused++
			continue
		}
		if result.Err != nil || result.Slice == nil || result.Slice.FirstOffset() != at {
			t.Fatalf("offset %d: %v", at, result.Err)
		}
		_ = result.Slice.Close()
	}
	if refused != 1 {
		t.Fatalf("%d offsets are refused, want one", refused)
	}
	if got := c.describe(1, t0); got.Offline || !got.IsLeader {
		t.Fatalf("%+v", got)
	}
}

// TestDamageWhereOtherReplicasWereCompacted damages batches of a follower that the leader has
// removed by compaction. The follower copies the leader's log.
func TestDamageWhereOtherReplicasWereCompacted(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 2, nil)
	c.topic.SegmentBytes = 700
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	values := c.fill(20) // without keys, which a compacted log does not keep
	c.stopCleanly(2)
	c.damageSegment(2, 300)
	c.topic.Compact, c.topic.Delete = true, false
	leader := c.brokers[1].logs.Get(t0)
	leader.SetConfig(c.topic)
	must.NoError(t, leader.Flush())
	c.brokers[1].logs.Compact()
	left := c.values(1, t0)
	if len(left) == 0 || len(left) >= len(values) {
		t.Fatalf("compaction has left %d records of %d", len(left), len(values))
	}
	c.restart(2)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.eventually("the follower has the leader's log", func() bool {
		result := c.fetchOnce(2, 0) // finds the damage
		if result.Slice != nil {
			_ = result.Slice.Close()
		}
		return result.Err == nil && len(c.brokers[2].logs.Damaged()) == 0 && slices.Equal(c.values(2, t0), left)
	})
}

// Broker 2 has records that were never committed, and the last one is damaged. Broker 1 has others of the
// same size there. A copy of the last one would make the logs look the same.
func TestRecordsOfAnotherLeaderAreNoCopy(t *testing.T) {
	for role, leader := range map[string]cluster.BrokerID{"a follower before its first fetch": 1, "a leader that broker 1 does not follow": 2} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			c := newTestCluster(t, 2, nil)
			c.elect(t0, 2, []cluster.BrokerID{1, 2})
			c.mustProduce(2, t0, "both")
			c.stopCleanly(1)
			for _, value := range []string{"old 1", "old 2"} {
				c.await(c.produce(2, t0, 1, value))
			}
			c.stopCleanly(2)
			c.restart(1)
			c.elect(t0, 1, []cluster.BrokerID{1})
			c.mustProduce(1, t0, "new 1")
			c.mustProduce(1, t0, "new 2")

			c.restart(2)
			c.damageSegment(2, int64(len(batchOf("both"))+2*len(batchOf("old 1"))-2))
			c.elect(t0, leader, []cluster.BrokerID{1, 2}, 2)
			if _, err := c.brokers[2].logs.Get(t0).Read(2, 1<<20, 3, true); err == nil {
				t.Fatal("the damage is not found")
			}
			if c.brokers[2].manager.repairer.Once(t.Context()) {
				t.Error("no damage is left")
			}
			c.elect(t0, 1, []cluster.BrokerID{1})
			c.eventually("broker 2 has the leader's log", func() bool { return len(c.describe(1, t0).ISR) == 2 })
			if got := c.values(2, t0); !slices.Equal(got, []string{"both", "new 1", "new 2"}) {
				t.Errorf("broker 2 has %q", got)
			}
		})
	}
}

// The oldest files of stopped brokers are deleted by hand. Then broker 1 leads, and its start becomes that of all.
func TestLostFirstSegments(t *testing.T) {
	longtest.Slow(t)
	const perSegment = 4
	for name, test := range map[string]struct {
		lost     []int // the number of segments, by broker
		files    string
		killed   bool
		compacts bool
	}{
		"the leader's records":    {lost: []int{1, 0}, files: ".log"},
		"with the indexes":        {lost: []int{2, 0}, files: ".*"},
		"after a kill":            {lost: []int{2, 0}, files: ".log", killed: true},
		"of a compacted topic":    {lost: []int{1, 0}, files: ".log", compacts: true},
		"the follower's":          {lost: []int{0, 1}, files: ".log"},
		"the leader lacks more":   {lost: []int{2, 1}, files: ".log"},
		"the follower lacks more": {lost: []int{1, 2}, files: ".*"},
		"the only replica's":      {lost: []int{1}, files: ".log"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ids := []cluster.BrokerID{1, 2}[:len(test.lost)]
			c := newTestCluster(t, len(ids), nil)
			c.topic.SegmentBytes = 800
			c.elect(t0, 1, ids)
			values := c.fill(20)
			for i, id := range ids {
				if err := c.brokers[id].logs.Get(t0).Flush(); err != nil { // it writes the leader epochs
					t.Fatal(err)
				}
				if test.killed {
					c.kill(id)
				} else {
					c.stopCleanly(id)
				}
				for segment := range test.lost[i] {
					paths, _ := filepath.Glob(filepath.Join(c.brokers[id].dir, "t-0", fmt.Sprintf("%020d", segment*perSegment)+test.files))
					for _, path := range paths {
						must.NoError(t, os.Remove(path))
					}
				}
			}
			if test.compacts {
				c.topic.Compact, c.topic.Compaction.MinLagMs = true, time.Hour.Milliseconds()
			}
			for _, id := range ids {
				c.restart(id)
			}
			c.elect(t0, 1, ids)
			if !test.compacts { // which would need a key
				c.mustProduce(1, t0, "later")
				values = append(values, "later")
			}
			gone := slices.Min(test.lost) * perSegment
			for _, id := range ids {
				c.eventually("the damage has ended", func() bool { return len(c.brokers[id].logs.Damaged()) == 0 })
				if got := c.values(id, t0); !slices.Equal(got, values[gone:]) {
					t.Errorf("broker %d has %d records, and %d should be gone", id, len(got), gone)
				}
			}
			if gone > 0 {
				c.eventually("the loss is reported", func() bool {
					told := c.brokers[1].logs.Get(t0).Truncations()
					return len(told) == 1 && told[0].From == 0 && told[0].Committed == cluster.Offset(gone)
				})
			}
		})
	}
}

func TestRecordsBetweenAFollowersHolesAreKept(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for name, test := range map[string]struct {
		leaderLacks, followerLacks []int
		followerStart              cluster.Offset
		want                       string
	}{
		"two holes":         {[]int{0, 1, 2, 3, 4, 5, 6}, []int{0, 3, 4}, 0, "125678"},
		"a single record":   {[]int{0, 1, 2}, []int{1}, 0, "02345678"},
		"a later start":     {[]int{0, 1, 2, 3, 4, 5, 6}, []int{3, 4}, 1, "125678"},
		"within the leader": {[]int{1, 2, 3, 4, 5, 6, 7}, []int{1, 4, 5}, 0, "023678"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ids := []cluster.BrokerID{1, 2}
			c := newTestCluster(t, len(ids), nil)
			c.topic.SegmentBytes = 100 // one batch
			c.elect(t0, 1, ids)
			for offset := range 9 {
				c.mustProduce(1, t0, fmt.Sprint(offset))
			}
			must.NoError(t, c.brokers[2].logs.Get(t0).AdvanceStart(test.followerStart))
			for i, lacks := range [][]int{test.leaderLacks, test.followerLacks} {
				c.stopCleanly(ids[i])
				for _, offset := range lacks {
					must.NoError(t, os.Remove(filepath.Join(c.brokers[ids[i]].dir, "t-0", fmt.Sprintf("%020d.log", offset))))
				}
			}
			c.restart(1)
			c.restart(2)
			c.elect(t0, 1, ids)
			for _, id := range ids {
				c.eventually("the damage has ended", func() bool { return len(c.brokers[id].logs.Damaged()) == 0 })
				if got := strings.Join(c.values(id, t0), ""); got != test.want {
					t.Errorf("broker %d has the records %s, not %s", id, got, test.want)
				}
			}
		})
	}
}

func TestLostFirstSegmentWaitsForAReplicaThatIsDown(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.topic.SegmentBytes = 800
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	values := c.fill(20)
	c.stopCleanly(1)
	c.stopCleanly(2)
	must.NoError(t, os.Remove(filepath.Join(c.brokers[1].dir, "t-0", fmt.Sprintf("%020d.log", 0))))
	c.restart(1)
	c.elect(t0, 1, []cluster.BrokerID{1, 2}, 1)
	if c.brokers[1].manager.repairer.Once(t.Context()) || c.brokers[1].logs.Get(t0).StartOffset() != 0 {
		t.Fatal("the records are given up")
	}
	c.restart(2)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.eventually("the log is whole", func() bool { return len(c.brokers[1].logs.Damaged()) == 0 && slices.Equal(c.values(1, t0), values) })
}

func TestSearchByTimeWaitsForTheRepair(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.fill(20)
	c.kill(2)
	c.stopCleanly(1)
	c.damageSegment(1, record.HeaderSize)
	c.restart(1)
	c.elect(t0, 1, []cluster.BrokerID{1})
	search := func() ListOffsetsResult {
		return listOffsets(c.brokers[1].manager, cluster.ConsumerReplica, ReadUncommitted, []ListOffsetsPart{{TP: t0, CurrentLeaderEpoch: -1, Timestamp: 0}})[0]
	}
	if got := search(); !errors.Is(got.Err, kerr.KafkaStorageError) {
		t.Fatalf("before the repair: %+v", got)
	}
	c.restart(2)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.eventually("the first record is found", func() bool { got := search(); return got.Err == nil && got.Offset == 0 })
}

// The goroutine that brings a request, or wakes it, has other work than to examine a segment.
func TestReadsLeaveTheExaminationToATask(t *testing.T) {
	t.Parallel()
	fetch := func(m *Manager, done func(asExpected bool)) {
		part := FetchPart{TP: t0, CurrentLeaderEpoch: cluster.NoLeaderEpoch, LastFetchedEpoch: cluster.NoLeaderEpoch, MaxBytes: 1 << 20}
		m.Fetch(FetchRequest{Caller: Client, MaxBytes: 1 << 20, Parts: []FetchPart{part}},
			func(results []FetchResult) { done(errors.Is(results[0].Err, kerr.CorruptMessage)) })
	}
	search := func(m *Manager, done func(asExpected bool)) {
		parts := []ListOffsetsPart{{TP: t0, CurrentLeaderEpoch: -1, Timestamp: timestampEarliest}, {TP: t0, CurrentLeaderEpoch: -1, Timestamp: 0}, {TP: t0, CurrentLeaderEpoch: -1, Timestamp: timestampLatest}}
		m.ListOffsets(cluster.ConsumerReplica, ReadUncommitted, parts, func(results []ListOffsetsResult) {
			done(results[0].Offset == 0 && !errors.Is(results[1].Err, commitlog.ErrWouldWait) && results[2].Offset == 20)
		})
	}
	for name, read := range map[string]func(*Manager, func(bool)){"fetch": fetch, "search by time": search} {
		c := newTestCluster(t, 1, nil)
		c.elect(t0, 1, []cluster.BrokerID{1})
		c.fill(20)
		c.stopCleanly(1)
		c.damageSegment(1, record.HeaderSize) // the length of the first record
		c.restart(1)
		c.elect(t0, 1, []cluster.BrokerID{1})
		returned, answered := make(chan struct{}), make(chan bool, 1)
		read(c.brokers[1].manager, func(asExpected bool) {
			select {
			case <-returned:
			case <-time.After(time.Minute):
				t.Errorf("%s: answered by the caller", name)
			}
			answered <- asExpected
		})
		close(returned)
		if !<-answered || len(c.brokers[1].logs.Damaged()) != 1 {
			t.Errorf("%s: a wrong answer, or the damage was not found", name)
		}
	}
}

// leaderWithDamagedBatch returns a leader, and the fetch of a follower with a later epoch than the leader's cache. That
// follower is compared with a batch of the leader, which is damaged.
func leaderWithDamagedBatch(t *testing.T) (*Manager, FetchRequest) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.fill(20)
	c.kill(2)
	c.stopCleanly(1)
	c.damageSegment(1, 100)
	c.restart(1)
	c.elect(t0, 1, ids(1))
	return c.brokers[1].manager, FetchRequest{
		Caller: Follower, Replica: 2, ReplicaEpoch: cluster.UnknownBrokerEpoch, MaxBytes: 1 << 20,
		Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: cluster.NoLeaderEpoch, LastFetchedEpoch: 99, FetchOffset: 1, MaxBytes: 1 << 20}},
	}
}

func TestComparisonWithADamagedBatchIsLeftToATask(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	leader, request := leaderWithDamagedBatch(t)
	returned, answered := make(chan struct{}), make(chan error, 1)
	leader.Fetch(request, func(results []FetchResult) {
		select {
		case <-returned:
			answered <- results[0].Err
		case <-time.After(time.Minute):
			answered <- errors.New("by the caller of Fetch")
		}
	})
	close(returned)
	must.NoError(t, <-answered)
}

func TestComparisonWithADamagedBatchDuringAStop(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	leader, request := leaderWithDamagedBatch(t)
	answer := commitlog.ErrWouldWait
	op := &fetchOp{m: leader, request: request, done: func(results []FetchResult) { answer = results[0].Err }}
	views := op.check(request.Parts)
	leader.Close()
	if op.respond(request.Parts, views); errors.Is(answer, commitlog.ErrWouldWait) {
		t.Error("the follower gets no answer, or an internal error")
	}
}
