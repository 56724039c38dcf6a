package commitlog

import (
	"cmp"
	"fmt"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
)

// A log has two starts if its first records are only in tiered storage. Its segments begin at the local start. Its
// leader epochs reach back to the log start, because they decide which remote segments belong to this log.
//
// Remote records below the log start get deleted, so no accident may raise it to the local start. Before the two
// part, the log start is checkpointed, and the empty file remote-records tells later processes to believe the checkpoint.

// LocalStartOffset returns the first offset in the log's own files.
func (l *Log) LocalStartOffset() cluster.Offset { return l.published.view().start }

// HasRemote reports whether some of the log's records are only in tiered storage.
func (l *Log) HasRemote() bool {
	now := l.published.view()
	return now.logStart < now.start
}

// EverHadRemote reports whether HasRemote is or was true.
func (l *Log) EverHadRemote() bool { return l.writer.remote.exists.Load() || l.HasRemote() }

// mayCompact is false while there are remote records: the cleaner would drop the tombstones of their keys.
func (l *Log) mayCompact() bool {
	return l.location.configured.Load() && l.location.config.Load().Compact && !l.HasRemote()
}

// filesShowStart reports whether a later process takes the first segment for the beginning of the log.
func (w *writer) filesShowStart() bool {
	return !w.remote.exists.Load() && !w.location.config.Load().Tiered
}

// announceStart checkpoints the start of a log before a full truncation. Otherwise a later process would take the offsets
// before it for remote records, of the epochs that the old log had.
func (w *writer) announceStart(start cluster.Offset) error {
	if w.filesShowStart() {
		return nil
	}
	starts := &w.location.dir().StartOffsets
	starts.Set(w.location.tp, start)
	return unlessFull(starts.Write(false))
}

// noteStart sets the log start for the next checkpoint, unless the files show it.
func (w *writer) noteStart() {
	p, starts := w.published, &w.location.dir().StartOffsets
	if p.logStart == p.segments[0].base && w.filesShowStart() {
		starts.Remove(w.location.tp)
	} else {
		starts.Set(w.location.tp, p.logStart)
	}
}

// pinStart makes the log start and the epochs durable, before the local start leaves them behind. The caller holds
// maintenance.
func (l *Log) pinStart() error {
	at := l.location
	l.writer.Lock()
	at.dir().StartOffsets.Set(at.tp, l.published.logStart)
	l.writer.Unlock()
	if err := cmp.Or(at.dir().HighWatermarks.Write(false), at.dir().StartOffsets.Write(false)); err != nil {
		return err
	}
	if err := l.writer.remote.create(at.files, at.filePath(remoteRecordsName)); err != nil {
		return err
	}
	l.epochs.markDirty() // its last write may have had no fsync
	return cmp.Or(l.writeSmallFiles(true), l.writer.syncNames())
}

// NoteCopied says below which offset tiered storage has the records.
func (l *Log) NoteCopied(below cluster.Offset) { l.copiedBelow.Store(&below) }

// DropCopied applies local retention to the segments that end at or below an offset: the caller knows that tiered
// storage has them. epoch is that of the record before the offset, in case the log has been truncated since.
// It also closes an active segment that is past local retention, so that it gets copied.
func (l *Log) DropCopied(below cluster.Offset, epoch cluster.LeaderEpoch) error {
	return l.examiner.retryAfterScan(func() error { return l.dropCopiedOnce(below, epoch) })
}

