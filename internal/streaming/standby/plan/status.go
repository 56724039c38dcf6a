package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// Status is how far a standby is.
type Status struct {
	AtMs int64 `json:"at_ms"`
	// CompleteMs is the time before which the standby has all of the source's records; 0: there is none yet.
	CompleteMs int64         `json:"complete_ms"`
	Topics     []TopicStatus `json:"topics"`
	Problems   []string      `json:"problems"` // with the source, settings, ACLs or quotas
}

// TopicStatus is a part of a Status. Offsets stand for records, although compaction leaves some out.
type TopicStatus struct {
	Name       string   `json:"name"`
	Partitions int      `json:"partitions"`
	CompleteMs int64    `json:"complete_ms"` // 0: its first copy is in progress
	Offsets    int64    `json:"offsets"`     // that the source is known to have
	Behind     int64    `json:"behind"`      // those of them that are not here
	Unmeasured int      `json:"unmeasured"`  // partitions that these two leave out
	Gone       bool     `json:"gone"`        // the source does not list it
	Stopped    []string `json:"stopped,omitempty"`
	Failing    []string `json:"failing,omitempty"`
	Uncompared int      `json:"uncompared"`            // partitions that have continued without a common batch
	Skipped    int64    `json:"skipped"`               // offsets that the source deleted before they were copied
	Throttled  bool     `json:"throttled,omitempty"`   // it is behind, and a quota of the source slows the copy
	LacksStart bool     `json:"lacks_start,omitempty"` // see Partition; it then has no CompleteMs

	Refuted bool             `json:"-"` // an earlier Proof no longer holds
	ends    []cluster.Offset // see Proof
}

// Proof returns that of CompleteMs.
func (t *TopicStatus) Proof() Proof { return Proof{t.CompleteMs, t.ends} }

// Known is what the controller's broker knows of a topic, apart from the leaders' reports.
type Known struct {
	Proofs []Proof
	Gone   bool
}

// Summarise makes a status of reports that were asked for at a time. The source has last listed all its topics at listedMs, or
// never if that is 0. Later topics and partitions may be missing, so nothing counts as complete at a later time.
func Summarise(survey *Survey, known func(topic string) Known, atMs, listedMs int64) *Status {
	status := &Status{AtMs: atMs, CompleteMs: cmp.Or(listedMs, atMs), Topics: []TopicStatus{}, Problems: []string{}}
	for rest := survey.Partitions; len(rest) > 0; {
		name := rest[0].TP.Topic
		count := slices.IndexFunc(rest, func(p Surveyed) bool { return p.TP.Topic != name })
		if count < 0 {
			count = len(rest)
		}
		before := known(name)
		topic := TopicStatus{Name: name, Partitions: count, CompleteMs: listedMs, Gone: before.Gone}
		for _, p := range rest[:count] {
			topic.add(p, atMs)
		}
		for _, earlier := range before.Proofs {
			if !earlier.holds(rest[:count], atMs) {
				topic.Refuted = true
			} else if earlier.CompleteMs >= topic.CompleteMs {
				topic.CompleteMs, topic.ends = earlier.CompleteMs, earlier.Ends
			}
		}
		if topic.LacksStart {
			topic.CompleteMs, topic.Refuted = 0, true
		}
		if !topic.Gone {
			status.CompleteMs = min(status.CompleteMs, topic.CompleteMs)
		}
		status.Topics, rest = append(status.Topics, topic), rest[count:]
	}
	if len(status.Topics) == 0 {
		status.CompleteMs = listedMs
	}
	status.Problems = append(status.Problems, status.Shortfalls()...)
	return status
}

func (t *TopicStatus) add(surveyed Surveyed, atMs int64) {
	p := surveyed.Report
	if p == nil {
		p = &Partition{SourceEnd: cluster.NoOffset, LagMs: -1, Failure: "it has no leader on the standby"}
	}
	t.LacksStart = t.LacksStart || (p.LacksStart && !t.Gone)
	t.ends = append(t.ends, p.Committed)
	if t.CompleteMs = min(t.CompleteMs, atMs-p.LagMs); p.LagMs < 0 {
		t.CompleteMs = 0
	}
	if p.SourceEnd == cluster.NoOffset {
		t.Unmeasured++
	} else {
		t.Offsets += int64(p.SourceEnd - p.SourceStart)
		t.Behind += p.Behind()
		t.Throttled = t.Throttled || (p.Throttled && p.Behind() > 0)
	}
	switch {
	case t.Gone:
	case p.Stop != "":
		t.Stopped = append(t.Stopped, fmt.Sprintf("%v: %s", surveyed.TP, p.Stop))
	case p.Failure != "":
		t.Failing = append(t.Failing, fmt.Sprintf("%v: %s", surveyed.TP, p.Failure))
	}
	if t.Skipped += p.Skipped; p.Uncompared {
		t.Uncompared++
	}
}

// Behind returns how many offsets the partition is known to lack.
func (p *Partition) Behind() int64 {
	return int64(max(p.SourceEnd-max(p.Committed, p.SourceStart), 0))
}

// LagSeconds returns the age of the oldest record that may be missing. During the first copy that is unknown, and the
// result is the time since following began.
func (s *Status) LagSeconds(state *State, nowMs int64) float64 {
	return float64(max(nowMs-cmp.Or(s.CompleteMs, state.SinceMs), 0)) / 1000
}

// Delay returns why a switch would not begin yet, or "". Clients wait while the standby catches up.
func (s *Status) Delay() string {
	const lagMax = 5 * time.Second
	for _, t := range s.Topics {
		switch lag := time.Duration(s.AtMs-t.CompleteMs) * time.Millisecond; {
		case len(t.Failing) > 0:
			return t.Failing[0]
		case t.LacksStart: // see Shortfalls
		case t.CompleteMs == 0:
			return fmt.Sprintf("the first copy of %s lacks %d records", t.Name, t.Behind)
		case lag > lagMax:
			return fmt.Sprintf("%s lags by %v", t.Name, lag.Round(time.Second))
		}
	}
	return ""
}

// Shortfalls are a part of Review.Shortfalls. They are no obstacles, because a crash of the source can undo a deletion, too.
func (s *Status) Shortfalls() (shortfalls []string) {
	for _, t := range s.Topics {
		if t.LacksStart {
			shortfalls = append(shortfalls, fmt.Sprintf(`The source has old records of %s that were deleted here. "understudy standby recopy %[1]s" gets them.`, t.Name))
		}
	}
	return shortfalls
}

// Obstacles returns why no waiting would complete the copy.
func (s *Status) Obstacles() (obstacles []string) {
	const choices = `"understudy standby --help" has the choices.`
	for _, t := range s.Topics {
		switch {
		case t.Gone:
			obstacles = append(obstacles, fmt.Sprintf("The source does not list topic %s, so only this cluster has its records. %s", t.Name, choices))
		case len(t.Stopped) > 0:
			obstacles = append(obstacles, fmt.Sprintf("%d partitions of %s are stopped, such as %s. Some records may be only in this cluster. %s",
				len(t.Stopped), t.Name, t.Stopped[0], choices))
		}
	}
	return append(obstacles, s.Problems...)
}
