package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path/filepath"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/layout"
	"understudy/internal/streaming/record"
)

// aside is the folder for what one start takes out of a log. It is a Truncation like that of other records from before a start:
// the other replicas usually have them, so it is deleted after a week.
//
// Each file gets into the folder by a rename, so it is whole. A start that crashes on the way leaves the rest to the next one.
type aside struct {
	location   *location
	truncation Truncation
	exists     bool
}

func newAside(at *location, steps []layout.Step) *aside {
	t := Truncation{From: math.MaxInt64}
	for _, step := range steps {
		if step.Aside {
			t.From = min(t.From, step.Offsets.First)
			t.End = max(t.End, step.Offsets.Next, step.Offsets.First+1)
		}
	}
	t.Committed = t.From
	return &aside{location: at, truncation: t}
}

// keep puts into the folder what a step takes out of a segment, if the plan asks for that. It returns the folder, or "".
// linked reports that the segment's file is a symbolic link. That is copied: a relative one would lead nowhere from the folder,
// and to shorten its target makes no room here.
func (a *aside) keep(step layout.Step, s *segment, linked bool) (folder string, err error) {
	if !step.Aside {
		return "", nil
	}
	switch err = a.create(); {
	case err != nil:
	case linked:
		err = a.copyEnd(s, piece{step.KeepFrom, s.base})
	case step.Action == layout.Remove && step.KeepFrom == 0:
		err = a.moveFile(s)
	default:
		err = a.moveEnd(s, piece{step.KeepFrom, s.base})
	}
	if err == nil {
		return a.truncation.Path, nil
	}
	if vfs.IsFull(err) {
		_ = a.location.files.fs.Remove(a.truncation.Path) // only if it is empty
		err = fmt.Errorf("%w; make room on that disk, and start the broker again", err)
	}
	return "", fmt.Errorf("keep offsets from %d on aside, because %s: %w", step.Offsets.First, step.Rule, err)
}

func (a *aside) moveFile(s *segment) error {
	if err := syncCached(s.files, &s.log); err != nil {
		return err
	}
	s.markDeleted()
	return a.take(s.log.path(), s.base)
}

// piece is the end of a segment from a position on. Its offsets are at least base.
type piece struct {
	position int64
	base     cluster.Offset
}

func (a *aside) copyEnd(s *segment, end piece) error {
	path := a.location.filePath(unfinishedCopy)
	err := s.copyTo(path, end.position, s.length(), func(int64) error { return nil })
	if err == nil {
		err = a.take(path, end.base)
	}
	if err != nil {
		return errors.Join(err, a.location.files.fs.RemoveAll(path))
	}
	return nil
}

// moveEnd is copyEnd for a disk that may be full. It then copies the second half first, and cuts that off, which makes room
// for the first half. So the move needs only as much room as the largest batch.
func (a *aside) moveEnd(s *segment, end piece) error {
	full := a.copyEnd(s, end)
	if !vfs.IsFull(full) {
		return full
	}
	second, err := secondHalf(s, end)
	if err != nil || second == end {
		return cmp.Or(err, full)
	}
	if err := a.moveEnd(s, second); err != nil {
		return err
	}
	if err := s.shorten(second.position); err != nil {
		return err
	}
	return a.moveEnd(s, end)
}

// secondHalf divides the end of a segment near its middle, but not within an intact batch. It returns all if it cannot.
func secondHalf(s *segment, end piece) (piece, error) {
	reader, release, err := s.newBatchReader(s.length())
	if err != nil {
		return end, err
	}
	defer release()
	middle := (end.position + reader.limit) / 2
	at := end
	for {
		next := piece{base: at.base}
		header, size, err := reader.check(at.position)
		intact := err == nil
		if intact {
			next = piece{at.position + size, header.NextOffset()}
		} else if errors.Is(err, ErrCorrupt) {
			next.position, err = reader.nextIntact(at.position+1, 0, math.MaxInt64)
		}
		switch {
		case err != nil:
			return end, err
		case next.position <= middle:
			at = next
		case at != end:
			return at, nil
		case next.position < reader.limit:
			return next, nil
		case intact || middle-end.position < record.HeaderSize:
			return end, nil
		default: // all is damaged
			return piece{middle, end.base + 1}, nil
		}
	}
}

// take renames a file into the folder. Its name is the first free one from an offset on.
func (a *aside) take(path string, base cluster.Offset) error {
	fsys, folder := a.location.files.fs, a.truncation.Path
	for {
		if _, err := fsys.Stat(filepath.Join(folder, offsetName(base, logSuffix))); err != nil {
			break
		}
		base++
	}
	if err := fsys.Rename(path, filepath.Join(folder, offsetName(base, logSuffix))); err != nil {
		return err
	}
	return cmp.Or(fsys.SyncDir(folder), fsys.SyncDir(a.location.path()))
}

// create makes the folder, under a name that no earlier start has used.
func (a *aside) create() error {
	if a.exists {
		return nil
	}
	at, t := a.location, &a.truncation
	for t.TimeMs = at.nowMs(); ; t.TimeMs++ {
		t.Path = at.filePath(fmt.Sprintf(truncationFormat, t.TimeMs, t.From, t.Committed, t.End))
		if _, err := at.files.fs.Stat(t.Path); err != nil {
			break
		}
	}
	if err := at.files.fs.MkdirAll(t.Path); err != nil {
		return err
	}
	a.exists = true
	return at.files.fs.SyncDir(at.path())
}
