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

// pulse records the fetches of one follower, for all partitions together.
type pulse struct {
	waiting atomic.Int32 // fetches without a response
	last    atomic.Int64 // partition.Instant of the last fetch or response
}

// pulses are the followers' pulses, by broker.
type pulses struct{ byID sync.Map }

func (p *pulses) of(id cluster.BrokerID) *pulse {
	if known, found := p.byID.Load(id); found {
		return known.(*pulse)
	}
	known, _ := p.byID.LoadOrStore(id, &pulse{})
	return known.(*pulse)
}

func (p *pulses) fetched(id cluster.BrokerID, now partition.Instant) {
	follower := p.of(id)
	follower.waiting.Add(1)
	follower.last.Store(int64(now))
}

func (p *pulses) answered(id cluster.BrokerID, now partition.Instant) {
	follower := p.of(id)
	follower.last.Store(int64(now))
	follower.waiting.Add(-1)
}

// silent reports whether a follower has sent no fetch since its last response, which was more than
// limit ago.
func (p *pulses) silent(id cluster.BrokerID, now partition.Instant, limit time.Duration) bool {
	known, found := p.byID.Load(id)
	if !found {
		return false
	}
	follower := known.(*pulse)
	return follower.waiting.Load() == 0 && time.Duration(int64(now)-follower.last.Load()) > limit
}

// anySilent reports whether any follower is silent, and whether one has become so recently. A broker that no
// longer follows any partition of this one is silent forever.
func (p *pulses) anySilent(now partition.Instant, limit time.Duration) (silent, recently bool) {
	p.byID.Range(func(key, _ any) bool {
		if id := key.(cluster.BrokerID); p.silent(id, now, limit) {
			silent, recently = true, recently || !p.silent(id, now, 20*limit)
		}
		return true
	})
	return silent, recently
}

// reset is called after a pause of this process. Every follower counts as if it had just fetched.
func (p *pulses) reset(now partition.Instant) {
	p.byID.Range(func(_, follower any) bool {
		follower.(*pulse).last.Store(int64(now))
		return true
	})
}
