package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// topicID is the topic's id in partition.metadata.
type topicID struct {
	sync.Mutex
	id    cluster.TopicID
	dirty bool // partition.metadata is to be written

	// staged is the temporary file that has the id while it is dirty, or "". Its lock is held while that file
	// is written, and comes before the other one.
	staged struct {
		sync.Mutex
		path string
	}
}

// stage writes a dirty id to its temporary file, without an fsync. That precedes the first record: after a kill, records
// without an id would pass for those of any later topic of this name. With take, the caller takes over the file, and the
// duty to rename it. path is "" if the id is not dirty.
func (t *topicID) stage(at *location, take bool) (path string, err error) {
	t.staged.Lock()
	defer t.staged.Unlock()
	t.Lock()
	id, dirty := t.id, t.dirty
	t.Unlock()
	if !dirty {
		return "", nil
	}
	if path = at.filePath(stagedMetadataName); path != t.staged.path {
		if err := vfs.WriteFile(at.files.fs, path, encodePartitionMetadata(id), false); err != nil {
			return "", err
		}
	}
	if t.staged.path = path; take {
		t.staged.path = ""
		t.setDirty(false)
	}
	return path, nil
}

func (t *topicID) isStaged() bool {
	t.staged.Lock()
	defer t.staged.Unlock()
	return t.staged.path != ""
}

func (t *topicID) isDirty() bool {
	t.Lock()
	defer t.Unlock()
	return t.dirty
}

func (t *topicID) setDirty(dirty bool) {
	t.Lock()
	defer t.Unlock()
	t.dirty = dirty
}

// renameStaged makes a temporary file with a topic id the folder's partition.metadata.
func renameStaged(fsys vfs.FS, path string, id cluster.TopicID) error {
	file, err := fsys.OpenFile(path)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(encodePartitionMetadata(id), 0) // a move of the log may have left the staged file behind
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return fsys.Rename(path, filepath.Join(filepath.Dir(path), partitionMetadataName))
}

// TopicID is the id in partition.metadata, zero if none is known.
func (l *Log) TopicID() cluster.TopicID {
	l.topicID.Lock()
	defer l.topicID.Unlock()
	return l.topicID.id
}

// SetTopicID records the topic's id. If another one is known, it returns INCONSISTENT_TOPIC_ID.
func (l *Log) SetTopicID(id cluster.TopicID) error {
	if id.IsZero() {
		return nil
	}
	l.topicID.Lock()
	known := l.topicID.id
	if known.IsZero() {
		l.topicID.id, l.topicID.dirty = id, true
	}
	l.topicID.Unlock()
	switch {
	case known.IsZero():
		l.location.background(taskTopicID)
	case known != id:
		return fmt.Errorf("commitlog: %s in %s belongs to topic id %s, not %s: %w",
			l.location.tp, l.location.dir().Path, known, id, kerr.InconsistentTopicID)
	}
	return nil
}

// writeTopicID writes partition.metadata if it has changed. The content is fsynced before the file
// gets its name, because an empty file would stop Apache's broker. That broker also fsyncs the
// directory each time.
//
// Without durable, the next fsync of the directory makes the name durable. If a power loss takes
// the name, the partition has no topic id, and gets it from the controller, as in Kafka. That id
// could only be wrong for a topic that was deleted and created again since then, if records of the
// old one were durable. So the next fsync of records includes the directory.
func (l *Log) writeTopicID(durable bool) error {
	path, err := l.topicID.stage(l.location, true)
	if path == "" {
		return err
	}
	if err = renameStaged(l.location.files.fs, path, l.TopicID()); err == nil && durable {
		err = l.location.files.fs.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		l.topicID.setDirty(true)
		return err
	}
	if !durable {
		l.writer.Lock()
		defer l.writer.Unlock()
		l.published.segments[len(l.published.segments)-1].namesSynced = false
	}
	return nil
}

func (l *loader) loadTopicID() {
	path := l.location.filePath(partitionMetadataName)
	data, err := vfs.ReadSmall(l.location.files.fs, path)
	if err == nil {
		l.log.topicID.id, err = decodePartitionMetadata(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.location.dir().Logger.Warn("partition.metadata damaged; using the topic id from the controller", "path", path, "error", err)
		l.location.metrics.rebuilt(damagedCheckpoint)
	}
}

// keepStagedTopicID completes the write of partition.metadata that a kill has interrupted, if the id is whole.
// The id of a bare log stays staged.
func (l *loader) keepStagedTopicID() (kept bool, err error) {
	fsys, path := l.location.files.fs, l.location.filePath(stagedMetadataName)
	data, err := vfs.ReadSmall(fsys, path)
	if err != nil {
		return false, err
	}
	id, damage := decodePartitionMetadata(data)
	_, absent := fsys.Stat(l.location.filePath(partitionMetadataName))
	switch kept = damage == nil && errors.Is(absent, fs.ErrNotExist); {
	case kept && l.location.bare.Load():
		t := &l.log.topicID
		t.id, t.dirty, t.staged.path = id, true, path
	case kept:
		err = renameStaged(fsys, path, id)
	}
	return kept, err
}

// syncStagedTopicID comes before the first fsync of records, which can overtake writeTopicID. A start finds the id
// under either name.
func (h *location) syncStagedTopicID() error {
	file, err := h.files.fs.Open(h.filePath(stagedMetadataName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return cmp.Or(file.Sync(), file.Close())
}
