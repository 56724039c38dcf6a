package replication

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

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
	if op.tryRespond(parts, views, withoutDisk) {
		return
	}
	op.m.inTask(func() {
		parts := slices.Clone(parts) // a goroutine that wakes the op may still read them
		views := op.check(parts)
		op.checkWithDisk(parts, views, false)
		op.tryRespond(parts, views, withDisk)
	})
}

// tryRespond reads all parts and responds. It reports false if that would wait, but may not.
func (op *fetchOp) tryRespond(parts []FetchPart, views []view, disk diskUse) bool {
	results := make([]FetchResult, len(views))
	budget := int(op.request.MaxBytes)
	if budget <= 0 {
		budget = 1 << 30
	}
	minOne := true
	for i := range views {
		v := &views[i]
		part := &parts[i]
		result := &results[i]
		*result = FetchResult{
			Session:          part.Session,
			Err:              v.err,
			Awaited:          v.awaited,
			HighWatermark:    v.highWatermark,
			LastStableOffset: v.lastStableOffset,
			LogStartOffset:   v.logStart,
			Diverging:        v.diverging,
			Leader:           v.leader,
			NearReader:       v.nearReader,
		}
		admitted := v.err == nil && v.diverging == nil && v.nearReader == nil && !v.withheld
		if admitted && v.limit > part.FetchOffset && budget > 0 {
			size := op.readPart(part, v, result, min(int(part.MaxBytes), budget), minOne, disk)
			budget -= size
			minOne = minOne && size == 0
		}
		if disk == withoutDisk && errors.Is(result.Err, commitlog.ErrWouldWait) {
			closeSlices(results)
			return false
		}
	}
	if op.isFollower() {
		if disk == withDisk {
			refuseOutdated(parts, views, results)
		}
		op.noteSent(views, results)
	}
	op.done(results)
	return true
}

// readPart adds the records of a part to its result, and returns their size.
func (op *fetchOp) readPart(part *FetchPart, v *view, result *FetchResult, maxBytes int, minOne bool, disk diskUse) int {
	slice, err := op.read(part, v, maxBytes, minOne, disk)
	if err != nil {
		result.Err = err
		result.HighWatermark = cluster.NoOffset
		if errors.Is(err, commitlog.ErrCorrupt) {
			result.Err = v.host.damageCode()
		}
		// Another replica's repairer must not wait for this one, which may be waiting for it. See peers.MissingError.
		damaged, ok := errors.AsType[*commitlog.DamageError](err)
		if ok && op.request.Caller == Broker && damaged.Damage.IsHole() {
			result.Err = kerr.OffsetOutOfRange
			result.LogStartOffset = damaged.Damage.Next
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
			result.Slice = nil
			result.Err = err
			return 0
		}
	}
	return size
}

func (op *fetchOp) read(part *FetchPart, v *view, maxBytes int, minOne bool, disk diskUse) (slice *commitlog.Slice, err error) {
	log := v.host.log
	switch reader := op.reader(v, disk); {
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

func (op *fetchOp) reader(v *view, disk diskUse) commitlog.Reader {
	return commitlog.Reader{Log: v.host.log, MayWait: disk == withDisk, Ticket: &op.ticket}
}

// refuseOutdated takes back the records of leader epochs that have ended during a wait for the disk. The log may
// have been truncated, so that they do not follow the follower's.
func refuseOutdated(parts []FetchPart, views []view, results []FetchResult) {
	for i := range results {
		h := views[i].host
		result := &results[i]
		if result.Slice == nil {
			continue
		}
		h.mu.Lock()
		err := h.replica.CheckEpoch(parts[i].CurrentLeaderEpoch)
		h.mu.Unlock()
		if err != nil {
			_ = result.Slice.Close()
			result.Slice = nil
			result.Err = err
			result.HighWatermark = cluster.NoOffset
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
