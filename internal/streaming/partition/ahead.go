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
//   - Before a planned election, the leader drains: it takes no such records until the followers have all. If they
//     lag, it first paces the producers, so that this pause is short.
type lead struct {
	end    cluster.Offset // after the last of the records
	due    cluster.Offset // after the last one that a follower should have by now
	recent []leadMark     // the later ones

	scales      []scale            // of the followers that have lagged recently
	aheadOf     []cluster.BrokerID // those whose scales are tipped
	drainsUntil Instant
	pace        pace
}

// pace limits the bytes that the ISR lacks. The limit falls evenly from their first count to nothing.
type pace struct {
	since, until Instant
	first, room  int64
}

// scale counts the calls of Weigh at which a follower has lagged.
type scale struct {
	id           cluster.BrokerID
	weight, calm int
	tipped       bool
}

// leadMark has the end of the records that were appended within leadMarkEvery from an instant.
type leadMark struct {
	at  Instant
	end cluster.Offset
}

const (
	leadMarkEvery = Instant(5 * time.Millisecond)
	// A scale tips after aheadAfter calls with a lag. It forgets one of them in calmCalls calls without a lag, so short
	// delays cost producers at most that share of their time.
	aheadAfter = 5
	calmCalls  = 10
)

// AppendedAlone notes the end and size of records with acks=1. The caller then calls Age.
func (r *Replica) AppendedAlone(end cluster.Offset, size int, now Instant) {
	l := &r.lead
	l.pace.room -= int64(size)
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
	}
	l.recent = slices.Delete(l.recent, 0, old)
	return r.highWatermark < l.due && len(r.replicas) > 1
}

func (r *Replica) lags(id cluster.BrokerID) bool {
	return max(r.highWatermark, r.FollowerEnd(id)) < r.lead.due
}

// Outruns reports whether all followers in the ISR lack records that are due.
func (r *Replica) Outruns() bool {
	return !slices.ContainsFunc(r.isr.committed, func(id cluster.BrokerID) bool { return id != r.settings.Self && !r.lags(id) })
}

// Ahead reports whether the partition's state is known to say that this leader is ahead of its whole ISR.
func (r *Replica) Ahead() bool {
	return cluster.AheadOfAll(r.settings.Self, r.isr.maximal(), r.isr.aheadOf)
}

// Weighing reports whether Weigh has to be called although no record is overdue.
func (r *Replica) Weighing() bool {
	return r.role == Leader && (len(r.lead.scales) > 0 || r.isr.mayBeAhead)
}

// Weigh is called at regular intervals, after Age. It returns the change that tells the controller which followers lag, or
// nil. It adds followers only if mayAdd is set, and removes one after calmCalls calls in a row at which it did not lag.
func (r *Replica) Weigh(mayAdd bool) *Change {
	l, before := &r.lead, r.lead.scales
	l.scales, l.aheadOf = nil, nil
	for i := range r.remotes {
		s := scale{id: r.remotes[i].id}
		if at := slices.IndexFunc(before, func(old scale) bool { return old.id == s.id }); at >= 0 {
			s = before[at]
		}
		if r.lags(s.id) {
			s.weight, s.calm = min(s.weight+calmCalls, aheadAfter*calmCalls), 0
		} else {
			s.weight, s.calm = s.weight-1, s.calm+1
		}
		if s.tipped = s.tipped && s.calm < calmCalls || mayAdd && s.weight == aheadAfter*calmCalls; s.tipped {
			l.aheadOf = append(l.aheadOf, s.id)
		}
		if s.weight > 0 {
			l.scales = append(l.scales, s)
		}
	}
	told := slices.Equal(l.aheadOf, r.isr.aheadOf) && r.isr.mayBeAhead == (len(l.aheadOf) > 0)
	if r.role != Leader || r.isr.pending != noChange || told {
		return nil
	}
	return r.propose(restate, slices.Clone(r.isr.committed))
}

// Copied returns the offset below which the whole ISR has the records.
func (r *Replica) Copied() cluster.Offset {
	copied := r.logEnd
	for _, id := range r.isr.maximal() {
		if id != r.settings.Self {
			copied = min(copied, r.FollowerEnd(id))
		}
	}
	return max(copied, r.highWatermark)
}

// pacedMax is how many appends can wait for the pace. More producers than that would let the backlog grow despite it.
const pacedMax = 8

// Pace is called regularly, with the bytes after Copied. It reports whether the ISR has the records that are due, or the
// time is over. With too many producers, the drain begins early. It then lasts, so that no record overtakes a refused one.
func (r *Replica) Pace(now Instant, backlog int64) (done bool) {
	if r.Draining(now) || r.Paced(now) && r.waiting.len() >= pacedMax {
		r.lead.drainsUntil = now.Add(cluster.DrainLease)
	}
	p := &r.lead.pace
	if now >= p.until {
		p.since, p.first = now, backlog
	}
	left := max(0, 1-float64(now-p.since)/float64(cluster.PaceTime))
	p.until, p.room = now.Add(cluster.DrainLease), int64(left*float64(p.first))-backlog
	return left == 0 || r.Copied() >= r.lead.due
}

// Paced reports whether acknowledgements have to wait for the next Pace.
func (r *Replica) Paced(now Instant) bool { return now < r.lead.pace.until && r.lead.pace.room < 0 }

// Drain has a leader take no records with acks=1 until an instant, or until it follows. It reports whether the whole ISR
// has those that it took, and their producers are answered. The caller excludes appends.
func (r *Replica) Drain(until Instant) (drained bool) {
	r.lead.drainsUntil = until
	unanswered := r.waiting.len() > 0 && r.waiting.entries[r.waiting.first].required <= r.lead.end
	return r.highWatermark >= r.lead.end || !unanswered && r.Copied() >= r.lead.end
}

// Draining reports whether the leader refuses records with acks=1.
func (r *Replica) Draining(now Instant) bool { return now < r.lead.drainsUntil }
