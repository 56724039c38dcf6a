package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// Rehearsal is what Open would find in the log directories. A broker may be running in them.
type Rehearsal struct {
	Err      error            // of Open, before it loads the logs
	BrokerID cluster.BrokerID // the configured one, or else that of meta.properties
	InUse    bool             // a broker holds the lock of a directory
	dirs     *logdir.Directories
}

// Rehearse runs the first part of Open on a file system that changes and locks nothing.
func Rehearse(dirs []string, id cluster.BrokerID) *Rehearsal {
	m := &Manager{config: Config{Dirs: dirs, BrokerID: id, FS: dryRun{readOnly{vfs.OS()}}}, keepers: map[*logdir.Directory]*keeper{}}
	setDefaults(&m.config)
	m.mu.logs = map[cluster.TopicPartition]*Log{}
	err := m.find()
	if id == cluster.NoBroker && err == nil {
		id = m.dirs.BrokerID()
	}
	return &Rehearsal{Err: err, BrokerID: id, InUse: slices.ContainsFunc(dirs, logdir.IsInUse), dirs: &m.dirs}
}

// CheckCluster returns an error if a directory belongs to another cluster.
func (r *Rehearsal) CheckCluster(clusterID string) error {
	return r.dirs.CheckIdentity(clusterID, cluster.NoBroker)
}

// CheckUsable returns an error if this user can use none of the directories. If one is left, Open continues with it.
func (r *Rehearsal) CheckUsable() (err error) {
	for d := range r.dirs.Usable {
		if err = checkUsable(d); err == nil {
			return nil
		}
		err = fmt.Errorf("log directory %s: %w", d.Path, err)
	}
	return err
}

// checkUsable looks at the directory and its lock, and lists each log's folder as a start does.
func checkUsable(d *logdir.Directory) error {
	if err := cmp.Or(vfs.CheckWritable(d.Path), vfs.CheckWritable(logdir.LockPath(d.Path))); err != nil {
		return err
	}
	files := &fileCache{fs: d.FS} // it opens no segment
	for _, path := range slices.Sorted(maps.Values(d.FoundLogs)) {
		at := &location{files: files}
		at.folder.Store(&folder{path: path})
		err := (&survey{location: at}).readUsable()
		for try := 0; try < 2 && errors.Is(err, fs.ErrNotExist); try++ { // a running broker may have deleted a listed file
			err = (&survey{location: at}).readUsable()
		}
		if err = cmp.Or(vfs.CheckWritable(path), err); err != nil {
			return err
		}
	}
	return nil
}

// Partitions returns the partitions that have a folder.
func (r *Rehearsal) Partitions() (all []cluster.TopicPartition) {
	for d := range r.dirs.Usable {
		all = append(all, slices.SortedFunc(maps.Keys(d.FoundLogs), cluster.TopicPartition.Compare)...)
	}
	return all
}

// RemoteLog returns the folder of a log that has records in tiered storage, and its first local offset; "" if there is none.
func (r *Rehearsal) RemoteLog() (folder string, localStart cluster.Offset) {
	for d := range r.dirs.Usable {
		preview, err := NewPreview(vfs.OS(), d.Path)
		if err != nil || !MayBeForeign(vfs.OS(), d.Path) { // a plan can take long, so it needs a trace
			continue
		}
		for _, folder := range slices.Sorted(maps.Values(d.FoundLogs)) {
			_, plan, _ := preview.Plan(filepath.Base(folder)) // after an error, the plan is empty
			if plan.LogStart < plan.LocalStart {
				return folder, plan.LocalStart
			}
		}
	}
	return "", 0
}

// dryRun pretends the changes with which a start tidies a log directory.
type dryRun struct{ readOnly }

func (dryRun) Create(string) (vfs.File, error) { return nil, errors.ErrUnsupported }
func (dryRun) Link(_, _ string) error          { return errors.ErrUnsupported }
func (dryRun) Remove(string) error             { return nil }
func (dryRun) RemoveAll(string) error          { return nil }
func (dryRun) Rename(_, _ string) error        { return nil }
func (dryRun) MkdirAll(string) error           { return nil }
func (dryRun) SyncDir(string) error            { return nil }
func (dryRun) Lock(string) (io.Closer, error)  { return io.NopCloser(nil), nil }

// List takes a missing directory for one that MkdirAll has made.
func (d dryRun) List(path string) ([]fs.DirEntry, error) {
	entries, err := d.FS.List(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}
