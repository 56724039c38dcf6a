package replication

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// Special timestamps of ListOffsets.
const (
	timestampLatest        = -1
	timestampEarliest      = -2
	timestampMaximum       = -3
	timestampEarliestLocal = -4
	timestampLatestTiered  = -5
)

// leaderAccess returns a partition that this broker leads, for requests that only leaders answer.
func (m *Manager) leaderAccess(tp cluster.TopicPartition, epoch cluster.LeaderEpoch) (*hosted, error) {
	h := m.partitions.get(tp)
	if h == nil {
		return nil, m.notHosted(tp)
	}
	if m.StandsAside(tp) {
		return nil, errNotLeader
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.usableLocked(); err != nil {
		return nil, err
	}
	if err := h.replica.CheckEpoch(epoch); err != nil {
		return nil, err
	}
	if !h.replica.IsLeader() || m.right.lost(h) {
		return nil, errNotLeader
	}
	if h.held.Load() {
		return nil, errNotLeader
	}
	return h, nil
}

// usable returns a partition that this broker hosts, whatever the replica's role.
func (m *Manager) usable(tp cluster.TopicPartition) (*hosted, error) {
	h := m.partitions.get(tp)
	if h == nil {
		return nil, m.notHosted(tp)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h, h.usableLocked()
}

// logEnd returns the log end of a replica that does not lead, and the leader epoch of its last
// record. The controller uses them to find the furthest log of a partition that has lost its
// leader. If the log is known to lack committed records, the result also has OFFSET_NOT_AVAILABLE.
// If it has damaged batches, Timestamp is the offset after the last of them. (Apache's broker also
// answers cluster.DebugReplica for any replica, but with the partition's leader epoch.)
func (m *Manager) logEnd(tp cluster.TopicPartition) ListOffsetsResult {
	result := ListOffsetsResult{Timestamp: -1, Offset: cluster.NoOffset, LeaderEpoch: cluster.NoLeaderEpoch}
	h, err := m.usable(tp)
	if err != nil {
		result.Err = err
		return result
	}
	result.LeaderEpoch, result.Offset = h.log.LastEpoch()
	result.Tail, result.LogStart = new(h.log.Tail()), h.log.StartOffset()
	result.CleanStop = h.log.StoppedCleanly()
	if h.durable.Load() {
		// The broker may be elected because of this answer, and is in sync immediately. So the
		// records must be on disk.
		if err := h.log.SyncTo(result.Offset); err != nil {
			result.Err = err
			return result
		}
	}
	if h.log.LostTail() {
		result.Err, result.OwnFolder = kerr.OffsetNotAvailable, !h.log.LostFolder()
		h.log.ScheduleCheckpoint() // so that the next process gives the same answer
	}
	result.Timestamp = h.damagedUpTo()
	return result
}

// damagedUpTo returns the offset after the last damaged batch, -1 if there is none.
func (h *hosted) damagedUpTo() int64 {
	next := int64(-1)
	for _, d := range h.log.Damages() {
		next = max(next, int64(d.Next))
	}
	return next
}

// epochBegin returns the commitlog.EpochBegin of a replica, whatever its role.
func (m *Manager) epochBegin(tp cluster.TopicPartition) ListOffsetsResult {
	result := ListOffsetsResult{Timestamp: -1, Offset: cluster.NoOffset, LeaderEpoch: cluster.NoLeaderEpoch}
	h, err := m.usable(tp)
	if err != nil {
		result.Err = err
		return result
	}
	if begin, known := h.log.EpochBegin(); known {
		result.LeaderEpoch, result.Offset, result.Timestamp = begin.Epoch, begin.Start, int64(begin.Before)
	}
	return result
}

// searchers is how many partitions of a request are searched at a time, if that has to wait.
const searchers = 16

// ListOffsets calls done with a result for each of parts, possibly on another goroutine. replica is
// cluster.ConsumerReplica, cluster.DebugReplica or a follower. cancel ends the waits for the disk.
func (m *Manager) ListOffsets(replica cluster.BrokerID, isolation int8, parts []ListOffsetsPart, done func([]ListOffsetsResult)) (cancel func()) {
	results := make([]ListOffsetsResult, len(parts))
	ticket, until := new(commitlog.Ticket), m.background.Now().Add(tierSearchTimeout)
	m.ReadEach(len(parts), searchers, func(i int, mayWait bool) error {
		if parts[i].BySegments {
			results[i].Before, results[i].Err = m.offsetsBefore(replica, &parts[i], ticket, mayWait)
		} else {
			results[i] = m.listOffset(replica, isolation, &parts[i], ticket, mayWait, until)
		}
		return results[i].Err
	}, func() { done(results) })
	return ticket.Leave
}

// ReadEach calls read with 0 to count-1, and then done, without making its caller wait for a
// disk. If read returns commitlog.ErrWouldWait, a task repeats that call with mayWait,
// and continues, with up to limit calls at a time. Other errors are ignored. A manager that closes starts no task.
func (m *Manager) ReadEach(count, limit int, read func(i int, mayWait bool) error, done func()) {
	for i := range count {
		if errors.Is(read(i, m.right.closed.Load()), commitlog.ErrWouldWait) {
			m.background.Do(func() {
				m.background.Each(count-i, limit, func(next int) { _ = read(i+next, true) })
				done()
			})
			return
		}
	}
	done()
}

func (m *Manager) listOffset(replica cluster.BrokerID, isolation int8, part *ListOffsetsPart, ticket *commitlog.Ticket, mayWait bool, until time.Time) ListOffsetsResult {
	none := ListOffsetsResult{Timestamp: -1, Offset: cluster.NoOffset, LeaderEpoch: cluster.NoLeaderEpoch}
	failed := func(err error) ListOffsetsResult { none.Err = err; return none }
	switch private := part.Timestamp == cluster.EpochBeginTimestamp || part.Timestamp == cluster.LossesTimestamp; {
	case private && replica != cluster.DebugReplica:
		return failed(kerr.UnsupportedVersion)
	case part.Timestamp == cluster.EpochBeginTimestamp:
		return m.epochBegin(part.TP)
	case part.Timestamp == cluster.FlushTimestamp:
		return failed(m.flush(part.TP, mayWait))
	case part.Timestamp == cluster.LossesTimestamp:
		repairs, err := m.repairs(part.TP, mayWait)
		none.Losses, none.Offset, none.Err = repairs.Losses, cluster.Offset(repairs.Rewrites), err
		return none
	}
	h, err := m.leaderAccess(part.TP, part.CurrentLeaderEpoch)
	if errors.Is(err, errNotLeader) && replica == cluster.DebugReplica && part.Timestamp == timestampLatest {
		return m.logEnd(part.TP)
	}
	if err != nil {
		return failed(err)
	}
	switch part.Timestamp {
	case cluster.DrainTimestamp:
		return failed(h.drain(part.Drain))
	case cluster.CallOffTimestamp:
		h.callOff(part.Drain)
		return none
	}
	h.mu.Lock()
	epoch, highWatermark, epochStart := h.replica.LeaderEpoch(), h.replica.HighWatermark(), h.replica.EpochStartOffset()
	h.mu.Unlock()

	limit := highWatermark
	switch {
	case replica != cluster.ConsumerReplica:
		limit = h.log.EndOffset()
	case isolation == ReadCommitted:
		limit = min(limit, h.log.LastStableOffset())
	}
	// A new leader's high watermark may be lower than the one that its predecessor has shown.
	// Offsets that depend on it must not decrease for consumers (KIP-207).
	behind := replica == cluster.ConsumerReplica && highWatermark < epochStart

	switch part.Timestamp {
	case timestampLatest:
		if behind {
			return failed(kerr.OffsetNotAvailable)
		}
		result := ListOffsetsResult{Timestamp: -1, Offset: limit, LeaderEpoch: epoch}
		if replica == cluster.DebugReplica { // as in logEnd
			result.Timestamp = h.damagedUpTo()
		}
		return result
	case timestampEarliest, timestampEarliestLocal:
		start := h.log.StartOffset()
		if part.Timestamp == timestampEarliestLocal {
			start = h.log.LocalStartOffset()
		}
		result := ListOffsetsResult{Timestamp: -1, Offset: start, LeaderEpoch: h.log.EpochForOffset(start)}
		if replica >= 0 {
			result.Tail = new(h.log.History())
		}
		return result
	case timestampLatestTiered:
		last, err := h.lastCopied(mayWait, until)
		return ListOffsetsResult{Err: err, Timestamp: -1, Offset: last, LeaderEpoch: h.log.EpochForOffset(last)}
	}
	found, ok, err := h.search(part.Timestamp, ticket, mayWait, until)
	switch {
	case err != nil:
		return failed(err)
	case part.Timestamp >= 0 && h.followsDamage(found.Offset, ok) && h.repairable():
		return failed(kerr.KafkaStorageError)
	case ok && found.Offset < limit:
		return ListOffsetsResult{Timestamp: found.TimestampMs, Offset: found.Offset, LeaderEpoch: found.LeaderEpoch}
	case behind:
		return failed(kerr.OffsetNotAvailable)
	default:
		return none
	}
}

// followsDamage reports whether a search by time has ended right after damaged batches, which it cannot
// read. The true answer may be in them, and a consumer that began after them would miss records.
func (h *hosted) followsDamage(at cluster.Offset, found bool) bool {
	if !found {
		at = h.log.EndOffset()
	}
	return slices.ContainsFunc(h.log.Damages(), func(d commitlog.Damage) bool { return d.Next == at })
}

// EndOffsetForLeaderEpoch answers OffsetForLeaderEpoch, with a result for each of parts.
func (m *Manager) EndOffsetForLeaderEpoch(parts []EndOffsetPart) []EndOffsetResult {
	results := make([]EndOffsetResult, len(parts))
	for i := range parts {
		results[i] = m.endOfEpoch(&parts[i])
	}
	return results
}

func (m *Manager) endOfEpoch(part *EndOffsetPart) EndOffsetResult {
	failed := func(err error) EndOffsetResult {
		return EndOffsetResult{Err: err, Epoch: cluster.NoLeaderEpoch, EndOffset: cluster.NoOffset}
	}
	h, err := m.leaderAccess(part.TP, part.CurrentLeaderEpoch)
	if err != nil {
		return failed(err)
	}
	reader, endOf := h.log.ClientReader(), h.log.EndOffsetForEpoch
	if part.InHistory {
		reader, endOf = h.log.OwnReader(), h.log.EndOffsetInHistory
	}
	asked, foreign := part.Takeover.translate(h.log, part.LeaderEpoch)
	if err := reader.ConfirmEndOfEpoch(asked); err != nil {
		return failed(err)
	}
	epoch, end := endOf(asked)
	if _, err := m.leaderAccess(part.TP, part.CurrentLeaderEpoch); err != nil { // the role may have ended during a wait for the disk
		return failed(err)
	}
	if foreign {
		epoch = part.LeaderEpoch
	}
	return EndOffsetResult{Epoch: epoch, EndOffset: end}
}

// ReadLocal reads a partition that this broker leads, for a coordinator that loads its state. It
// returns whole batches from an offset on, up to the log end, because all records in a new leader's
// log will be committed, while its high watermark may lag. next is the offset to continue from. The
// load is complete when next reaches end, the log end. The records replace the content of buffer if
// its memory is large enough.
func (m *Manager) ReadLocal(tp cluster.TopicPartition, from cluster.Offset, maxBytes int, buffer []byte) (records []byte, next, end cluster.Offset, err error) {
	h, err := m.leaderAccess(tp, cluster.NoLeaderEpoch)
	if err != nil {
		return nil, from, from, err
	}
	end = h.log.EndOffset()
	from = max(from, h.log.StartOffset())
	if from >= end {
		return nil, from, end, nil
	}
	slice, err := h.log.Read(from, maxBytes, end, true)
	if err != nil {
		return nil, from, end, err
	}
	defer slice.Close()
	records, err = slice.AppendTo(buffer[:0])
	return records, slice.NextOffset(), end, err
}
