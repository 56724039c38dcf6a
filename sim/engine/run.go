// Package engine runs simulated systems: on one thread, in virtual time, and with all randomness
// from one seed. The same seed gives the same run, to the last line of its trace.
//
// A [World] describes a kind of system. Before a run begins, the world draws a schedule: a list of
// [Action] values, which are faults and things that clients and administrators do. During the run,
// the world checks its invariants and calls [Run.Fail] when one is broken. Because the schedule is
// a list, a failing run can be repeated with parts of it, until only the actions that matter are
// left.
package engine

import (
	"container/heap"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// Run is the clock, the event queue, the randomness and the trace of one simulated run. Worlds
// embed it.
type Run struct {
	Seed     uint64
	Scale    float64  // of the time with faults
	Schedule []Action // the actions of the run
	Rand     *rand.Rand
	Calm     bool           // the faults are over; the world sets it
	Counts   map[string]int // what happened, for the totals of many runs

	now   time.Duration
	end   time.Duration // the run stops here, if it gets so far
	queue eventQueue
	made  uint64 // events
	steps atomic.Int64
	out   io.Writer // the trace; nil: none

	skippedTo   time.Duration // end counts from here
	stepsAtSkip int64         // stepsMax counts from here

	only      string // World.Only
	processes []*Coroutines
}

// stepsMax is far above what any run takes.
const stepsMax = 3_000_000

// NoProgress is the invariant that a run breaks if a step, or the sequence of steps, does not end.
const NoProgress = "no-progress"

// Failure is the invariant that a run broke.
type Failure struct {
	Invariant string
	Text      string
	At        time.Duration
	Step      int
}

func (f *Failure) Error() string {
	return fmt.Sprintf("%s: %s (at %v, step %d)", f.Invariant, f.Text, f.At, f.Step)
}

// Result is the outcome of a run.
type Result struct {
	Failure *Failure // nil: all invariants held
	Calm    bool     // the faults were over at the end
	Steps   int
	Counts  map[string]int
}

// endedEarly begins the names of the counts of Stop.
const endedEarly = "ended early: "

// stopped ends a run before its time, without a failure.
type stopped struct{}

// live runs the world to its end.
func (r *Run) live(world *World) (result Result) {
	defer func() {
		raised := recover()
		if _, early := raised.(stopped); !early && raised != nil {
			failure, ok := raised.(*Failure)
			if !ok {
				failure = &Failure{"panic", fmt.Sprintf("%v\n%s", raised, debug.Stack()), r.now, r.Steps()}
			}
			result.Failure = failure
			r.Trace("VIOLATION", "%v", failure)
		}
		result.Calm, result.Steps, result.Counts = r.Calm, r.Steps(), r.Counts
		for _, process := range r.processes {
			process.Abandon()
		}
	}()
	world.Live(r)
	return result
}

// Now is the virtual time since the run began.
func (r *Run) Now() time.Duration { return r.now }

// Steps is the number of steps so far.
func (r *Run) Steps() int { return int(r.steps.Load()) }

// Step counts a step. Advance does so for every event.
func (r *Run) Step() {
	if r.steps.Add(1)-r.stepsAtSkip > stepsMax {
		r.Fail(NoProgress, "%d steps: the simulated system runs in circles", r.Steps())
	}
}

// Advance runs all events up to a time. It returns earlier if idle, which may be nil, reports that
// nothing more is going to happen.
func (r *Run) Advance(until time.Duration, idle func() bool) {
	for len(r.queue) > 0 && r.queue[0].at <= min(until, r.skippedTo+r.end) {
		if idle != nil && idle() {
			return
		}
		next := heap.Pop(&r.queue).(*event)
		r.now = max(r.now, next.at)
		r.Step()
		next.do()
	}
	if r.skippedTo+r.end < until {
		panic(stopped{})
	}
	r.now = until
}

// Skip lets time pass without events, as if all machines slept. The events of that time happen afterwards, in their order.
// Options.End and the limit of steps begin again.
func (r *Run) Skip(d time.Duration) {
	r.Trace("skip", "%v", d)
	r.now += d
	r.skippedTo, r.stepsAtSkip = r.now, r.steps.Load()
}

// Fail ends the run: an invariant is broken. It only returns if World.Only mutes the invariant.
func (r *Run) Fail(invariant, format string, args ...any) {
	if r.only != "" && invariant != r.only && invariant != NoProgress {
		return
	}
	panic(&Failure{invariant, fmt.Sprintf(format, args...), r.now, r.Steps()})
}

// Stop ends the run without a failure, because the fault model says nothing about the state that
// the run has reached. The reason must be in World.EarlyEnds.
func (r *Run) Stop(why string) {
	r.Trace("stop", "%s", why)
	r.Counts[endedEarly+why]++
	panic(stopped{})
}

// After has do called after a delay.
func (r *Run) After(delay time.Duration, do func()) { r.At(r.now+delay, do) }

// At has do called at a time, or now if the time is over.
func (r *Run) At(at time.Duration, do func()) {
	r.made++
	heap.Push(&r.queue, &event{max(at, r.now), r.made, do})
}

// Between draws a duration.
func (r *Run) Between(low, high time.Duration) time.Duration { return Between(r.Rand, low, high) }

// OneIn is true once in n times, and never if n is 0.
func (r *Run) OneIn(n int) bool { return n > 0 && r.Rand.IntN(n) == 0 }

// Between draws a duration.
func Between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)+1))
}

// event happens at a time; events of the same time happen in the order in which they were made.
type event struct {
	at     time.Duration
	number uint64
	do     func()
}

type eventQueue []*event

func (q eventQueue) Len() int { return len(q) }
func (q eventQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].number < q[j].number
}
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *eventQueue) Push(x any)   { *q = append(*q, x.(*event)) }
func (q *eventQueue) Pop() any {
	old := *q
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	return last
}
