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
	Because Sentence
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

// lostCopies returns the times whose records may have no copy left, if an acknowledgement needs so many of them. Kafka
// keeps a record of which one copy survives in the ISR, so a count of the failed brokers excuses nothing.
func (h *history) lostCopies(needed int) (losses Losses) {
	if h.Unclean {
		return Losses{{Span: Span{-Forever, Forever}, Because: uncleanElection}}
	}
	changes := []time.Duration{-Forever, Forever}
	for _, f := range h.faults {
		changes = append(changes, f.From-LastSecond, f.From, f.To, h.recoveredAt(f))
	}
	slices.Sort(changes)
	changes = slices.Compact(changes)
	for i, at := range changes[:len(changes)-1] {
		if because := h.whyLost(at, needed); because != "" {
			// A record can be acknowledged at the very instant of a fault, and before it.
			losses = append(losses, Loss{Span: Span{at, changes[i+1] + 1}, Because: because})
		}
	}
	return losses
}

// whyLost returns the sentence by which the records of a moment may be lost, or "".
func (h *history) whyLost(at time.Duration, needed int) Sentence {
	certain := those(h.Replicas, func(b int) bool { return h.inSync(b, at) })
	possible := those(h.Replicas, func(b int) bool { return h.mayStore(b, at) })
	mayBeAll := func(copies []int) bool {
		return len(common(certain, copies)) == len(certain) && len(common(possible, copies)) >= min(needed, len(h.Replicas))
	}
	for _, last := range those(h.faults, func(f Fault) bool { return h.isReplica(f.Broker) && h.destroys(f, at) }) {
		destroyed := those(h.Replicas, func(b int) bool {
			return h.any(func(f Fault) bool { return f.Broker == b && h.destroys(f, at) && h.unrecovered(f, last.From) })
		})
		switch {
		case mayBeAll(destroyed) && last.Kind == PowerLoss:
			return allLosePower
		case mayBeAll(destroyed):
			return allCopiesLost
		}
		for _, power := range those(h.faults, func(f Fault) bool { return f.Kind == PowerLoss && h.destroys(f, at) }) {
			passedOver := those(h.Replicas, func(b int) bool { return h.continuesWithout(b, power) })
			if slices.Contains(possible, power.Broker) && mayBeAll(slices.Concat(destroyed, passedOver)) {
				return orderUnknown
			}
		}
	}
	return ""
}

// destroys reports whether a fault takes the records of a moment from its broker.
func (h *history) destroys(f Fault, at time.Duration) bool {
	unflushed := f.Kind == PowerLoss && !h.Flushed && f.From-LastSecond <= at
	return at < f.From && (unflushed || f.Kind == DiskLoss)
}

// inSync reports whether a replica is certainly in the ISR at a moment. One that only lags stays there.
func (h *history) inSync(replica int, at time.Duration) bool {
	return !h.any(func(f Fault) bool { return f.concerns(replica) && !f.Kind.staysInSync() && h.unrecovered(f, at) })
}

// mayStore reports whether a replica's process may run at a moment.
func (h *history) mayStore(replica int, at time.Duration) bool {
	return !h.any(func(f Fault) bool { return f.Broker == replica && f.Kind.Ends() && f.Kind != Stop && f.Has(at) })
}

// unrecovered reports whether a fault has begun at a moment, and its broker may not have caught up since.
func (h *history) unrecovered(f Fault, at time.Duration) bool {
	return f.From <= at && at < h.recoveredAt(f)
}

// recoveredAt returns when the broker of a fault has caught up. That needs a leader.
func (h *history) recoveredAt(f Fault) time.Duration {
	at := f.To
	if f.Kind == Sick { // it stays out for a while
		return Forever
	}
	for _, p := range h.pauses {
		if p.Has(at) {
			at = p.To
		}
	}
	return min(max(at, f.To+h.CatchUp), Forever)
}

// continuesWithout is exception 4. It reports whether a replica that has lost power may lead while another one is missing:
// that one has failed before the controller knew the order, and stays away for the whole wait.
func (h *history) continuesWithout(missing int, power Fault) bool {
	unordered := Span{power.From - LastSecond, h.orderKnownAt(power)}
	away := those(h.faults, func(f Fault) bool { return f.Broker == missing && f.Kind.disables() })
	return missing != power.Broker && slices.ContainsFunc(away, func(f Fault) bool { return f.Overlaps(unordered) }) &&
		slices.ContainsFunc(away, func(f Fault) bool { return f.Overlaps(Span{power.To + h.ReplicaWait - 1, Forever}) })
}

