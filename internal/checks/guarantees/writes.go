package guarantees

import (
	"slices"
	"time"
)

// Pause is a time without a promise of writes.
type Pause struct {
	Span
	Cause Cause
}

// Cause is the part of the page that allows a pause.
type Cause uint8

const (
	Replacement Cause = iota // the conditions of "Writes" hold, and the first table has the time
	Restart                  // all brokers have ended, and enough return
	Outage                   // neither: the partition returns wherever Apache's would
	Handover                 // a broker has returned, and takes its place again
)

// together is how close faults are that no broker can tell apart.
const together = 100 * time.Millisecond

// longWaits is how many times ReplicaWait a partition waits at most for a missing replica.
const longWaits = 6

// sweep follows a partition from one event to the next.
type sweep struct {
	*history
	pauses []Pause
	inSync []int         // the replicas that were certainly in sync before the latest faults
	last   []int         // the same before it became empty
	latest time.Duration // when those faults began
	paused time.Duration // the end of the pauses so far, apart from an outage that lasts
	outage time.Duration // the beginning of that one, or Forever
}

func (h *history) pauses() []Pause {
	var events []time.Duration
	for _, f := range h.faults {
		events = append(events, f.From, f.To)
	}
	slices.Sort(events)
	s := sweep{history: h, inSync: h.Replicas, paused: -Forever, outage: Forever}
	before := -Forever
	for _, at := range those(slices.Compact(events), func(at time.Duration) bool { return at < Forever }) {
		if at-before > together {
			s.settle(before, at)
		}
		s.step(at)
		before = at
	}
	if s.outage < Forever {
		s.pause(Span{s.outage, Forever}, Outage)
	}
	return s.pauses
}

// settle lets the time between two events pass.
func (s *sweep) settle(from, to time.Duration) {
	sound := those(s.Replicas, func(b int) bool {
		return !s.any(func(f Fault) bool { return f.concerns(b) && f.Kind != Lag && f.Has(from) })
	})
	if len(s.inSync) > 0 {
		s.last = s.inSync
	}
	s.inSync, s.latest = common(s.survivors(from), sound), to
	if s.outage == Forever && max(s.paused, from+s.CatchUp) <= to {
		s.inSync = sound
	}
}

// survivors returns the in-sync replicas that the latest faults have spared.
func (s *sweep) survivors(at time.Duration) []int {
	return those(s.inSync, func(b int) bool {
		return !s.any(func(f Fault) bool { return f.Broker == b && f.Kind.disables() && s.latest <= f.From && f.From <= at })
	})
}

func (s *sweep) pause(span Span, cause Cause) {
	s.pauses, s.paused = append(s.pauses, Pause{span, cause}), max(s.paused, span.To)
}

func (s *sweep) step(at time.Duration) {
	wait, cause := s.wait(at)
	begins := max(at, s.paused) // the times of faults that overlap add up
	if s.during(Cut, at) {      // but the time for broken links is for any number of them
		begins = at
	}
	switch replacement := s.replacement(at); {
	case wait == Forever:
		s.outage = min(s.outage, at)
	case s.outage < Forever, cause != Replacement:
		if cause == Replacement {
			cause = Outage
		}
		s.pause(Span{min(s.outage, at), at + s.CatchUp + wait + replacement}, cause)
		s.outage = Forever
	case replacement > 0:
		s.pause(Span{begins, begins + replacement}, Replacement)
	default:
		s.pauses = append(s.pauses, Pause{Span{at, begins + Failover}, Handover})
	}
}

// replacement returns the time that the tables have for the faults that begin at a moment.
func (h *history) replacement(at time.Duration) (longest time.Duration) {
	for _, f := range those(h.faults, func(f Fault) bool { return f.From == at && f.Broker != 0 }) {
		limit := Failover
		switch {
		case h.during(Cut, at):
			limit = BrokenLinks
		case f.Kind == Hang:
			limit = HungDisk
		}
		wasLate := func(e Fault) bool { return (e.Kind.silences() || e.Kind == Cut) && e.To <= at }
		if f.Kind.silences() && h.any(wasLate) {
			limit += LateBroker
		}
		if (f.Kind.silences() || f.Kind == Cut) && h.mayBeAhead(at) {
			limit += h.Session
		}
		if h.any(func(e Fault) bool { return e.Kind == EnsembleLeader && e.Overlaps(Span{at, at + limit}) }) {
			limit += EnsembleElection
		}
		longest = max(longest, limit)
	}
	return longest
}

// mayBeAhead reports whether all followers of some leader may lag behind acks=1.
func (h *history) mayBeAhead(at time.Duration) bool {
	lagging := those(h.Replicas, func(b int) bool { return h.behindSince(b, at) < at-together })
	return h.Acks1 && len(lagging) >= len(h.Replicas)-1
}

