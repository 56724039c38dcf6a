package commitlog

import (
	"io"
	"io/fs"
	"slices"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// interruptedReplacement sorts the files of a replacement of segments, by this broker or by Apache's. Those that end with
// .cleaned are unfinished, and so are those with .swap from the same base on. The others are complete. See Replacement.
// In unfinished, the .cleaned files are last, because they condemn the others.
func interruptedReplacement(entries []fs.DirEntry) (complete, unfinished []string) {
	var swaps, cleaned []string
	unfinishedFrom := cluster.NoOffset
	for _, entry := range entries {
		switch name := entry.Name(); {
		case strings.HasSuffix(name, swapSuffix):
			swaps = append(swaps, name)
		case strings.HasSuffix(name, cleanedSuffix):
			cleaned = append(cleaned, name)
			if base, ok := leadingOffset(name); ok && (unfinishedFrom < 0 || base < unfinishedFrom) {
				unfinishedFrom = base
			}
		}
	}
	for _, name := range swaps {
		if base, ok := leadingOffset(name); ok && (unfinishedFrom < 0 || base < unfinishedFrom) {
			complete = append(complete, name)
		} else {
			unfinished = append(unfinished, name)
		}
	}
	return complete, append(unfinished, cleaned...)
}

// finishReplacement completes or undoes an interrupted replacement, and has the survey read the new names.
func (l *loader) finishReplacement() error {
	complete, unfinished := interruptedReplacement(l.survey.entries)
	for _, name := range unfinished {
		if err := l.location.files.fs.RemoveAll(l.location.filePath(name)); err != nil {
			return err
		}
	}
	if len(complete) == 0 {
		return nil
	}
	if err := l.applySwaps(l.survey.entries, complete); err != nil {
		return err
	}
	return l.survey.readNames()
}

func (l *loader) applySwaps(entries []fs.DirEntry, swaps []string) error {
	from, to := cluster.Offset(-1), cluster.Offset(-1)
	for _, name := range swaps {
		base, ok := parseOffsetName(name, logSuffix+swapSuffix)
		if !ok {
			continue
		}
		next, err := l.endOfSwap(name, base)
		if err != nil {
			return err
		}
		if from < 0 || base < from {
			from = base
		}
		to = max(to, next, base+1) // also if no batch is left
	}
	// A kill can have left the new names unsynced. A power loss would then keep neither the old segments nor the new ones.
	if err := l.location.files.fs.SyncDir(l.location.path()); err != nil {
		return err
	}
	for _, entry := range entries {
		name := entry.Name()
		base, ok := leadingOffset(name)
		suffix := strings.TrimPrefix(name, offsetName(base, ""))
		if ok && base >= from && base < to && slices.Contains(segmentSuffixes, suffix) {
			if err := l.location.files.fs.Remove(l.location.filePath(name)); err != nil {
				return err
			}
		}
	}
	for i, name := range swaps {
		swaps[i] = strings.TrimSuffix(name, swapSuffix)
	}
	if err := l.location.nameSwapped(swaps); err != nil {
		return err
	}
	l.location.dir().Logger.Info("completed an interrupted replacement of segments", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "from", from, "to", to)
	return l.location.files.fs.SyncDir(l.location.path())
}

func (l *loader) endOfSwap(name string, base cluster.Offset) (cluster.Offset, error) {
	path := l.location.filePath(name)
	info, err := l.location.files.fs.Stat(path)
	if err != nil {
		return 0, err
	}
	swap := newSegment(l.location, base)
	swap.log.suffix = logSuffix + swapSuffix
	defer swap.markDeleted()
	next := base
	err = walk(swap, 0, info.Size(), func(header record.Batch, _, _ int64, _ io.ReaderAt) error {
		next = header.NextOffset()
		return nil
	})
	return next, err
}
