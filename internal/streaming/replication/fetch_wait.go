package replication

import (
	"errors"

	"understudy/internal/streaming/commitlog"
)

// fetchProgress says whether a fetch can be answered before its time is over.
type fetchProgress uint8

const (
	incomplete fetchProgress = iota
	uncounted                // only the disk can tell
	complete                 // with an error that no LeaderAndIsr will resolve, a divergence, a nearer replica, or enough bytes
)

// progress judges the views.
func (op *fetchOp) progress(parts []FetchPart, views []view, disk diskUse) fetchProgress {
	available := 0
	state := incomplete
	for i := range views {
		v := &views[i]
		if (v.err != nil && !v.awaited) || v.diverging != nil || v.nearReader != nil {
			return complete
		}
		part := &parts[i]
		if v.err != nil || v.limit <= max(part.FetchOffset, part.emptyUpTo) || v.withheld || v.remote {
			continue
		}
		if op.request.MinBytes <= 1 {
			return complete
		}
		size, err := op.sizeOf(part, v, disk)
		available += size
		if errors.Is(err, commitlog.ErrWouldWait) {
			state = uncounted
		} else if err != nil || available >= int(op.request.MinBytes) {
			return complete
		}
	}
	if op.request.MinBytes <= 0 || (op.m.tier != nil && op.remoteIsReady(parts, views)) {
		return complete
	}
	return state
}

// findEmpty finds the parts of which compaction has left only batches without records. The consumer
// waits for new records, like at the end of the log, and is led there when its time is over. If it
// were led there immediately, kafkajs would ask for one offset after the other, without a pause.
func (op *fetchOp) findEmpty(views []view, disk diskUse) {
	for i := range views {
		v := &views[i]
		part := &op.request.Parts[i]
		if v.err != nil || v.remote || v.limit <= part.FetchOffset || !v.host.log.Compacted() {
			continue
		}
		if slice, err := op.read(part, v, 1, true, disk); err == nil {
			if slice.IsBridge() {
				part.emptyUpTo = v.limit
			}
			_ = slice.Close()
		}
	}
}

// findPlaces finds the parts' positions in the files, so that later appends can count the available
// bytes.
func (op *fetchOp) findPlaces(views []view, disk diskUse) {
	for i := range views {
		if part := &op.request.Parts[i]; views[i].err == nil && !views[i].remote {
			part.place = op.reader(&views[i], disk).PlaceOf(part.FetchOffset)
		}
	}
}

// sizeOf returns the number of bytes that a part would return.
func (op *fetchOp) sizeOf(part *FetchPart, v *view, disk diskUse) (int, error) {
	if size, known := v.host.log.BytesBetween(part.place, v.limit); known {
		return min(size, int(part.MaxBytes)), nil
	}
	slice, err := op.read(part, v, int(part.MaxBytes), true, disk)
	if err != nil {
		return 0, err
	}
	defer slice.Close()
	return slice.Size(), nil
}

// wait links the op into its partitions' lists and the wheel. It returns false if a partition has
// changed since the views were taken: the op might wait for an event that is over.
func (op *fetchOp) wait(views []view) bool {
	op.mu.Lock()
	defer op.mu.Unlock()
	switch len(views) {
	case 0:
	case 1:
		op.waiters = op.single.waiter[:]
	default:
		op.waiters = make([]waiter, len(views))
	}
	unhosted := false
	for i := range views {
		v := &views[i]
		part := &op.request.Parts[i]
		if v.host == nil {
			unhosted = true
			continue
		}
		w := &op.waiters[i]
		*w = waiter{op: op, host: v.host, offset: part.FetchOffset, bound: op.bound()}
		if v.awaited {
			w.bound = untilRoleChange
		}
		if !w.link(part, v) {
			op.cancelLocked()
			return false
		}
	}
	if session := op.request.Session; session != nil && !session.attach(op) {
		op.cancelLocked()
		return false
	}
	if unhosted {
		op.m.unhosted.add(op)
	}
	op.m.wheel.add(&op.entry, op, op.request.MaxWait)
	return true
}

func (op *fetchOp) bound() waitBound {
	if op.request.Caller.ReadsCommitted() {
		return untilHighWatermark
	}
	return untilLogEnd
}

// cancelLocked ends a wait before it has begun. Another goroutine may have found the op in a list,
// and must not add parts to it.
func (op *fetchOp) cancelLocked() {
	op.cancelled = true
	op.unlinkLocked()
}

// unlinkLocked removes the op from all lists.
func (op *fetchOp) unlinkLocked() {
	for i := range op.waiters {
		w := &op.waiters[i]
		if w.host == nil {
			continue
		}
		w.host.mu.Lock()
		w.unlinkLocked()
		w.host.mu.Unlock()
	}
	for _, w := range op.added {
		w.host.mu.Lock()
		w.unlinkLocked()
		w.host.mu.Unlock()
	}
	if op.request.Session != nil {
		op.request.Session.detach(op)
	}
	op.m.wheel.remove(&op.entry)
}

// wake is called without locks after an event that the op has waited for.
func (op *fetchOp) wake() {
	if op.finishIfComplete(withoutDisk) == uncounted && op.recounts.Add(1) == 1 {
		op.m.inTask(op.recount)
	}
}

// recount is wake with the disk. One task serves all events in op.recounts.
func (op *fetchOp) recount() {
	for events := op.recounts.Load(); events > 0; events = op.recounts.Add(-events) {
		op.finishIfComplete(withDisk)
	}
}

func (op *fetchOp) finishIfComplete(disk diskUse) fetchProgress {
	if op.answered.Load() {
		return complete
	}
	parts := op.addWoken()
	views := op.check(parts)
	state := op.progress(parts, views, disk)
	if state != complete && !op.gotAwaitedRole(views) {
		return state
	}
	op.finish(parts, views)
	return complete
}

// gotAwaitedRole reports whether a partition has got the role that the fetch waited for. Then the
// fetch is answered even without records, because the next one records the follower's progress.
func (op *fetchOp) gotAwaitedRole(views []view) bool {
	for i := range op.waiters {
		if w := &op.waiters[i]; (w.host == nil || w.bound == untilRoleChange) && views[i].err == nil {
			return true
		}
	}
	return false
}

// waitsForUnhosted reports whether the fetch names a partition that this broker does not host.
func (op *fetchOp) waitsForUnhosted() bool {
	op.mu.Lock()
	parts := op.request.Parts
	op.mu.Unlock()
	for i := range parts {
		if op.m.partitions.get(parts[i].TP) == nil {
			return true
		}
	}
	return false
}

// expire answers a fetch whose wait is over, or whose connection was closed.
func (op *fetchOp) expire() {
	if !op.answered.Load() {
		parts := op.addWoken()
		op.finish(parts, op.check(parts))
	}
}

func (op *fetchOp) finish(parts []FetchPart, views []view) {
	if op.answered.Swap(true) {
		return
	}
	op.mu.Lock()
	op.unlinkLocked()
	op.mu.Unlock()
	op.respond(parts, views)
}
