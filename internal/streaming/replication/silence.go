package replication

import (
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/partition"
)

// A follower always has a fetch waiting at its leader: it sends the next one as soon as it has
// stored the records of the last response. If there is none, the follower is paused, or its disk
// hangs. acks=all must not wait until the follower's session ends, so the leader removes it from
// the ISR. After a false alarm, the follower joins again with its next fetch.

// fetchActivity records the fetches of one follower, for all partitions together.
type fetchActivity struct {
	waiting atomic.Int32 // fetches without a response, and reads of the leader's disk for one
	read    atomic.Int64 // partition.Instant at which the last such read has ended
	last    atomic.Int64 // partition.Instant of the last fetch or response
	owed    atomic.Int64 // the same of the first response since the last fetch; 0: there is none
	sentKiB atomic.Int64 // the records in the last response
	perKiB  atomic.Int64 // how long the last large responses have taken until the next fetch
}

// On a saturated link, a response is under way for seconds. A follower whose last large ones were slow gets time for the
// next. transferMax keeps a broken link within its guarantee.
const (
	largeKiB    = 256
	transferMax = 6 * time.Second
)

// fetchActivities has an entry for each follower.
type fetchActivities struct{ byID sync.Map }

func (p *fetchActivities) of(id cluster.BrokerID) *fetchActivity {
	if known, found := p.byID.Load(id); found {
		return known.(*fetchActivity)
	}
	known, _ := p.byID.LoadOrStore(id, &fetchActivity{})
	return known.(*fetchActivity)
}

// expect notes a follower that may never have fetched from this process. It then counts as if it did at a later time.
func (p *fetchActivities) expect(id cluster.BrokerID, by partition.Instant) {
	if _, found := p.byID.Load(id); !found {
		follower := &fetchActivity{}
		follower.last.Store(int64(by))
		p.byID.LoadOrStore(id, follower)
	}
}

func (p *fetchActivities) fetched(id cluster.BrokerID, now partition.Instant) {
	follower := p.of(id)
	follower.waiting.Add(1)
	follower.owed.Store(0)
	if sentAt, size := follower.last.Swap(int64(now)), follower.sentKiB.Swap(0); size >= largeKiB {
		took := min(int64(now)-sentAt, int64(transferMax))
		follower.perKiB.Store(max(took/size, follower.perKiB.Load()/2)) // a second connection can fetch before the response is through
	}
}

func (p *fetchActivities) answered(id cluster.BrokerID, now partition.Instant, size int) {
	follower := p.of(id)
	follower.sentKiB.Store(int64(size >> 10))
	follower.last.Store(int64(now))
	follower.owed.CompareAndSwap(0, int64(now))
	follower.waiting.Add(-1)
}

// sending notes a read for a response that is under way. The leader's slow disk does not make a follower silent.
func (p *fetchActivities) sending(id cluster.BrokerID, now partition.Instant, begins bool) {
	follower := p.of(id)
	if begins {
		follower.waiting.Add(1)
		return
	}
	follower.read.Store(int64(now))
	follower.waiting.Add(-1)
}

// unconfirmedFor returns for how long a response to a follower has had no fetch after it.
func (p *fetchActivities) unconfirmedFor(id cluster.BrokerID, now partition.Instant) time.Duration {
	if known, found := p.byID.Load(id); found {
		if since := known.(*fetchActivity).owed.Load(); since != 0 {
			return time.Duration(int64(now) - since)
		}
	}
	return 0
}

// silent reports whether a follower has sent no fetch since its last response, which should have
// arrived more than limit ago.
func (p *fetchActivities) silent(id cluster.BrokerID, now partition.Instant, limit time.Duration) bool {
	known, found := p.byID.Load(id)
	if !found {
		return false
	}
	follower := known.(*fetchActivity)
	transfer := min(time.Duration(2*follower.sentKiB.Load()*follower.perKiB.Load()), transferMax)
	return follower.waiting.Load() == 0 && time.Duration(int64(now)-max(follower.last.Load(), follower.read.Load())) > transfer+limit
}

// anySilent reports whether any follower is silent, and whether one has become so recently. A broker that no
// longer follows any partition of this one is silent forever.
func (p *fetchActivities) anySilent(now partition.Instant, limit time.Duration) (silent, recently bool) {
	p.byID.Range(func(key, _ any) bool {
		if id := key.(cluster.BrokerID); p.silent(id, now, limit) {
			silent, recently = true, recently || !p.silent(id, now, 20*limit)
		}
		return true
	})
	return silent, recently
}

// reset is called after a pause of this process. Every follower counts as if it had just fetched.
func (p *fetchActivities) reset(now partition.Instant) {
	p.byID.Range(func(_, follower any) bool {
		follower.(*fetchActivity).last.Store(int64(now))
		return true
	})
}
