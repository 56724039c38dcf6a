package replication

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/partition"
)

// fetchOp is a fetch in progress. It is answered immediately, or it waits in the lists of all
// partitions that it names, and in the timing wheel.
//
//	new → answered
//	new → waiting → answered (because of records, an error, the timeout, or cancel)
//
// The goroutine that sets answered sends the response.
type fetchOp struct {
	m        *Manager
	request  FetchRequest
	done     func([]FetchResult)
	answered atomic.Bool
	due      atomic.Bool  // an event has happened, and no goroutine has begun to wake the op
	waiting  atomic.Bool  // wait has linked the op
	recounts atomic.Int32 // see recount
	ticket   commitlog.Ticket
	entry    wheelEntry
	waiters  []waiter  // by part; linked while the op waits
	added    []*waiter // of parts that a session added while the op waits

	mu        sync.Mutex // held while the op is linked or unlinked, and while parts are added
	cancelled bool       // the op does not wait after all; guarded by mu
	single    struct {   // the memory of the slices for a fetch of one part, which is usual
		waiter [1]waiter
		view   [1]view
	}
}

// view is the state of one partition, as a fetch sees it.
type view struct {
	host             *hosted
	err              error
	awaited          bool // a LeaderAndIsr that resolves err is probably on its way
	highWatermark    cluster.Offset
	lastStableOffset cluster.Offset
	logStart         cluster.Offset
	limit            cluster.Offset // the fetch may read records below it
	remote           bool           // the records are in tiered storage
	withheld         bool           // not now, because the follower is throttled
	diverging        *DivergingEpoch
	leader           LeaderHint
	nearReader       *cluster.BrokerID // the replica from which the consumer should read; nil: none
}

func (op *fetchOp) isFollower() bool { return op.request.Caller == Follower }

func (op *fetchOp) onlyRecords() bool { return op.request.Caller == Client && !op.request.AsStored }

// Fetch reads for a consumer or a follower. done runs exactly once, possibly before Fetch returns,
// and possibly on another goroutine. It owns the results and closes their slices. It must not
// block. cancel ends the wait, because the connection was closed; it may be called at any time.
func (m *Manager) Fetch(request FetchRequest, done func([]FetchResult)) (cancel func()) {
	op := &fetchOp{m: m, request: request, done: done}
	op.ticket.OfBroker = request.Caller == Broker || (op.isFollower() && !request.UnverifiedSender)
	if op.isFollower() && !request.UnverifiedSender {
		m.activity.fetched(request.Replica, m.now())
		op.ticket.Sending = func(begins bool) { m.activity.sending(op.request.Replica, m.now(), begins) }
	}
	effects := takeEffects()
	if session := request.Session; session != nil {
		session.begin(&op.request, m.now())
	}
	views := op.look(op.request.Parts, true, effects)
	// The acknowledgements that this follower's progress releases leave before its own response.
	effects.run()
	if op.decidesByDisk(views) {
		m.inTask(func() {
			op.lookWithDisk(op.request.Parts, views, true)
			op.answerOrWait(views, true)
		})
	} else {
		op.answerOrWait(views, false)
	}
	return op.cancel
}

// inTask runs work for which the caller must not wait. A manager that closes starts no task.
func (m *Manager) inTask(work func()) {
	if m.right.closed.Load() {
		work()
	} else {
		m.background.Do(work)
	}
}

// decidesByDisk reports whether only old records can show if the fetch has to wait.
func (op *fetchOp) decidesByDisk(views []view) bool {
	for i := range views {
		v, from := &views[i], op.request.Parts[i].FetchOffset
		if errors.Is(v.err, commitlog.ErrWouldWait) {
			return true
		}
		if v.err != nil || v.remote || v.limit <= from {
			continue
		}
		reads := op.request.MinBytes > 1 || (op.onlyRecords() && v.host.log.Compacted())
		if reads && !v.host.log.IsFresh(from) {
			return true
		}
	}
	return false
}

