package plan

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// A standby claims to have all of the source's records from before a time. Each part of that needs an explicit answer:
//
//	the claim assumes that             the proof                                   the simulator breaks it with
//	the logs ended no later            their ends, asked for at that time          throttle, elections
//	those offsets are these records    a later fetch of a copy that has joined     lost-tail, topic
//	we still have them                 our logs reach the ends of a Proof          loseCopy, our faults
//	the logs began no earlier          their starts, in each fetch                 trim, kills
//	the time is by our clock           only durations come from other clocks       skew
//	there were no other partitions     a list of topics, asked for at that time    topic, apart
//	the list hid none                  the login's rights, before and after it     hide
//	a new controller knows that list   a note for each topic in it                 undescribed
//
// docs/guarantees.md names what has no proof: the source's broker that answers has not been replaced (the fault stray), the
// standby's clocks agree, and its disks damage no record before a log's end.

// Proof says that a topic had all records from before a time, when its logs had certain ends. The zero value proves nothing.
type Proof struct {
	CompleteMs int64            `json:"complete_ms"`
	Ends       []cluster.Offset `json:"ends,omitempty"` // by partition
}

// holds is false if a log has become shorter, as with a lost disk, or if the time is from a clock that was ahead.
func (p Proof) holds(partitions []Surveyed, nowMs int64) bool {
	const skewMs = 5000 // between two controllers
	for i, one := range partitions {
		if one.Report != nil && i < len(p.Ends) && one.Report.End < p.Ends[i] {
			return false
		}
	}
	return p.CompleteMs <= nowMs+skewMs
}

// progress turns one partition's offsets into time.
type progress struct {
	marks   []mark    // that are not reached yet; ends and times ascend
	reached time.Time // of the last mark whose offsets are committed here
	heard   time.Time // until then, the broker that was measured has led, and has continued this log
}

// mark says that the source's log did not go beyond an offset at a time.
type mark struct {
	end cluster.Offset
	at  time.Time
}

// complete returns the time before which the log has all records, or zero.
func (p *progress) complete() time.Time { return earlier(p.reached, p.heard) }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// note spaces the marks by a share of the lag, so that a long one needs few.
func (p *progress) note(end cluster.Offset, at time.Time) {
	const share = 16
	p.marks = slices.DeleteFunc(p.marks, func(m mark) bool { return m.end >= end })
	if n := len(p.marks); n == 0 || at.Sub(p.marks[n-1].at) > at.Sub(p.marks[0].at)/share {
		p.marks = append(p.marks, mark{end, at})
	}
}

func (p *progress) reach(committed cluster.Offset) {
	for ; len(p.marks) > 0 && p.marks[0].end <= committed; p.marks = p.marks[1:] {
		p.reached = p.marks[0].at
	}
}

func (p *progress) hear(at time.Time) {
	if at.After(p.heard) {
		p.heard = at
	}
}

// doubt keeps the next leader's fetches from confirming the ends that this one has named. A follower names its own, too.
func (p *progress) doubt() {
	p.reached = p.complete()
	for i := range p.marks {
		p.marks[i].at = earlier(p.marks[i].at, p.heard)
	}
}
