package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"

	"github.com/twmb/franz-go/pkg/kerr"
)

// location has the location of a log's files, and the state that applies to all of them.
type location struct {
	tp      cluster.TopicPartition
	folder  atomic.Pointer[folder] // a move changes it, under all locks of the log
	files   *fileCache
	now     func() time.Time
	metrics *metrics // of all logs
	some    *someLogs
	role    *clusterRole
	// expiryMs is Manager.ExpiryMs of now.
	expiryMs func() int64
	// background asks the manager to look after the log: to write its small files, or to
	// flush it. It does not block.
	background func(task)
	appended   func(bytes int64, records cluster.Offset) // the same, to fsync records
	flusher    func() *flusher                           // of its present directory

	config     atomic.Pointer[LogConfig]
	configured atomic.Bool // a topic's configuration was set; until then retention is off
	closed     atomic.Bool
	bare       atomic.Bool // see bare.go; changed under the writer's lock

	listed segmentList // as on disk; belongs to the holder of Log.maintenance
}

// folder is the partition's directory.
type folder struct {
	dir  *logdir.Directory
	path string
}

func (h *location) dir() *logdir.Directory { return h.folder.Load().dir }
func (h *location) path() string           { return h.folder.Load().path }

// setDir says in which log directory the log is.
func (h *location) setDir(d *logdir.Directory) {
	h.folder.Store(&folder{d, filepath.Join(d.Path, h.tp.String())})
}

// TopicPartition returns the partition whose log this is.
func (l *Log) TopicPartition() cluster.TopicPartition { return l.location.tp }

// Dir returns the log directory that holds the log, an entry of log.dirs.
func (l *Log) Dir() string { return l.location.dir().Path }

// Path returns the partition's directory.
func (l *Log) Path() string { return l.location.path() }

// Config returns the topic's configuration.
func (l *Log) Config() LogConfig { return *l.location.config.Load() }

// SetConfig changes the topic's configuration, with immediate effect. Until its first call, nothing
// is deleted from the log.
func (l *Log) SetConfig(config LogConfig) {
	l.location.config.Store(&config)
	l.location.configured.Store(true)
}

// Failed returns the error for which the log refuses everything, or nil.
func (l *Log) Failed() error { return l.location.failure() }

func (h *location) failure() error {
	if h.closed.Load() {
		return fmt.Errorf("commitlog: %s is closed: %w", h.tp, kerr.KafkaStorageError)
	}
	return h.dir().Failure()
}

// fail marks the log's directory as failed. It returns the error for the caller's response.
func (h *location) fail(cause error) error {
	if h.closed.Load() || errors.Is(cause, errSegmentDeleted) {
		return h.storageError(cause)
	}
	return h.dir().Fail(cause)
}

// failUnlessFull is fail for work that has changed nothing, and is repeated later.
func (h *location) failUnlessFull(cause error) error {
	if vfs.IsFull(cause) {
		return h.dir().NoteFull(cause)
	}
	return h.fail(cause)
}

func (h *location) storageError(cause error) error {
	return fmt.Errorf("commitlog: %s: %w: %w", h.tp, cause, kerr.KafkaStorageError)
}

// readError returns the error for a response after files could not be read. For damage, that is a
// separate error, and the directory stays in use. If a file cannot be read at all, the directory
// fails, as in Kafka.
func (h *location) readError(cause error) error {
	if errors.Is(cause, ErrCorrupt) {
		return fmt.Errorf("commitlog: %s: %w", h.tp, cause)
	}
	return h.fail(cause)
}

func (h *location) filePath(name string) string { return filepath.Join(h.path(), name) }

func (h *location) nowMs() int64 { return h.now().UnixMilli() }

// dropSegments renames the files of segments that are no longer published, and schedules their removal.
// Readers that hold a file keep it. Either kind of broker deletes the files at its start. Their names
// differ from Apache's, whose deleted segments show which ones were compacted (layout.Segment.Replaced).
func (h *location) dropSegments(dropped []*segment) error {
	if err := h.unlist(dropped); err != nil {
		return err
	}
	for _, s := range dropped {
		if err := s.keepTxnIndex(); err != nil {
			return err
		}
		s.markDeleted()
		for _, suffix := range segmentSuffixes {
			if suffix == txnIndexSuffix && !s.hasTxnIndex.Load() {
				continue
			}
			path := h.filePath(offsetName(s.base, suffix))
			err := h.files.fs.Rename(path, path+droppedSuffix)
			if errors.Is(err, fs.ErrNotExist) {
				continue // this index did not exist
			}
			if err != nil {
				return err
			}
			h.dir().Remover.Schedule(path+droppedSuffix, h.config.Load().FileDeleteDelayMs)
		}
	}
	return nil
}

// syncSegments fsyncs segments' data and, if asked, their indexes. It skips segments that were
// deleted in the meantime.
func (h *location) syncSegments(segments []*segment, indexes bool) error {
	for i, s := range segments {
		if _, err := h.writeBack(segments[i : i+1]); err != nil {
			return err
		}
		began := h.now()
		err := syncCached(h.files, &s.log)
		h.metrics.synced(h.now().Sub(began))
		h.dir().Background.NoteProgress()
		if err != nil {
			if isSegmentDeleted(err) {
				continue
			}
			return err
		}
		if !indexes {
			continue
		}
		for _, index := range []*entryFile{&s.index.offsets, &s.index.times} {
			if err := syncCached(s.files, &index.file); err != nil && !isSegmentDeleted(err) {
				return err
			}
		}
		if err := s.syncTxnIndex(); err != nil {
			return err
		}
	}
	return nil
}

func (h *location) purposeOf(origin Origin) logdir.Purpose {
	switch {
	case origin == Coordinator || cluster.RulesOf(h.tp.Topic).UsesReserve:
		return logdir.ForCoordinators
	case origin == Replication:
		return logdir.ForReplicas
	}
	return logdir.ForProducers
}

// unlessFull is for writes that can wait: their content stays in memory.
func unlessFull(err error) error {
	if err != nil && vfs.IsFull(err) {
		return nil
	}
	return err
}