// answerOrWait follows the first look. mayWait, here and below, says that the goroutine may wait for a disk.
func (op *fetchOp) answerOrWait(views []view, mayWait bool) {
	m, session := op.m, op.request.Session
	if op.onlyRecords() {
		op.findEmpty(views, mayWait)
	}
	if op.request.MinBytes > 1 {
		op.findPlaces(views, mayWait)
	}
	if session != nil {
		views = op.leaveQuiet(views)
	}
	parts := op.request.Parts
	remote := m.tier != nil && slices.ContainsFunc(views, func(v view) bool { return v.remote })
	if remote { // as in Kafka
		op.request.MaxWait, op.request.MinBytes = m.tier.FetchWait(), max(op.request.MinBytes, 1)
	}
	state := complete
	if op.request.MaxWait > 0 && (len(parts) > 0 || session != nil) && !m.right.closed.Load() {
		state = op.progress(parts, views, mayWait)
	}
	if state == complete {
		op.answer(parts, views)
		return
	}
	if !op.wait(views) {
		op.answer(parts, op.look(parts, false, nil))
		return
	}
	op.waiting.Store(true)
	switch {
	case op.ticket.HasLeft():
		op.expire()
	case remote, state == uncounted: // a download may have ended before the wait began
		op.wake()
	}
}

// cancel ends the waits for the disk and for records.
func (op *fetchOp) cancel() {
	op.ticket.Leave()
	if op.waiting.Load() {
		op.expire()
	}
}

// look inspects every part. It records a follower's progress only on the first look: the offsets
// are those at the time when the request arrives.
func (op *fetchOp) look(parts []FetchPart, first bool, effects *effects) []view {
	var views []view
	if len(parts) == 1 {
		views = op.single.view[:]
		views[0] = view{}
	} else {
		views = make([]view, len(parts))
	}
	for i := range parts {
		op.lookAt(&parts[i], &views[i], first, effects)
	}
	return views
}

// lookWithDisk repeats the look at the parts that admitLocked could not decide. It reads for them without the partition's lock.
func (op *fetchOp) lookWithDisk(parts []FetchPart, views []view, first bool) {
	for i := range views {
		for v := &views[i]; errors.Is(v.err, commitlog.ErrWouldWait); {
			v.err = op.readEpochs(&parts[i], v)
			if v.err == nil {
				effects := takeEffects()
				op.lookAt(&parts[i], v, first, effects)
				effects.run()
			}
		}
	}
}

func (op *fetchOp) readEpochs(part *FetchPart, v *view) error {
	reader := op.reader(v, true)
	if op.hasLaterEpoch(v.host, part) {
		epoch, _ := reader.ReadEpoch(part.FetchOffset - 1) // without such a batch, the logs do not agree
		part.epochBefore = &epoch
	}
	lastEpoch, _ := op.request.Takeover.translate(v.host.log, part.LastFetchedEpoch)
	return reader.ConfirmEndOfEpoch(lastEpoch)
}

