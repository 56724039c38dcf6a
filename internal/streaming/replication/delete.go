package replication

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// DeleteToHighWatermark as DeleteRecordsPart.Before deletes everything that is committed.
const DeleteToHighWatermark cluster.Offset = -1

// DeleteRecordsPart asks for the deletion of a partition's records before an offset.
type DeleteRecordsPart struct {
	TP     cluster.TopicPartition
	Before cluster.Offset
}

// DeleteRecordsResult is the result for the part of the same index. LowWatermark is the smallest
// log start offset of the replicas on live brokers; with most errors, it is NoOffset.
type DeleteRecordsResult struct {
	Err          error
	LowWatermark cluster.Offset
}

// deleteOp is a deletion in progress. The leaders have moved their log start offsets. The op waits,
// with a deleteWait in each partition, until the replicas on all live brokers have done the same.
type deleteOp struct {
	m       *Manager
	only    *commitlog.Log // of RaiseStart: no later topic of its name is meant
	results []DeleteRecordsResult
	waits   []deleteWait // by part; host is nil for a part that does not wait
	done    func([]DeleteRecordsResult)
	entry   wheelEntry

	moved    []int            // the parts whose log starts have moved
	logs     []*commitlog.Log // their logs
	saveErrs []error          // the results of saving those starts

	// open counts the parts whose outcome is not known, and the loop over the parts.
	open atomic.Int32
	mu   sync.Mutex // guards results and waits[].completed while the op waits
}

// deleteWait is one part in its partition's list (hosted.deletes).
type deleteWait struct {
	op        *deleteOp
	part      int
	host      *hosted
	target    cluster.Offset
	completed bool
}

// deleteOutcome is the outcome of a waiting part.
type deleteOutcome struct {
	wait   *deleteWait
	result DeleteRecordsResult
}

// DeleteRecords raises the log start offsets of partitions that this broker leads. done runs
// exactly once, possibly before DeleteRecords returns. It runs when the replicas on live brokers
// have done the same, or after the timeout, with REQUEST_TIMED_OUT for the other parts. Each replica
// saves its start first. Apache's broker does that once a minute, so a kill can bring records back there.
func (m *Manager) DeleteRecords(parts []DeleteRecordsPart, timeout time.Duration, done func([]DeleteRecordsResult)) {
	m.deleteRecords(parts, nil, timeout, done)
}

func (m *Manager) deleteRecords(parts []DeleteRecordsPart, only *commitlog.Log, timeout time.Duration, done func([]DeleteRecordsResult)) {
	op := &deleteOp{m: m, only: only, results: make([]DeleteRecordsResult, len(parts)), waits: make([]deleteWait, len(parts)), done: done}
	op.open.Store(1)
	m.right.detectPause()
	effects := takeEffects()
	for i := range parts {
		op.deletePart(i, &parts[i], effects)
	}
	effects.run()
	op.saveErrs = commitlog.SaveStarts(op.logs...)
	if op.open.Load() > 1 {
		m.wheel.add(&op.entry, op, timeout)
	}
	op.close()
}

// deletePart moves the log start of one leader (Partition.deleteRecordsOnLeader).
func (op *deleteOp) deletePart(part int, asked *DeleteRecordsPart, effects *effects) {
	m, result := op.m, &op.results[part]
	result.LowWatermark = cluster.NoOffset
	h, err := m.leaderAccess(asked.TP, cluster.NoLeaderEpoch)
	if err != nil {
		result.Err = err
		return
	}
	h.role.RLock()
	defer h.role.RUnlock()
	notLeading := h.leadershipError()
	h.mu.Lock()
	leads, highWatermark := h.replica.IsLeader(), h.replica.HighWatermark()
	h.mu.Unlock()
	target := asked.Before
	if target == DeleteToHighWatermark {
		target = highWatermark
	}
	switch config := h.log.Config(); {
	case !leads, op.only != nil && op.only != h.log:
		result.Err = errNotLeader
	case notLeading != nil:
		result.Err = notLeading
	case config.Compact && !config.Delete:
		result.Err = kerr.PolicyViolation
	case target < 0 || target > highWatermark:
		result.Err = kerr.OffsetOutOfRange
	default:
		result.Err = h.log.AdvanceStart(target)
	}
	if result.Err != nil {
		return
	}
	op.moved, op.logs = append(op.moved, part), append(op.logs, h.log)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.assertWithinLocked(h.log.StartOffset(), h.log.EndOffset())
	h.waiters.wakeSessions(effects)                          // followers with a quiet partition need the new log start
	if result.Err = h.leadershipError(); result.Err != nil { // the role may have ended; no event would end a wait
		return
	}
	result.LowWatermark = op.lowWatermarkLocked(h)
	if result.LowWatermark >= target {
		return
	}
	op.open.Add(1)
	op.waits[part] = deleteWait{op: op, part: part, host: h, target: target}
	h.deletes = append(h.deletes, &op.waits[part])
}

