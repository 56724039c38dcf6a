package guarantees

import (
	"cmp"
	"slices"
	"time"
)

// Pause is a time without a promise of writes.
type Pause struct {
	Span
	Cause   Cause
	Because Sentence
}

// Cause is the part of the page that allows a pause.
type Cause uint8

const (
	Replacement Cause = iota // the conditions of "Writes" hold, and the first table has the time
	Restart                  // all brokers have ended, and enough return
	Outage                   // neither: the partition returns wherever Apache's would
)

// together is how close faults are that no broker can tell apart.
const together = 100 * time.Millisecond

// longWaits is how many times ReplicaWait a partition waits at most for a missing replica.
const longWaits = 6

// sweep follows a partition from one event to the next.
type sweep struct {
	*history
	inSync     []int         // the replicas that were certainly in sync before the latest faults
	last       []int         // the same before it became empty
	committing []int         // the same before it became smaller than MinInsync
	latest     time.Duration // when those faults began
	paused     time.Duration // the end of the pauses so far, apart from an outage that lasts
	outage     *Pause        // that one, or nil
}

func (h *history) findPauses() {
	var events []time.Duration
	for _, f := range h.faults {
		events = append(events, f.From, f.To)
	}
	slices.Sort(events)
	s := sweep{history: h, inSync: h.Replicas, paused: -Forever}
	before := -Forever
	for _, at := range those(slices.Compact(events), func(at time.Duration) bool { return at < Forever }) {
		if at-before > together {
			s.settle(before, at)
		}
		s.step(at)
		before = at
	}
	s.endOutage(Forever)
}

// findSickPauses adds the row of a sick machine. That is no part of a working majority, so next to another fault, that one's
// time begins only when the sickness ends.
func (h *history) findSickPauses() {
	for _, sick := range those(h.faults, func(f Fault) bool { return f.Kind.Sickens() }) {
		pause := Pause{Span{sick.From, min(sick.From+SickMachine, sick.To+h.CatchUp)}, Replacement, machineIsSick}
		switch repaired := min(sick.To+h.CatchUp, Forever); {
		case sick.Other != 0:
			pause.To, pause.Because = repaired, linkIsSlow
		case h.Acks1 && sick.Kind == Sick && h.isReplica(sick.Broker):
			pause.To, pause.Because = repaired, sickLeaderIsAhead
		}
		h.pauses = append(h.pauses, pause)
		for _, f := range those(h.faults, func(f Fault) bool { return f != sick && sick.Overlaps(Span{f.From, f.To + h.CatchUp}) }) {
			limit, _ := h.timeFor(f)
			ended := min(sick.To, f.To+SickMachine)
			h.pauses = append(h.pauses, Pause{Span{max(f.From, sick.From), min(ended+h.CatchUp+limit, Forever)}, Outage, needsMajority})
		}
	}
	slices.SortStableFunc(h.pauses, func(a, b Pause) int { return cmp.Compare(a.From, b.From) })
}

// settle lets the time between two events pass.
func (s *sweep) settle(from, to time.Duration) {
	sound := those(s.Replicas, func(b int) bool {
		return !s.any(func(f Fault) bool { return f.concerns(b) && !f.Kind.staysInSync() && f.Has(from) })
	})
	if len(s.inSync) > 0 {
		s.last = s.inSync
	}
	if len(s.inSync) >= s.MinInsync {
		s.committing = s.inSync
	}
	s.inSync, s.latest = common(s.survivors(from), sound), to
	if s.outage == nil && max(s.paused, from+s.CatchUp) <= to {
		s.inSync = sound
	}
}

// survivors returns the in-sync replicas that the latest faults have spared.
func (s *sweep) survivors(at time.Duration) []int {
	return those(s.inSync, func(b int) bool {
		return !s.any(func(f Fault) bool { return f.Broker == b && f.Kind.disables() && s.latest <= f.From && f.From <= at })
	})
}

func (s *sweep) pause(p Pause) {
	s.pauses = append(s.pauses, p)
	s.paused = max(s.paused, p.To)
}

func (s *sweep) endOutage(at time.Duration) {
	if s.outage != nil {
		s.outage.To = at
		s.pause(*s.outage)
		s.outage = nil
	}
}

