package replication

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// Values of AppendRequest.Acks.
const (
	AcksNone   int16 = 0
	AcksLeader int16 = 1
	AcksAll    int16 = -1
)

// appendOp is an append request in progress. With acks=all, every appended part has a token in its
// partition's queue, and the request waits for all of them.
type appendOp struct {
	m       *Manager
	request AppendRequest
	results []AppendResult
	hosts   []*hosted // by part; nil if not hosted
	tokens  []appendToken
	done    func([]AppendResult)
	entry   wheelEntry
	hold    time.Duration // with acks=1, until the gate is asked again
	reserve time.Duration // of request.Timeout; see holdLocked

	// open counts the parts whose outcome is not known, and the loop over the parts.
	open     atomic.Int32
	finished atomic.Bool

	mu sync.Mutex // guards results and tokens[].completed while the op waits

	single struct { // the memory of the slices for a request of one part, which is usual
		result [1]AppendResult
		host   [1]*hosted
		token  [1]appendToken
	}
}

// appendToken represents one part in partition.Replica's queue.
type appendToken struct {
	op        *appendOp
	part      int
	completed bool
	refused   bool // see refuseLaterLocked
	doubt     doubt
}

// Append appends records of producers and coordinators. done runs exactly once, possibly before
// Append returns, and possibly on another goroutine. It gets a result for each of Parts, and owns
// the results. With Acks 0 they only show whether the leader has appended the records.
func (m *Manager) Append(request AppendRequest, done func([]AppendResult)) {
	op := &appendOp{m: m, request: request, done: done, reserve: request.Timeout / 2}
	if len(request.Parts) == 1 {
		op.results, op.hosts, op.tokens = op.single.result[:], op.single.host[:], op.single.token[:]
	} else {
		op.results = make([]AppendResult, len(request.Parts))
		op.hosts = make([]*hosted, len(request.Parts))
		op.tokens = make([]appendToken, len(request.Parts))
	}
	if request.Acks != AcksNone && request.Acks != AcksLeader && request.Acks != AcksAll {
		for i := range op.results {
			op.results[i].Err = kerr.InvalidRequiredAcks
		}
		done(op.results)
		return
	}
	m.slowProducer(&request)
	op.open.Store(1)
	m.right.detectPause()
	effects := takeEffects()
	now := m.background.Now().UnixMilli()
	for i := range request.Parts {
		h := m.partitions.get(request.Parts[i].TP)
		op.hosts[i] = h
		if h == nil {
			op.refuse(i, m.notHosted(request.Parts[i].TP))
			continue
		}
		if err := h.admit(request.Origin, request.Acks); err != nil {
			op.refuse(i, err)
			continue
		}
		if err := m.CheckOrder(&request.Parts[i], h.log); err != nil {
			op.results[i] = failedAppend(err)
			continue
		}
		op.appendPart(i, h, now, effects)
	}
	effects.run()
	if op.open.Load() > 1 {
		m.wheel.add(&op.entry, op, cmp.Or(op.hold, request.Timeout))
	}
	op.close()
}

// notHosted returns the error for a partition that this broker does not host. A replica may also be
// missing because its log directory had failed before it could be hosted.
func (m *Manager) notHosted(tp cluster.TopicPartition) error {
	state, found := m.config.Metadata.Image().Partition(tp)
	switch {
	case !found:
		return kerr.UnknownTopicOrPartition
	case slices.Contains(state.Replicas, m.config.Self) && m.config.Logs.Directories().MayBeOffline(tp) != nil:
		return kerr.KafkaStorageError
	default:
		return errNotLeader
	}
}

