package partition

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// While the state of a partition lists eligible replicas outside the ISR, the controller may elect them. So the leader
// commits nothing, whatever its own min.insync.replicas is, until the controller has ended the list at its request.

// eligibleState is a leader's knowledge of that list.
type eligibleState struct {
	cluster.Eligible
	since    Instant        // when the leader learned of it
	reviewed bool           // the leader has asked for a change in this partition epoch
	aloneTo  cluster.Offset // the end of this leadership's records with acks=1 or 0
}

// adopt takes the list of a new partition epoch.
func (e *eligibleState) adopt(list cluster.Eligible, now Instant) {
	if !e.Any() {
		e.since = now
	}
	e.Eligible, e.reviewed = list, false
}

// expired reports whether Kafka would have dropped the replicas for their silence.
func (e *eligibleState) expired(now Instant, settings *Settings) bool {
	return time.Duration(now-e.since) >= min(cluster.KafkaSession, settings.LagTimeMax)
}

// AwaitsEligible reports whether an append with acks=all may begin in an ISR that is too small, and wait until silent
// replicas return. In Kafka they would still be in the ISR.
func (r *Replica) AwaitsEligible(minISR int, now Instant) bool {
	e := &r.eligible
	return e.Silent && !e.expired(now, r.settings) && len(r.isr.committed)+len(e.Replicas) >= r.effectiveMinISR(minISR)
}

// AcknowledgedAlone notes that the records below end were written with acks=1 or 0. It returns a change to send, or nil.
func (r *Replica) AcknowledgedAlone(end cluster.Offset, env *Environment) *Change {
	r.eligible.aloneTo = max(r.eligible.aloneTo, end)
	return r.ReviewEligible(env)
}

// ReviewEligible proposes a change of the list, or returns nil. The list ends if the ISR is large enough to commit.
//
// When Kafka would have dropped its members, it would wait for this leader and lose nothing. So from then on they must
// show that they still have the committed records, and the first record that they lack with acks=1 ends the list.
func (r *Replica) ReviewEligible(env *Environment) *Change {
	e := &r.eligible
	if !e.Any() || r.role != Leader || e.reviewed || r.isr.pending != noChange {
		return nil
	}
	short := func(id cluster.BrokerID) bool { // it has restarted, and Kafka would have dropped it for that
		end := r.FollowerEnd(id)
		return end != cluster.NoOffset && end < r.highWatermark
	}
	dropped := e.MinEnd != 0 || slices.ContainsFunc(e.Replicas, short) || e.expired(env.Now, r.settings)
	committed := max(r.highWatermark, r.ledFrom) // an earlier leader may have committed all that this one began with
	switch {
	case r.EnoughReplicas(env.MinISR), dropped && e.aloneTo > r.highWatermark:
		r.isr.eligible = &cluster.Eligible{}
	case dropped && e.MinEnd != committed:
		r.isr.eligible = &cluster.Eligible{Replicas: e.Replicas, MinEnd: committed}
	default:
		return nil
	}
	e.reviewed = true
	return r.propose(restate, slices.Clone(r.isr.committed))
}
