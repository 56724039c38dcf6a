package engine

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"
)

// World is a kind of simulated system.
type World struct {
	Name string
	// Draw returns the schedule of a seed.
	Draw func(seed uint64, scale float64) []Action
	// Live builds a system, does what the schedule says, and ends all faults. Then the system must
	// recover.
	Live func(*Run)
	// EarlyEnds has the reasons for Run.Stop, and in how many runs of a thousand each may occur.
	EarlyEnds map[string]int
	// Only, if set, is the only invariant that can fail a run. It shows that an invariant finds a planted
	// bug which others find earlier.
	Only string
}

// Action is one thing that happens to a system: a fault, or something that a client or an
// administrator does. Its details depend on the state of the run, so that any part of a schedule is
// a schedule, too.
type Action struct {
	At    time.Duration
	Kind  string
	Who   int           // which broker, member, client or partition; the kind decides
	Other int           // another one, or a number
	For   time.Duration // how long it lasts
	Flag  bool
	Seed  uint64 // for the randomness in it
}

func (a Action) String() string {
	var s strings.Builder
	fmt.Fprintf(&s, "%9.3fms %-14s %d", float64(a.At)/1e6, a.Kind, a.Who)
	if a.Other != 0 {
		fmt.Fprintf(&s, ", other %d", a.Other)
	}
	if a.For != 0 {
		fmt.Fprintf(&s, ", for %v", a.For)
	}
	if a.Flag {
		s.WriteString(", flag")
	}
	return s.String()
}

// Rand returns the randomness of the action.
func (a Action) Rand() *rand.Rand { return rand.New(rand.NewPCG(a.Seed, 1)) }

// Options of a run. The zero value is the seed's own schedule at full length, without a trace.
type Options struct {
	Trace io.Writer
	Scale float64 // stretches or shortens the time with faults; 0 is 1
	// Schedule replaces the seed's own, if it is not nil.
	Schedule []Action
	// End stops the run early, without a failure; 0 does not.
	End time.Duration
}

// Run simulates one system to its end.
func (w *World) Run(seed uint64, o Options) Result {
	if o.Scale == 0 {
		o.Scale = 1
	}
	if o.Schedule == nil {
		o.Schedule = w.Draw(seed, o.Scale)
	}
	if o.End == 0 {
		o.End = time.Hour
	}
	r := &Run{
		Seed: seed, Scale: o.Scale, Schedule: o.Schedule, Rand: rand.New(rand.NewPCG(seed, 0x5eed)),
		Counts: map[string]int{}, end: o.End, out: o.Trace, only: w.Only,
	}
	result := r.watch(func() Result { return r.live(w) })
	if w.Only != "" && result.Failure != nil && result.Failure.Invariant != w.Only {
		result.Failure = nil // a run that continues after a broken invariant may panic or spin
	}
	return result
}
