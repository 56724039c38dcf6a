package partition

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

// isrState is the ISR and its pending change, of which there is at most one (KIP-497).
//
//	noChange  the controller has the committed set
//	expand    proposed: committed and one more. Until this is known to have failed, acks=all also
//	          waits for the new member, because the controller may already elect it.
//	shrink    proposed: committed without some. Until this is known to have succeeded, the old set
//	          counts, because the controller may still elect its members.
//
// So the high watermark and acks=all use the maximal set, and min.insync.replicas the committed
// one.
//
// A refusal does not show that an expansion has failed if an earlier attempt had no clear answer:
// that request may still arrive, and be accepted. The leader then withdraws the expansion. It asks
// for the committed set, which raises the partition epoch and so fences the request. (Apache's
// controllers agree without raising it, and Apache's leaders believe the refusal.)
type isrState struct {
	committed []cluster.BrokerID // in order of joining; never sorted
	pending   pendingKind
	sequence  uint64 // of the pending change; answers to earlier ones are ignored

	// These describe the pending change. All are zero with noChange.
	proposed  []cluster.BrokerID
	eligible  *cluster.Eligible // see Change.Eligible; only with restate
	refused   bool              // no attempt is in flight, and MaybeShrink makes the next; it combines with both below
	inDoubt   bool              // an attempt had no clear answer; it stays set until the change ends
	withdrawn bool              // the leader asks for the committed set, but the proposed one still counts; implies expand and inDoubt

	// Each change also says which followers lag (see lead).
	proposedAheadOf []cluster.BrokerID
	aheadOf         []cluster.BrokerID // the controller has committed these, and no later change can have taken one back
	mayBeAhead      bool               // it may have committed any, also in an earlier leadership
}

type pendingKind uint8

const (
	noChange pendingKind = iota
	expand
	shrink
	shrinkSilent // a shrink by DropSilent
	restate      // the ISR stays: see SampleLag and ReviewEligible
)

func (s *isrState) maximal() []cluster.BrokerID {
	if s.pending == expand {
		return s.proposed
	}
	return s.committed
}

// commit adopts the ISR that the controller has, and drops the pending change.
func (s *isrState) commit(isr []cluster.BrokerID) {
	s.committed, s.aheadOf = slices.Clone(isr), nil
	s.revert()
}

func (s *isrState) revert() {
	if s.inDoubt {
		s.aheadOf = nil
	}
	s.pending = noChange
	s.proposed, s.eligible = nil, nil
	s.refused, s.inDoubt, s.withdrawn = false, false, false
	s.sequence++
}

// Change is an ISR change for the controller. It is pending until ChangeDone is called with its
// Sequence.
type Change struct {
	Sequence       uint64
	LeaderEpoch    cluster.LeaderEpoch
	PartitionEpoch cluster.PartitionEpoch
	ISR            []cluster.BrokerID
	Epochs         []cluster.BrokerEpoch // per member; UnknownBrokerEpoch for this broker, and if not known
	Recovery       cluster.LeaderRecoveryState
	Expands        bool              // it adds a member; otherwise it removes some, or withdraws
	Withdraws      bool              // it leaves the ISR as it is
	Silent         bool              // the removed members no longer fetch
	Eligible       *cluster.Eligible // the list that the leader wants; nil: the controller decides
	Restates       bool              // it changes only Eligible or AheadOf
	AheadOf        []cluster.BrokerID
}

func (r *Replica) propose(kind pendingKind, isr []cluster.BrokerID) *Change {
	if r.isr.pending != noChange {
		r.broken("at most one ISR change is pending", r.isr.proposed, isr)
	}
	r.isr.pending = kind
	r.isr.proposed = isr
	r.isr.sequence++
	r.isr.proposedAheadOf, r.isr.mayBeAhead = r.lead.aheadOf, r.isr.mayBeAhead || len(r.lead.aheadOf) > 0
	r.isr.aheadOf = slices.DeleteFunc(slices.Clone(r.isr.aheadOf), func(id cluster.BrokerID) bool { return !slices.Contains(r.lead.aheadOf, id) })
	return r.currentChange()
}

func (r *Replica) currentChange() *Change {
	r.assertChange()
	change := &Change{
		Sequence: r.isr.sequence, LeaderEpoch: r.leaderEpoch, PartitionEpoch: r.partitionEpoch,
		ISR: slices.Clone(r.isr.proposed), Recovery: r.recovery, Expands: r.isr.pending == expand, Silent: r.isr.pending == shrinkSilent,
		AheadOf: r.isr.proposedAheadOf, Eligible: r.isr.eligible, Restates: r.isr.pending == restate,
	}
	if r.isr.withdrawn {
		change.ISR, change.Expands, change.Withdraws = slices.Clone(r.isr.committed), false, true
	}
	for _, id := range change.ISR {
		epoch := cluster.UnknownBrokerEpoch
		if follower := r.remote(id); follower != nil {
			epoch = follower.epoch
		}
		change.Epochs = append(change.Epochs, epoch)
	}
	return change
}

// refusalPause is how long a follower that the controller has refused is not proposed again. Under load, each of its
// fetches would otherwise cause a request.
const refusalPause = 100 * time.Millisecond

// maybeExpand proposes to add a follower whose log reaches the high watermark and the start of the
// current epoch. The high watermark can still be below that start: without the second condition, a
// follower could join whose log diverges in between.
func (r *Replica) maybeExpand(follower *remote, env *Environment) *Change {
	if r.isr.pending != noChange || slices.Contains(r.isr.committed, follower.id) {
		return nil
	}
	if follower.ineligible && env.Now-follower.refusedAt < Instant(refusalPause) {
		return nil
	}
	if follower.logEnd < r.highWatermark || follower.logEnd < r.epochStartOffset || !r.mayJoin(follower, env) {
		return nil
	}
	if r.wouldHideLead(follower.id) {
		return nil
	}
	return r.propose(expand, append(slices.Clone(r.isr.committed), follower.id))
}

