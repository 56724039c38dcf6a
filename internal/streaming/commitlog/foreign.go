package commitlog

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// MayBeForeign reports whether a log directory has traces of tiered storage or of a migration to
// KRaft. It changes and locks nothing. Traces are no proof: only the ensemble knows whether the
// features are in use. Open reports what cannot be read.
func MayBeForeign(fsys vfs.FS, dir string) bool {
	if fsys == nil {
		fsys = vfs.OS()
	}
	entries, _ := fsys.List(dir)
	listsCopies := func(entry fs.DirEntry) bool {
		topic, _, _ := strings.Cut(entry.Name(), "-") // the names of internal topics have no hyphen
		return cluster.RulesOf(topic).ListsCopies
	}
	if logdir.HasForeignFolders(fsys, dir) || slices.ContainsFunc(entries, listsCopies) {
		return true
	}
	for tp, start := range logdir.ReadStartOffsets(fsys, dir) {
		if start < firstBase(fsys, filepath.Join(dir, tp.String())) { // the records between them are elsewhere
			return true
		}
	}
	return false
}

// firstBase returns the base offset of the first segment in a folder, or NoOffset.
func firstBase(fsys vfs.FS, folder string) cluster.Offset {
	first := cluster.NoOffset
	entries, _ := fsys.List(folder)
	for _, entry := range entries {
		if base, ok := parseOffsetName(entry.Name(), logSuffix); ok && (first == cluster.NoOffset || base < first) {
			first = base
		}
	}
	return first
}
