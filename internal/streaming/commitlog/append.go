package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// Origin is the component that wrote a batch. It decides which checks apply.
type Origin int8

const (
	Client      Origin = iota // a producer: everything is checked
	Coordinator               // a group or transaction coordinator of this broker
	Replication               // a leader, for follower appends
	Standby                   // a standby's source: the batches keep their offsets, and get the leader's epoch
)

// AppendOptions are the parameters of a leader's append.
type AppendOptions struct {
	LeaderEpoch cluster.LeaderEpoch
	Origin      Origin
	NowMs       int64 // append time; timestamps are checked against it
	// Repairable reports that other replicas may have the batches that are damaged here. An
	// idempotent producer whose latest batch may be among them is refused until they are repaired.
	// Otherwise the log would not recognise a retry of that batch, and would treat the next one as
	// out of sequence.
	Repairable bool
	// Guard is for a client's transactional batches, and for markers that no coordinator has sent.
	Guard producers.Guard
	// Connection is for markers: see producers.Append.
	Connection uint64
}

// AppendInfo is the outcome of an append.
type AppendInfo struct {
	First, Last     cluster.Offset // of the original append if Duplicate; Last < First if nothing was appended
	LogAppendTimeMs int64          // -1 for topics with CreateTime
	MaxTimestampMs  int64
	LogStart        cluster.Offset
	Duplicate       bool // a retry of a batch that is in the log; nothing was appended
	LastLeaderEpoch cluster.LeaderEpoch
}

// UnexpectedOffsetError refuses a leader's batch that does not follow the end of the log.
type UnexpectedOffsetError struct {
	First cluster.Offset // of the batch
	End   cluster.Offset // the lowest offset that it could have
}

func (e *UnexpectedOffsetError) Error() string {
	return fmt.Sprintf("commitlog: batch at offset %d does not follow the log's end offset %d", e.First, e.End)
}

// AppendLeader checks a leader's append, assigns offsets, and appends the batches. It patches data
// in place and keeps no reference to it. Errors are kerr errors, wrapped. After an error nothing
// has been appended, except that after KAFKA_STORAGE_ERROR it is unknown.
func (l *Log) AppendLeader(data []byte, options AppendOptions) (AppendInfo, error) {
	valid := l.Validate(data, options.Origin, options.NowMs)
	for {
		info, err := l.AppendValidated(valid, options)
		if !errors.Is(err, ErrWouldWait) {
			return info, err
		}
		if err := l.OwnReader().FindEarlierBatches(valid); err != nil {
			return AppendInfo{}, err
		}
	}
}

