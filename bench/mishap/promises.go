package main

import (
	"slices"
	"time"

	"understudy/bench/rig"
)

// The limits of docs/guarantees.md. They hold whatever Apache's servers do.
const (
	failover         = time.Second
	hungDisk         = 2 * time.Second
	ensembleElection = time.Second            // on top, if the ensemble's leader fails, too
	lateBroker       = 3 * time.Second        // on top, for a broker that has answered late before
	noPause          = 500 * time.Millisecond // the probe's pace, and some of its timeouts
	startUp          = 3 * time.Second        // from the start of the last process until the servers run
	absentWait       = 10 * time.Second
	session          = 18 * time.Second
	sessionTick      = 2 * time.Second // the ensemble rounds the end of a session up

	lastSecond          = time.Second
	cutLoss             = 50 * time.Millisecond
	cutLossWithFollower = time.Second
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
	var gone, failed []rig.Server
	for _, step := range e.before {
		gone = downAfter(step, gone)
	}
	var limit time.Duration
	down, late := gone, slices.ContainsFunc(e.before, silences)
	for _, event := range e.events {
		struck := without(event.Servers, down...)
		if down = downAfter(event.Step, down); !slices.Contains(ends, event.Action) && !silences(event.Step) {
			continue
		}
		failed = append(failed, struck...)
		switch {
		case len(brokersIn(struck)) == 0:
		case event.Action == rig.Hang:
			limit += hungDisk
		default:
			limit += failover
		}
		if late && silences(event.Step) && len(brokersIn(struck)) > 0 {
			limit += lateBroker
		}
	}
	switch {
	case !s.hasPromisedTimes():
		return 0
	case limit == 0 && s.mayEndSessions() && slices.ContainsFunc(s.steps, cuts): // an ensemble that runs is not down
		return 0
	case limit == 0 && len(failed) > 0: // only the ensemble
		return noPause
	case !s.continues(partition, slices.Concat(gone, failed)):
		return s.restartLimit(e, down)
	case slices.Contains(failed, e.ensembleLeader):
		return limit + ensembleElection
	}
	return max(limit, failover) // a handover without a failure is no slower than a stop
}

// hasPromisedTimes reports whether leaders can move early, and the links are those of a LAN.
func (s *schedule) hasPromisedTimes() bool {
	return s.brokers >= 3 && s.replicas > 1 && s.count(narrow) == 0
}

// continues reports whether the condition in the section "Writes" holds for a partition.
func (s *schedule) continues(partition int, failed []rig.Server) bool {
	most := func(all []rig.Server) bool { return 2*len(without(all, failed...)) > len(all) }
	return most(numbered(rig.Broker, s.brokers)) && most(numbered(rig.Member, s.members)) &&
		len(without(s.assignment(partition), failed...)) >= s.minInsync
}

// restartLimit is for the rows in which all brokers end. The absent servers do not return.
func (s *schedule) restartLimit(e episode, absent []rig.Server) time.Duration {
	var down []rig.Server
	for _, step := range e.before {
		down = downAfter(step, down)
	}
	var first, last time.Time
	allEnded := false
	for _, event := range e.events {
		if slices.Contains(ends, event.Action) && first.IsZero() {
			first = event.Began
		} else if event.Action == rig.Start {
			last = event.Done
		}
		down = downAfter(event.Step, down)
		allEnded = allEnded || len(brokersIn(down)) == s.brokers
	}
	switch {
	case !allEnded || s.replicas != 3 || s.minInsync != 2:
		return 0
	case len(brokersIn(absent)) > 0:
		return last.Sub(first) + startUp + max(absentWait, session+sessionTick)
	}
	return last.Sub(first) + startUp
}

// keepsCommitted reports whether each committed record must survive: see the section "Records".
func (s *schedule) keepsCommitted() bool { return !s.unclean && !s.losesUnflushed() }

// losesUnflushed reports whether so many brokers lose power that the last second may be lost.
func (s *schedule) losesUnflushed() bool {
	var powerless []rig.Server
	for _, step := range s.steps {
		if step.Action == rig.PowerOff {
			powerless = append(powerless, brokersIn(step.Servers)...)
		}
	}
	return !s.flushed && len(powerless) >= s.minInsync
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
			excuse += lateBroker
		}
		v.keepTime(p.Took, p.Limit, excuse, "the probe's partition %d paused for %.2f s in episode %d; the limit is %.2f s",
			p.Partition, p.Took.Seconds(), p.Episode+1, p.Limit.Seconds())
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
		v.keepTime(t.Age, lastSecond, stalled, "%s: %d lost and %d torn, up to %v before a power cut", where, t.Lost, t.Torn, t.Age)
	case c.acks == 1 && s.planned():
		demand(t.Lost, "lost in a planned handover")
	case c.acks == 1 && s.brokers >= 3 && s.count(rig.Kill, rig.PowerOff, rig.Stop) == 0 && !s.unclean:
		demand(t.Lost-t.LastMoments, "lost beyond exception 1")
	}
	if c.acks == 1 && s.replicas > 1 && s.planned() {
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
