package commitlog

import (
	"cmp"
	"errors"
	"io/fs"
	"iter"
	"path/filepath"
	"slices"
	"syscall"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// A folder that ends with -stray has records that are not part of a log, and may be nowhere else. Neither kind of
// broker serves or deletes it, with one exception: a folder of truncated records keeps the life that it had in its log.

// discardFolder renames the folder of a log that is shut for deletion. With keepTruncated, committed records that
// the leader lacks stay: their copies, or the whole folder if a copy could not be made.
func (l *Log) discardFolder(keepTruncated bool) error {
	d := l.location.dir()
	switch uncopied := func(t Truncation) bool { return t.Obstacle != "" && t.Permanent() }; {
	case !keepTruncated:
	case slices.ContainsFunc(l.Truncations(), uncopied):
		return l.keepWholeAsStray()
	default:
		err := l.keepTruncatedAsStray()
		if errors.Is(err, syscall.EXDEV) { // the folder is a symbolic link to another disk
			return l.keepWholeAsStray()
		}
		if err != nil {
			return d.Fail(err)
		}
	}
	return d.Discard(l.location.tp, l.location.path(), l.Config().FileDeleteDelayMs)
}

func (l *Log) keepWholeAsStray() error {
	stray, err := l.renameToStray()
	if err == nil {
		l.location.dir().Logger.Error(onlyCopyKept, "folder", stray)
	}
	return err
}

// renameToStray keeps the whole folder of a log that is shut.
func (l *Log) renameToStray() (path string, _ error) {
	d := l.location.dir()
	path = filepath.Join(d.Path, logdir.UniqueName(l.location.tp, logdir.StraySuffix))
	if err := cmp.Or(d.FS.Rename(l.location.path(), path), d.FS.SyncDir(d.Path)); err != nil {
		return "", d.Fail(err)
	}
	return path, nil
}

const onlyCopyKept = "a deleted replica had the only copy of committed records; they are kept in a folder"

// keepTruncatedAsStray takes the copies of truncated records out of the folder of a log that is shut. After a kill, a log
// does not know of all committed records that they are, so the doubtful copies stay, too.
func (l *Log) keepTruncatedAsStray() error {
	d := l.location.dir()
	for _, t := range l.Truncations() {
		if t.Path == "" {
			continue
		}
		stray := filepath.Join(d.Path, logdir.UniqueName(l.location.tp, logdir.StraySuffix))
		if err := d.FS.MkdirAll(stray); err != nil {
			return err
		}
		kept := filepath.Join(stray, filepath.Base(t.Path))
		err := d.FS.Rename(t.Path, kept)
		if errors.Is(err, fs.ErrNotExist) { // an operator has deleted it
			err = d.FS.Remove(stray)
		} else if err != nil {
			err = errors.Join(err, d.FS.Remove(stray))
		} else {
			if t.From < t.Committed {
				d.Logger.Error(onlyCopyKept, "folder", kept)
			} else {
				d.Logger.Warn("a deleted replica had truncated records that may have been committed; they are kept", "folder", kept)
			}
			d.HasStrays.Store(true)
			err = errors.Join(d.FS.SyncDir(stray), d.FS.SyncDir(d.Path))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Strays returns the Permanent copies that deleted replicas have left in an entry of log.dirs, as far as it can be read.
func (m *Manager) Strays(dir string) (strays []cluster.Stray) {
	d := m.Directories().Find(dir)
	if d == nil {
		return nil
	}
	for stray := range straysIn(d) {
		for _, t := range stray.truncations {
			if t.Permanent() {
				strays = append(strays, cluster.Stray{Topic: stray.tp.Topic, Partition: stray.tp.Partition, Path: t.Path})
			}
		}
	}
	return strays
}

// strayFolder is a folder that ends with -stray.
type strayFolder struct {
	path        string
	tp          cluster.TopicPartition
	entries     int
	truncations []Truncation // those of its entries that are one
}

// straysIn yields the stray folders of a directory, as far as it can be read.
func straysIn(d *logdir.Directory) iter.Seq[strayFolder] {
	return func(yield func(strayFolder) bool) {
		folders, _ := d.FS.List(d.Path)
		for _, folder := range folders {
			tp, ok := logdir.ParseStray(folder.Name())
			if !ok {
				continue
			}
			stray := strayFolder{path: filepath.Join(d.Path, folder.Name()), tp: tp}
			entries, _ := d.FS.List(stray.path)
			stray.entries = len(entries)
			for _, entry := range entries {
				if t, ok := parseTruncation(filepath.Join(stray.path, entry.Name())); ok {
					stray.truncations = append(stray.truncations, t)
				}
			}
			if !yield(stray) {
				return
			}
		}
	}
}

// deleteDoubtfulStrays is deleteDoubtfulCopies for those that keepTruncatedAsStray has taken out of their logs.
func deleteDoubtfulStrays(d *logdir.Directory, nowMs int64) {
	if !d.HasStrays.Swap(false) {
		return
	}
	for stray := range straysIn(d) {
		onlyACopy := stray.entries == 1 && len(stray.truncations) == 1
		switch {
		case !onlyACopy || stray.truncations[0].Permanent():
		case stray.truncations[0].isOld(nowMs):
			d.Remover.Schedule(stray.path, 0)
		default:
			d.HasStrays.Store(true)
		}
	}
}
