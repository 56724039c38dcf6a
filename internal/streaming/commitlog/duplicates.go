package commitlog

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// removeDuplicates removes one of two folders of a partition at the start, if the other one has everything: a move
// has left both, or one was created while the other's disk was away, and has no records. A twin in an offline
// directory is removed by a later start: the log in use loses its mark.
func (m *Manager) removeDuplicates() {
	if len(m.dirs.All()) == 1 {
		return
	}
	// A kill can leave the new name of a moved log unsynced. A power loss would then take the folder that stays.
	for d := range m.dirs.Usable {
		if err := d.FS.SyncDir(d.Path); err != nil {
			_ = d.Fail(err)
		}
		m.forgetLinksToTwins(d)
	}
	for _, mark := range []string{moveSourceName, moveTargetName, ""} {
		for d := range m.dirs.Usable {
			for _, tp := range m.duplicatesIn(d) {
				if !m.isLeftOver(d, tp, mark) {
					continue
				}
				d.Logger.Info("removing a partition's second folder, which adds nothing to the other", "path", d.FoundLogs[tp])
				if d.Discard(tp, d.FoundLogs[tp], 0) == nil {
					delete(d.FoundLogs, tp)
				}
			}
		}
	}
	for d := range m.dirs.Usable {
		_ = d.SyncDeletions() // a failure is recorded and reported
	}
}

func (m *Manager) duplicatesIn(d *logdir.Directory) []cluster.TopicPartition {
	duplicates := slices.DeleteFunc(slices.Collect(maps.Keys(d.FoundLogs)), func(tp cluster.TopicPartition) bool { return m.twin(d, tp) == "" })
	slices.SortFunc(duplicates, cluster.TopicPartition.Compare)
	return duplicates
}

// twin returns a partition's folder in another directory than d, or "".
func (m *Manager) twin(d *logdir.Directory, tp cluster.TopicPartition) string {
	for other := range m.dirs.Usable {
		if other != d && other.FoundLogs[tp] != "" {
			return other.FoundLogs[tp]
		}
	}
	return ""
}

// isLeftOver reports whether a folder has a mark, and does not go further than its twin. The second condition is
// for Apache's broker, which uses a folder without removing the mark. Without a mark, it must be empty.
func (m *Manager) isLeftOver(d *logdir.Directory, tp cluster.TopicPartition, mark string) bool {
	base, size, err := lastSegment(d.FS, d.FoundLogs[tp])
	if mark == "" {
		entries, listErr := d.FS.List(d.FoundLogs[tp]) // a folder within has truncated records
		return err == nil && listErr == nil && base == 0 && size == 0 && !slices.ContainsFunc(entries, fs.DirEntry.IsDir)
	}
	if _, err := d.FS.Stat(filepath.Join(d.FoundLogs[tp], mark)); err != nil {
		return false
	}
	twinBase, twinSize, twinErr := lastSegment(d.FS, m.twin(d, tp))
	return err == nil && twinErr == nil && cmp.Or(cmp.Compare(base, twinBase), cmp.Compare(size, twinSize)) <= 0
}

// forgetLinksToTwins is for an operator who has moved a folder to another log directory, and left a symbolic link. That is no
// second folder: to remove it would empty the only one.
func (m *Manager) forgetLinksToTwins(d *logdir.Directory) {
	for tp := range d.FoundLinks {
		own, ownErr := d.FS.Stat(d.FoundLogs[tp])
		twin, twinErr := d.FS.Stat(m.twin(d, tp))
		if ownErr == nil && twinErr == nil && os.SameFile(own, twin) {
			delete(d.FoundLogs, tp)
		}
	}
}

func lastSegment(fsys vfs.FS, folder string) (base cluster.Offset, size int64, err error) {
	entries, err := fsys.List(folder)
	for _, entry := range slices.Backward(entries) {
		if base, ok := parseOffsetName(entry.Name(), logSuffix); ok {
			info, err := entry.Info()
			if err != nil {
				return 0, 0, err
			}
			return base, info.Size(), nil
		}
	}
	return 0, 0, err
}

// duplicateError says why a start cannot choose between two folders.
func duplicateError(fsys vfs.FS, tp cluster.TopicPartition, folders ...string) error {
	for i, folder := range folders {
		if base, size, err := lastSegment(fsys, folder); err == nil {
			folders[i] = fmt.Sprintf("%s (its last segment has %d bytes from offset %d on)", folder, size, base)
		}
	}
	return fmt.Errorf("partition %s is in two log directories, %s and %s. Either may have the only copy of some records: "+
		"compare them with kafka-dump-log, and move one out of log.dirs", tp, folders[0], folders[1])
}