// orderKnownAt returns from when the controller knows that a replica which still runs has outlasted a loss of power.
func (h *history) orderKnownAt(power Fault) time.Duration {
	if !h.keepsController() {
		return h.replacedAt(power)
	}
	return min(h.replacedAt(power), power.From+Outlasting)
}

// replacedAt returns from when a failed broker no longer counts as in sync, if a replica has outlasted it.
func (h *history) replacedAt(f Fault) time.Duration {
	soon := f.From + Failover
	stopped := those(h.faults, func(e Fault) bool { return e.Kind == Stop && e.Has(f.From-Failover) && e.Has(soon) })
	outvoted := 2*len(h.working(soon)) > h.Brokers-len(stopped)
	switch {
	case !f.Kind.disables(), h.during(Cut, soon), h.during(Sick, soon), h.during(Slow, soon), h.during(EnsembleDown, soon), len(h.working(soon)) == 0:
		return Forever
	case outvoted:
		limit, _ := h.replacement(f.From)
		return f.From + limit
	}
	return soon + h.Session
}

// behindSince returns from when a replica may lack a leader's records at a moment: the moment itself, if nothing has
// hindered it.
func (h *history) behindSince(replica, leader int, at time.Duration) time.Duration {
	since := at
	for _, f := range slices.Backward(h.faults) {
		hinders := f.concerns(replica) || (f.Kind == Sick && f.concerns(leader))
		switch {
		case !hinders || since <= f.From || f.To+h.CatchUp <= since:
		case f.Kind.staysInSync():
			since = max(f.From, since-h.LagMax)
		default:
			since = f.From
		}
	}
	return since
}

// uncopiedLosses is the row of acks=1 in "Records", and exception 1.
func (h *history) uncopiedLosses() (losses Losses) {
	for _, f := range h.faults {
		for _, leader := range those(h.Replicas, f.concerns) {
			if span, because := h.uncopied(f, leader); because != "" {
				losses = append(losses, Loss{Span: span, Leader: leader, Because: because})
			}
			switch f.Kind { // the leader can be replaced for these at any time
			case Cut:
				losses = append(losses, Loss{Span{f.From, f.To + Failover}, leader, h.lagBeyond(f), lastMoments})
			case Sick: // on its link, one follower can fall behind the other until the controller learns of that
				losses = append(losses, Loss{Span{f.From - AheadAfter, f.To + Failover}, leader, Failover, lastMoments})
			}
		}
	}
	return losses
}

// lagBeyond returns how much a leader can lose if a cut replaces it. The controller prefers a follower that is linked with the
// leader. A sick one can seem cut off, too, and the new leader can then lag behind it until the leader has reported that.
func (h *history) lagBeyond(cut Fault) time.Duration {
	if h.any(func(f Fault) bool { return f.Kind == Sick && f.Overlaps(cut.Span) }) {
		return Failover
	}
	return LastMoments
}

// uncopied returns the time whose records the next leader may lack, if a fault strikes the leader. Without a sentence
// there is none.
func (h *history) uncopied(f Fault, leader int) (Span, Sentence) {
	var behind, electable []time.Duration // of the followers; of those that Kafka could elect
	for _, b := range h.otherReplicas(leader) {
		since := h.behindSince(b, leader, f.From)
		behind = append(behind, since)
		if !h.any(func(e Fault) bool { return e.Broker == b && e.Has(f.From) && h.replacedAt(e) <= f.From }) {
			electable = append(electable, since)
		}
	}
	if len(electable) == 0 {
		return Span{}, ""
	}
	lacked := Span{slices.Min(electable) - LastMoments, f.From + LastMoments}
	switch {
	case f.Kind == Stop && h.any(func(e Fault) bool { return e.preventsHandover(f) }): // a failover, when it exits
		return Span{lacked.From, f.To}, onlyIfCaughtUp
	case f.Kind == Stop, f.Kind == Lag, f.Kind.Sickens():
		return Span{}, ""
	case f.Kind.Ends():
		return lacked, onlyIfCopied
	case slices.Max(behind) == f.From: // one follower has all
		return lacked, lastMoments
	case f.To-f.From < h.Session:
		return Span{f.From - LastMoments, lacked.To}, lastMoments
	case f.Kind == Freeze:
		return lacked, onlyIfCopied
	}
	return Span{lacked.From, f.From + LateBroker}, followersLack // it acknowledges until it can tell who has failed
}

// preventsHandover reports whether a fault keeps a broker that stops from reaching the others.
func (f Fault) preventsHandover(stop Fault) bool {
	return (f.Kind == Cut || f.Kind == Sick || f.Kind.silences()) && f.concerns(stop.Broker) && f.Overlaps(stop.Span)
}