// wait returns how long the state at a moment delays writes, on top of the time for a replacement or for catching up.
func (s *sweep) wait(at time.Duration) (time.Duration, Cause) {
	working := s.working(at)
	replicas, inSync := common(s.Replicas, working), s.survivors(at)
	switch {
	case len(replicas) < s.MinInsync:
		return Forever, Outage
	case s.during(EnsembleDown, at) && (len(inSync) < s.MinInsync || s.failsWithoutEnsemble(at)):
		return Forever, Outage
	case s.during(Cut, at) && !s.linked(at, working, inSync):
		return Forever, Outage
	case len(inSync) == 0:
		return s.waitWithoutSurvivor(at, replicas)
	case 2*len(working) <= s.Brokers:
		return s.Session, Outage
	case len(inSync) < s.MinInsync:
		return s.sessionsLeft(at), Outage
	}
	return 0, Replacement
}

// failsWithoutEnsemble reports whether a broker has failed that was not replaced before the ensemble went down.
func (h *history) failsWithoutEnsemble(at time.Duration) bool {
	return h.any(func(down Fault) bool {
		unreplaced := func(f Fault) bool { return f.Broker != 0 && down.From < f.From+Failover && f.From <= at }
		return down.Kind == EnsembleDown && down.Has(at) && h.any(unreplaced)
	})
}

// sessionsLeft returns for how long Kafka would still wait for the brokers that have failed.
func (h *history) sessionsLeft(at time.Duration) (left time.Duration) {
	for _, f := range h.faults {
		if f.Has(at) && f.Kind.disables() {
			left = max(left, f.From+h.Session-at)
		}
	}
	return left
}

// waitWithoutSurvivor is for a partition whose in-sync replicas have all failed. Enough replicas are back.
func (s *sweep) waitWithoutSurvivor(at time.Duration, back []int) (time.Duration, Cause) {
	emptied, hurt := s.struckBy(at, DiskLoss), s.struckBy(at, DiskLoss, PowerLoss)
	cause := Outage
	if s.any(func(f Fault) bool { return f.From <= at && s.allEnded(f.From) }) {
		cause = Restart
	}
	last, allBack := s.last, len(back) == len(s.Replicas)
	if len(s.inSync) > 0 {
		last = s.inSync
	}
	last = slices.Concat(last, s.unnoticedAtStop(at, last))
	switch {
	case allBack && len(emptied) == 0 && len(s.working(at)) < s.Brokers: // the absent one may be the controller
		return s.Session, cause
	case allBack && len(emptied) == 0:
		return 0, cause
	case allBack && len(hurt) < s.MinInsync:
		return s.sessionsLeft(at) + s.ReplicaWait, Outage
	case len(common(emptied, back)) > 0: // exception 4
		return Forever, Outage
	case cause == Restart && len(s.struckBy(at, PowerLoss)) == len(s.Replicas) && s.fellWithTheLast(at, back): // and one does not boot
	case len(common(last, back)) == len(last):
	case s.MinInsync > 1 && !s.Acks1 && len(common(hurt, back)) == 0 && s.leavesEligible(at, last): // exception 3
	default:
		return Forever, Outage
	}
	if cause == Restart {
		return max(s.ReplicaWait, s.Session), cause
	}
	return s.Session + longWaits*s.ReplicaWait, Outage
}

// fellWithTheLast reports whether one of some replicas was far from being replaced when the last broker lost its power.
func (h *history) fellWithTheLast(at time.Duration, replicas []int) bool {
	cuts := those(h.faults, func(f Fault) bool { return f.Kind == PowerLoss && f.From <= at })
	last := cuts[len(cuts)-1].From
	return slices.ContainsFunc(cuts, func(f Fault) bool {
		return slices.Contains(replicas, f.Broker) && h.replacedAt(f) > last+h.Session/2
	})
}

// unnoticedAtStop returns the silent replicas that still counted as in sync when one of the last ones stopped.
func (h *history) unnoticedAtStop(at time.Duration, last []int) (silent []int) {
	for _, stop := range those(h.faults, func(f Fault) bool { return f.Kind == Stop && f.From <= at && slices.Contains(last, f.Broker) }) {
		for _, f := range h.faults {
			if f.Kind.silences() && h.isReplica(f.Broker) && f.Has(stop.From) && stop.From < h.replacedAt(f) {
				silent = append(silent, f.Broker)
			}
		}
	}
	return silent
}

// leavesEligible reports whether any replica with the last acknowledged record can take over from those that were in sync
// last. Of several that fail together, Kafka keeps only one in sync if the others stop, or their sessions end first.
func (h *history) leavesEligible(at time.Duration, last []int) bool {
	return len(last) == 1 || len(common(last, h.struckBy(at, Kill, DiskLoss))) == len(last)
}

func (h *history) allEnded(at time.Duration) bool {
	return len(those(h.faults, func(f Fault) bool { return f.Kind.Ends() && f.Has(at) })) >= h.Brokers
}

// linked reports whether broken links leave a majority, and each such majority has enough in-sync replicas.
func (h *history) linked(at time.Duration, working, inSync []int) (some bool) {
	for set := range 1 << h.Brokers {
		inside := func(b int) bool { return set>>(b-1)&1 == 1 }
		split := h.any(func(f Fault) bool { return f.Kind == Cut && f.Has(at) && inside(f.Broker) && inside(f.Other) })
		if split || 2*len(those(working, inside)) <= h.Brokers {
			continue
		}
		if len(those(inSync, inside)) < max(2, h.MinInsync) {
			return false
		}
		some = true
	}
	return some
}