func (s *sweep) step(at time.Duration) {
	wait := s.wait(at)
	replacement, because := s.replacement(at)
	switch {
	case wait.lasts == Forever:
		s.endOutage(at)
		s.outage = &Pause{Span{at, Forever}, Outage, wait.because}
	case s.outage != nil:
		because = cmp.Or(wait.because, s.outage.Because)
		s.endOutage(at)
		s.pause(Pause{Span{at, at + s.CatchUp + wait.lasts + replacement}, cmp.Or(wait.cause, Outage), because})
	case wait.cause != Replacement:
		s.pause(Pause{Span{at, at + s.catchUpLeft(at) + wait.lasts + max(replacement, Failover)}, wait.cause, wait.because})
	case replacement > 0:
		s.pause(Pause{Span{at, at + replacement}, Replacement, because})
	}
}

// catchUpLeft returns how long the brokers that have returned may still need.
func (h *history) catchUpLeft(at time.Duration) (left time.Duration) {
	for _, f := range h.faults {
		if f.Kind != Lag && f.To <= at {
			left = max(left, f.To+h.CatchUp-at)
		}
	}
	return left
}

// replacement returns the time that the tables have for the faults that begin at a moment.
func (h *history) replacement(at time.Duration) (longest time.Duration, because Sentence) {
	for _, f := range those(h.faults, func(f Fault) bool { return f.From == at && f.Broker != 0 && f.Kind != Lag && !f.Kind.Sickens() }) {
		if limit, sentence := h.timeFor(f); limit > longest {
			longest, because = limit, sentence
		}
	}
	return longest, because
}

// timeFor returns the time that the tables have for a broker's fault, and the last row that adds to it.
func (h *history) timeFor(f Fault) (limit time.Duration, because Sentence) {
	switch {
	case f.Kind == Cut:
		limit, because = BrokenLinks, linksBreak
	case f.Kind == Hang:
		limit, because = HungDisk, diskHangs
	case f.Kind == DiskLoss:
		limit, because = Failover, diskIsLost
	case f.Kind.silences():
		limit, because = Failover, machineDies
	default:
		limit, because = Failover, brokerEnds
	}
	if f.Kind.silences() && h.answeredLate(f) {
		limit, because = limit+LateBroker, answeredLate
	}
	if (f.Kind.silences() || f.Kind == Cut) && h.mayBeAhead(f) {
		limit, because = limit+h.Session, leaderIsAhead
	}
	if h.any(func(e Fault) bool { return e.Kind == EnsembleLeader && e.Overlaps(Span{f.From, f.From + limit}) }) {
		limit, because = limit+EnsembleElection, ensembleElects
	}
	return limit, because
}

// answeredLate reports whether a witness may have had a late answer from a fault's broker before it. The page has a minute
// for that, which no sequence outlasts. A mishap does not know how long ago its earlier episodes were.
func (h *history) answeredLate(f Fault) bool {
	return h.any(func(e Fault) bool {
		delays := e.Kind == Isolation || (e.concerns(f.Broker) && (e.Kind == Freeze || e.Kind == Hang || e.Kind == Cut))
		return (delays || e.Kind.Sickens()) && e.To <= f.From
	})
}

// mayBeAhead reports whether a fault may strike a leader whose followers all lag behind acks=1.
func (h *history) mayBeAhead(f Fault) bool {
	leaders := h.Replicas[:1]
	if h.any(func(e Fault) bool { return e != f && e.Kind != Lag && e.concerns(h.Replicas[0]) && e.From <= f.From }) {
		leaders = h.Replicas
	}
	return h.Acks1 && slices.ContainsFunc(leaders, func(leader int) bool {
		keepsUp := func(b int) bool { return h.behindSince(b, leader, f.From) > f.From-AheadAfter }
		return f.concerns(leader) && !slices.ContainsFunc(h.otherReplicas(leader), keepsUp)
	})
}

// delay is how long a state delays writes, on top of the time for a replacement or for catching up.
type delay struct {
	lasts   time.Duration
	cause   Cause
	because Sentence
}

// wait returns the delay of the state at a moment.
func (s *sweep) wait(at time.Duration) delay {
	working := s.working(at)
	replicas, inSync := common(s.Replicas, working), s.survivors(at)
	switch {
	case len(replicas) < s.MinInsync:
		return delay{Forever, Outage, needsInSync}
	case s.during(EnsembleDown, at) && (len(inSync) < s.MinInsync || s.failsWithoutEnsemble(at)):
		return delay{Forever, Outage, ensembleDown}
	case s.during(Cut, at) && !s.linked(at, working, inSync):
		if len(inSync) > 0 && s.kafkaShrinks(at, replicas) {
			return delay{s.sessionsLeft(at) + s.LagTime*3/2, Outage, needsMajority}
		}
		return delay{Forever, Outage, needsMajority}
	case len(inSync) == 0:
		return s.waitWithoutSurvivor(at, replicas)
	case 2*len(working) <= s.Brokers:
		return delay{s.sessionsLeft(at), Outage, noMajority}
	case len(inSync) < s.MinInsync:
		return delay{s.sessionsLeft(at), Outage, needsInSync}
	}
	return delay{}
}

