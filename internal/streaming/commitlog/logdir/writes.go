package logdir

import "sync/atomic"

// Writes counts writes in progress, without a clock and without a lock. They are in two groups. New ones
// join the present group, which changes when the other one has emptied. So the other group stays occupied
// only while a single write lasts.
type Writes struct {
	present atomic.Int32
	groups  [2]atomic.Int32
	moving  atomic.Bool // see NoteProgress
	stuck   int         // ticks in a row that have found the other group occupied
}

// Begin returns the counter from which the caller subtracts 1 when the write has ended.
func (w *Writes) Begin() *atomic.Int32 {
	group := &w.groups[w.present.Load()]
	group.Add(1)
	return group
}

// NoteProgress lets the writes in progress count as new. It is for work of many steps.
func (w *Writes) NoteProgress() { w.moving.Store(true) }

// Tick returns for how many calls the oldest write has lasted. The calls must not overlap.
func (w *Writes) Tick() int {
	if w.stuck++; w.moving.Swap(false) {
		w.stuck = 0
	}
	if other := 1 - w.present.Load(); w.groups[other].Load() == 0 {
		w.present.Store(other)
		w.stuck = 0
	}
	return w.stuck
}
