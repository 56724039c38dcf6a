package main

import (
	"slices"
	"time"

	"understudy/bench/rig"
)

// span is a time in which a producer with acks=0 cannot reach a working leader of a partition. It may lose the
// records that it sends to the partition then, and no others.
type span struct{ from, until time.Time }

func (s span) contains(instant time.Time) bool {
	return instant.After(s.from) && instant.Before(s.until)
}

// isolations returns when the leader of a partition was isolated, with the records in flight at both ends.
func (s *schedule) isolations(history []rig.Event, l *leaders, tp topicPartition) (spans []span) {
	for i, fault := range history {
		healed := slices.IndexFunc(history[i:], func(e rig.Event) bool { return e.Action == rig.Heal })
		if healed < 0 || !s.isolates(fault.Step, l.at(tp, fault.Began), l.moved(tp)) {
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

// isolates reports whether a step cuts a leader off from the majority of the brokers, or silences it so that it is
// replaced. A leader that only stands still and then continues must lose nothing.
func (s *schedule) isolates(step rig.Step, leader rig.Server, replaced bool) bool {
	spared := len(without(numbered(rig.Broker, s.brokers), step.Servers...))
	switch {
	case !slices.Contains(step.Servers, leader):
		return (step.Action == rig.Cut || step.Action == rig.Separate) && 2*spared <= s.brokers
	case step.Action == rig.Cut, step.Action == rig.Separate && 2*spared >= s.brokers:
		return true
	}
	return replaced && slices.Contains(glitches, step.Action)
}
