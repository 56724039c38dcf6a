package partition

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// A Replica asserts its invariants where it changes their values. It tells its caller of a violation, and continues
// as it would without the assertion.

// Broken takes an invariant that does not hold, and the values of its two sides. It must not call the Replica.
type Broken func(invariant string, left, right any)

// assertOrder allocates only after a violation.
func assertOrder[T ~int32 | ~int64](r *Replica, invariant string, lower, higher T) {
	if lower > higher {
		r.broken(invariant, lower, higher)
	}
}

// assertEpochs comes before the replica takes the epochs of a new state.
func (r *Replica) assertEpochs(next *cluster.PartitionState) {
	assertOrder(r, "leader epoch <= next leader epoch", r.leaderEpoch, next.LeaderEpoch)
	assertOrder(r, "partition epoch <= next partition epoch", r.partitionEpoch, next.PartitionEpoch)
}

// assertLeaderIn is for each ISR that a leader takes or proposes.
func (r *Replica) assertLeaderIn(isr []cluster.BrokerID) {
	if !slices.Contains(isr, r.settings.Self) {
		r.broken("leader in ISR", r.settings.Self, isr)
	}
}

// assertCommittable comes before a leader commits the records below an offset. It does not hold at other times: a
// member of the ISR that restarts after a power failure can fetch from below the high watermark.
func (r *Replica) assertCommittable(offset cluster.Offset) {
	assertOrder(r, "next high watermark <= leader's log end", offset, r.logEnd)
	if r.durable {
		assertOrder(r, "next high watermark <= end of fsynced records", offset, r.synced)
	}
	for _, id := range r.isr.maximal() {
		// At the end of a reassignment, Apache's controller removes a replica from the assignment before the ISR.
		if follower := r.remote(id); follower != nil {
			assertOrder(r, "next high watermark <= log end of each in-sync follower", offset, follower.logEnd)
		}
	}
}

// assertChange checks what the fields of isrState say about a pending change.
func (r *Replica) assertChange() {
	s := &r.isr
	r.assertLeaderIn(s.proposed)
	if s.eligible != nil && s.pending != restate {
		r.broken("only a restatement changes the eligible replicas", s.pending, *s.eligible)
	}
	doubtedExpansion := s.pending == expand && s.inDoubt
	if s.withdrawn && !doubtedExpansion {
		r.broken("only an expansion in doubt is withdrawn", s.pending, s.inDoubt)
	}
}
