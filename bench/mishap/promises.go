package main

import (
	"slices"
	"time"

	"understudy/bench/rig"
	"understudy/internal/checks/guarantees"
)

// Package guarantees has the limits of docs/guarantees.md. They hold whatever Apache's servers do. These are the rig's own.
const (
	noPause     = 500 * time.Millisecond // the probe's pace, and some of its timeouts
	startUp     = 3 * time.Second        // from the start of the last process until the servers run
	absentWait  = 10 * time.Second
	session     = 18 * time.Second
	sessionTick = 2 * time.Second // the ensemble rounds the end of a session up
)

// pause is the longest time in which a partition took no write of the probe, during the steps up to a settle.
type pause struct {
	Episode, Partition int
	Took, Limit        time.Duration
	Stalled            time.Duration // the machine, in that episode
}

// episode is a part of the history, from a settled cluster to a settled cluster.
type episode struct {
	before         []rig.Step
	events         []rig.Event
	ensembleLeader rig.Server // at its beginning; no member if there is only one
}

// pauseLimit returns how long the page lets a partition's writes pause, or 0 if it names no time.
func (s *schedule) pauseLimit(e episode, partition int) time.Duration {
	if !s.hasPromisedTimes() {
		return 0
	}
	faults := s.faultsOf(e)
	var replacements time.Duration
	var last guarantees.Pause // that is more than a replacement
	first := guarantees.Forever
	for _, p := range s.promise(s.assignment(partition), faults).Pauses {
		if p.To <= 0 {
			continue
		}
		first = min(first, max(p.From, 0))
		if p.Cause == guarantees.Replacement {
			replacements += p.To - p.From
		} else {
			last = p
		}
	}
	onlyEnsemble := replacements == 0 && slices.ContainsFunc(e.events, func(event rig.Event) bool { return kinds[event.Action] != "" })
	switch {
	case last.Cause == guarantees.Restart && s.replicas == 3 && s.minInsync == 2:
		return last.To - first
	case replacements == 0 && s.mayEndSessions() && slices.ContainsFunc(s.steps, cuts): // an ensemble that runs is not down
		return 0
	case last.Cause != guarantees.Replacement:
		return 0
	case onlyEnsemble:
		return noPause
	}
	return max(replacements, guarantees.Failover) // a handover without a failure is no slower than a stop
}

// hasPromisedTimes reports whether leaders can move early, and the links are those of a LAN.
func (s *schedule) hasPromisedTimes() bool {
	return s.brokers >= 3 && s.replicas > 1 && s.count(narrow) == 0
}

// keepsCommitted reports whether each committed record must survive.
func (s *schedule) keepsCommitted() bool {
	faults := s.faultsOf(episode{before: s.steps})
	for _, replicas := range s.placements() {
		if len(s.promise(replicas, faults).AcksAll) > 0 {
			return false
		}
	}
	return true
}

// losesUnflushed reports whether so many brokers lose power that the last second may be lost.
func (s *schedule) losesUnflushed() bool {
	clean := *s
	clean.unclean = false
	return !clean.keepsCommitted()
}

// blackout reports whether all replicas of a partition lose their page cache at the same time. Apache's brokers
// then lose all records since the step that flushes, which is more than a second ago.
func (s *schedule) blackout(partition int) bool {
	var stopped []rig.Server
	return !s.flushed && slices.ContainsFunc(s.steps, func(step rig.Step) bool {
		if step.Action != rig.PowerOff {
			stopped = downAfter(step, stopped)
			return false
		}
		return len(without(s.assignment(partition), slices.Concat(stopped, step.Servers)...)) == 0
	})
}

// planned reports whether leaders move only by handovers: brokers stop in order, while the others can take over.
func (s *schedule) planned() bool {
	return !s.unavailable() && !slices.ContainsFunc(s.steps, func(step rig.Step) bool {
		return silences(step) || step.Action == rig.Kill || step.Action == restartProxy
	})
}

// mayEndSessions reports whether a glitch is so long that chance decides about a session. Kafka's brokers ping
// after a third of its timeout.
func (s *schedule) mayEndSessions() bool {
	return slices.ContainsFunc(s.steps, func(step rig.Step) bool { return silences(step) && step.Wait >= session*2/3 })
}

// keep holds our outcome to the page.
func (v *verdict) keep(s *schedule, ours *outcome) {
	for _, p := range ours.Pauses {
		excuse := p.Stalled
		if ours.Stalled.Longest >= lateAnswer {
			excuse += guarantees.LateBroker
		}
		v.keepTime(p.Took, p.Limit, excuse, "the probe's partition %d paused for %.2f s in episode %d; the limit is %.2f s",
			p.Partition, p.Took.Seconds(), p.Episode+1, p.Limit.Seconds())
	}
	cleaned := func(c *client) bool { return ours.worst(c).Compacted > 0 }
	if s.compacted && ours.Stuck == "" && !slices.ContainsFunc(s.clients, cleaned) {
		v.note(undecided, "the cleaner has removed no record, so compaction was not tested")
	}
	for _, c := range s.clients {
		for partition, t := range ours.Clients[c.name] {
			v.keepRecords(s, c, t, ours.Stalled.Total, place(c, partition, t))
		}
	}
}

// lateAnswer is a stall after which brokers may be more patient with each other.
const lateAnswer = 100 * time.Millisecond

// keepTime gives no verdict on a time that the machine's stalls can have caused.
func (v *verdict) keepTime(took, limit, stalled time.Duration, format string, args ...any) {
	switch {
	case took <= limit:
	case took <= limit+stalled:
		v.stalled = true
		v.note(undecided, "the machine stalled, and "+format, args...)
	default:
		v.note(broken, format, args...)
	}
}

func (v *verdict) keepRecords(s *schedule, c *client, t tally, stalled time.Duration, where string) {
	demand := func(count int, what string) {
		if count > 0 {
			v.note(broken, "%s: %d %s", where, count, what)
		}
	}
	committed := c.acks == acksAll || c.acks == 1 && s.replicas == 1 // when it is acknowledged
	switch {
	case committed && s.keepsCommitted():
		demand(t.Lost, "lost")
		demand(t.Torn, "records of transactions are not atomic")
	case committed && !s.unclean:
		v.keepTime(t.Age, guarantees.LastSecond, stalled, "%s: %d lost and %d torn, up to %v before a power cut", where, t.Lost, t.Torn, t.Age)
	case c.acks == 1 && s.planned():
		demand(t.Lost, "lost in a planned handover")
	case c.acks == 1 && s.brokers >= 3 && s.count(rig.Kill, rig.PowerOff, rig.Stop) == 0 && !s.unclean:
		demand(t.Lost-t.LastMoments, "lost beyond exception 1")
	}
	if s.replicas > 1 && s.planned() {
		demand(t.Doubled, "doubled in a planned handover")
	}
	if s.keepsCommitted() {
		demand(t.Skipped, "records are stored, but the group has skipped them")
		demand(t.Withdrawn, "records that the group has read are aborted or gone")
	}
	if s.keepsCommitted() && c.semantics >= idempotent {
		demand(t.Doubled, "doubled")
		demand(t.Reordered, "out of order")
	}
}
