package commitlog

import (
	"errors"
	"fmt"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/layout"
	"understudy/internal/streaming/commitlog/logdir"
)

// loader loads a log from its files, as Kafka's LogLoader does. It has three steps:
//
//   - A survey reads the folder, and changes nothing (load_survey.go).
//   - layout.Decide makes a plan from that.
//   - apply changes the files by the plan (load_apply.go). The log is then published, and its other parts are fitted to it.
//
// The log is not in use yet, so the loader takes no locks.
type loader struct {
	log *Log
	// The parts of the log that the loader uses most.
	location  *location
	published *segmentSet
	epochs    *epochCache
	checker   *checker

	tiered    func(topic string) bool // Config.Tiered
	knownEnds knownEnds               // of its directory

	survey    survey
	plan      layout.Plan
	segments  []*segment // as the steps so far have left them, ascending
	reindexed []*segment // these got new offset and time indexes, and no replay
}

func (m *Manager) newLoader(l *Log) *loader {
	return &loader{log: l, tiered: m.config.Tiered, location: l.location, published: l.published, epochs: &l.epochs, checker: l.checker}
}

// create begins a bare log. If the partition's directory has files after all, it loads them.
func (l *loader) create() error {
	entries, err := l.location.files.fs.List(l.location.path())
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		return l.load(layout.Folder{})
	}
	l.log.removed.load(entries)
	first := bareSegment(l.location)
	first.createdMs = l.location.nowMs()
	l.published.segments = []*segment{first}
	l.published.setHighWatermarkLocked(0)
	l.checker.audited.reset(0)
	l.checker.confirmedEpochs.reset(0)
	l.log.writer.publishUnstable()
	return nil
}

// describe returns what a log directory says of one of its logs.
func describe(d *logdir.Directory, tp cluster.TopicPartition) layout.Folder {
	entry := func(checkpoint *logdir.OffsetCheckpoint) layout.Checkpoint {
		offset, known := checkpoint.Get(tp)
		return layout.Checkpoint{Offset: offset, Known: known}
	}
	return layout.Folder{
		RecoveryPoint: entry(&d.RecoveryPoints),
		LogStart:      entry(&d.StartOffsets),
		HighWatermark: entry(&d.HighWatermarks),
		Cleaned:       entry(&d.CleanedOffsets),
		Clean:         d.CleanShutdown,
	}
}

// load completes what the directory says of the log by reading its folder, and recovers the log.
func (l *loader) load(folder layout.Folder) error {
	folder.Tiered = l.tiered != nil && l.tiered(l.location.tp.Topic)
	l.survey = survey{location: l.location, folder: folder}
	if err := l.survey.readUsable(); err != nil {
		return err
	}
	if err := l.location.removeMoveMarks(l.survey.entries); err != nil {
		return err
	}
	// The survey reads only batches, and only under a segment's final name. These two rewrites depend on no checkpoint.
	if err := l.finishReplacement(); err != nil {
		return err
	}
	l.adoptSurvey()
	if err := l.convertOldFormats(l.survey.segments, folder.LogStart.Offset); err != nil {
		return err
	}
	var err error
	if l.plan, err = l.survey.decide(l.knownEnds); err != nil {
		return err
	}
	if err := l.apply(); err != nil {
		return err
	}
	l.publish()
	return l.fitParts()
}

// adoptSurvey tells the parts of the log what the names and the small files say.
func (l *loader) adoptSurvey() {
	v, at := &l.survey, l.location
	at.bare.Store(max(v.folder.RecoveryPoint.Offset, v.folder.LogStart.Offset) <= 0 && isBare(v.entries))
	at.listed = v.list
	l.segments = slices.Clone(v.segments)
	l.epochs.entries = slices.Clone(v.epochs)
	l.log.producers.snapshots = v.snapshots
	l.log.removed.load(v.entries)
	l.log.joining.load(v.entries, joiningName)
	l.log.writer.remote.load(v.entries, remoteRecordsName)
	l.checker.gaps.load(v.entries, offsetGapsName)
	l.checker.lowerEpochs.load(v.entries, lowerEpochsName)
	if v.epochsDamage != nil {
		at.dir().Logger.Warn("leader epoch checkpoint damaged; rebuilding it from the batches", "path", at.filePath(epochCheckpointName), "error", v.epochsDamage)
		at.metrics.rebuilt(damagedCheckpoint)
	}
}

// publish gives readers the segments and offsets of the plan.
func (l *loader) publish() {
	plan, folder := &l.plan, &l.survey.folder
	if plan.LogStart > plan.LocalStart || plan.LocalStart > plan.End || plan.RecoveryPoint > plan.End {
		panic(fmt.Sprintf("commitlog: the plan for %s has its offsets out of order: %+v", l.location.path(), plan))
	}
	active := l.segments[len(l.segments)-1]
	active.createdMs = l.location.nowMs()
	p := l.published
	p.segments = l.segments
	p.activeSize = active.size.Load()
	p.logStart = plan.LogStart
	p.start = plan.LocalStart
	p.end = plan.End
	committed := folder.HighWatermark.Offset
	if !folder.Clean && committed == recreated { // the first record may have come after the checkpoint
		committed = 0
	}
	p.setHighWatermarkLocked(min(max(committed, p.start), p.end))
}