// lowWatermarkLocked returns the lowest start of the replicas that the deletion waits for. One that has fallen silent and left
// the ISR is like a dead one, although its session may live. Not so if the ISR is too small: then it may still be elected,
// with the deleted records. Retention waits only for the ISR: a disk can be broken for weeks.
func (op *deleteOp) lowWatermarkLocked(h *hosted) cluster.Offset {
	return h.replica.LowWatermark(h.log.StartOffset(), func(id cluster.BrokerID) bool {
		inSync := slices.Contains(h.replica.ISR(), id)
		if op.only != nil {
			return inSync
		}
		return h.m.alive(id) && (inSync || !h.m.silent(id) || !h.replica.EnoughReplicas(h.minISR))
	})
}

// progressDeletesLocked checks the waiting deletions after a follower's fetch or a change of the
// role.
func (h *hosted) progressDeletesLocked(effects *effects) {
	if len(h.deletes) == 0 {
		return
	}
	if err := h.usableLocked(); err != nil || !h.replica.IsLeader() {
		h.endDeletesLocked(errNotLeader, effects)
		return
	}
	h.deletes = slices.DeleteFunc(h.deletes, func(wait *deleteWait) bool {
		low := wait.op.lowWatermarkLocked(h)
		if low < wait.target {
			return false
		}
		effects.deleted = append(effects.deleted, deleteOutcome{wait, DeleteRecordsResult{LowWatermark: low}})
		return true
	})
}

// endDeletesLocked ends the waiting deletions. An error of the partition itself replaces err.
func (h *hosted) endDeletesLocked(err error, effects *effects) {
	if unusable := h.usableLocked(); unusable != nil {
		err = unusable
	}
	for _, wait := range h.deletes {
		effects.deleted = append(effects.deleted, deleteOutcome{wait, DeleteRecordsResult{Err: err, LowWatermark: cluster.NoOffset}})
	}
	h.deletes = nil
}

// complete sets the outcome of a waiting part. It is called without locks.
func (w *deleteWait) complete(result DeleteRecordsResult) {
	op := w.op
	op.mu.Lock()
	if w.completed {
		op.mu.Unlock()
		return
	}
	w.completed = true
	op.results[w.part] = result
	op.mu.Unlock()
	op.close()
}

// close decrements op.open. The last call answers the request.
func (op *deleteOp) close() {
	if op.open.Add(-1) > 0 {
		return
	}
	op.m.wheel.remove(&op.entry)
	for i := range op.waits {
		if h := op.waits[i].host; h != nil && op.results[i].Err == nil {
			if notLeading := h.mayLead(); notLeading != nil {
				op.results[i] = DeleteRecordsResult{Err: notLeading, LowWatermark: cluster.NoOffset}
			}
		}
	}
	for i, err := range op.saveErrs {
		if err != nil {
			op.results[op.moved[i]] = DeleteRecordsResult{Err: err, LowWatermark: cluster.NoOffset}
		}
	}
	op.done(op.results)
}

// expire ends the parts that still wait with REQUEST_TIMED_OUT, and the low watermark from the
// start of the wait.
func (op *deleteOp) expire() {
	for i := range op.waits {
		wait := &op.waits[i]
		if wait.host == nil {
			continue
		}
		wait.host.mu.Lock()
		wait.host.deletes = slices.DeleteFunc(wait.host.deletes, func(other *deleteWait) bool { return other == wait })
		wait.host.mu.Unlock()
		op.mu.Lock()
		low := op.results[i].LowWatermark
		op.mu.Unlock()
		wait.complete(DeleteRecordsResult{Err: kerr.RequestTimedOut, LowWatermark: low})
	}
}
