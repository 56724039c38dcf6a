package replication

import (
	"slices"
	"sync"

	"understudy/internal/streaming/cluster"
)

// waitBound is the event that a waiter waits for in its partition. A change of the role and a
// truncation wake every waiter.
type waitBound uint8

const (
	untilLogEnd waitBound = iota
	untilHighWatermark
	untilRoleChange
)

// waiter links a fetch, or a session's quiet part, to one of its partitions. The partition's mu
// guards its links.
type waiter struct {
	op         *fetchOp
	quiet      *SessionPart // instead of op
	host       *hosted
	offset     cluster.Offset
	bound      waitBound
	queued     bool
	prev, next *waiter
}

// waitList is the list of a partition's waiters.
type waitList struct{ head *waiter }

// link adds the waiter to the list. It returns false if the awaited event has already happened.
func (w *waiter) link(part *FetchPart, v *view) bool {
	h := w.host
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.usableLocked() != nil {
		return false
	}
	epochChanged := h.replica.CheckEpoch(part.CurrentLeaderEpoch) != nil
	switch w.bound {
	case untilRoleChange:
		if !epochChanged {
			return false
		}
	case untilLogEnd:
		if epochChanged || h.log.EndOffset() != v.limit {
			return false
		}
	case untilHighWatermark:
		if epochChanged || h.replica.Readable() != v.highWatermark {
			return false
		}
	}
	w.linkLocked()
	return true
}

func (w *waiter) linkLocked() {
	w.queued = true
	w.next = w.host.waiters.head
	if w.next != nil {
		w.next.prev = w
	}
	w.host.waiters.head = w
}

func (w *waiter) unlinkLocked() {
	if !w.queued {
		return
	}
	w.queued = false
	if w.prev != nil {
		w.prev.next = w.next
	} else {
		w.host.waiters.head = w.next
	}
	if w.next != nil {
		w.next.prev = w.prev
	}
	w.prev, w.next = nil, nil
}

func (l *waitList) wakeFollowers(logEnd cluster.Offset, effects *effects) {
	l.wakeIf(effects, func(w *waiter) bool { return w.bound == untilLogEnd && logEnd > w.offset })
}

func (l *waitList) wakeConsumers(highWatermark cluster.Offset, effects *effects) {
	l.wakeIf(effects, func(w *waiter) bool { return w.bound == untilHighWatermark && highWatermark > w.offset })
}

func (l *waitList) wakeAll(effects *effects) {
	l.wakeIf(effects, func(*waiter) bool { return true })
}

// wakeIf wakes fetches, which stay in the list until they are answered, and quiet parts, which
// leave it.
func (l *waitList) wakeIf(effects *effects, affected func(*waiter) bool) {
	for w := l.head; w != nil; {
		next := w.next
		switch {
		case !affected(w):
		case w.quiet != nil:
			w.unlinkLocked()
			w.quiet.wake(effects)
		default:
			effects.fetches = append(effects.fetches, w.op)
		}
		w = next
	}
}

// unhostedFetches are the followers' fetches that wait for partitions which this broker does not
// host yet.
type unhostedFetches struct {
	mu  sync.Mutex
	ops []*fetchOp
}

func (u *unhostedFetches) add(op *fetchOp) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.ops) > 1000 { // remove those that were answered
		u.ops = slices.DeleteFunc(u.ops, func(other *fetchOp) bool { return other.answered.Load() })
	}
	u.ops = append(u.ops, op)
}

// wake lets all of them look again, after partitions may have been hosted.
func (u *unhostedFetches) wake() {
	u.mu.Lock()
	ops := u.ops
	u.ops = nil
	u.mu.Unlock()
	for _, op := range ops {
		op.wake()
		if !op.answered.Load() && op.waitsForUnhosted() {
			u.add(op)
		}
	}
}
