package guarantees

import (
	"cmp"
	"slices"
	"time"
)

// Loss is a time whose acknowledgements may be void.
type Loss struct {
	Span
	Leader  int           // that has sent them; 0: any
	Longest time.Duration // only those of so long a part of the span, whichever that is; 0: all
}

// Losses can overlap.
type Losses []Loss

// Record is one that a leader has had from its arrival until its acknowledgement.
type Record struct {
	Leader                int
	Arrived, Acknowledged time.Duration
}

// Excess takes the lost records in the order of their arrival, and returns those that must not be lost.
func (l Losses) Excess(lost []Record) []Record {
	wholeFirst := func(a, b Loss) int { return cmp.Compare(a.Longest, b.Longest) }
	for _, loss := range slices.SortedStableFunc(slices.Values(l), wholeFirst) {
		covers := func(r Record) bool {
			return (loss.Leader == 0 || loss.Leader == r.Leader) && loss.Overlaps(Span{r.Arrived, r.Acknowledged + 1})
		}
		if first := slices.IndexFunc(lost, covers); first >= 0 && loss.Longest > 0 {
			loss.To = min(loss.To, lost[first].Arrived+loss.Longest)
		}
		lost = slices.DeleteFunc(slices.Clone(lost), covers)
	}
	return lost
}

// committedLosses is the first two rows of "Records", and "A power failure".
func (h *history) committedLosses() (losses Losses) {
	if h.Unclean {
		return Losses{{Span: Span{-Forever, Forever}}}
	}
	emptied, hurt := h.struckBy(Forever, DiskLoss), h.struckBy(Forever, DiskLoss, PowerLoss)
	for _, f := range h.faults {
		switch {
		case !h.isReplica(f.Broker):
		case f.Kind == PowerLoss && !h.Flushed && len(hurt) >= h.MinInsync:
			losses = append(losses, Loss{Span: Span{f.From - LastSecond, f.From + LastMoments}})
		case f.Kind == PowerLoss && !h.Flushed:
			losses = append(losses, h.onlyOnMissingReplicas(f)...)
		case f.Kind == DiskLoss && len(emptied) >= h.MinInsync: // what the others have
			since := -Forever
			for _, b := range h.Replicas {
				if !slices.Contains(emptied, b) {
					since = max(since, h.behindSince(b, f.From))
				}
			}
			losses = append(losses, Loss{Span: Span{since - LastMoments, f.From + LastMoments}})
		}
	}
	return losses
}

// onlyOnMissingReplicas returns what a partition continues without after a single loss of power. All other replicas must
// have failed before that broker was replaced, and those with the records stay away for the whole wait.
func (h *history) onlyOnMissingReplicas(power Fault) Losses {
	unreplaced := Span{power.From - LastSecond, h.replacedAt(power)}
	lost, missing := Span{unreplaced.From, power.From + LastMoments}, false
	for _, b := range h.otherReplicas(power.Broker) {
		away := those(h.faults, func(f Fault) bool { return f.Broker == b && f.Kind.disables() && f.Overlaps(unreplaced) })
		switch {
		case len(away) == 0:
			return nil
		case away[len(away)-1].To >= power.To+h.ReplicaWait:
			missing = true
		default:
			lost.From = max(lost.From, h.behindSince(b, away[0].From))
		}
	}
	if !missing || lost.From >= lost.To {
		return nil
	}
	return Losses{{Span: lost}}
}

// replacedAt returns from when a failed broker no longer counts as in sync, if a replica has outlasted it.
func (h *history) replacedAt(f Fault) time.Duration {
	soon := f.From + Failover
	stopped := those(h.faults, func(e Fault) bool { return e.Kind == Stop && e.Has(f.From-Failover) && e.Has(soon) })
	outvoted := 2*len(h.working(soon)) > h.Brokers-len(stopped)
	switch {
	case !f.Kind.disables(), h.during(Cut, soon), h.during(EnsembleDown, soon), len(h.working(soon)) == 0:
		return Forever
	case outvoted:
		return f.From + h.replacement(f.From)
	}
	return soon + h.Session
}

// behindSince returns from when a replica may lack records at a moment: the moment itself, if nothing has hindered it.
func (h *history) behindSince(replica int, at time.Duration) time.Duration {
	since := at
	for _, f := range slices.Backward(h.faults) {
		if f.concerns(replica) && f.From < since && since < f.To+h.CatchUp {
			since = f.From
		}
	}
	return since
}

// uncopiedLosses is the row of acks=1 in "Records", and exception 1.
func (h *history) uncopiedLosses() (losses Losses) {
	for _, f := range h.faults {
		for _, leader := range those(h.Replicas, f.concerns) {
			if span := h.uncopied(f, leader); span.From < span.To {
				losses = append(losses, Loss{Span: span, Leader: leader})
			}
			if f.Kind == Cut { // the leader can be replaced for it at any time
				losses = append(losses, Loss{Span{f.From, f.To + Failover}, leader, LastMoments})
			}
		}
	}
	return losses
}

// uncopied returns the time whose records a fault can cost, if it strikes the leader.
func (h *history) uncopied(f Fault, leader int) Span {
	var behind, electable []time.Duration // of the followers; of those that Kafka could elect
	for _, b := range h.otherReplicas(leader) {
		since := h.behindSince(b, f.From)
		behind = append(behind, since)
		if !h.any(func(e Fault) bool { return e.Broker == b && e.Has(f.From) && h.replacedAt(e) <= f.From }) {
			electable = append(electable, since)
		}
	}
	earliest := func(times []time.Duration) time.Duration { return slices.Min(append(times, f.From)) - LastMoments }
	lost := Span{f.From - LastMoments, f.From + LastMoments}
	kafkaWaits := f.To-f.From < h.Session*2/3 // its brokers ping after a third of the session
	switch {
	case f.Kind == Stop && len(electable) > 0 && h.any(func(e Fault) bool { return e.preventsHandover(f) }): // a failover, when it exits
		lost = Span{earliest(electable), f.To}
	case f.Kind == Stop, f.Kind == Lag:
		return Span{}
	case f.Kind == DiskLoss:
		lost.From = earliest(behind)
	case f.Kind == PowerLoss && !h.Flushed:
		lost.From = min(earliest(electable), f.From-LastSecond)
	case len(electable) == 0:
		return Span{}
	case f.Kind == Isolation && !kafkaWaits: // Kafka's leader acknowledges until it learns of its session's end
		lost = Span{earliest(electable), f.To + Failover}
	case f.Kind == Cut && !kafkaWaits && h.mayBeAhead(f.From): // what its followers lack, until it can tell
		lost = Span{earliest(electable), f.From + LateBroker}
	case f.Kind.Ends(), !kafkaWaits:
		lost.From = earliest(electable)
	case slices.Max(behind) == f.From: // the new leader's lag behind the other followers
		lost.From = earliest(electable)
	}
	return lost
}

// preventsHandover reports whether a fault keeps a broker that stops from reaching the others.
func (f Fault) preventsHandover(stop Fault) bool {
	return (f.Kind == Cut || f.Kind.silences()) && f.concerns(stop.Broker) && f.Overlaps(stop.Span)
}
