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
	c.duration = max(c.duration, 7*time.Second)
}

// steps adds the actions of a routine, from a time on.
func (r routine) steps(from time.Duration, rng *rand.Rand, add func(at time.Duration, kind string, longest time.Duration)) {
	next := func(kind string, least, most time.Duration) {
		from += engine.Between(rng, least, most)
		add(from, kind, 600*time.Millisecond)
	}
	switch r {
	case growSlowly:
		next("change-members", 200*time.Millisecond, 2*time.Second)
	case replaceFirst:
		next("change-members", 0, 500*time.Millisecond)
		next("replace-first", 1500*time.Millisecond, 2500*time.Millisecond)
	case editEarly:
		next("edit-files", time.Second, 2*time.Second)
		next("change-members", 0, 500*time.Millisecond)
		next("roll", time.Second, 2*time.Second)
	case hangOnly:
		add(from+engine.Between(rng, 2*time.Second, 3*time.Second), "hang-disk", 4*time.Second)
	}
}

// replaceFirst gives the first member an empty disk, and no other member reaches it for a while.
func (w *world) replaceFirst(a engine.Action) {
	a.Who = 0
	w.replaceDisk(a)
	if w.members[0].disk.replaced {
		a.For += soleVoterStart
		w.isolate(a)
	}
}

// editFiles writes a list into the files of all members, and restarts none. It is as late as a plan for a reconfig.
func (w *world) editFiles(a engine.Action) {
	if !w.allJoined() {
		return
	}
	rng := a.Rand()
	var list []listed
	for _, m := range w.members {
		if m.list != nil || rng.IntN(2) == 0 {
			list = append(list, listed{id: m.id})
		}
	}
	w.Trace("operator", "edits the files: %v", list)
	w.reconfigs.plans = append(w.reconfigs.plans, &plan{seats: seatsOf(list)})
	for _, l := range list {
		w.members[l.id-1].list = list
		w.members[l.id-1].start()
	}
}

func (w *world) allJoined() bool {
	return !slices.ContainsFunc(w.members, func(m *member) bool { return m.list != nil && !m.joined })
}

// roll restarts one member after the other with the file that it has.
func (w *world) roll(a engine.Action) {
	rng, at := a.Rand(), w.Now()
	for _, i := range rng.Perm(len(w.members)) {
		at += engine.Between(rng, a.For/4, a.For)
		w.At(min(at, w.config.duration), func() { w.members[i].stop(w.Between(0, 100*time.Millisecond)) })
	}
}