// fitParts makes everything that is derived from the batches agree with the published ones.
func (l *loader) fitParts() error {
	if err := l.findHoles(); err != nil {
		return err
	}
	if err := l.fitCheckpoints(); err != nil {
		return err
	}
	if err := l.fitEpochs(); err != nil {
		return err
	}
	l.loadTopicID()
	if err := l.useSpareSnapshot(); err != nil {
		return err
	}
	if err := l.log.producers.load(l.published.end); err != nil {
		return err
	}
	l.prepareWriter()
	if err := l.fitList(); err != nil {
		return err
	}
	if l.log.HasRemote() && !l.log.writer.remote.exists.Load() { // from Apache's broker
		if err := unlessFull(l.log.pinStart()); err != nil {
			return err
		}
	}
	if err := l.fitTxnIndexes(); err != nil {
		return err
	}
	return l.closeDamagedEnd()
}

// fitEpochs makes the epoch cache agree with the published batches.
func (l *loader) fitEpochs() error {
	if !l.survey.epochsKnown {
		if err := l.checker.rebuildEpochs(); err != nil {
			return err
		}
	}
	l.loadHistory()
	l.epochs.truncateFromEnd(l.published.end)
	l.epochs.truncateFromStart(l.published.logStart)
	from := l.published.highWatermark - 1 // elections and the usual truncations depend on these
	if l.survey.folder.MayHaveRemote() {  // all epochs decide which copies belong to the log
		from = l.published.start
	}
	if point := l.survey.folder.RecoveryPoint.Offset; point < l.plan.Flushed { // other files have spared the recovery these
		from = min(from, point)
	}
	if !l.plan.Clean && l.epochs.forOffset(l.published.start) == cluster.NoLeaderEpoch { // a crash has moved the start back
		from = min(from, l.published.start)
	}
	from = max(from, 0)
	l.checker.confirmedEpochs.reset(from)
	if l.survey.folder.KnownEnd && l.survey.confirmedFrom <= from {
		return nil
	}
	return l.checker.checkEpochs(from)
}

// fitTxnIndexes audits the transaction indexes that are visibly wrong, or may have been deleted with
// the other indexes. Other audits can wait for a reader. These cannot: Apache's broker would rebuild
// such a segment's indexes, and finds no reason to do so once this start has written the others.
func (l *loader) fitTxnIndexes() error {
	now := l.published.view()
	audited := now.segments[0].base
	for i, s := range now.segments {
		if now.endOf(i) < min(l.plan.Flushed, now.end) && len(l.reindexed) == 0 {
			continue // nothing has changed here
		}
		entries, err := s.abortedEntries()
		beyond := entriesBelow(entries, now.endOf(i)) < len(entries)
		if !beyond && !errors.Is(err, ErrCorrupt) && !slices.Contains(l.reindexed, s) {
			continue
		}
		if err := s.truncateTxnIndex(now.endOf(i)); err != nil {
			return err
		}
		// The records of its first transactions can be in the segment before it.
		if audited, err = l.log.examiner.auditAll(max(audited, now.segments[max(i-1, 0)].base), now.endOf(i)); err != nil {
			return err
		}
	}
	return nil
}

// prepareWriter tells the writer how much of the published log is known to be durable.
func (l *loader) prepareWriter() {
	w, segments, end := &l.log.writer, l.published.segments, l.published.end
	clean := l.plan.Clean
	w.publishUnstable()
	w.inheritedEnd = end
	w.cleanStop = clean
	w.namesSynced = clean
	w.dirty = !clean && end > segments[0].base
	w.startHighWatermark.Store(int64(l.survey.folder.HighWatermark.Offset))
	w.recoveryPoint = l.plan.RecoveryPoint
	w.synced.offset = w.recoveryPoint
	w.proven = w.recoveryPoint
	for i, s := range segments[:len(segments)-1] {
		unwritten := len(s.index.offsets.tail)+len(s.index.times.tail) > 0 // the disk is full
		s.dataSynced = !unwritten && (clean || segments[i+1].base < min(l.plan.Flushed, end))
	}
	if end > w.recoveryPoint { // after a kill, they may only be in the page cache
		l.location.appended(0, 0)
	}
}

// closeDamagedEnd rolls if the last segment ends with a damage, which may be shorter or longer than its batches were. No copy
// would then fit in front of later batches, but a closed segment can be replaced: see Repairer.Shortened.
func (l *loader) closeDamagedEnd() error {
	active := l.published.active()
	if !slices.ContainsFunc(active.integrity.damages(), func(d Damage) bool { return d.To == active.length() }) {
		return nil
	}
	if _, err := l.log.writer.roll(l.published.end, l.location.nowMs()); !errors.Is(err, logdir.ErrFull) {
		return err
	}
	return nil
}
