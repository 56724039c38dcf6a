package logdir

import "sync/atomic"

// Writes counts writes in progress, without a clock and without a lock. New ones join the present group. Each
// tick makes an empty group the present one, if there is any. So a group is as old as its oldest write.
type Writes struct {
	present atomic.Int32
	groups  [writeGroups]atomic.Int32
	moving  atomic.Bool      // see NoteProgress
	seen    [writeGroups]int // ticks in a row that have found a group occupied
}

const writeGroups = 16

// Begin returns the counter from which the caller subtracts 1 when the write has ended.
func (w *Writes) Begin() *atomic.Int32 {
	group := &w.groups[w.present.Load()]
	group.Add(1)
	return group
}

// NoteProgress lets the writes in progress count as new. It is for work of many steps.
func (w *Writes) NoteProgress() { w.moving.Store(true) }

// Tick returns for how many calls the oldest write has lasted. The calls must not overlap.
func (w *Writes) Tick() (age int) {
	if w.moving.Swap(false) {
		clear(w.seen[:])
	}
	next := w.present.Load()
	for i := range int32(writeGroups) {
		if w.groups[i].Load() == 0 {
			next, w.seen[i] = i, 0
			continue
		}
		age = max(age, w.seen[i])
		w.seen[i]++
	}
	w.present.Store(next)
	return age
}
