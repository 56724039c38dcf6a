package partition

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// While the state of a partition lists eligible replicas outside the ISR, the controller may elect them. So until the
// controller has ended the list, the leader commits nothing, whatever its own min.insync.replicas is, and acknowledges
// nothing with acks=1. Apache's controller elects none of them, so its answer ends the list, too. That list can stay in the
// znode: cluster.PartitionState.DoubtEligible keeps our next controller from using it.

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

// HasEligible reports whether the controller may elect a replica outside this leader's ISR.
func (r *Replica) HasEligible() bool { return r.role == Leader && r.eligible.Any() }

// AwaitsEligible reports whether an append with acks=all may begin in an ISR that is too small, and wait until silent
// replicas return. In Kafka they would still be in the ISR.
func (r *Replica) AwaitsEligible(minISR int, now Instant) bool {
	e := &r.eligible
	inKafkasISR := e.Silent && time.Duration(now-e.since) < min(cluster.KafkaSession, r.settings.LagTimeMax)
	return inKafkasISR && len(r.isr.committed)+len(e.Replicas) >= r.effectiveMinISR(minISR)
}

// AcknowledgedAlone notes that the records below end were written with acks=1 or 0. It returns a change to send, or nil.
func (r *Replica) AcknowledgedAlone(end cluster.Offset, env *Environment) *Change {
	r.eligible.aloneTo = max(r.eligible.aloneTo, end)
	return r.ReviewEligible(env)
}

// MinEnd returns how far the log of an eligible replica has to go, or NoOffset if it may lack a record with acks=1 or 0.
func (r *Replica) MinEnd() cluster.Offset {
	if r.eligible.aloneTo > r.highWatermark {
		return cluster.NoOffset
	}
	return max(r.highWatermark, r.ledFrom) // an earlier leader may have committed all that this one began with
}

// ReviewEligible proposes a change of the list, or returns nil. The list ends if the ISR is large enough to commit, or if
// its replicas may lack a record with acks=1 or 0. Otherwise it gets the committed offset.
func (r *Replica) ReviewEligible(env *Environment) *Change {
	e := &r.eligible
	if !e.Any() || r.role != Leader || e.reviewed || r.isr.pending != noChange {
		return nil
	}
	switch committed := r.MinEnd(); {
	case r.EnoughReplicas(env.MinISR), committed == cluster.NoOffset:
		r.isr.eligible = &cluster.Eligible{}
	case e.MinEnd != committed:
		r.isr.eligible = &cluster.Eligible{Replicas: e.Replicas, MinEnd: committed}
	default:
		return nil
	}
	e.reviewed = true
	return r.propose(restate, slices.Clone(r.isr.committed))
}
