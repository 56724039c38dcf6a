package main

import (
	"slices"
	"time"

	"understudy/bench/rig"
)

// span is a stretch of time. A record's flight is the span from its sending to its answer.
type span struct{ from, until time.Time }

// overlaps returns how many of the others share a time with the span.
func (s span) overlaps(others []span) (count int) {
	for _, other := range others {
		if s.until.After(other.from) && s.from.Before(other.until) {
			count++
		}
	}
	return count
}

// isolations returns when the leader of a partition was isolated. A producer with acks=0 may lose the records that
// it sends to the partition then, and no others.
func (s *schedule) isolations(history []rig.Event, l *leaders, tp topicPartition) []span {
	return faultSpans(history, l, tp, func(step rig.Step, leader rig.Server) bool { return s.isolates(step, leader, l.moved(tp)) })
}

// unsteady returns when the leader of a partition had a reason to step aside, or was replaced. A producer without
// idempotence may double the records that are in flight then: exception 2 of docs/guarantees.md.
func (s *schedule) unsteady(history []rig.Event, l *leaders, tp topicPartition) []span {
	return append(l.changes(tp), faultSpans(history, l, tp, func(step rig.Step, leader rig.Server) bool {
		return s.replicas > 1 && (slices.Contains(step.Servers, leader) || 2*s.spared(step) <= s.brokers)
	})...)
}

// faultSpans returns the times of the glitches that concern a partition's leader, with the records in flight at both ends.
func faultSpans(history []rig.Event, l *leaders, tp topicPartition, concerns func(rig.Step, rig.Server) bool) (spans []span) {
	for i, fault := range history {
		healed := slices.IndexFunc(history[i:], func(e rig.Event) bool {
			return e.Action == rig.Heal && len(without(fault.Servers, e.Servers...)) == 0
		})
		if healed < 0 || !slices.Contains(glitches, fault.Action) || !concerns(fault.Step, l.at(tp, fault.Began)) {
			continue
		}
		until := history[i+healed].Done
		// A connection stays silent until TCP tries again, and TCP doubles its pauses. That does not matter to a
		// client that was never cut off, and has found a new leader.
		if fault.Action == rig.Cut || fault.Action == rig.Separate && l.at(tp, until) == l.at(tp, fault.Began) {
			until = until.Add(until.Sub(fault.Began))
		}
		spans = append(spans, span{fault.Began.Add(-inFlight), until.Add(inFlight)})
	}
	return spans
}

// spared returns how many brokers a step leaves alone.
func (s *schedule) spared(step rig.Step) int { return s.brokers - len(brokersIn(step.Servers)) }

// isolates reports whether a glitch cuts a leader off from the majority of the brokers, or silences it so that it is
// replaced. A leader that only stands still and then continues must lose nothing.
func (s *schedule) isolates(step rig.Step, leader rig.Server, replaced bool) bool {
	switch {
	case !slices.Contains(step.Servers, leader):
		return cuts(step) && 2*s.spared(step) <= s.brokers
	case step.Action == rig.Cut, step.Action == rig.Separate && 2*s.spared(step) >= s.brokers:
		return true
	}
	return replaced
}
