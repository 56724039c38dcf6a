package commitlog

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/commitlog/logdir"
)

// takeOver makes the future the log, unless it lacks more than some bytes. Appends wait; readers keep the files that
// they have, and find the new segments as after a compaction.
//
//  1. The rest is copied and synced, and the target's checkpoints get the log's offsets.
//  2. Both folders get a mark. It says that the folder has not changed since it had a twin.
//  3. The future gets the partition's name.
//  4. The old folder is renamed for deletion, and the mark in the new one is removed.
//
// After a crash between 3 and 4 there are two complete logs, as in Kafka, whose broker then asks the operator to
// remove one. removeDuplicates does that here. In the other order there would be a moment without any log, and Apache's
// broker would create an empty one and truncate the future to it.
func (f *future) takeOver(lagMax int64) error {
	l := f.log
	if !l.replacing.TryLock() {
		return errBusy
	}
	defer l.replacing.Unlock()
	l.begin.Lock()
	defer l.begin.Unlock()
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.writer.Lock()
	defer l.writer.Unlock()
	if err := l.Failed(); err != nil {
		return err
	}
	now := l.published.view()
	if stale := f.takeStale(now); len(stale) > 0 {
		return f.remove(stale)
	}
	if l.Size()-f.size.Load() > lagMax {
		return nil
	}
	if err := f.complete(now); err != nil {
		return err
	}
	old := l.location.folder.Load()
	if err := f.rename(old); err != nil {
		return err
	}
	f.publish(old.dir, now)
	f.dropOriginal(old)
	return nil
}

// complete copies what the future lacks. The caller holds all locks of the log.
func (f *future) complete(now view) error {
	l := f.log
	for i, s := range now.segments {
		if i == len(f.copies) {
			f.unfinished(now)
		}
		c := f.copies[i]
		if err := f.copyBatches(c, now.limit(i)); err != nil {
			return err
		}
		if err := cmp.Or(f.copyCompanions(c), s.keepTxnIndex()); err != nil {
			return err
		}
		if !c.finished {
			if err := f.finish(c); err != nil {
				return err
			}
		}
	}
	if err := cmp.Or(f.copyFolders(), f.copySmallFiles()); err != nil {
		return err
	}
	l.checkpointHighWatermark(l.HighWatermark())
	originals := l.location.dir().Checkpoints()
	for i, checkpoint := range f.dir.Checkpoints() {
		checkpoint.CopyFrom(l.location.tp, originals[i])
		if err := checkpoint.Write(false); err != nil {
			return f.failed(err)
		}
	}
	return nil
}

// rename does steps 2 and 3. After an error the log continues in its old folder.
func (f *future) rename(old *folder) error {
	fsys, h := f.dir.FS, f.log.location
	mark := func(folder, name string) error {
		return cmp.Or(vfs.WriteFile(fsys, filepath.Join(folder, name), nil, false), fsys.SyncDir(folder))
	}
	if err := mark(f.path, moveTargetName); err != nil {
		return f.failed(err)
	}
	if err := mark(old.path, moveSourceName); err != nil {
		return h.fail(err)
	}
	err := fsys.Rename(f.path, filepath.Join(f.dir.Path, h.tp.String()))
	if err == nil {
		err = fsys.SyncDir(f.dir.Path)
	}
	if err == nil {
		return nil
	}
	if err := cmp.Or(fsys.Remove(h.filePath(moveSourceName)), fsys.SyncDir(old.path)); err != nil {
		_ = h.fail(err)
	}
	return f.dir.Fail(err)
}

// publish has the log use its new folder.
func (f *future) publish(old *logdir.Directory, now view) {
	l := f.log
	l.location.setDir(f.dir)
	fresh := make([]*segment, len(now.segments))
	for i, s := range now.segments {
		fresh[i] = s.moved(l.location)
	}
	l.published.Lock()
	l.published.segments = fresh
	l.published.Unlock()
	l.published.hints.clear()
	for _, s := range now.segments {
		s.markDeleted()
	}
	l.writer.namesSynced, l.writer.movedEnd = true, now.end
	l.removed.listAgain()
	f.dir.HighWatermarkMoved.Store(true) // it may have, since the checkpoint was copied
	old.LogCount.Add(-1)
	l.future.Store(nil)
}

// dropOriginal does step 4. Failures are recorded and reported.
func (f *future) dropOriginal(old *folder) {
	fsys, h := f.dir.FS, f.log.location
	err := old.dir.Discard(h.tp, old.path, h.config.Load().FileDeleteDelayMs)
	if err == nil {
		if err = fsys.SyncDir(old.dir.Path); err != nil {
			_ = old.dir.Fail(err)
		}
	}
	if err == nil { // a twin that stays needs its offsets
		for _, checkpoint := range old.dir.Checkpoints() {
			checkpoint.Remove(h.tp)
		}
	}
	if err := cmp.Or(fsys.Remove(h.filePath(moveTargetName)), fsys.SyncDir(h.path())); err != nil {
		_ = h.fail(err)
	}
	f.dir.Logger.Info("log moved", "topic", h.tp.Topic, "partition", h.tp.Partition, "from", old.dir.Path, "bytes", f.size.Load())
}

// removeMoveMarks is called before a log is loaded, and so changes.
func (h *location) removeMoveMarks(entries []fs.DirEntry) (err error) {
	for _, entry := range entries {
		if entry.Name() == moveSourceName || entry.Name() == moveTargetName {
			err = errors.Join(err, h.files.fs.Remove(h.filePath(entry.Name())), h.files.fs.SyncDir(h.path()))
		}
	}
	return err
}

// resumeMoves begins the unfinished moves again. Nothing says that an old copy agrees with its log, so it is
// deleted. Failures are recorded and reported.
func (m *Manager) resumeMoves() {
	for d := range m.dirs.Usable {
		for _, found := range d.FoundFutures {
			l := m.mu.logs[found.TP]
			switch {
			case l == nil && m.dirs.MayBeOffline(found.TP) != nil:
			case l == nil:
				d.KeepAsStray(found)
			case d.Discard(found.TP, found.Path, 0) == nil && l.location.dir() != d && l.future.Load() == nil:
				d.Remover.Run(0, 1) // the new copy needs the room
				_ = m.beginMoveLocked(l, d)
			}
		}
		d.FoundFutures = nil
	}
}
