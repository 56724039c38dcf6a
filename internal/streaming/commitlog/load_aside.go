package commitlog

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/commitlog/layout"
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
// On a full disk, the remains of a crash go without a copy: the broker must return by itself.
func (a *aside) keep(step layout.Step, s *segment) (folder string, err error) {
	if !step.Aside {
		return "", nil
	}
	at := a.location
	switch err := a.add(step, s); {
	case err == nil:
		return a.truncation.Path, nil
	case vfs.IsFull(err) && step.Rule.ByCrash():
		at.dir().Logger.Error("no room to keep what a crash has cut off from a log", "path", s.log.path(), "from", step.Offsets.First, "error", err)
		return "", at.files.fs.RemoveAll(at.filePath(unfinishedCopy))
	default:
		return "", fmt.Errorf("keep offsets from %d on aside, because %s: %w", step.Offsets.First, step.Rule, err)
	}
}

func (a *aside) add(step layout.Step, s *segment) error {
	at, fsys := a.location, a.location.files.fs
	source := s.log.path()
	if step.Action == layout.Cut {
		source = at.filePath(unfinishedCopy)
		if err := s.copyTo(source, step.Size, s.length(), func(int64) error { return nil }); err != nil {
			return err
		}
	} else if err := syncCached(at.files, &s.log); err != nil {
		return err
	}
	if err := a.create(); err != nil {
		return err
	}
	if step.Action == layout.Remove {
		s.markDeleted()
	}
	if err := fsys.Rename(source, filepath.Join(a.truncation.Path, offsetName(s.base, logSuffix))); err != nil {
		return err
	}
	return cmp.Or(fsys.SyncDir(a.truncation.Path), fsys.SyncDir(at.path()))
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
