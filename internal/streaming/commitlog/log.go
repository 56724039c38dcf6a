package commitlog

import (
	"sync"
	"sync/atomic"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// Log is one partition's replica on disk. It appends, reads, truncates and flushes. Its parts own
// its state, and each part names the earlier ones that it uses.
//
// Other jobs work on a log with types of their own: a loader makes it, a Repairer replaces damaged
// batches, and a cleaning compacts it.
type Log struct {
	location  *location   // where the files are, the configuration, and whether the log can be used
	published *segmentSet // the segments and offsets that readers see
	epochs    epochCache
	checker   *checker  // which bytes are known to be right
	producers Producers // sequence numbers and transactions, and their snapshots
	writer    writer    // everything that an append changes, under one lock
	synced    syncer    // how much has been fsynced
	examiner  examiner  // finds the damage in a suspected segment

	begin        epochBegin
	removed      truncations
	topicID      topicID
	joining      markerFile  // see joining.go
	joiningKnown atomic.Bool // this process has called SetJoining

	copiedBelow atomic.Pointer[cluster.Offset] // see NoteCopied; nil: unknown

	// moving is held during each step of a move to another log directory. It is taken first.
	moving sync.Mutex
	future atomic.Pointer[future] // the copy that the move makes; nil if there is no move

	// replacing is held by one Replacement from its beginning to its end.
	replacing sync.Mutex

	// maintenance is held by one flush, truncation, deletion or replacement of segments at a time.
	// It is taken before writer.
	maintenance sync.Mutex
}

// newLog returns a log without content, for a loader.
func newLog(at *location, flushBytes int64) *Log {
	config := DefaultLogConfig()
	at.config.Store(&config)
	l := &Log{location: at, published: &segmentSet{location: at}}
	l.checker = &checker{location: at, published: l.published, epochs: &l.epochs}
	l.producers = Producers{location: at, published: l.published, checker: l.checker, writing: &l.writer.Mutex}
	l.writer = writer{
		location: at, published: l.published, epochs: &l.epochs, checker: l.checker,
		producers: &l.producers, synced: &l.synced, topicID: &l.topicID, flushBytes: flushBytes,
	}
	l.synced.writer, l.synced.turn.L = &l.writer, &l.synced.Mutex
	l.examiner = examiner{location: at, published: l.published, checker: l.checker, writer: &l.writer}
	return l
}

// task is work that the manager does for a log in the background.
type task uint8

const (
	taskFiles      task = 1 << iota // write dirty small files
	taskFlush                       // flush
	taskCheckpoint                  // flush, and checkpoint the high watermark
	taskTopicID                     // write partition.metadata
	taskNewEpoch                    // taskFiles, if the disk has time for it: see newEpochsPerTick
)

// LostTail reports whether the log is known to lack committed records: some of its batches are
// damaged, it ends below the high watermark that was checkpointed before this process started, or
// it is empty and was created again for a partition that is not new. It stays true until this log
// has been made a copy of a leader's, or has become a leader's itself.
func (l *Log) LostTail() bool {
	l.writer.Lock()
	defer l.writer.Unlock()
	if len(l.Damages()) > 0 {
		return true // until they are repaired
	}
	return l.published.end < cluster.Offset(l.writer.startHighWatermark.Load())
}

// checkpointHighWatermark sets the offset for the next checkpoint. While the log ends below that of the
// start, the checkpoint keeps it, so that LostTail is true for the next process, too.
func (l *Log) checkpointHighWatermark(offset cluster.Offset) {
	if committed := cluster.Offset(l.writer.startHighWatermark.Load()); l.EndOffset() < committed {
		offset = committed
	}
	l.location.dir().HighWatermarks.Set(l.location.tp, offset)
}

// ScheduleCheckpoint has the log flushed and its high watermark checkpointed soon. It is for a replica that has
// become the only one in sync. If that one loses records nevertheless, LostTail reports it.
func (l *Log) ScheduleCheckpoint() { l.location.background(taskCheckpoint) }

// CopiesUpTo is called before a follower takes records, with the leader's high watermark. A log that has lost its
// end lacks records until it has caught up.
func (l *Log) CopiesUpTo(committed cluster.Offset) {
	if known := cluster.Offset(l.writer.startHighWatermark.Load()); known > 0 && l.EndOffset() < known && known < committed {
		l.writer.startHighWatermark.Store(int64(committed))
		if known == recreated { // so that the next process knows it, too
			l.ScheduleCheckpoint()
		}
	}
}

// LeaderIsEmpty makes LostTail return false for an empty follower: its leader has no records either.
func (l *Log) LeaderIsEmpty() { l.writer.tailIsComplete() }

// tailIsComplete makes LostTail return false.
func (w *writer) tailIsComplete() { w.startHighWatermark.Store(0) }

// ProvenOffset returns the offset below which the log is known to be as it was last written. After
// an unclean stop, that is the recovery point, which is lowered before batches are replaced. Above
// it, a power loss may have brought truncated batches back.
func (l *Log) ProvenOffset() cluster.Offset {
	l.writer.Lock()
	defer l.writer.Unlock()
	return l.writer.proven
}

// SetHighWatermark sets the offset below which records are committed. Retention and the last stable
// offset depend on it. The log clamps it to its own offsets, and returns its start and end. It may go back.
func (l *Log) SetHighWatermark(offset cluster.Offset) (logStart, end cluster.Offset) {
	p := l.published
	p.Lock()
	l.published.setHighWatermarkLocked(min(max(offset, p.start), p.end))
	logStart = p.logStart
	end = p.end
	pending := p.hasUnstable
	p.Unlock()
	if pending {
		l.writer.Lock()
		defer l.writer.Unlock()
		l.writer.publishUnstable()
	}
	return logStart, end
}

// publishUnstable makes the last stable offset follow the producers' state.
func (w *writer) publishUnstable() {
	p := w.published
	p.Lock()
	defer p.Unlock()
	p.unstable, p.hasUnstable = w.producers.table.FirstUnstable(p.highWatermark)
}

// AssignEpoch notes that a leader epoch starts at an offset, because this broker now leads. It does
// not wait for the disk.
func (l *Log) AssignEpoch(epoch cluster.LeaderEpoch, start cluster.Offset) error {
	l.writer.Lock()
	defer l.writer.Unlock()
	l.writer.tailIsComplete()
	if epoch < l.epochs.latest() {
		if err := l.writer.markBeforeAppend(&l.checker.lowerEpochs, l.checker.allowLowerEpochs); err != nil {
			return l.location.fail(err)
		}
	}
	if l.epochs.assign(epoch, start) {
		l.checker.epochBegun()
	}
	return nil
}

// epochBegun has the checkpoint written after an epoch has begun at the end of the log.
func (c *checker) epochBegun() {
	if c.lowerEpochs.exists.Load() { // a recovery needs the checkpoint: see layout.Decide
		c.location.background(taskFiles)
	} else {
		c.location.background(taskNewEpoch)
	}
}

// LatestEpoch returns the newest epoch in the cache, or cluster.NoLeaderEpoch.
func (l *Log) LatestEpoch() cluster.LeaderEpoch { return l.epochs.latest() }

// ReadEpoch returns the leader epoch of the batch that holds an offset, from the batch itself.
func (r Reader) ReadEpoch(offset cluster.Offset) (cluster.LeaderEpoch, error) {
	slice, err := r.Read(offset, 1, r.Log.EndOffset(), true)
	if err != nil {
		return cluster.NoLeaderEpoch, err
	}
	defer slice.Close()
	data, err := slice.ReadAll()
	if err != nil || len(data) < record.HeaderSize {
		return cluster.NoLeaderEpoch, err
	}
	return record.Batch(data).LeaderEpoch(), nil
}

// LatestEpochUpTo returns the newest epoch in the cache that is not above a limit. If all are above it,
// the result is the lowest epoch, 0.
func (l *Log) LatestEpochUpTo(limit cluster.LeaderEpoch) cluster.LeaderEpoch {
	entries := l.epochs.list()
	for i := len(entries) - 1; i >= 0; i-- {
		if entries[i].epoch <= limit {
			return entries[i].epoch
		}
	}
	if len(entries) > 0 {
		return 0
	}
	return cluster.NoLeaderEpoch
}

// LastEpoch returns the leader epoch of the last record, even if later epochs have begun without
// one, and the end offset. Of two logs of a partition, the one with the larger pair has every
// committed record that the other has.
func (l *Log) LastEpoch() (cluster.LeaderEpoch, cluster.Offset) {
	now := l.published.view()
	if now.end == now.logStart {
		return l.epochs.latest(), now.end
	}
	return l.epochs.forOffset(now.end - 1), now.end
}

// EndOffsetForEpoch answers OffsetForLeaderEpoch: it returns the largest known epoch that is not
// above the given one, and where it ends, or (NoLeaderEpoch, NoOffset). See KIP-101 and KIP-279.
// It uses only the cache: call Reader.ConfirmEndOfEpoch first.
func (l *Log) EndOffsetForEpoch(epoch cluster.LeaderEpoch) (cluster.LeaderEpoch, cluster.Offset) {
	return l.epochs.endOffsetFor(epoch, l.EndOffset())
}

// EpochForOffset returns the leader epoch of the record at an offset, from the cache.
func (l *Log) EpochForOffset(offset cluster.Offset) cluster.LeaderEpoch {
	return l.epochs.forOffset(offset)
}

// writeSmallFiles writes the epoch checkpoint, partition.metadata and the segmentList if they have changed.
func (l *Log) writeSmallFiles(durable bool) error {
	if l.location.bare.Load() {
		return nil
	}
	if err := l.writeTopicID(durable); err != nil {
		return err
	}
	if err := l.checker.writeEpochs(durable); err != nil {
		return err
	}
	return l.updateList()
}

// writeEpochs writes the epoch checkpoint if it has changed.
func (c *checker) writeEpochs(durable bool) error {
	if err := c.writeHistory(); err != nil {
		return err
	}
	data, dirty := c.epochs.takeDirty()
	if !dirty {
		return nil
	}
	err := vfs.ReplaceFile(c.location.files.fs, c.location.filePath(epochCheckpointName), data, durable)
	if err != nil {
		c.epochs.markDirty()
	}
	return err
}
