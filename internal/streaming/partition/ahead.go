package partition

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// lead is what a leader knows of its records with acks=1. Their producers do not repeat them, so an election loses those
// that the next leader lacks. Kafka sits out a short silence, and therefore loses none then. Here:
//
//   - While no follower has records of some age, the leader outruns them. The caller then delays acknowledgements.
//   - If a follower's lag lasts, the leader has the partition's state say so, and the controller prefers other followers.
//     If all lag, it replaces the leader no sooner than Kafka's would, and acknowledgements need no delay.
//   - Before a planned election, the leader drains: it takes no such records until the followers have all.
//
// A drain also covers records with acks=all and without idempotence. An election refuses those that still wait, although
// the next leader may have them, and their producers would store them twice.
type lead struct {
	// end is after the last of the records. A leadership begins with its log end: it cannot tell which of the records
	// that it has copied were acknowledged. due <= end.
	end    cluster.Offset
	due    cluster.Offset // after the last one that a follower should have by now
	recent []leadMark     // the later ones, oldest first

	counters []lagCounter       // of the followers that have lagged recently
	aheadOf  []cluster.BrokerID // exactly those whose counters say lagging

	drain       cluster.DrainID // that has asked last
	drainsUntil Instant
	othersUntil Instant // the end of the leases of all other drains

	unrepeatableEnd cluster.Offset // after the last record with acks=all and without idempotence
}

// lagCounter counts the calls of SampleLag at which a follower has lagged.
type lagCounter struct {
	id      cluster.BrokerID
	points  int  // a sample with a lag adds calmSamples, and one without takes 1 away
	calm    int  // samples without a lag since the last one with
	lagging bool // the lag has lasted, and the controller is to know of it
}

// leadMark has the end of the records that were appended within leadMarkEvery from an instant.
type leadMark struct {
	at  Instant
	end cluster.Offset
}

const (
	leadMarkEvery = Instant(5 * time.Millisecond)
	// A follower is lagging after aheadAfter samples with a lag. Its counter forgets one of them in calmSamples samples
	// without a lag, so short delays cost producers at most that share of their time.
	aheadAfter  = 5
	calmSamples = 10
)

// AppendedAlone notes the end of records with acks=1. The caller then calls Age.
func (r *Replica) AppendedAlone(end cluster.Offset, now Instant) {
	l := &r.lead
	if len(l.recent) == 0 || now-l.recent[len(l.recent)-1].at >= leadMarkEvery {
		l.recent = append(l.recent, leadMark{at: now})
	}
	l.end = max(l.end, end)
	l.recent[len(l.recent)-1].end = l.end
}

// Age lets the records become due that are older than limit. It reports whether some of those are not committed.
func (r *Replica) Age(now Instant, limit time.Duration) (overdue bool) {
	l, old := &r.lead, 0
	for ; old < len(l.recent) && now-l.recent[old].at > Instant(limit); old++ {
		l.due = l.recent[old].end
		assertOrder(r, "end of due records <= end of records with acks=1", l.due, l.end)
	}
	l.recent = slices.Delete(l.recent, 0, old)
	return r.highWatermark < l.due && len(r.replicas) > 1
}

func (r *Replica) lags(id cluster.BrokerID) bool {
	return max(r.highWatermark, r.FollowerEnd(id)) < r.lead.due
}

// Outruns reports whether all followers in the ISR lack records that are due.
func (r *Replica) Outruns() bool {
	return !slices.ContainsFunc(r.isr.maximal(), func(id cluster.BrokerID) bool { return id != r.settings.Self && !r.lags(id) })
}

// Ahead reports whether the partition's state is known to say that this leader is ahead of its whole ISR.
func (r *Replica) Ahead() bool {
	return cluster.AheadOfAll(r.settings.Self, r.isr.maximal(), r.isr.aheadOf)
}

// wouldHideLead reports whether a follower must not join the ISR yet. A leader that is ahead, or alone, acknowledges without
// a delay. A new member that lacks those records, and is not known to lag, would let the controller replace that leader.
func (r *Replica) wouldHideLead(id cluster.BrokerID) bool {
	return r.Outruns() && r.lags(id) && !slices.Contains(r.lead.aheadOf, id)
}