func (l *Log) dropCopiedOnce(below cluster.Offset, epoch cluster.LeaderEpoch) error {
	config := l.Config()
	if !config.Tiered || l.Failed() != nil {
		return nil
	}
	config.RetentionMs, config.RetentionBytes = config.LocalRetentionMs, config.LocalRetentionBytes
	l.writer.Lock()
	now, truncations, nowMs := l.published.view(), l.writer.truncations, l.location.expiryMs()
	l.writer.Unlock()
	old, err := now.countOldBelow(l.HighWatermark(), &config, nowMs, truncations) // without locks: it may read whole segments
	for _, d := range l.Damages() {                                               // readers then get the store's copy
		if d.IsHole() && d.Next <= below {
			old = max(old, now.floor(d.Next))
		}
	}
	if old == 0 {
		return err
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	count := min(old, now.floor(below))
	if Mirrors(l) && count > 0 { // a standby compares its last batch with the source's
		count = min(count, now.floor(now.end-1))
	}
	if l.writer.truncations != truncations || slices.Index(l.published.view().segments, now.segments[count]) != count ||
		l.epochs.forOffset(below-1) != epoch || l.Failed() != nil {
		return nil
	}
	if count > 0 {
		state, err := l.snapshotAt(now.segments[count].base)
		if err != nil {
			return err
		}
		l.location.keepSpareSnapshot(now.segments[count].base, state)
		if err := l.flush(false); err != nil {
			return err
		}
		// A roll does not fsync its snapshot, and no earlier one will be left.
		snapshot := l.location.filePath(offsetName(now.segments[count].base, snapshotSuffix))
		if err := cmp.Or(syncPath(l.location.files.fs, snapshot), l.pinStart(), l.location.unlist(now.segments[:count])); err != nil {
			return l.location.failUnlessFull(err)
		}
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	if count > 0 {
		err = l.dropFirst(count, l.published.logStart)
	}
	if err == nil && old == len(now.segments) && count == old-1 && l.published.end == now.end {
		_, err = l.writer.roll(now.end, l.location.nowMs())
	}
	return err
}

// SizeFrom returns the bytes of the segments that begin at or after an offset.
func (l *Log) SizeFrom(offset cluster.Offset) (size int64) {
	now := l.published.view()
	for i, s := range now.segments {
		if s.base >= offset {
			size += now.limit(i)
		}
	}
	return size
}

// Epochs returns where the leader epochs begin, from the log start on.
func (l *Log) Epochs() []cluster.EpochStart { return epochStarts(l.epochs.list()) }

func epochStarts(entries []epochEntry) (starts []cluster.EpochStart) {
	for _, e := range entries {
		starts = append(starts, cluster.EpochStart{Epoch: e.epoch, Start: e.start})
	}
	return starts
}

// LearnRemoteEpochs adds epochs before the first known one. A lost checkpoint is rebuilt only from the local batches.
func (l *Log) LearnRemoteEpochs(earlier []cluster.EpochStart) {
	l.writer.Lock()
	defer l.writer.Unlock()
	for _, e := range slices.Backward(earlier) {
		start := max(e.Start, l.published.logStart)
		if start < l.published.start && l.epochs.forOffset(start) == cluster.NoLeaderEpoch && l.epochs.learn(e.Epoch, start) {
			l.location.background(taskFiles)
		}
	}
}

// Beginning is what a follower needs to continue after a remote segment.
type Beginning struct {
	next     cluster.Offset
	epochs   []epochEntry
	snapshot []byte
	open     []producers.State
}

// NewBeginning checks the leader epoch checkpoint and the producer snapshot of a remote segment that ends before next.
func NewBeginning(next cluster.Offset, checkpoint, snapshot []byte) (Beginning, error) {
	epochs, err := decodeEpochs(checkpoint)
	if err != nil {
		return Beginning{}, fmt.Errorf("its leader epochs are damaged: %w", err)
	}
	var table producers.Table
	if err := table.Restore(snapshot, 0); err != nil {
		return Beginning{}, fmt.Errorf("its producer snapshot is damaged: %w", err)
	}
	epochs = slices.DeleteFunc(epochs, func(e epochEntry) bool { return e.start >= next })
	return Beginning{next, epochs, snapshot, inTransaction(table.List())}, nil
}

// Next returns the first offset that the follower fetches.
func (b Beginning) Next() cluster.Offset { return b.next }

// OpenTransactions counts the transactions whose markers come after the segment.
func (b Beginning) OpenTransactions() int { return len(b.open) }

// StartAfterRemote removes all records, and continues after those in tiered storage, which begin at logStart. A crash
// on the way leaves an empty log at logStart. The caller excludes appends.
func (l *Log) StartAfterRemote(logStart cluster.Offset, b Beginning) error {
	if err := l.TruncateFullyAndStartAt(logStart); err != nil || b.next <= logStart {
		return err
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	for _, e := range b.epochs {
		l.epochs.assign(e.epoch, e.start)
	}
	l.epochs.truncateFromStart(logStart)
	at := l.location
	if err := cmp.Or(vfs.WriteFile(at.files.fs, at.filePath(offsetName(b.next, snapshotSuffix)), b.snapshot, true), l.pinStart()); err != nil {
		l.epochs.clear()
		return at.failUnlessFull(err)
	}
	at.keepSpareSnapshot(b.next, b.snapshot)
	w := &l.writer
	w.Lock()
	defer w.Unlock()
	if err := w.replaceSegments(b.next, b.next, logStart); err != nil {
		return err
	}
	l.producers.addSnapshot(b.next)
	if err := cmp.Or(at.files.fs.SyncDir(at.path()), w.reloadProducers(b.next)); err != nil {
		return at.fail(err)
	}
	w.recoverFrom(b.next)
	return nil
}

// noteRemoteLoss reports the remote records that a truncation is about to cut off from the log.
func (l *Log) noteRemoteLoss(from cluster.Offset) {
	now, at := l.published.view(), l.location
	if from = max(from, now.logStart); from < now.start {
		l.removed.add(Truncation{From: from, End: now.start, Committed: now.start, Remote: true, TimeMs: at.nowMs()})
		at.dir().Logger.Error("committed records are truncated; tiered storage keeps them until their retention ends",
			"topic", at.tp.Topic, "partition", at.tp.Partition, "from", from, "to", now.start)
	}
}
