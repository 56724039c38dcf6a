package replication

import (
	"math"
	"slices"
	"sync/atomic"

	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/metadata"
)

// standing is how sure the broker is of its roles while its session lives. right.go is for a session that may have ended.
//
// A replaced leader cannot commit a record, because its followers have left. So acks=all needs no standing. In doubt,
// acks=1 waits for the followers, too. After the doubt, each partition waits once more: the controller may have acted on
// it, and be late to say so.
type standing struct {
	status       atomic.Pointer[health.Status]
	trustedUntil atomic.Int64  // Manager.now; 0 in doubt
	doubts       atomic.Uint64 // counts the times that the broker was in doubt
	reconnectsBy int64         // Manager.now; owned by SetStatus
}

// SetStatus is called by one goroutine. It does not wait.
func (m *Manager) SetStatus(status health.Status) {
	s, now := &m.standing, int64(m.now())
	inDoubt := status.Standing != cluster.Trusted && !status.Supported
	if inDoubt {
		s.reconnectsBy = now + int64(health.FirstAnswer)
	}
	// After a cut, the peers answer before the ensemble does. The session may be about to end, with the clients' backlog.
	inDoubt = inDoubt || (status.Supported && now < s.reconnectsBy)
	if inDoubt || now > s.trustedUntil.Load() {
		s.doubts.Add(1)
	}
	switch {
	case inDoubt:
		s.trustedUntil.Store(0)
	case status.Lease == 0:
		s.trustedUntil.Store(math.MaxInt64)
	default:
		s.trustedUntil.Store(now + int64(status.Lease))
	}
	s.status.Store(&status)
	if r := &m.right; !status.ListedAt.IsZero() && r.unconfirmed() {
		m.background.Do(func() { r.confirmByPeers(status.ListedAt) })
	}
}

// Standing returns that of the last SetStatus.
func (m *Manager) Standing() cluster.Standing { return m.standing.status.Load().Standing }

func (m *Manager) untold(id cluster.BrokerID) bool {
	return slices.Contains(m.standing.status.Load().Untold, id)
}

func (m *Manager) sick(id cluster.BrokerID) bool {
	return slices.Contains(m.standing.status.Load().Sick, id)
}

// Awaited reports whether a follower has just stopped fetching. The witness then has to find out why before a hold ends.
func (m *Manager) Awaited(id cluster.BrokerID) bool {
	unconfirmed := m.activity.unconfirmedFor(id, m.now())
	return unconfirmed > admission.UnconfirmedMax && unconfirmed < m.config.ConfirmationWaitMax
}

// doubt is the broker's standing when an append has been written.
type doubt struct {
	lasts bool
	count uint64
}

func (m *Manager) doubt() doubt {
	lasts := int64(m.now()) > m.standing.trustedUntil.Load() // first: SetStatus counts before it trusts again
	return doubt{lasts, m.standing.doubts.Load()}
}

// unsettled reports whether the followers of h have taken no append since the last doubt.
func (d doubt) unsettled(h *hosted) bool { return h.confirmedDoubt.Load() < d.count }

// settle notes that the followers of h have taken an append.
func (d doubt) settle(h *hosted) {
	if !d.lasts && d.unsettled(h) {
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
	if standing == cluster.Excluded {
		return !m.Irreplaceable(tp)
	}
	state, known := m.config.Metadata.Image().Partition(tp)
	return !known || !m.withinReach(tp, &state)
}

// Irreplaceable reports whether this broker leads a partition that the controller leaves with it: no other replica could
// lead, or this one is ahead. It takes no lock of the partition.
func (m *Manager) Irreplaceable(tp cluster.TopicPartition) bool {
	state, known := m.config.Metadata.Image().Partition(tp)
	if !known || state.Leader != m.config.Self {
		return false
	}
	h := m.partitions.get(tp)
	if h == nil {
		return len(state.ISR) <= 1
	}
	if h.hasEligible.Load() || h.overtaken() {
		return false
	}
	return len(state.ISR) <= 1 || h.ahead.Load()
}

// mayBeReplaced reports whether a broker that this one does not hear could lead a partition. The standing does not
// tell: a replaced broker can be trusted again while one of its witnesses restarts.
func (m *Manager) mayBeReplaced(tp cluster.TopicPartition) bool {
	state, known := m.config.Metadata.Image().Partition(tp)
	return known && !m.withinReach(tp, &state)
}

// withinReach reports whether this broker hears all replicas that could lead a partition. Then no silent broker can have
// taken it over. An eligible replica may have started without its knowledge.
func (m *Manager) withinReach(tp cluster.TopicPartition, p *metadata.Partition) bool {
	if h := m.partitions.get(tp); h != nil && p.Leader == m.config.Self && h.hasEligible.Load() {
		return false
	}
	silent := m.standing.status.Load().Silent
	return p.Leader != cluster.NoBroker && !slices.ContainsFunc(p.ISR, func(id cluster.BrokerID) bool { return slices.Contains(silent, id) })
}
