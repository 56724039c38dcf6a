package replication

import (
	"slices"
	"sync"

	"understudy/internal/streaming/partition"
)

// effects collects the consequences of a partition's event. The event is handled under the
// partition's lock. run is called without any lock.
type effects struct {
	released []partition.Released // appends whose outcome is known
	deleted  []deleteOutcome
	changes  []submission
	fetches  []*fetchOp // fetches that may be answered now
}

// submission is an ISR change to be sent to the controller.
type submission struct {
	host   *hosted
	change *partition.Change
}

var effectsPool = sync.Pool{New: func() any { return new(effects) }}

func takeEffects() *effects { return effectsPool.Get().(*effects) }

func (e *effects) submit(h *hosted, change *partition.Change) {
	if change != nil {
		e.changes = append(e.changes, submission{h, change})
	}
}

// run carries out the effects, acknowledgements first, and returns e to the pool. One pass is
// enough, because answering a fetch or an append releases no other request.
func (e *effects) run() {
	for i := range e.released {
		released := &e.released[i]
		released.Token.(*appendToken).complete(released.Err)
	}
	for i := range e.deleted {
		e.deleted[i].wait.complete(e.deleted[i].result)
	}
	for _, submission := range e.changes {
		submission.host.submit(submission.change)
	}
	wakeFetches(e.fetches)
	clear(e.released)
	clear(e.deleted)
	clear(e.changes)
	clear(e.fetches)
	e.released, e.deleted, e.changes, e.fetches = e.released[:0], e.deleted[:0], e.changes[:0], e.fetches[:0]
	effectsPool.Put(e)
}

// directWakesMax is how many consumers the goroutine of an event answers itself. A producer or a follower waits for it.
const directWakesMax = 8

// wakeFetches wakes each fetch once. A fetch is listed for each of its partitions that had an event, and looks at all of them.
func wakeFetches(ops []*fetchOp) {
	consumers := ops[:0]
	for _, op := range ops {
		if op.isFollower() {
			op.due.Store(true)
		}
	}
	for _, op := range ops {
		if op.isFollower() {
			op.wakeIfDue()
		} else if !op.due.Swap(true) {
			consumers = append(consumers, op)
		}
	}
	if len(consumers) <= directWakesMax {
		wakeEach(consumers)
		return
	}
	crowd := slices.Clone(consumers)
	crowd[0].m.inTask(func() { wakeEach(crowd) })
}

func wakeEach(ops []*fetchOp) {
	for _, op := range ops {
		op.wakeIfDue()
	}
}

func (op *fetchOp) wakeIfDue() {
	if op.due.Swap(false) {
		op.wake()
	}
}
