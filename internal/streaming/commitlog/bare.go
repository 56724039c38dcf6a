package commitlog

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// A bare log has never had a record, and costs no fsync of its own. It loses nothing in a crash: an
// empty log can take any topic id, and keeps no epochs. So it has no epoch checkpoint, and its id stays
// in the staged file until shareTopicID: a torn partition.metadata would stop Apache's broker.
// The next tick makes the folders of all new logs durable, because a missing folder counts as a lost log.
//
// The files of a new log cost several times as much as its folder, and the controller's other requests
// wait while a broker creates logs. So when thousands are created at a time, most get no files until
// their first record. Apache's broker, too, takes an empty folder for an empty log.

// newLogsPerTick is how many new logs of a directory get their files immediately.
const newLogsPerTick = 100

// createsFilesNow reports whether the next new log gets its files immediately.
func (f *flusher) createsFilesNow() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.newLogs++
	return f.mu.newLogs <= newLogsPerTick && !f.m.config.Bare
}

// bareSegment returns the only segment of a bare log.
func bareSegment(at *location) *segment {
	first := newSegment(at, 0)
	first.startEmpty()
	at.bare.Store(true)
	return first
}

// isBare reports whether a folder has nothing but files of a bare log.
func isBare(entries []fs.DirEntry) bool {
	return !slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		switch entry.Name() {
		case stagedMetadataName:
			return false
		case partitionMetadataName:
			info, err := entry.Info()
			return err != nil || info.Size() == 0 // torn, and to be written again
		case offsetName(0, logSuffix), offsetName(0, indexSuffix), offsetName(0, timeIndexSuffix):
			info, err := entry.Info()
			return err != nil || info.Size() > 0
		}
		return true
	})
}

// createFiles creates the files of a new log, unless its folder has had some. It leaves the indexes closed:
// those of many new partitions would push the files in use out of the cache.
func (l *loader) createFiles(id cluster.TopicID) error {
	if len(l.survey.entries) > 0 {
		return nil
	}
	s := l.published.active()
	if _, err := s.files.acquire(&s.log); err != nil {
		return err
	}
	s.files.release(&s.log)
	for _, f := range []*cachedFile{&s.index.offsets.file, &s.index.times.file} {
		file, err := s.files.fs.Create(f.path())
		if err != nil {
			return err
		}
		if err := file.Close(); err != nil {
			return err
		}
	}
	l.log.topicID.id, l.log.topicID.dirty = id, !id.IsZero()
	_, err := l.log.topicID.stage(l.location, false)
	return err
}

// bareByTopic returns the bare logs whose partition.metadata is to be written, by topic and directory.
func bareByTopic(logs []*Log) (groups [][]*Log) {
	type key struct {
		id  cluster.TopicID
		dir string
	}
	places := map[key]int{}
	for _, l := range logs {
		if !l.location.bare.Load() || !l.topicID.isDirty() || l.Failed() != nil {
			continue
		}
		k := key{l.TopicID(), l.location.dir().Path}
		if _, found := places[k]; !found {
			places[k], groups = len(groups), append(groups, nil)
		}
		groups[places[k]] = append(groups[places[k]], l)
	}
	return groups
}

const (
	topicIDInterval = 2 * time.Second // most new logs that get records have them by then
	topicIDsAtOnce  = 100             // topics; the other periodic work waits for their fsyncs
)

// writeTopicIDs gives the bare logs of the directory their partition.metadata.
func (k *keeper) writeTopicIDs() {
	if k.dir.IsFull() || !k.flusher.bareIDs.Swap(false) {
		return
	}
	for i, logs := range bareByTopic(slices.Collect(k.logs)) {
		if i == topicIDsAtOnce || k.m.stopping() || shareTopicID(logs) != nil {
			k.flusher.bareIDs.Store(true)
			return
		}
	}
}

// shareTopicID writes partition.metadata for one group of bareByTopic. Under a KRaft controller, a single log without it
// makes Apache's broker refuse all its roles. The logs get links to one file, so one fsync serves all.
func shareTopicID(logs []*Log) error {
	var source *Log
	for _, l := range logs {
		written, err := l.takeTopicID(source)
		if written {
			source = l
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the folder was removed
			return l.location.failUnlessFull(err)
		}
	}
	return nil
}

// takeTopicID links the file of an earlier log of its group, which may be nil, or writes one.
func (l *Log) takeTopicID(source *Log) (written bool, err error) {
	defer l.location.dir().Background.Begin().Add(-1)
	if source != nil { // after its deletion, the path may be another topic's
		source.maintenance.Lock()
		defer source.maintenance.Unlock()
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if l.location.closed.Load() {
		return false, nil
	}
	if source != nil && source.Failed() == nil && l.linkTopicID(source.location.filePath(partitionMetadataName)) {
		return false, nil
	}
	err = l.writeTopicID(false)
	return err == nil, err
}

// linkTopicID reports whether it has made the link. A log with records gets none: a power loss could take both names.
func (l *Log) linkTopicID(source string) bool {
	l.writer.Lock()
	defer l.writer.Unlock()
	fsys, t := l.location.files.fs, &l.topicID
	if !l.location.bare.Load() || fsys.Link(source, l.location.filePath(partitionMetadataName)) != nil {
		return false
	}
	l.published.active().namesSynced = false
	t.staged.Lock()
	defer t.staged.Unlock()
	if t.staged.path != "" {
		_ = fsys.Remove(t.staged.path) // otherwise the next start does it
	}
	t.staged.path = ""
	t.setDirty(false)
	return true
}

// endBare is called before a change of the log's content. It asks for the small files that a bare log has
// not written. The files of the segment are created when they are first used, the indexes by the
// next flush at the latest. Until then, a recovery rebuilds them in any case.
func (w *writer) endBare() {
	if w.location.bare.Load() {
		w.location.bare.Store(false)
		w.location.background(taskTopicID)
		w.checker.epochBegun()
	}
}
