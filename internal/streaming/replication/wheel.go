package replication

import (
	"context"
	"sync"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
)

// wheel is the timer of all waiting requests: a hashed timing wheel (Varghese and Lauck, scheme 6).
// Adding and removing an entry cost a few pointers. One goroutine sleeps until the next slot that
// has an entry; while the wheel is empty it does not wake up. An entry expires up to one tick after
// its deadline.
type wheel struct {
	since      func() time.Duration // the time that has passed, on a clock that only moves forward
	background background.Runner    // runs the tasks of later
	wakeUp     queue.Signal         // an entry is due before the goroutine would wake up

	mu      sync.Mutex
	slots   [wheelSlots]*wheelEntry // doubly linked lists by deadline modulo wheelSlots
	current int64                   // the last tick that was handled
	alarm   int64                   // the tick at which the goroutine wakes up; 0: none
}

const (
	wheelSlots = 512
	wheelTick  = 5 * time.Millisecond
)

// expirer is an entry's owner. expire is called without any lock.
type expirer interface{ expire() }

// wheelEntry is the place of an expirer in the wheel. The zero value is in no wheel.
type wheelEntry struct {
	owner      expirer
	deadline   int64
	prev, next *wheelEntry
	queued     bool
}

func newWheel(since func() time.Duration, runner background.Runner) *wheel {
	return &wheel{since: since, background: runner, wakeUp: queue.NewSignal()}
}

// delayedTask is a task that later has scheduled.
type delayedTask struct {
	background background.Runner
	run        func()
	entry      wheelEntry
}

func (t *delayedTask) expire() { t.background.Do(t.run) }

// later runs a task in the background after a delay.
func (w *wheel) later(delay time.Duration, task func()) {
	t := &delayedTask{background: w.background, run: task}
	w.add(&t.entry, t, delay)
}

func (w *wheel) tickNow() int64 { return int64(w.since() / wheelTick) }

// add makes owner.expire run after a delay, unless remove is called before.
func (w *wheel) add(entry *wheelEntry, owner expirer, delay time.Duration) {
	deadline := int64((w.since()+delay)/wheelTick) + 1 // the current tick has begun
	w.mu.Lock()
	deadline = max(deadline, w.current+1) // a tick that was handled would come too late
	entry.owner, entry.deadline, entry.queued = owner, deadline, true
	slot := &w.slots[deadline%wheelSlots]
	entry.prev, entry.next = nil, *slot
	if *slot != nil {
		(*slot).prev = entry
	}
	*slot = entry
	early := w.alarm == 0 || deadline < w.alarm
	if early {
		w.alarm = deadline
	}
	w.mu.Unlock()
	if early {
		w.wakeUp.Wake()
	}
}

// remove does nothing if the entry is not in the wheel.
func (w *wheel) remove(entry *wheelEntry) {
	w.mu.Lock()
	w.removeLocked(entry)
	w.mu.Unlock()
}

func (w *wheel) removeLocked(entry *wheelEntry) {
	if !entry.queued {
		return
	}
	entry.queued = false
	if entry.prev != nil {
		entry.prev.next = entry.next
	} else {
		w.slots[entry.deadline%wheelSlots] = entry.next
	}
	if entry.next != nil {
		entry.next.prev = entry.prev
	}
	entry.prev, entry.next = nil, nil
}

func (w *wheel) run(ctx context.Context) {
	var due []expirer
	for ctx.Err() == nil {
		due = w.advance(w.tickNow(), due[:0])
		for i, owner := range due {
			owner.expire()
			due[i] = nil
		}
		w.background.Wait(ctx, w.background.Now().Add(w.sleep()), w.wakeUp.Ready())
	}
}

// advance removes the entries that are due at now, and returns their owners.
func (w *wheel) advance(now int64, due []expirer) []expirer {
	w.mu.Lock()
	defer w.mu.Unlock()
	from := max(w.current+1, now-wheelSlots+1) // after a long time, each slot once
	for tick := from; tick <= now; tick++ {
		for entry := w.slots[tick%wheelSlots]; entry != nil; {
			next := entry.next
			if entry.deadline <= now {
				w.removeLocked(entry)
				due = append(due, entry.owner)
			}
			entry = next
		}
	}
	w.current = max(w.current, now)
	return due
}

// sleep returns the time until the next slot that has an entry.
func (w *wheel) sleep() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	for ahead := int64(1); ahead <= wheelSlots; ahead++ {
		tick := w.current + ahead
		if w.slots[tick%wheelSlots] != nil {
			w.alarm = tick
			return max(time.Duration(tick)*wheelTick-w.since(), 0)
		}
	}
	w.alarm = 0
	return time.Hour
}