// kafkaShrinks reports whether Kafka gets around broken links, whichever of the working replicas leads: each one reaches
// the controller and enough followers, and removes the others from the ISR after the lag time.
func (h *history) kafkaShrinks(at time.Duration, replicas []int) bool {
	reached := func(leader int) []int {
		return those(replicas, func(b int) bool {
			return b == leader || !h.any(func(f Fault) bool { return f.Kind == Cut && f.Has(at) && f.concerns(leader) && f.concerns(b) })
		})
	}
	return h.keepsController() && !slices.ContainsFunc(replicas, func(leader int) bool { return len(reached(leader)) < h.MinInsync })
}

// keepsController reports whether the first controller is known, and nothing ever happens to it or the ensemble.
func (h *history) keepsController() bool {
	return h.Controller != 0 && !h.any(func(f Fault) bool { return f.concerns(h.Controller) || f.Kind == EnsembleDown })
}

// failsWithoutEnsemble reports whether a broker has failed that was not replaced before the ensemble went down.
func (h *history) failsWithoutEnsemble(at time.Duration) bool {
	return h.any(func(down Fault) bool {
		unreplaced := func(f Fault) bool { return h.isReplica(f.Broker) && down.From < f.From+Failover && f.From <= at }
		return down.Kind == EnsembleDown && down.Has(at) && h.any(unreplaced)
	})
}

// sessionsLeft returns for how long Kafka would still wait for the brokers that have failed. An ensemble that returns
// begins all sessions again.
func (h *history) sessionsLeft(at time.Duration) (left time.Duration) {
	renewed := -Forever
	for _, f := range h.faults {
		if f.Broker == 0 && f.From <= at {
			renewed = max(renewed, min(f.To, at))
		}
	}
	for _, f := range h.faults {
		if f.Has(at) && f.Kind.disables() {
			left = max(left, max(f.From, renewed)+h.Session-at)
		}
	}
	return left
}

// waitWithoutSurvivor is for a partition whose in-sync replicas have all failed. Enough replicas are back.
func (s *sweep) waitWithoutSurvivor(at time.Duration, back []int) delay {
	emptied, hurt := s.struckBy(at, DiskLoss), s.struckBy(at, DiskLoss, PowerLoss)
	cause, because := Outage, needsInSync
	if s.any(func(f Fault) bool { return f.From <= at && s.allEnded(f.From) }) {
		cause, because = Restart, allRestart
	}
	last, allBack := s.last, len(back) == len(s.Replicas)
	if len(s.inSync) > 0 {
		last = s.inSync
	}
	last = slices.Concat(last, s.unnoticedAtStop(at, last))
	switch {
	case allBack && len(common(emptied, last)) == 0: // an absent broker may be the controller
		return delay{s.sessionsLeft(at), cause, because}
	case allBack && len(hurt) < s.MinInsync:
		return delay{s.sessionsLeft(at) + s.ReplicaWait, Outage, waitsAWhile}
	case len(common(common(emptied, last), back)) > 0:
		return delay{Forever, Outage, waitsForADisk}
	case cause == Restart && len(s.struckBy(at, PowerLoss)) == len(s.Replicas) && s.fellWithTheLast(at, back):
	case len(common(last, back)) == len(last):
	case s.MinInsync > 1 && !s.Acks1 && len(common(common(hurt, back), s.committing)) == 0 && s.leavesEligible(at, last):
	default:
		return delay{Forever, Outage, waitsForTheLast}
	}
	if cause == Restart {
		return delay{max(s.ReplicaWait, s.Session), cause, oneStaysDown}
	}
	if len(common(common(hurt, last), back)) > 0 && len(back) > 1 { // another one may have outlived its records
		return delay{s.sessionsLeft(at) + longWaits*s.ReplicaWait, Outage, waitsLonger}
	}
	return delay{s.sessionsLeft(at) + s.ReplicaWait, Outage, waitsAWhile}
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