func (op *fetchOp) lookAt(part *FetchPart, v *view, first bool, effects *effects) {
	m := op.m
	v.highWatermark, v.lastStableOffset, v.logStart = cluster.NoOffset, cluster.NoOffset, cluster.NoOffset
	v.leader = LeaderHint{Leader: cluster.NoBroker, Epoch: cluster.NoLeaderEpoch}
	v.nearReader = nil
	v.host = m.partitions.get(part.TP)
	if v.host == nil {
		v.err = m.notHosted(part.TP)
		// A follower may learn of a new partition before its leader.
		v.awaited = op.isFollower()
		if errors.Is(v.err, errNotLeader) {
			v.leader = m.LeaderOf(part.TP)
		}
		return
	}
	h := v.host
	if !op.isFollower() && m.StandsAside(h.tp) {
		v.err = errNotLeader
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	v.err = op.admitLocked(part, v)
	if v.err != nil {
		if errors.Is(v.err, errNotLeader) || errors.Is(v.err, kerr.FencedLeaderEpoch) {
			v.leader = h.leaderHintLocked()
		}
		return
	}
	if first && v.diverging == nil && op.isFollower() && h.replica.IsLeader() {
		env := h.environment()
		moved, change := h.replica.FollowerFetched(&partition.FollowerFetch{
			Replica: op.request.Replica, Epoch: op.request.ReplicaEpoch, Offset: part.FetchOffset, LogStart: part.LogStartOffset,
		}, &env)
		effects.submit(h, change)
		if moved {
			h.highWatermarkMovedLocked(effects)
		}
		h.progressDeletesLocked(effects)
	}
	v.highWatermark = h.replica.Readable()
	v.lastStableOffset = v.highWatermark
	switch {
	case !op.request.Caller.ReadsCommitted():
		v.limit = h.log.EndOffset()
	case op.request.Isolation == ReadCommitted:
		v.lastStableOffset = min(h.log.LastStableOffset(), v.highWatermark)
		v.limit = v.lastStableOffset
	default:
		v.limit = v.highWatermark
	}
	v.remote = v.remote && v.limit > part.FetchOffset
	v.withheld = op.isFollower() && m.throttles.withheldLocked(h, op.request.Replica)
}

// admitLocked checks one part, in the same order as Kafka's Partition.fetchRecords. It never reads a file: see lookWithDisk.
func (op *fetchOp) admitLocked(part *FetchPart, v *view) error {
	h := v.host
	if err := h.usableLocked(); err != nil {
		return err
	}
	if !part.TopicID.IsZero() && !h.topicID.IsZero() && part.TopicID != h.topicID {
		return kerr.InconsistentTopicID
	}
	if err := h.replica.CheckEpoch(part.CurrentLeaderEpoch); err != nil {
		v.awaited = errors.Is(err, kerr.UnknownLeaderEpoch)
		return err
	}
	if !h.replica.IsLeader() && (op.request.LeaderOnly || op.isFollower() || h.replica.Role() != partition.Follower) {
		return errNotLeader
	}
	if !op.isFollower() && h.replica.IsLeader() && op.m.right.lost(h) {
		return errNotLeader
	}
	if h.held.Load() {
		return errNotLeader
	}
	if op.leavesReaderBehindLocked(h) {
		return errNotLeader
	}
	if op.isFollower() {
		if !h.replica.IsAssigned(op.request.Replica) {
			if part.CurrentLeaderEpoch != cluster.NoLeaderEpoch {
				return kerr.UnknownLeaderEpoch
			}
			return errNotLeader
		}
		if op.request.UnverifiedSender || h.replica.RefusesIncarnation(op.request.Replica, op.request.ReplicaEpoch) {
			return kerr.StaleBrokerEpoch
		}
	}
	lastEpoch, foreign := op.request.Takeover.translate(h.log, part.LastFetchedEpoch)
	v.logStart = h.log.StartOffset()
	if v.nearReader = op.nearReaderLocked(h, part.FetchOffset); v.nearReader != nil {
		return nil // the nearer replica checks the rest
	}
	agrees, wouldWait := op.agreesDespiteEpochCache(h, part)
	if wouldWait {
		return commitlog.ErrWouldWait
	}
	if lastEpoch != cluster.NoLeaderEpoch && !agrees {
		if err := op.reader(v, false).ConfirmEndOfEpoch(lastEpoch); err != nil {
			return err
		}
		endOf, comparableFrom := (*commitlog.Log).EndOffsetForEpoch, v.logStart
		if op.isFollower() { // before it deletes its records below the start, it learns whether this log has had them
			endOf, comparableFrom = (*commitlog.Log).EndOffsetInHistory, 0
		}
		epoch, end := endOf(h.log, lastEpoch)
		if op.isFollower() && epoch == cluster.NoLeaderEpoch { // the follower has a later epoch: it goes back to what both know
			epoch, end = h.log.EndOffsetForEpoch(h.log.LatestEpoch())
		}
		if foreign { // only its end counts
			epoch = lastEpoch
		}
		diverging, err := partition.Divergence(lastEpoch, part.FetchOffset, comparableFrom, partition.EpochEnd{Epoch: epoch, End: end})
		if err != nil {
			return err
		}
		if diverging {
			v.diverging = &DivergingEpoch{Epoch: epoch, EndOffset: end}
			return nil
		}
	}
	if part.FetchOffset < v.logStart || part.FetchOffset > h.log.EndOffset() {
		return kerr.OffsetOutOfRange
	}
	if op.m.tier != nil && part.FetchOffset < h.log.LocalStartOffset() {
		if !op.request.Caller.ReadsCommitted() {
			return kerr.OffsetMovedToTieredStorage
		}
		v.remote = true
	}
	return nil
}

// agreesDespiteEpochCache reports whether a leader's log agrees with a follower's although the epoch cache does not
// know the follower's last epoch: it is later than the leader's. See follower.Position. The leader's own batch
// before the offset then has the same epoch.
func (op *fetchOp) agreesDespiteEpochCache(h *hosted, part *FetchPart) (agrees, wouldWait bool) {
	if !op.hasLaterEpoch(h, part) {
		return false, false
	}
	if part.epochBefore == nil {
		return false, true
	}
	return *part.epochBefore == part.LastFetchedEpoch, false
}

func (op *fetchOp) hasLaterEpoch(h *hosted, part *FetchPart) bool {
	return op.isFollower() && part.LastFetchedEpoch > h.log.LatestEpoch()
}

// fetchProgress says whether a fetch can be answered before its time is over.
type fetchProgress uint8

const (
	incomplete fetchProgress = iota
	uncounted                // only the disk can tell
	complete                 // with an error that no LeaderAndIsr will resolve, a divergence, a nearer replica, or enough bytes
)

func (op *fetchOp) progress(parts []FetchPart, views []view, mayWait bool) fetchProgress {
	available, state := 0, incomplete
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
		size, err := op.sizeOf(part, v, mayWait)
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
func (op *fetchOp) findEmpty(views []view, mayWait bool) {
	for i := range views {
		v, part := &views[i], &op.request.Parts[i]
		if v.err != nil || v.remote || v.limit <= part.FetchOffset || !v.host.log.Compacted() {
			continue
		}
		if slice, err := op.read(part, v, 1, true, mayWait); err == nil {
			if slice.IsBridge() {
				part.emptyUpTo = v.limit
			}
			_ = slice.Close()
		}
	}
}

// findPlaces finds the parts' positions in the files, so that later appends can count the available
// bytes.
func (op *fetchOp) findPlaces(views []view, mayWait bool) {
	for i := range views {
		if part := &op.request.Parts[i]; views[i].err == nil && !views[i].remote {
			part.place = op.reader(&views[i], mayWait).PlaceOf(part.FetchOffset)
		}
	}
}

// sizeOf returns the number of bytes that a part would return.
func (op *fetchOp) sizeOf(part *FetchPart, v *view, mayWait bool) (int, error) {
	if size, known := v.host.log.BytesBetween(part.place, v.limit); known {
		return min(size, int(part.MaxBytes)), nil
	}
	slice, err := op.read(part, v, int(part.MaxBytes), true, mayWait)
	if err != nil {
		return 0, err
	}
	defer slice.Close()
	return slice.Size(), nil
}

func (op *fetchOp) reader(v *view, mayWait bool) commitlog.Reader {
	return commitlog.Reader{Log: v.host.log, MayWait: mayWait, Ticket: &op.ticket}
}

func (op *fetchOp) read(part *FetchPart, v *view, maxBytes int, minOne, mayWait bool) (slice *commitlog.Slice, err error) {
	log := v.host.log
	switch reader := op.reader(v, mayWait); {
	case v.remote:
		return op.m.tier.Read(log, part.FetchOffset, v.limit, maxBytes, minOne, op.onlyRecords(), op.request.Isolation == ReadCommitted)
	case op.onlyRecords():
		slice, err = reader.ReadRecords(part.FetchOffset, maxBytes, v.limit, minOne)
	default:
		slice, err = reader.Read(part.FetchOffset, maxBytes, v.limit, minOne)
	}
	if err != nil && log.StartOffset() <= part.FetchOffset && part.FetchOffset < log.LocalStartOffset() {
		return new(commitlog.Slice), nil // the local segment has just gone; the next fetch finds the remote one
	}
	return slice, err
}

// answer responds to a fetch that does not wait.
func (op *fetchOp) answer(parts []FetchPart, views []view) {
	if op.answered.Swap(true) {
		return
	}
	op.respond(parts, views)
}

// respond runs on a connection's reader, or on the goroutine that has woken the fetch: a producer's, or the
// wheel's. If that could wait for a disk, a task of its own responds.
func (op *fetchOp) respond(parts []FetchPart, views []view) {
	if op.tryRespond(parts, views, false) {
		return
	}
	op.m.inTask(func() {
		parts, views := slices.Clone(parts), op.lookAnew(parts) // a goroutine that wakes the op may still read the parts
		op.lookWithDisk(parts, views, false)
		op.tryRespond(parts, views, true)
	})
}

// tryRespond reads all parts and responds. It reports false if that would wait, but may not.
func (op *fetchOp) tryRespond(parts []FetchPart, views []view, mayWait bool) bool {
	results := make([]FetchResult, len(views))
	budget := int(op.request.MaxBytes)
	if budget <= 0 {
		budget = 1 << 30
	}
	minOne := true
	for i := range views {
		v, part, result := &views[i], &parts[i], &results[i]
		result.Session, result.Err = part.Session, v.err
		result.Awaited = v.awaited
		result.HighWatermark, result.LastStableOffset, result.LogStartOffset = v.highWatermark, v.lastStableOffset, v.logStart
		result.Diverging = v.diverging
		result.Leader, result.NearReader = v.leader, v.nearReader
		admitted := v.err == nil && v.diverging == nil && v.nearReader == nil && !v.withheld
		if admitted && v.limit > part.FetchOffset && budget > 0 {
			size := op.readPart(part, v, result, min(int(part.MaxBytes), budget), minOne, mayWait)
			budget -= size
			minOne = minOne && size == 0
		}
		if !mayWait && errors.Is(result.Err, commitlog.ErrWouldWait) {
			closeSlices(results)
			return false
		}
	}
	if op.isFollower() {
		if mayWait {
			refuseOutdated(parts, views, results)
		}
		op.noteSent(views, results)
	}
	op.done(results)
	return true
}

// refuseOutdated takes back the records of leader epochs that have ended during a wait for the disk. The log may
// have been truncated, so that they do not follow the follower's.
func refuseOutdated(parts []FetchPart, views []view, results []FetchResult) {
	for i := range results {
		h, result := views[i].host, &results[i]
		if result.Slice == nil {
			continue
		}
		h.mu.Lock()
		err := h.replica.CheckEpoch(parts[i].CurrentLeaderEpoch)
		h.mu.Unlock()
		if err != nil {
			_ = result.Slice.Close()
			result.Slice, result.Err, result.HighWatermark = nil, err, cluster.NoOffset
		}
	}
}

func closeSlices(results []FetchResult) {
	for i := range results {
		if slice := results[i].Slice; slice != nil {
			_ = slice.Close()
		}
	}
}

// noteSent records a response to a follower.
func (op *fetchOp) noteSent(views []view, results []FetchResult) {
	size := 0
	for i := range results {
		if slice := results[i].Slice; slice != nil {
			size += slice.Size()
			op.m.throttles.sent(views[i].host, slice.Size())
		}
	}
	if !op.request.UnverifiedSender {
		op.m.activity.answered(op.request.Replica, op.m.now(), size)
	}
}

func (op *fetchOp) readPart(part *FetchPart, v *view, result *FetchResult, maxBytes int, minOne, mayWait bool) int {
	slice, err := op.read(part, v, maxBytes, minOne, mayWait)
	if err != nil {
		result.Err = err
		result.HighWatermark = cluster.NoOffset
		if errors.Is(err, commitlog.ErrCorrupt) {
			result.Err = v.host.damageCode()
		}
		// Another replica's repairer must not wait for this one, which may be waiting for it. See peers.MissingError.
		damaged, ok := errors.AsType[*commitlog.DamageError](err)
		if ok && op.request.Caller == Broker && damaged.Damage.IsHole() {
			result.Err, result.LogStartOffset = kerr.OffsetOutOfRange, damaged.Damage.Next
		}
		return 0
	}
	size := slice.Size()
	if size == 0 {
		_ = slice.Close()
		return 0
	}
	result.Slice = slice
	if op.request.Isolation == ReadCommitted && op.request.Caller.ReadsCommitted() {
		result.Aborted, err = slice.AbortedTransactions()
		if err != nil {
			_ = slice.Close()
			result.Slice, result.Err = nil, err
			return 0
		}
	}
	return size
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
		v, part := &views[i], &op.request.Parts[i]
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
	if op.finishIfComplete(false) == uncounted && op.recounts.Add(1) == 1 {
		op.m.inTask(op.recount)
	}
}

// recount is wake with the disk. One task serves all events in op.recounts.
func (op *fetchOp) recount() {
	for events := op.recounts.Load(); events > 0; events = op.recounts.Add(-events) {
		op.finishIfComplete(true)
	}
}

func (op *fetchOp) finishIfComplete(mayWait bool) fetchProgress {
	if op.answered.Load() {
		return complete
	}
	parts, views := op.lookAgain()
	state := op.progress(parts, views, mayWait)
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

// lookAgain looks at the parts of a waiting fetch, and at those that its session has added.
func (op *fetchOp) lookAgain() ([]FetchPart, []view) {
	parts := op.addWoken()
	return parts, op.lookAnew(parts)
}

// lookAnew allocates its result, because two goroutines may wake one op.
func (op *fetchOp) lookAnew(parts []FetchPart) []view {
	views := make([]view, len(parts))
	for i := range parts {
		op.lookAt(&parts[i], &views[i], false, nil)
	}
	return views
}

// expire answers a fetch whose wait is over, or whose connection was closed.
func (op *fetchOp) expire() {
	if !op.answered.Load() {
		op.finish(op.lookAgain())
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