// NeedsLagSamples reports whether SampleLag has to be called although no record is overdue.
func (r *Replica) NeedsLagSamples() bool {
	return r.role == Leader && (len(r.lead.counters) > 0 || r.isr.mayBeAhead)
}

// SampleLag is called at regular intervals, after Age. It returns the change that tells the controller which followers
// lag, or nil. It adds followers only if mayAdd is set, and removes one after calmSamples samples in a row without a lag.
func (r *Replica) SampleLag(mayAdd bool) *Change {
	l := &r.lead
	before := l.counters
	l.counters = nil
	l.aheadOf = nil
	for i := range r.remotes {
		counter := lagCounter{id: r.remotes[i].id}
		if at := slices.IndexFunc(before, func(old lagCounter) bool { return old.id == counter.id }); at >= 0 {
			counter = before[at]
		}
		if r.lags(counter.id) {
			counter.points = min(counter.points+calmSamples, aheadAfter*calmSamples)
			counter.calm = 0
		} else {
			counter.points--
			counter.calm++
		}
		continues := counter.lagging && counter.calm < calmSamples
		begins := mayAdd && counter.points == aheadAfter*calmSamples
		counter.lagging = continues || begins
		if counter.lagging {
			l.aheadOf = append(l.aheadOf, counter.id)
		}
		if counter.points > 0 {
			l.counters = append(l.counters, counter)
		}
	}
	told := slices.Equal(l.aheadOf, r.isr.aheadOf) && r.isr.mayBeAhead == (len(l.aheadOf) > 0)
	if r.role != Leader || r.isr.pending != noChange || told {
		return nil
	}
	return r.propose(restate, slices.Clone(r.isr.committed))
}

// copiedByISR returns the offset below which the whole ISR has the records.
func (r *Replica) copiedByISR() cluster.Offset {
	copied := r.logEnd
	for _, id := range r.isr.maximal() {
		if id != r.settings.Self {
			copied = min(copied, r.FollowerEnd(id))
		}
	}
	return max(copied, r.highWatermark)
}

// Undrained returns the followers in the ISR whose election would lose records with acks=1, or double unrepeatable ones.
func (r *Replica) Undrained() []cluster.BrokerID {
	end := max(r.lead.end, r.lead.unrepeatableEnd)
	return slices.DeleteFunc(slices.Clone(r.isr.maximal()), func(id cluster.BrokerID) bool {
		return id == r.settings.Self || max(r.FollowerEnd(id), r.highWatermark) >= end
	})
}

// Drain has a leader be Draining until an instant, or until it follows. It reports whether the whole ISR has the records
// with acks=1, and their producers are answered. The caller excludes appends.
func (r *Replica) Drain(id cluster.DrainID, until Instant) (drained bool) {
	if id != r.lead.drain {
		r.lead.othersUntil = max(r.lead.othersUntil, r.lead.drainsUntil)
	}
	r.lead.drain, r.lead.drainsUntil = id, until
	return r.highWatermark >= r.lead.end || (!r.waiting.anyUpTo(r.lead.end) && r.copiedByISR() >= r.lead.end)
}

// LastDrain returns the drain that has asked last.
func (r *Replica) LastDrain() cluster.DrainID { return r.lead.drain }

// CallOff ends a drain. If another one has asked in the meantime, its election may still come, and its lease holds.
func (r *Replica) CallOff(id cluster.DrainID) {
	if id != cluster.FinalDrain && id == r.lead.drain {
		r.lead.drainsUntil = r.lead.othersUntil
	}
}

// AppendedUnrepeatable notes the end of records with acks=all and without idempotence.
func (r *Replica) AppendedUnrepeatable(end cluster.Offset) {
	r.lead.unrepeatableEnd = max(r.lead.unrepeatableEnd, end)
}

// AwaitsUnrepeatable reports whether such records wait for a commit that the present ISR can bring.
func (r *Replica) AwaitsUnrepeatable(minISR int) bool {
	return r.EnoughReplicas(minISR) && r.waiting.anyUpTo(r.lead.unrepeatableEnd)
}

// Draining reports whether the leader refuses the records that an election could lose or double.
func (r *Replica) Draining(now Instant) bool { return now < r.lead.drainsUntil }
