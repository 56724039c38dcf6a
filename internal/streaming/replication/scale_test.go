package replication

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/partition"
)

// manyOn restarts the brokers with disks in memory. It returns partitions that broker 1 is to lead.
func manyOn(c *testCluster, count int) (tps []cluster.TopicPartition) {
	c.fs = vfs.NewMem()
	for id := range c.brokers {
		c.kill(id)
		c.restart(id)
	}
	for number := range int32(count) {
		tp := cluster.TopicPartition{Topic: "t", Partition: number}
		c.states[tp], c.replicas[tp] = &cluster.PartitionState{Leader: 1, ISR: ids(1, 2)}, ids(1, 2)
		tps = append(tps, tp)
	}
	return tps
}

// slowClock is a runner whose time the test moves.
type slowClock struct {
	background.Runner
	start  time.Time
	passed atomic.Int64
}

func (c *slowClock) Now() time.Time { return c.start.Add(time.Duration(c.passed.Load())) }

// stopClock gives a broker a new manager with a slowClock.
func stopClock(b *testBroker) (*Manager, *slowClock) {
	b.manager.Close()
	clock := &slowClock{Runner: background.New(), start: time.Now().Add(time.Hour)} // no timer is due
	b.manager = newManager(b.manager.config, clock)
	return b.manager, clock
}

// The controller announces the elections of a wave in chunks. The follower adds them to its session,
// and does not begin a new one for each.
func TestWaveKeepsTheFetchSession(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 2, func(config *Config) { config.FetchMaxWait = time.Hour })
	const manyPartitions, shortFetchPeriod = 100, 2 * time.Second // as in package fetcher
	tps := manyOn(c, manyPartitions+10)
	leader := c.brokers[1]
	_, clock := stopClock(c.brokers[2])
	c.tell(1, tps...)
	c.tell(2, tps[:manyPartitions]...)
	c.mustProduce(1, t0, "a") // ends a first fetch that has only some of them
	c.mustProduce(1, tps[manyPartitions-1], "a")
	for _, tp := range tps[manyPartitions:] {
		clock.passed.Add(int64(shortFetchPeriod / 4))
		c.tell(2, tp)
		c.mustProduce(1, tp, "a")
	}
	if sessions := leader.connected.Load(); sessions != 1 {
		t.Errorf("the follower began %d sessions", sessions)
	}
}

// A fetch that waits for many partitions looks at them once when all change, and not once for each.
func TestManyEventsWakeAFetchOnce(t *testing.T) {
	const count = 200
	c := newTestCluster(t, 1, nil)
	tps := manyOn(c, count)
	c.tell(1, tps...)
	m := c.brokers[1].manager
	request := FetchRequest{Caller: Client, MaxWait: time.Hour, MinBytes: 1}
	for _, tp := range tps {
		request.Parts = append(request.Parts, FetchPart{TP: tp, LastFetchedEpoch: cluster.NoLeaderEpoch})
	}
	defer m.Fetch(request, func([]FetchResult) {})()
	allocations := testing.AllocsPerRun(500, func() { // one for each look; so many runs hide the background's
		effects := takeEffects()
		for _, h := range m.partitions.all() {
			h.mu.Lock()
			h.wakeAllLocked(effects)
			h.mu.Unlock()
		}
		effects.run()
	})
	if allocations == 0 || allocations >= count {
		t.Errorf("%v allocations for the events of %d partitions", allocations, count)
	}
}

func TestALongSearchIsNoPause(t *testing.T) {
	c := newTestCluster(t, 1, func(config *Config) { config.ConfirmSession = func(context.Context) error { return nil } })
	tps := manyOn(c, 3*beatEvery)
	m, clock := stopClock(c.brokers[1])
	c.tell(1, tps...)
	m.shrinkISRs(func(*partition.Replica, *partition.Environment) *partition.Change {
		clock.passed.Add(int64(m.config.PauseLimit / (2 * beatEvery)))
		return nil
	})
	if m.right.detectPause(); m.right.pauses.Load() > 0 {
		t.Error("leadership was suspended")
	}
}