// MaybeShrink proposes to remove the members that have not caught up for the lag time, or repeats a
// change that the controller refused. It returns nil if there is nothing to do. Call it every half
// lag time.
func (r *Replica) MaybeShrink(env *Environment) *Change {
	switch {
	case r.role != Leader:
		return nil
	case r.isr.refused:
		r.isr.refused = false
		return r.currentChange()
	case r.isr.pending != noChange:
		return nil
	}
	keep := make([]cluster.BrokerID, 0, len(r.isr.committed))
	for _, id := range r.isr.committed {
		follower := r.remote(id)
		if id == r.settings.Self || (follower != nil && r.caughtUp(follower, env.Now)) {
			keep = append(keep, id)
		}
	}
	if len(keep) == len(r.isr.committed) {
		r.eligible.reviewed = false // the last request may have been refused
		return r.ReviewEligible(env)
	}
	return r.propose(shrink, keep)
}

// DropSilent proposes to remove the members that delay acks=all and no longer fetch. It returns nil
// if there is nothing to do. The members stay if the leader would be left alone, because another
// follower has to show that the leader is reachable. They also stay if too few would be left for
// acks=all, because that would not help.
func (r *Replica) DropSilent(env *Environment) *Change {
	if r.role != Leader || r.isr.pending != noChange {
		return nil
	}
	keep := slices.DeleteFunc(slices.Clone(r.isr.committed), func(id cluster.BrokerID) bool {
		follower := r.remote(id)
		return follower != nil && follower.logEnd < r.logEnd && r.silent(follower, env)
	})
	if len(keep) == len(r.isr.committed) || len(keep) < max(2, r.effectiveMinISR(env.MinISR)) {
		return nil
	}
	return r.propose(shrinkSilent, keep)
}

// ChangeUnanswered records that the change with this sequence was sent, and no answer came.
func (r *Replica) ChangeUnanswered(sequence uint64) {
	if r.isr.pending != noChange && r.isr.sequence == sequence {
		r.isr.inDoubt = true
	}
}

// ChangeDone handles the controller's answer to the change with this sequence. It reports whether
// the high watermark moved. If the change has to be sent again, it returns the change.
func (r *Replica) ChangeDone(sequence uint64, committed *cluster.PartitionState, err error, env *Environment) (moved bool, again *Change) {
	if r.role != Leader || r.isr.pending == noChange || r.isr.sequence != sequence {
		return false, nil // replaced by a LeaderAndIsr
	}
	// Our controllers send the state with a refusal for an old partition epoch; Apache's do not.
	if err == nil || (errors.Is(err, kerr.InvalidUpdateVersion) && committed.PartitionEpoch > r.partitionEpoch) {
		if committed.LeaderEpoch != r.leaderEpoch || committed.PartitionEpoch < r.partitionEpoch {
			r.isr.refused = true
			return false, nil
		}
		r.assertEpochs(committed)
		r.assertLeaderIn(committed.ISR)
		r.isr.commit(committed.ISR)
		r.eligible.adopt(committed.Eligible, env.Now) // Apache's controller has none, although it may leave the znode as it is
		if err == nil {
			r.isr.aheadOf, r.isr.mayBeAhead = r.isr.proposedAheadOf, len(r.isr.proposedAheadOf) > 0
		}
		r.partitionEpoch = committed.PartitionEpoch
		for i := range r.remotes {
			r.remotes[i].ineligible = r.remotes[i].ineligible && !slices.Contains(r.isr.committed, r.remotes[i].id)
		}
		return r.advanceHighWatermark(env), r.ReviewEligible(env)
	}
	switch reactionTo(err) {
	case revertChange:
		if errors.Is(err, kerr.IneligibleReplica) {
			for i := range r.remotes {
				r.remotes[i].ineligible = slices.Contains(r.isr.proposed, r.remotes[i].id) && !slices.Contains(r.isr.committed, r.remotes[i].id)
				r.remotes[i].refusedAt = env.Now
			}
		}
		if r.isr.withdrawn {
			r.isr.refused = true
			return false, nil
		}
		if r.isr.pending == expand && r.isr.inDoubt {
			r.isr.withdrawn = true
			return false, r.currentChange()
		}
		r.isr.revert()
		return r.advanceHighWatermark(env), r.ReviewEligible(env)
	case stayPending:
		r.isr.refused = true
		return false, nil
	default:
		r.isr.inDoubt = true // the controller may not know whether its write has succeeded
		return false, r.currentChange()
	}
}

// reaction is the leader's next step after the controller has refused an ISR change.
type reaction uint8

const (
	resubmit     reaction = iota
	revertChange          // return to the committed set; the next event may propose a change again
	stayPending           // the next LeaderAndIsr decides; without one, MaybeShrink repeats the change
)

var reactions = []struct {
	err      *kerr.Error
	reaction reaction
}{
	{kerr.OperationNotAttempted, revertChange},
	{kerr.IneligibleReplica, revertChange},
	{kerr.UnknownTopicOrPartition, stayPending},
	{kerr.UnknownTopicID, stayPending},
	{kerr.FencedLeaderEpoch, stayPending},
	{kerr.InvalidUpdateVersion, stayPending},
	{kerr.InvalidRequest, stayPending},
	{kerr.NewLeaderElected, stayPending},
}

func reactionTo(err error) reaction {
	for _, entry := range reactions {
		if errors.Is(err, entry.err) {
			return entry.reaction
		}
	}
	return resubmit
}
