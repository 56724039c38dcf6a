package coordination

import (
	"math/rand/v2"
	"slices"
	"time"

	"understudy/sim/engine"
)

// A routine is a sequence of steps that chance alone hardly ever draws. Some runs have one, and fewer other faults.
type routine string

const (
	// growSlowly: the new members of a single server run for longer than initLimit before it restarts.
	growSlowly routine = "grow slowly"
	// replaceFirst: an ensemble grows from one by reconfig. Then the first member, whose file lists only itself, gets
	// an empty disk and is cut off.
	replaceFirst routine = "replace the first member"
	// editEarly: the files are edited, a reconfig makes another list, and only then the members restart.
	editEarly routine = "edit early"
	// hangOnly: the leader's disk hangs while everything else is well.
	hangOnly routine = "hang only"
)

// soleVoterStart is more than a member that lists only itself listens before it begins an ensemble.
const soleVoterStart = 3500 * time.Millisecond

// drawRoutine gives some runs a routine, and the ensemble that it needs.
func (c *config) drawRoutine(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0x20071e))
	if rng.IntN(8) > 0 {
		return
	}
	c.routine = []routine{growSlowly, replaceFirst, editEarly, hangOnly}[rng.IntN(4)]
	c.groups, c.observers, c.firstStart, c.busyOperator = false, 0, false, false
	c.members, c.reconfig = 3, c.routine == replaceFirst || c.routine == editEarly
	if c.routine == growSlowly || c.routine == replaceFirst {
		c.members = 1
	}
	if c.spare = 6 - c.members; c.routine == hangOnly {
		c.spare = 0
	}
	c.duration = max(c.duration, 8*time.Second)
}

// begin adds the action that begins a routine, after a time.
func (r routine) begin(after time.Duration, rng *rand.Rand, add func(at time.Duration, kind string, longest time.Duration)) {
	switch at := after + engine.Between(rng, 200*time.Millisecond, 1500*time.Millisecond); r {
	case growSlowly:
		add(at, "change-members", 600*time.Millisecond)
	case replaceFirst:
		add(at, "replace-first", 600*time.Millisecond)
	case editEarly:
		add(at, "edit-early", 600*time.Millisecond)
	case hangOnly:
		add(at+2*time.Second, "hang-disk", 4*time.Second)
	}
}

// once takes the operator's next step as soon as all members have the state, and done is true. The operator gives up
// when the time of faults ends.
func (w *world) once(done func() bool, next func()) {
	settled := !slices.ContainsFunc(w.members, func(m *member) bool { return m.list != nil && (!m.joined || m.copies()) })
	switch {
	case w.Now() > w.config.duration-time.Second:
	case settled && done():
		next()
	default:
		w.After(100*time.Millisecond, func() { w.once(done, next) })
	}
}

func always() bool { return true }

// reconfigThen orders a list, and continues when that has taken effect.
func (w *world) reconfigThen(a engine.Action, next func()) {
	w.once(always, func() {
		w.changeMembers(a)
		w.once(func() bool { return w.reconfigs.lastShown > 0 }, next)
	})
}

// replaceFirst is the routine of that name.
func (w *world) replaceFirst(a engine.Action) {
	w.reconfigThen(a, func() {
		a.Who = 0
		if w.replaceDisk(a); w.members[0].disk.replaced {
			a.For += soleVoterStart
			w.isolate(a)
		}
	})
}

// editEarly is the routine of that name. The files get more members, which start.
func (w *world) editEarly(a engine.Action) {
	w.once(always, func() {
		var list []listed
		for _, m := range w.members[:w.config.members+1+a.Other%w.config.spare] {
			list = append(list, listed{id: m.id})
		}
		w.Trace("operator", "edits the files: %v", list)
		w.reconfigs.plans = append(w.reconfigs.plans, &plan{seats: seatsOf(list)})
		for _, m := range w.members[:len(list)] {
			m.list = list
			m.start()
		}
		w.reconfigThen(a, func() { w.roll(a) })
	})
}

// roll restarts one member after the other with the file that it has.
func (w *world) roll(a engine.Action) {
	rng, at := a.Rand(), w.Now()
	for _, i := range rng.Perm(len(w.members)) {
		at += engine.Between(rng, a.For/4, a.For)
		w.At(min(at, w.config.duration), func() { w.members[i].stop(w.Between(0, 100*time.Millisecond)) })
	}
}
