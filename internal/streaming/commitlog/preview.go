package commitlog

import (
	"errors"
	"path/filepath"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/commitlog/layout"
	"understudy/internal/streaming/commitlog/logdir"
)

// Preview says what a start would do with the logs of a directory. It takes no lock and changes nothing.
type Preview struct {
	dir   *logdir.Directory
	files *fileCache
}

// ErrNoPreview says that a start rewrites segments before it makes its plan.
var ErrNoPreview = errors.New("a start first finishes a compaction, or converts messages of an old format")

// NewPreview reads the checkpoints of a log directory.
func NewPreview(fsys vfs.FS, dir string) (*Preview, error) {
	d, err := logdir.Inspect(fsys, dir)
	if err != nil {
		return nil, err
	}
	const filesOfASegment = 3
	return &Preview{dir: d, files: newFileCache(readOnly{fsys}, filesOfASegment)}, nil
}

// Plan returns what a start would find in a partition's folder, and what it would do. The topic's settings are unknown here, so
// a log counts as tiered only by its own files.
func (p *Preview) Plan(name string) (layout.Folder, layout.Plan, error) {
	tp, ok := logdir.ParsePartition(name)
	if !ok {
		return layout.Folder{}, layout.Plan{}, nil // a start does not load it
	}
	at := &location{tp: tp, files: p.files}
	at.folder.Store(&folder{path: filepath.Join(p.dir.Path, name)})
	defer p.files.closeIdle()
	v := survey{location: at, folder: describe(p.dir, tp)}
	if err := v.readNames(); err != nil {
		return layout.Folder{}, layout.Plan{}, err
	}
	plan, err := v.decide(nil)
	if complete, _ := interruptedReplacement(v.entries); len(complete) > 0 || errors.Is(err, ErrOldFormat) {
		return v.folder, layout.Plan{}, ErrNoPreview
	}
	return v.folder, plan, err
}

// readOnly opens files for reading where a log would open or create them for writing.
type readOnly struct{ vfs.FS }

func (r readOnly) OpenFile(path string) (vfs.File, error) { return r.Open(path) }
