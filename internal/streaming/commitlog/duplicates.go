package commitlog

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"understudy/internal/streaming/cluster"
)

// removeDuplicates removes one of two folders of a partition at the start, if the other one has everything: a move
// has left both, or one was created while the other's disk was away, and has no records. A twin in an offline
// directory is removed by a later start: the log in use loses its mark.
func (ds *Directories) removeDuplicates() {
	if len(ds.all) == 1 {
		return
	}
	// A kill can leave the new name of a moved log unsynced. A power loss would then take the folder that stays.
	for d := range ds.usable {
		if err := d.fs.SyncDir(d.path); err != nil {
			_ = d.fail(err)
		}
	}
	for _, mark := range []string{moveSourceName, moveTargetName, ""} {
		for d := range ds.usable {
			for _, tp := range ds.duplicatesIn(d) {
				if !ds.isLeftOver(d, tp, mark) {
					continue
				}
				d.logger.Info("removing a partition's second folder, which adds nothing to the other", "path", d.found[tp])
				if d.discard(tp, d.found[tp], 0) == nil {
					delete(d.found, tp)
				}
			}
		}
	}
	_ = ds.SecureDeletions() // failures are recorded and reported
}

func (ds *Directories) duplicatesIn(d *logDirectory) []cluster.TopicPartition {
	duplicates := slices.DeleteFunc(slices.Collect(maps.Keys(d.found)), func(tp cluster.TopicPartition) bool { return ds.twin(d, tp) == "" })
	slices.SortFunc(duplicates, comparePartitions)
	return duplicates
}

// twin returns a partition's folder in another directory than d, or "".
func (ds *Directories) twin(d *logDirectory, tp cluster.TopicPartition) string {
	for other := range ds.usable {
		if other != d && other.found[tp] != "" {
			return other.found[tp]
		}
	}
	return ""
}

// isLeftOver reports whether a folder has a mark, and does not go further than its twin. The second condition is
// for Apache's broker, which uses a folder without removing the mark. Without a mark, it must be empty.
func (ds *Directories) isLeftOver(d *logDirectory, tp cluster.TopicPartition, mark string) bool {
	base, size, err := d.lastSegment(d.found[tp])
	if mark == "" {
		entries, listErr := d.fs.List(d.found[tp]) // a folder within has truncated records
		return err == nil && listErr == nil && base == 0 && size == 0 && !slices.ContainsFunc(entries, fs.DirEntry.IsDir)
	}
	if _, err := d.fs.Stat(filepath.Join(d.found[tp], mark)); err != nil {
		return false
	}
	twinBase, twinSize, twinErr := d.lastSegment(ds.twin(d, tp))
	return err == nil && twinErr == nil && cmp.Or(cmp.Compare(base, twinBase), cmp.Compare(size, twinSize)) <= 0
}

func (d *logDirectory) lastSegment(folder string) (base cluster.Offset, size int64, err error) {
	entries, err := d.fs.List(folder)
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
func (d *logDirectory) duplicateError(tp cluster.TopicPartition, folders ...string) error {
	for i, folder := range folders {
		if base, size, err := d.lastSegment(folder); err == nil {
			folders[i] = fmt.Sprintf("%s (its last segment has %d bytes from offset %d on)", folder, size, base)
		}
	}
	return fmt.Errorf("partition %s is in two log directories, %s and %s. Either may have the only copy of some records: "+
		"compare them with kafka-dump-log, and move one out of log.dirs", tp, folders[0], folders[1])
}
