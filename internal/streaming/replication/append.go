package replication

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/partition"
	"understudy/internal/streaming/record"
)

// An append has these steps. Package admission decides at each whether it continues, from the facts of admit.go.
//
//	receive  the request pauses if its disks are behind
//	arrive   each part is checked without the partition's locks, which a write to a hung disk may hold
//	write    it is checked under the role lock, and goes into the log before that lock is released
//	confirm  acks=all waits for the high watermark; acks=1 does, too, but only for as long as a rule says
//	answer   the right to lead is checked once more
//
// A part that is refused before its write is not in the log. After any later error, it may be.

// Values of AppendRequest.Acks.
const (
	AcksNone   = admission.AcksNone
	AcksLeader = admission.AcksLeader
	AcksAll    = admission.AcksAll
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
	hold    time.Duration // until expire is called: the timeout, or less if a rule delays a part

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
	refusal   error // see refuseLaterLocked; nil: the part is in the log
	doubt     doubt
}

// Append appends records of producers and coordinators. done runs exactly once, possibly before
// Append returns, and possibly on another goroutine. It gets a result for each of Parts, and owns
// the results. With Acks 0 they only show whether the leader has appended the records.
func (m *Manager) Append(request AppendRequest, done func([]AppendResult)) {
	op := &appendOp{m: m, request: request, done: done}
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
		if verdict := op.arrive(h); verdict.Err != nil {
			op.refuse(i, verdict.Err)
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
		op.hold = cmp.Or(op.hold, request.Timeout)
		m.wheel.add(&op.entry, op, op.hold)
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

// appendPart appends one part. It decompresses, and reads old batches, without a lock: no election waits for that.
func (op *appendOp) appendPart(part int, h *hosted, nowMs int64, effects *effects) {
	batches := h.log.Validate(op.request.Parts[part].Records, op.request.Origin, nowMs)
	for op.writePart(part, h, batches, nowMs, effects) {
		if err := h.log.ClientReader().FindEarlierBatches(batches); err != nil {
			op.refuse(part, err)
			return
		}
	}
}

// writePart holds the role lock, so that the leader epoch in the batch does not end before the batch is in the log.
// With mayBeRetry, it has done nothing.
func (op *appendOp) writePart(part int, h *hosted, batches commitlog.Validated, nowMs int64, effects *effects) (mayBeRetry bool) {
	noRoom := h.dependsOnFullFollower() && !record.OnlyControl(op.request.Parts[part].Records)
	h.role.RLock()
	defer h.role.RUnlock()

	h.mu.Lock()
	verdict := op.m.verdicts.count(admission.Write(op.writingLocked(part, h, noRoom)))
	if verdict.Err != nil {
		op.refuse(part, verdict.Err)
		if verdict.Wait > 0 {
			op.refuseLaterLocked(part, h, verdict)
		}
		h.mu.Unlock()
		return false
	}
	epoch, repairable := h.replica.LeaderEpoch(), len(h.replica.Replicas()) > 1
	h.mu.Unlock()

	writing := h.beginWrite()
	info, err := h.log.AppendValidated(batches, commitlog.AppendOptions{
		LeaderEpoch: epoch, Origin: op.request.Origin, NowMs: nowMs, Repairable: repairable, Guard: op.request.Parts[part].Guard,
		Connection: op.request.Connection,
	})
	writing.Add(-1)
	if errors.Is(err, commitlog.ErrWouldWait) {
		return true
	}
	if errors.As(err, new(*commitlog.DamageError)) {
		op.refuse(part, h.damageCode())
		return false
	}
	if errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		op.results[part] = failedAppend(op.m.gapError(&op.request.Parts[part], err))
		return false
	}
	if err != nil {
		op.refuse(part, err)
		return false
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.usableLocked(); err != nil { // failed or deleted since then; no event would end a wait
		op.refuse(part, err)
		return false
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
	if op.request.Acks == AcksLeader && op.request.Origin == commitlog.Client {
		h.replica.AppendedAlone(info.Last+1, env.Now)
	}
	if op.request.Acks == AcksAll && op.request.Origin == commitlog.Client && op.request.Parts[part].Sequenced == nil {
		h.replica.AppendedUnrepeatable(info.Last + 1)
	}
	if op.request.Acks == AcksLeader {
		token.doubt = op.m.doubt()
		hold = op.m.verdicts.count(h.confirmLocked(token.doubt)).Wait
	}
	if op.request.Acks == AcksAll || hold > 0 {
		op.open.Add(1)
		op.tokens[part], op.hold = token, max(op.hold, hold)
		h.replica.Await(info.Last+1, &op.tokens[part])
		h.takeReleasedLocked(effects)
	}
	return false
}

func (op *appendOp) refuse(part int, err error) {
	op.m.NoteRefusal(&op.request.Parts[part], err)
	op.results[part] = failedAppend(err)
}

// refuseLaterLocked delays the answer to a refused part: until another broker leads, the drain is called off, or the
// verdict's time is over.
func (op *appendOp) refuseLaterLocked(part int, h *hosted, verdict admission.Verdict) {
	op.open.Add(1)
	op.tokens[part] = appendToken{op: op, part: part, refusal: verdict.Err}
	op.hold = max(op.hold, min(verdict.Wait, op.request.Timeout/2))
	h.replica.Await(partition.Refused, &op.tokens[part])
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

// expire ends the parts that still wait with REQUEST_TIMED_OUT. If a rule has delayed a part, it comes earlier: a refusal is
// then due, admission is asked again about acks=1, and acks=all keeps the rest of its time.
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
		switch {
		case token.refusal != nil:
			err = token.refusal
		case op.request.Acks == AcksAll:
			hold = op.request.Timeout
		case h.replica.IsLeader():
			hold = h.confirmLocked(op.m.doubt()).Wait
			if hold == 0 {
				err = nil
			}
		}
		hold = min(hold, op.request.Timeout)
		if hold <= 0 {
			h.replica.Forget(token)
		}
		h.mu.Unlock()
		op.hold = max(op.hold, hold)
		if hold <= 0 {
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
	op.answer()
}

// answer checks the right to lead at this time: a broker that may have been replaced acknowledges nothing, even if the
// records are committed.
func (op *appendOp) answer() {
	for i, h := range op.hosts {
		if op.results[i].Err != nil {
			continue
		}
		verdict := op.m.verdicts.count(admission.Answer(op.answering(h)))
		if verdict.Wait > 0 {
			op.m.right.afterPause(op.answer)
			return
		}
		op.results[i].Err = verdict.Err
	}
	for i := range op.results {
		if errors.Is(op.results[i].Err, errNotLeader) {
			op.results[i].Leader = op.m.LeaderOf(op.request.Parts[i].TP)
		}
	}
	op.done(op.results)
}
