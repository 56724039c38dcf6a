package replication

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// standing is how sure this broker is that it has not been replaced while its session lives.
//
// A replaced leader cannot commit a record, because its followers have left. So acks=all needs none of this.
// In doubt, acks=1 waits for the followers, too. That stops no partition whose replicas hear each other. After
// the doubt, each partition waits once more: the controller may have acted on it, and be late to say so.
type standing struct {
	level        atomic.Int32                       // cluster.Standing
	trustedUntil atomic.Int64                       // Manager.now; 0 unless the level is Trusted
	doubts       atomic.Uint64                      // counts the times that the broker was not trusted
	silent       atomic.Pointer[[]cluster.BrokerID] // stored before the level
}

// doubtTimeout is the least time that an append with acks=1 waits. Clients that never expect to wait send 0.
const doubtTimeout = time.Second

// SetStanding is called by one goroutine. With a lease, the broker is in doubt if that passes before the next call.
// An isolated broker is cut off from the silent ones. The manager keeps that slice.
func (m *Manager) SetStanding(level cluster.Standing, lease time.Duration, silent ...cluster.BrokerID) {
	s, now := &m.standing, int64(m.now())
	if level != cluster.Trusted || now > s.trustedUntil.Load() {
		s.doubts.Add(1)
	}
	switch {
	case level != cluster.Trusted:
		s.trustedUntil.Store(0)
	case lease == 0:
		s.trustedUntil.Store(math.MaxInt64)
	default:
		s.trustedUntil.Store(now + int64(lease))
	}
	s.silent.Store(&silent)
	s.level.Store(int32(level))
}

// Standing returns the level of the last SetStanding.
func (m *Manager) Standing() cluster.Standing { return cluster.Standing(m.standing.level.Load()) }

// doubt is the broker's standing at the beginning of an append.
type doubt struct {
	lasts bool
	count uint64
}

func (m *Manager) doubt() doubt {
	lasts := int64(m.now()) > m.standing.trustedUntil.Load() // first: SetStanding counts before it trusts again
	return doubt{lasts, m.standing.doubts.Load()}
}

// concerns reports whether the followers have to show that this broker still leads h.
func (d doubt) concerns(h *hosted) bool { return d.lasts || h.confirmedDoubt.Load() < d.count }

// settle notes that the followers of h have taken an append.
func (d doubt) settle(h *hosted) {
	if !d.lasts && h.confirmedDoubt.Load() < d.count {
		h.confirmedDoubt.Store(d.count)
	}
}

// StandsAside reports whether clients must look for another broker. It takes no lock of the partition, which a
// write to a disk that hangs may hold.
func (m *Manager) StandsAside(tp cluster.TopicPartition) bool {
	standing := m.Standing()
	if standing < cluster.Isolated {
		return false
	}
	state, known := m.config.Metadata.Image().Partition(tp)
	if standing == cluster.Isolated {
		return !known || !m.withinReach(&state)
	}
	return !known || state.Leader != m.config.Self || len(state.ISR) > 1
}

// mayBeReplaced reports whether a broker that this one does not hear could lead a partition. The standing does not
// tell: a replaced broker can be trusted again while one of its witnesses restarts.
func (m *Manager) mayBeReplaced(tp cluster.TopicPartition) bool {
	state, known := m.config.Metadata.Image().Partition(tp)
	return known && m.standing.silent.Load() != nil && !m.withinReach(&state)
}

// withinReach reports whether this broker hears the whole ISR of a partition. Then no silent broker can have
// taken it over.
func (m *Manager) withinReach(p *metadata.Partition) bool {
	silent := *m.standing.silent.Load()
	return p.Leader != cluster.NoBroker && !slices.ContainsFunc(p.ISR, func(id cluster.BrokerID) bool { return slices.Contains(silent, id) })
}