// appendPart appends one part. The role lock ensures that the leader epoch in the batch does not
// end before the batch is in the log. Decompression comes first, so that no election waits for it.
func (op *appendOp) appendPart(part int, h *hosted, nowMs int64, effects *effects) {
	batches := h.log.Validate(op.request.Parts[part].Records, op.request.Origin, nowMs)
	noRoom := op.request.Origin != commitlog.Coordinator && h.dependsOnFullFollower()
	h.role.RLock()
	defer h.role.RUnlock()

	alone := op.request.Acks == AcksLeader && op.request.Origin == commitlog.Client
	h.mu.Lock()
	if alone && h.usableLocked() == nil && h.replica.Draining(op.m.now()) {
		op.refuseLaterLocked(part, h)
		h.mu.Unlock()
		return
	}
	err := h.usableLocked()
	switch {
	case err != nil:
	case !h.replica.IsLeader(), h.held.Load():
		err = errNotLeader
	case op.request.Origin == commitlog.Standby && (!op.m.closed.Load() || op.request.Parts[part].InEpoch != h.replica.LeaderEpoch()):
		err = errNotLeader
	case op.request.Origin != commitlog.Standby && op.m.closed.Load() && cluster.RulesOf(h.tp.Topic).Copied():
		err = ErrClosed
	case noRoom, op.request.Acks == AcksAll && !h.replica.EnoughReplicas(h.minISR) && !h.replica.AwaitsEligible(h.minISR, h.m.now()):
		err = kerr.NotEnoughReplicas
	}
	epoch, repairable := h.replica.LeaderEpoch(), len(h.replica.Replicas()) > 1
	h.mu.Unlock()
	if err != nil {
		op.refuse(part, err)
		return
	}

	writing := h.beginWrite()
	info, err := h.log.AppendValidated(batches, commitlog.AppendOptions{
		LeaderEpoch: epoch, Origin: op.request.Origin, NowMs: nowMs, Repairable: repairable, Guard: op.request.Parts[part].Guard,
		Connection: op.request.Connection,
	})
	writing.Add(-1)
	if errors.As(err, new(*commitlog.DamageError)) {
		op.refuse(part, h.damageCode())
		return
	}
	if errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		op.results[part] = failedAppend(op.m.gapError(&op.request.Parts[part], err))
		return
	}
	if err != nil {
		op.refuse(part, err)
		return
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.usableLocked(); err != nil { // failed or deleted since then; no event would end a wait
		op.refuse(part, err)
		return
	}
	op.results[part].Info = info
	op.m.refused.stored(&op.request.Parts[part])
	env := h.environment()
	if !info.Duplicate {
		h.waiters.confirmCaughtUp(h.replica)
		if h.replica.Appended(info.Last+1, &env) {
			h.highWatermarkMovedLocked(effects)
		}
		h.syncSoonLocked()
		h.waiters.wakeFollowers(info.Last+1, effects)
	}
	token, hold := appendToken{op: op, part: part}, time.Duration(0)
	if op.request.Acks != AcksAll {
		h.log.AcknowledgedAlone(info.Last + 1)
		effects.submit(h, h.replica.AcknowledgedAlone(info.Last+1, &env))
	}
	if alone {
		h.replica.AppendedAlone(info.Last+1, len(op.request.Parts[part].Records), env.Now)
	}
	if op.request.Acks == AcksLeader {
		token.doubt = op.m.doubt()
		hold = op.holdLocked(h, token.doubt)
	}
	if op.request.Acks == AcksAll || hold > 0 {
		op.open.Add(1)
		op.tokens[part], op.hold = token, max(op.hold, hold)
		h.replica.Await(info.Last+1, &op.tokens[part])
		h.takeReleasedLocked(effects)
	}
}

func (op *appendOp) refuse(part int, err error) {
	op.m.NoteRefusal(&op.request.Parts[part], err)
	op.results[part] = failedAppend(err)
}

func failedAppend(err error) AppendResult {
	none := commitlog.AppendInfo{First: cluster.NoOffset, Last: cluster.NoOffset, LogAppendTimeMs: -1, LogStart: cluster.NoOffset}
	return AppendResult{Err: err, Info: none}
}

// complete sets the outcome of a waiting part.
func (t *appendToken) complete(err error) {
	op := t.op
	op.mu.Lock()
	if t.completed {
		op.mu.Unlock()
		return
	}
	t.completed = true
	if op.request.Acks == AcksLeader && (err == nil || errors.Is(err, kerr.NotEnoughReplicasAfterAppend)) {
		err = nil
		t.doubt.settle(op.hosts[t.part])
	}
	op.results[t.part].Err = err
	op.mu.Unlock()
	op.close()
}

// close decrements op.open. The last call finishes the request.
func (op *appendOp) close() {
	if op.open.Add(-1) == 0 {
		op.finish()
	}
}

// expire ends the parts that still wait with REQUEST_TIMED_OUT. With acks=1 it comes earlier, and asks the gate again.
func (op *appendOp) expire() {
	op.request.Timeout -= op.hold
	op.hold = 0
	for i := range op.tokens {
		token := &op.tokens[i]
		if token.op == nil {
			continue
		}
		h, err, hold := op.hosts[i], error(kerr.RequestTimedOut), time.Duration(0)
		h.mu.Lock()
		if token.refused {
			err = errNotLeader
		} else if op.request.Acks == AcksLeader && h.replica.IsLeader() {
			if hold = op.holdLocked(h, op.m.doubt()); hold == 0 {
				err = nil
			}
		}
		if hold = min(hold, op.request.Timeout); hold <= 0 {
			h.replica.Forget(token)
		}
		h.mu.Unlock()
		if op.hold = max(op.hold, hold); hold <= 0 {
			token.complete(err)
		}
	}
	if op.hold > 0 && !op.finished.Load() {
		op.m.wheel.add(&op.entry, op, op.hold)
	}
}

func (op *appendOp) finish() {
	if op.finished.Swap(true) {
		return
	}
	op.m.wheel.remove(&op.entry)
	op.answerOrHold()
}

// answerOrHold lets an acknowledgement wait for the confirmation after a pause. A refusal would gain nothing by that.
func (op *appendOp) answerOrHold() {
	r := &op.m.right
	if r.detectPause(); !r.unconfirmed() || !op.storedAny() || !r.afterPause(op.request.Origin, op.answerOrHold) {
		op.answer()
	}
}

func (op *appendOp) storedAny() bool {
	for i, h := range op.hosts {
		if op.results[i].Err == nil && h.log.Failed() == nil {
			return true
		}
	}
	return false
}

// answer checks the right to lead at this time: a broker that may have been replaced acknowledges nothing, even if the
// records are committed.
func (op *appendOp) answer() {
	for i := range op.results {
		result := &op.results[i]
		h := op.hosts[i]
		if result.Err == nil {
			result.Err = h.mayLead()
		}
		if errors.Is(result.Err, errNotLeader) {
			result.Leader = op.m.LeaderOf(op.request.Parts[i].TP)
		}
	}
	op.done(op.results)
}