// AppendValidated is the rest of AppendLeader after Validate. After ErrWouldWait, the caller releases its locks, calls
// Reader.FindEarlierBatches, and tries again.
func (l *Log) AppendValidated(valid Validated, options AppendOptions) (AppendInfo, error) {
	if err := cmp.Or(l.Failed(), valid.err); err != nil {
		return AppendInfo{}, err
	}
	data, config := valid.data, valid.config
	if options.Origin == Standby {
		for batch, err := range record.All(data) {
			if err == nil { // otherwise AppendFollower refuses all
				batch.SetLeaderEpoch(options.LeaderEpoch)
			}
		}
		return l.appendWithOffsets(data, Standby)
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	if valid.producer {
		if info, done, err := l.writer.checkProducer(record.Batch(data), config, options); done || err != nil {
			return info, err
		}
	}
	next := l.published.end
	info := AppendInfo{First: next, LogAppendTimeMs: record.NoTimestamp, MaxTimestampMs: valid.maxTimestamp,
		LogStart: l.published.logStart, LastLeaderEpoch: options.LeaderEpoch}
	if config.TimestampType == record.LogAppendTime {
		info.LogAppendTimeMs = options.NowMs
	}
	for rest := data; len(rest) > 0; {
		batch, after, err := record.Next(rest)
		if err != nil {
			panic(fmt.Sprintf("commitlog: validated batch does not parse: %v", err))
		}
		if next > math.MaxInt64-cluster.Offset(valid.offsets) {
			return AppendInfo{}, fmt.Errorf("commitlog: %s: no offsets are left: %w", l.location.tp, kerr.InvalidRecord)
		}
		batch.SetBaseOffset(next)
		batch.SetLeaderEpoch(options.LeaderEpoch)
		next = batch.NextOffset()
		rest = after
	}
	info.Last = next - 1
	err := l.location.dir().ClaimSpace(len(data), l.location.purposeOf(options.Origin))
	if err == nil {
		err = l.writer.write(data, info.Last, valid.maxTimestamp, config, options.NowMs)
	}
	if err != nil {
		return AppendInfo{}, err
	}
	if valid.producer {
		l.producers.table.NoteMarkerConnection(record.Batch(data), options.Connection)
	}
	return info, nil
}

// checkProducer applies the rules for idempotent producers to the only batch of an append. If the
// batch is a duplicate, done is true and info is the answer.
func (w *writer) checkProducer(batch record.Batch, config *LogConfig, options AppendOptions) (info AppendInfo, done bool, err error) {
	if options.Origin == Client {
		if w.producers.table.Lacking(batch) != nil {
			return AppendInfo{}, false, ErrWouldWait
		}
		if original, ok := w.producers.table.Duplicate(batch); ok {
			info = AppendInfo{First: original.FirstOffset(), Last: original.LastOffset, Duplicate: true,
				LogAppendTimeMs: record.NoTimestamp, MaxTimestampMs: original.Timestamp,
				LogStart: w.published.logStart, LastLeaderEpoch: w.epochs.forOffset(original.LastOffset)}
			if config.TimestampType == record.LogAppendTime {
				info.LogAppendTimeMs = original.Timestamp
			}
			return info, true, nil
		}
	}
	err = w.producers.table.Check(batch, producers.Append{FromClient: options.Origin == Client, Guard: options.Guard, Connection: options.Connection, Cut: w.cut()})
	if options.Origin == Client && options.Repairable {
		if d, may := w.producers.mayLack(batch.ProducerID(), err); may {
			err = fmt.Errorf("damaged batches may hide records of producer %d: %w", batch.ProducerID(), w.location.damageError(d))
		}
	}
	if err != nil {
		return AppendInfo{}, false, fmt.Errorf("commitlog: append to %s: %w", w.location.tp, err)
	}
	return AppendInfo{}, false, nil
}

// AppendFollower appends a leader's batches unchanged. It ignores an incomplete batch at the end of
// data. If there is no complete one, Last is below First.
//
// The first batch of an empty log may begin before the log start offset: DeleteRecords has moved
// the leader's start into the middle of that batch. The files then begin with the batch, and the
// start offset stays the same, as on the leader (Partition.appendRecordsToFollowerOrFutureReplica).
func (l *Log) AppendFollower(data []byte) (AppendInfo, error) {
	return l.appendWithOffsets(data, Replication)
}

func (l *Log) appendWithOffsets(data []byte, origin Origin) (AppendInfo, error) {
	if err := l.Failed(); err != nil {
		return AppendInfo{}, err
	}
	data, valid, maxTimestamp, err := validateFetched(l, data)
	if err != nil {
		return AppendInfo{}, fmt.Errorf("commitlog: append to %s as follower: %w", l.location.tp, err)
	}
	understated := understates(data[:valid], l.location.nowMs())
	if valid > 0 && record.Batch(data).BaseOffset() < l.EndOffset() {
		l.maintenance.Lock() // the log may have to be restarted
		defer l.maintenance.Unlock()
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	end := l.published.end
	info := AppendInfo{First: end, Last: end - 1, LogAppendTimeMs: record.NoTimestamp,
		MaxTimestampMs: maxTimestamp, LogStart: l.published.logStart, LastLeaderEpoch: cluster.NoLeaderEpoch}
	if valid == 0 {
		return info, nil
	}
	if origin == Standby && record.OnlyControl(data) { // a failover must end on a full disk, too
		origin = Coordinator
	}
	if err := l.location.dir().ClaimSpace(valid, l.location.purposeOf(origin)); err != nil {
		return AppendInfo{}, err
	}
	expected := end
	if first := record.Batch(data); l.published.logStart == end && first.BaseOffset() < end && first.LastOffset() >= end {
		if err := l.writer.restart(first.BaseOffset(), end); err != nil {
			return AppendInfo{}, err
		}
		expected = first.BaseOffset()
	}
	info.First = record.Batch(data).BaseOffset()
	gaps, lower, latest := false, false, l.epochs.latest()
	for batch := range record.All(data[:valid]) {
		if batch.BaseOffset() < expected {
			return AppendInfo{}, &UnexpectedOffsetError{First: batch.BaseOffset(), End: expected}
		}
		gaps = gaps || batch.BaseOffset() > expected || batch.Count() == 0
		expected = batch.NextOffset()
		info.LastLeaderEpoch = batch.LeaderEpoch()
		lower = lower || info.LastLeaderEpoch < latest
		latest = info.LastLeaderEpoch
	}
	if gaps {
		if err := l.writer.markBeforeAppend(&l.checker.gaps, l.checker.allowGaps); err != nil {
			return AppendInfo{}, l.location.fail(err)
		}
	}
	if lower {
		if err := l.writer.markBeforeAppend(&l.checker.lowerEpochs, l.checker.allowLowerEpochs); err != nil {
			return AppendInfo{}, l.location.fail(err)
		}
	}
	info.Last = expected - 1
	for data = data[:valid]; len(data) > 0; {
		part, last := withinOneSegment(data)
		if err := l.writer.write(part, last, maxTimestamp, l.location.config.Load(), l.location.nowMs()); err != nil {
			return AppendInfo{}, err
		}
		if understated {
			l.published.active().understated.Store(true)
		}
		data = data[len(part):]
	}
	return info, nil
}

// withinOneSegment returns the batches that fit into one segment. The offsets in its indexes have
// 31 bits, and compaction may have left larger gaps.
func withinOneSegment(data []byte) (part []byte, last cluster.Offset) {
	first, size := record.Batch(data).BaseOffset(), 0
	for batch := range record.All(data) {
		if size > 0 && batch.LastOffset()-first > math.MaxInt32 {
			break
		}
		last = batch.LastOffset()
		size += len(batch)
	}
	return data[:size], last
}

// write appends checked batches with their final offsets to the log. Then it updates the indexes,
// producers and epochs, and publishes the new end. If necessary, it rolls the segment first.
func (w *writer) write(data []byte, last cluster.Offset, maxTimestamp int64, config *LogConfig, nowMs int64) error {
	turns := &w.location.dir().Turns.Appends
	turns.Wait(nil, true)
	defer turns.Done()
	if err := w.location.failure(); err != nil { // it may have failed while this append waited
		return err
	}
	if w.location.bare.Load() {
		if err := w.claimFiles(); err != nil {
			return err
		}
	}
	if _, err := w.topicID.stage(w.location, false); vfs.IsFull(err) {
		return w.location.dir().NoteFull(err)
	} else if err != nil {
		return w.location.fail(err)
	}
	w.endBare()
	active, err := w.maybeRoll(int64(len(data)), record.Batch(data).BaseOffset(), last, maxTimestamp, config, nowMs)
	if err != nil {
		return err
	}
	if err := w.writeBytes(active, data); err != nil {
		return err
	}
	if err := w.noteBatches(active, data, config, nowMs); err != nil {
		return w.location.fail(err)
	}
	size := active.size.Add(int64(len(data)))
	w.dirty = true

	p := w.published
	p.Lock()
	p.fresh.appended(p.end, w.location.nowMs())
	p.activeSize, p.end = size, last+1
	if w.producers.table.HasTransactions() || p.hasUnstable {
		p.unstable, p.hasUnstable = w.producers.table.FirstUnstable(p.highWatermark)
	}
	p.Unlock()

	w.location.appended(int64(len(data)), last+1-record.Batch(data).BaseOffset())
	w.unflushed += int64(len(data))
	w.producers.sinceSnapshot += int64(len(data))
	if w.unflushed >= w.flushBytes && !w.flushAsked {
		w.flushAsked = true
		w.location.background(taskFlush)
	}
	return nil
}

func (w *writer) writeBytes(active *segment, data []byte) error {
	file, err := w.location.files.acquire(&active.log)
	if err != nil {
		return w.location.failUnlessFull(err)
	}
	defer w.location.files.release(&active.log)
	n, err := file.WriteAt(data, active.size.Load())
	if vfs.IsFull(err) && file.Truncate(active.size.Load()) == nil {
		return w.location.dir().NoteFull(err)
	}
	if err != nil {
		return w.location.fail(fmt.Errorf("write %d bytes to %s (wrote %d): %w", len(data), active.log.path(), n, err))
	}
	return nil
}

// noteBatches updates the indexes, the epoch cache and the producers with the batches in data,
// which begin at the active segment's end.
//
// A leader epoch begins at the end of the log, and not with the batch: compaction may have removed
// an earlier batch of that epoch. If the noted start is too low, a follower fetches some batches
// again. If it were too high, the follower would keep batches that the leader has never had.
func (w *writer) noteBatches(active *segment, data []byte, config *LogConfig, nowMs int64) error {
	position, end := active.size.Load(), w.published.end
	for len(data) > 0 {
		batch, rest, err := record.Next(data)
		if err != nil {
			panic(fmt.Sprintf("commitlog: validated batch does not parse: %v", err))
		}
		size := int64(len(batch))
		if err := active.noteBatch(batch.LastOffset(), batch.MaxTimestamp(), position, size, config.IndexIntervalBytes); err != nil {
			return err
		}
		if w.epochs.assign(batch.LeaderEpoch(), max(end, w.published.start)) {
			w.checker.epochBegun()
		}
		end = batch.NextOffset()
		if batch.ProducerID() >= 0 {
			if err := w.noteProducer(active, batch, nowMs); err != nil {
				return err
			}
		}
		position += size
		data = rest
	}
	return nil
}

func (w *writer) noteProducer(active *segment, batch record.Batch, nowMs int64) error {
	marker, err := readMarker(batch)
	if err != nil {
		return err
	}
	if ended := w.producers.table.Update(batch, marker, nowMs); ended.Aborted {
		return active.appendTxnIndex(entryOf(ended))
	}
	return nil
}

// readMarker returns the marker in a control batch, and nil for other batches and other control
// records.
func readMarker(batch record.Batch) (*record.Marker, error) {
	if !batch.Control() {
		return nil, nil
	}
	marker, ok, err := batch.Marker()
	if err != nil || !ok {
		return nil, err
	}
	return &marker, nil
}

// validateReplicated checks a leader's batches. valid is the number of bytes in complete batches.
func validateReplicated(data []byte) (valid int, maxTimestamp int64, err error) {
	maxTimestamp = record.NoTimestamp
	for batch, err := range record.All(data) {
		if err == nil {
			err = batch.Check()
		}
		if err != nil {
			return 0, 0, err
		}
		maxTimestamp = max(maxTimestamp, batch.MaxTimestamp())
		valid += len(batch)
	}
	return valid, maxTimestamp, nil
}
