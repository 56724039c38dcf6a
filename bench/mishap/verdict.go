package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/bench/rig"
	"understudy/internal/checks/guarantees"
)

// outcome is what a schedule did to one cluster.
type outcome struct {
	Error   string             // why the schedule could not be set up or played; the rest means nothing then
	Stuck   string             // why the cluster has not returned; there are no accounts then
	Exits   int                // how often a server ended by itself
	Damage  []string           // lost znodes, and replicas that differ
	Clients map[string][]tally // by partition

	SessionsEnded int // of brokers that ran all the time
	Pauses        []pause
	Stalled       rig.Stalled // the machine, during the whole job
}

// worst returns the highest figures of a client's partitions.
func (o *outcome) worst(c *client) (w tally) {
	for _, t := range o.Clients[c.name] {
		w.Acknowledged, w.Refused = max(w.Acknowledged, t.Acknowledged), max(w.Refused, t.Refused)
		w.Lost, w.Doubled, w.Pause = max(w.Lost, t.Lost), max(w.Doubled, t.Doubled), max(w.Pause, t.Pause)
		w.Torn, w.Compacted, w.Reordered = max(w.Torn, t.Torn), max(w.Compacted, t.Compacted), max(w.Reordered, t.Reordered)
		w.Skipped, w.Withdrawn, w.Repeated = max(w.Skipped, t.Skipped), max(w.Withdrawn, t.Withdrawn), max(w.Repeated, t.Repeated)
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
	parts := []string{fmt.Sprintf("returned, %d exits, %d sessions ended", o.Exits, o.SessionsEnded)}
	for _, c := range s.clients {
		w := o.worst(c)
		text := fmt.Sprintf("%s: %d acknowledged, %d refused, %d lost, %d doubled, pause %.1f s",
			c.name, w.Acknowledged, w.Refused, w.Lost, w.Doubled, w.Pause.Seconds())
		if c.semantics == transactional {
			text += fmt.Sprintf(", %d torn", w.Torn)
		}
		if s.compacted {
			text += fmt.Sprintf(", %d compacted", w.Compacted)
		}
		if s.group != nil {
			text += fmt.Sprintf(", %d skipped, %d withdrawn, %d repeated", w.Skipped, w.Withdrawn, w.Repeated)
		}
		parts = append(parts, text)
	}
	if len(o.Pauses) > 0 {
		p := slices.MinFunc(o.Pauses, func(a, b pause) int { return cmp.Compare(a.Limit-a.Took, b.Limit-b.Took) })
		parts = append(parts, fmt.Sprintf("probe: pause %.2f s of %.2f s", p.Took.Seconds(), p.Limit.Seconds()))
	}
	parts = append(parts, fmt.Sprintf("machine: stalled %.2f s, at most %.2f s", o.Stalled.Total.Seconds(), o.Stalled.Longest.Seconds()))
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
	broken // a guarantee
)

func (g grade) String() string {
	return [...]string{"flawless", "not worse", "exception", "NO VERDICT", "WORSE", "BROKEN"}[g]
}

type verdict struct {
	grade   grade
	reasons []string
	stalled bool // the machine has prevented a part of it
}

// repeatable reports whether a calm machine could give the verdict that is missing.
func (v verdict) repeatable() bool { return v.stalled && v.grade == undecided }

func (v *verdict) note(g grade, format string, args ...any) {
	v.grade = max(v.grade, g)
	if g > notWorse {
		v.reasons = append(v.reasons, g.String()+": "+fmt.Sprintf(format, args...))
	}
}

const (
	// Two runs of the same servers differ by the records in flight when a broker ends, and in their pauses.
	inFlight   = 50 * time.Millisecond
	pauseNoise = 2 * time.Second
)

// recordsIn returns how many records a client sends to a partition within a time, at most.
func recordsIn(d time.Duration) int { return int(d/sendEvery) + 1 }

// judge holds our outcome to the guarantees, and compares it with Apache's. If that is nil, it assumes that Apache's
// is perfect.
func judge(s *schedule, ours, apache *outcome) (v verdict) {
	switch {
	case ours.Error != "":
		v.stalled = ours.Stalled.Longest >= lateAnswer
		v.note(undecided, "our cluster failed to run")
		return v
	case len(ours.Damage) > 0:
		v.note(broken, "%s", ours.Damage[0])
	}
	v.keep(s, ours)
	switch {
	case apache == nil:
		v.compare(s, ours, &outcome{})
	case apache.Error != "":
		v.stalled = apache.Stalled.Longest >= lateAnswer
		v.note(undecided, "Apache's cluster failed to run")
	case apache.Stuck == "":
		v.compare(s, ours, apache)
	default:
		var perfect verdict
		if perfect.compare(s, ours, &outcome{}); perfect.grade == worse {
			v.note(undecided, "Apache's cluster did not return; compared with a perfect one:")
			v.stalled = false
		}
		v.grade, v.reasons = max(v.grade, min(perfect.grade, undecided)), append(v.reasons, perfect.reasons...)
	}
	return v
}

func place(c *client, partition int, t tally) string {
	return fmt.Sprintf("%s, partition %d (leader moved: %t)", c.name, partition, t.Moved)
}

func (v *verdict) compare(s *schedule, ours, apache *outcome) {
	if ours.Stuck != "" {
		v.note(worse, "our cluster did not return")
	}
	v.note(rate(ours.Exits, 0, apache.Exits, 0), "servers exited %d times", ours.Exits)
	if !s.mayEndSessions() {
		v.note(rate(ours.SessionsEnded, 0, apache.SessionsEnded, 0), "%d sessions ended", ours.SessionsEnded)
	}
	for _, c := range s.clients {
		theirs := apache.worst(c) // chance decides which partition suffers
		for partition, t := range ours.Clients[c.name] {
			where := place(c, partition, t)
			v.note(rateLoss(s, c, partition, t, theirs), "%s: %d lost, %d of them in the leader's last moments, %d sent to an isolated leader",
				where, t.Lost, t.LastMoments, t.Isolated)
			v.note(rateDoubles(s, c, t, theirs), "%s: %d doubled, %d of them in flight at a fault", where, t.Doubled, t.InFlight)
			v.note(rateRefusals(s, c, t, theirs), "%s: %d refused", where, t.Refused)
			v.note(ratePause(s, c, t, theirs), "%s: pause %.1f s, necessary %v", where, t.Pause.Seconds(), s.necessaryPause())
			v.note(rate(t.Skipped, 0, about(theirs.Skipped), 0), "%s: the group skipped %d", where, t.Skipped)
			if !s.losesUnflushed() { // otherwise offsets and transactions have a last second, too
				v.note(rate(t.Torn, 0, about(theirs.Torn), 0), "%s: %d torn", where, t.Torn)
				v.note(rate(t.Withdrawn, 0, about(theirs.Withdrawn), 0), "%s: the group read %d that are gone", where, t.Withdrawn)
				v.note(rateRepetitions(t, theirs), "%s: the group read %d again", where, t.Repeated)
			}
			if c.semantics >= idempotent && t.Reordered > 0 && theirs.Reordered == 0 {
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

func rateLoss(s *schedule, c *client, partition int, ours, theirs tally) grade {
	alike, exception := about(theirs.Lost), 0
	if c.acks != acksAll && ours.Moved {
		alike += s.count(ends...) * recordsIn(inFlight)
		exception = ours.LastMoments
	}
	if c.acks == 0 {
		exception = ours.Isolated
	}
	if s.blackout(partition) && ours.Age <= guarantees.LastSecond {
		alike = ours.Lost
	}
	return rate(ours.Lost, 0, alike, exception)
}

func rateDoubles(s *schedule, c *client, ours, theirs tally) grade {
	alike, exception := about(theirs.Doubled), 0
	if c.semantics < idempotent {
		alike, exception = alike+s.count(ends...)*recordsIn(inFlight), ours.InFlight
	}
	return rate(ours.Doubled, 0, alike, exception)
}

// rateRefusals has no exception. An impatient client gives up the records of a time in which too few servers run.
// After any error, chance decides whether its backoff costs more.
func rateRefusals(s *schedule, c *client, ours, theirs tally) grade {
	perfect, alike := 0, about(theirs.Refused)
	if c.semantics == impatient && s.unavailable() {
		perfect = recordsIn(s.necessaryPause() + pauseNoise + c.backoff(0))
	}
	if c.semantics == impatient && theirs.Refused > 0 {
		alike += recordsIn(c.backoff(0))
	}
	return rate(ours.Refused, perfect, alike, 0)
}

// rateRepetitions allows for chance: after a rebalance, a group reads again what it has read since its last commit.
func rateRepetitions(ours, theirs tally) grade {
	alike := about(theirs.Repeated)
	if theirs.Repeated > 0 {
		alike += recordsIn(commitEvery)
	}
	return rate(ours.Repeated, 0, alike, 0)
}

// drainPause is how long a producer without idempotence may wait in a planned handover, until a saturated link has carried the backlog.
const drainPause = 10 * time.Second

func handsOver(step rig.Step) bool { return step.Action == handOver || strikesBroker(step, rig.Stop) }

func ratePause(s *schedule, c *client, ours, theirs tally) grade {
	var exception time.Duration
	if s.allReplicasDown() && len(s.absent()) > 0 {
		exception = absentWait
	}
	if c.acks != 0 && c.semantics < idempotent && s.count(narrow) > 0 && slices.ContainsFunc(s.steps, handsOver) && ours.Lost == 0 {
		exception += drainPause
	}
	necessary := s.necessaryPause()
	noise := pauseNoise + c.backoff(necessary)
	return rate(ours.Pause, necessary+noise, theirs.Pause+noise, exception)
}
