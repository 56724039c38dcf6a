package replication

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/metadata"
)

// The gate for acknowledgements has two halves: this file for a session that lives, and right.go for one that may have
// ended. An append passes admit before it is written, holdLocked after that, and mayLead when its answer leaves.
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

// unconfirmedMax is for how long, besides some round trips, acks=1 continues without any follower. A leader that is cut
// off loses the records of that time.
const unconfirmedMax = 25 * time.Millisecond

func confirmationLimit(status *health.Status) time.Duration {
	return unconfirmedMax + 3*status.RoundTrip
}

// contestedWaits is after how many times FollowerSilenceMax the controller has acted on broken links, if it ever does.
const contestedWaits = 6

// SetStatus is called by one goroutine. It does not wait.
func (m *Manager) SetStatus(status health.Status) {
	s, now := &m.standing, int64(m.now())
	inDoubt := status.Standing != cluster.Trusted && !status.Supported
	if inDoubt {
		s.reconnectsBy = now + int64(health.FirstAnswer)
	}
	// After a cut, the peers answer before the ensemble does. The session may be about to end, with the clients' backlog.
	inDoubt = inDoubt || status.Supported && now < s.reconnectsBy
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

// admit returns why a partition takes no append, whatever its role. It takes no lock of the partition.
func (h *hosted) admit(origin commitlog.Origin, acks int16) error {
	r := &h.m.right
	// An isolated broker may stay the leader. A refusal would lose records with acks=0 even then.
	onlyChance := acks == AcksNone && h.m.Standing() == cluster.Isolated
	switch r.await(h, origin); {
	case h.log.Failed() != nil:
		return kerr.KafkaStorageError
	case h.m.StandsAside(h.tp) && !onlyChance, !r.granted(h), h.m.ending.Load() && origin == commitlog.Client && acks != AcksNone:
		return errNotLeader
	}
	return nil
}

// holdLocked returns how long an append with acks=1 waits for the followers before it asks again; 0: not at all.
//
// If no follower confirms, either they have failed or this broker is cut off. After FollowerSilenceMax the standing tells.
// If they confirm too slowly, the hold lasts until the controller knows that (ahead.go). Without an ensemble, no leader moves.
func (h *hosted) holdLocked(d doubt) time.Duration {
	if !h.replica.EnoughReplicas(h.minISR) { // the high watermark stands still, so it ends no hold and settles no doubt
		return min(h.holdForFollowersLocked(doubt{}), tickInterval)
	}
	return h.holdForFollowersLocked(d)
}

func (h *hosted) holdForFollowersLocked(d doubt) time.Duration {
	m := h.m
	status, wait := m.standing.status.Load(), m.config.FollowerSilenceMax
	now, limit := m.now(), confirmationLimit(status)
	overdue := h.replica.Age(now, limit)
	if overdue && status.Lease > 0 {
		h.weighLocked()
	}
	ahead := h.replica.Ahead()
	kept := !d.lasts && ahead // no controller has acted on a past doubt, and the followers would take seconds
	if d.concerns(h) && !status.Unopposed && !kept {
		return wait
	}
	if status.Lease == 0 || status.Unopposed || len(h.replica.ISR()) < 2 {
		return 0
	}
	unconfirmed, fetching := time.Duration(math.MaxInt64), false
	for _, id := range h.replica.ISR() {
		if id == m.config.Self {
			continue
		}
		late := m.activity.unconfirmedFor(id, now)
		if status.Supported && slices.Contains(status.Silent, id) && late > unconfirmedMax && late < health.ApacheSession {
			return wait // this one may have the ensemble, and be elected sooner than in Kafka
		}
		unconfirmed, fetching = min(unconfirmed, late), fetching || !m.silent(id)
	}
	switch alone := unconfirmed > limit; {
	case alone && status.Standing != cluster.Trusted:
		return wait
	case ahead:
		return 0
	case alone && (unconfirmed < wait || status.Contested && unconfirmed < contestedWaits*wait):
		return tickInterval
	case overdue && fetching && !status.Supported && h.replica.Outruns():
		return unconfirmedMax
	}
	return 0
}

// Awaited reports whether a follower has just stopped fetching. The witness then has to find out why before a hold ends.
func (m *Manager) Awaited(id cluster.BrokerID) bool {
	unconfirmed := m.activity.unconfirmedFor(id, m.now())
	return unconfirmed > unconfirmedMax && unconfirmed < m.config.FollowerSilenceMax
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
	if standing == cluster.Excluded {
		return !m.Irreplaceable(tp)
	}
	state, known := m.config.Metadata.Image().Partition(tp)
	return !known || !m.withinReach(&state)
}

// Irreplaceable reports whether this broker leads a partition that the controller leaves with it: no other replica could
// lead, or this one is ahead. It takes no lock of the partition.
func (m *Manager) Irreplaceable(tp cluster.TopicPartition) bool {
	state, known := m.config.Metadata.Image().Partition(tp)
	if !known || state.Leader != m.config.Self {
		return false
	}
	h := m.partitions.get(tp)
	return len(state.ISR) <= 1 || h != nil && h.ahead.Load()
}

// mayBeReplaced reports whether a broker that this one does not hear could lead a partition. The standing does not
// tell: a replaced broker can be trusted again while one of its witnesses restarts.
func (m *Manager) mayBeReplaced(tp cluster.TopicPartition) bool {
	state, known := m.config.Metadata.Image().Partition(tp)
	return known && !m.withinReach(&state)
}

// withinReach reports whether this broker hears the whole ISR of a partition. Then no silent broker can have
// taken it over.
func (m *Manager) withinReach(p *metadata.Partition) bool {
	silent := m.standing.status.Load().Silent
	return p.Leader != cluster.NoBroker && !slices.ContainsFunc(p.ISR, func(id cluster.BrokerID) bool { return slices.Contains(silent, id) })
}
