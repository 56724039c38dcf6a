package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// outcome is what a schedule did to one cluster.
type outcome struct {
	Error   string             // why the schedule could not be set up or played; the rest means nothing then
	Stuck   string             // why the cluster has not returned; there are no accounts then
	Exits   int                // how often a server ended by itself
	Damage  []string           // lost znodes, and replicas that differ
	Clients map[string][]tally // by partition
}

// tally is the account of one client's partition.
type tally struct {
	Acknowledged, Refused    int
	Lost, Doubled, Reordered int
	Corrupted                int
	KeptAside                int // of the lost records
	Leaderless               int // of the lost records: they were sent while the leader was isolated, or changed
	Pause                    time.Duration
	Moved                    bool // another broker has led it
	SteppedAside             bool // its first leader has sent its clients away, in favour of other replicas
}

// worst returns the highest figures of a client's partitions.
func (o *outcome) worst(c *client) (w tally) {
	for _, t := range o.Clients[c.name] {
		w.Acknowledged, w.Refused = max(w.Acknowledged, t.Acknowledged), max(w.Refused, t.Refused)
		w.Lost, w.Doubled, w.Pause = max(w.Lost, t.Lost), max(w.Doubled, t.Doubled), max(w.Pause, t.Pause)
	}
	return w
}

func (o *outcome) describe(s *schedule) string {
	switch {
	case o.Error != "":
		return "FAILED TO RUN: " + o.Error
	case o.Stuck != "":
		return "did not return: " + o.Stuck
	}
	parts := []string{fmt.Sprintf("returned, %d exits", o.Exits)}
	for _, c := range s.clients {
		w := o.worst(c)
		parts = append(parts, fmt.Sprintf("%s: %d acknowledged, %d refused, %d lost, %d doubled, pause %.1f s",
			c.name, w.Acknowledged, w.Refused, w.Lost, w.Doubled, w.Pause.Seconds()))
	}
	return strings.Join(append(parts, o.Damage...), "; ")
}

// grade orders verdicts from good to bad.
type grade int

const (
	flawless grade = iota
	notWorse
	excepted
	undecided
	worse
)

func (g grade) String() string {
	return [...]string{"flawless", "not worse", "exception", "NO VERDICT", "WORSE"}[g]
}

type verdict struct {
	grade   grade
	reasons []string
}

func (v *verdict) note(g grade, format string, args ...any) {
	v.grade = max(v.grade, g)
	if g > notWorse {
		v.reasons = append(v.reasons, g.String()+": "+fmt.Sprintf(format, args...))
	}
}

const (
	// The limits of the exceptions in docs/guarantees.md. Its longer wait, while too few replicas are
	// back, is part of a schedule's necessary pause.
	cutLoss    = 50 * time.Millisecond
	absentWait = 10 * time.Second

	// Two runs of the same servers differ by the records in flight when a broker ends, and in their pauses.
	inFlight   = 50 * time.Millisecond
	pauseNoise = 2 * time.Second
)

// recordsIn returns how many records a client sends to a partition within a time, at most.
func recordsIn(d time.Duration) int { return int(d/sendEvery) + 1 }

// judge compares our outcome with Apache's. If that is nil, it assumes that Apache's is perfect.
func judge(s *schedule, ours, apache *outcome) (v verdict) {
	switch {
	case ours.Error != "":
		v.note(undecided, "our cluster failed to run")
	case len(ours.Damage) > 0:
		v.note(worse, "%s", ours.Damage[0])
	case apache == nil:
		v.compare(s, ours, &outcome{})
	case apache.Error != "":
		v.note(undecided, "Apache's cluster failed to run")
	case apache.Stuck == "":
		v.compare(s, ours, apache)
	default:
		if v = judge(s, ours, nil); v.grade == worse {
			return verdict{undecided, append([]string{"Apache's cluster did not return; compared with a perfect one:"}, v.reasons...)}
		}
	}
	return v
}

func (v *verdict) compare(s *schedule, ours, apache *outcome) {
	if ours.Stuck != "" {
		v.note(worse, "our cluster did not return")
	}
	v.note(rate(ours.Exits, 0, apache.Exits, 0), "servers exited %d times", ours.Exits)
	for _, c := range s.clients {
		theirs := apache.worst(c) // chance decides which partition suffers
		for partition, t := range ours.Clients[c.name] {
			where := fmt.Sprintf("%s, partition %d (leader moved: %t)", c.name, partition, t.Moved)
			v.note(rateLoss(s, c, t, theirs), "%s: %d lost, %d of them kept aside, %d sent without a working leader",
				where, t.Lost, t.KeptAside, t.Leaderless)
			v.note(rateDoubles(s, c, t, theirs), "%s: %d doubled", where, t.Doubled)
			v.note(ratePause(s, c, t, theirs), "%s: pause %.1f s, necessary %v", where, t.Pause.Seconds(), s.necessaryPause())
			if c.idempotent && t.Reordered > 0 && !slices.ContainsFunc(apache.Clients[c.name], func(t tally) bool { return t.Reordered > 0 }) {
				v.note(worse, "%s: %d out of order", where, t.Reordered)
			}
		}
	}
}

// rate grades a figure by the highest flawless one, the highest that is like Apache's, and what an
// exception adds to these.
func rate[T int | time.Duration](figure, perfect, alike, exception T) grade {
	switch {
	case figure <= perfect:
		return flawless
	case figure <= alike:
		return notWorse
	case figure <= max(perfect, alike)+exception:
		return excepted
	}
	return worse
}

// about returns the highest count of records that is like Apache's.
func about(theirs int) int { return theirs + theirs/4 }

func rateLoss(s *schedule, c *client, ours, theirs tally) grade {
	alike, exception := about(theirs.Lost), 0
	if c.acks != acksAll && ours.Moved {
		alike += s.count(ends...) * recordsIn(inFlight)
		exception = min(ours.KeptAside, s.count(glitches...)*recordsIn(cutLoss))
	}
	if c.acks == 0 {
		exception = ours.Leaderless
	}
	return rate(ours.Lost, 0, alike, exception)
}

func rateDoubles(s *schedule, c *client, ours, theirs tally) grade {
	alike, exception := about(theirs.Doubled), 0
	if !c.idempotent {
		alike += s.count(ends...) * recordsIn(inFlight)
		if ours.Moved || ours.SteppedAside { // all records of a pause can be in flight
			exception = (s.count(ends...) + s.count(glitches...)) * recordsIn(ours.Pause)
		}
	}
	return rate(ours.Doubled, 0, alike, exception)
}

func ratePause(s *schedule, c *client, ours, theirs tally) grade {
	var exception time.Duration
	if s.allReplicasDown() && s.leavesAbsent() {
		exception = absentWait
	}
	necessary := s.necessaryPause()
	noise := pauseNoise + c.backoff(necessary)
	return rate(ours.Pause, necessary+noise, theirs.Pause+noise, exception)
}
