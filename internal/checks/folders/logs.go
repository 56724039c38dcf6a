// Package folders enumerates, in memory, what can happen to a partition's folder while its broker is down.
//
// A Stopped log has three segments and is of one of four kinds. A Case is such a log after one or two mishaps. The tests of this
// package start a broker's logs with each case; interop/logformat gives a sample of them to Apache's broker.
package folders

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

// Kind is a kind of log.
type Kind string

const (
	Plain         Kind = "plain"
	Compacted     Kind = "compacted"     // with gaps within its segments, and between them
	Transactional Kind = "transactional" // its transactions span segments, and some are aborted
	Tiered        Kind = "tiered"        // a fourth segment, the first one, is only in the store
)

// The log directories. The second one exists only if the folder is moved there.
const (
	Dir    = "/old"
	NewDir = "/new"
)

// Partition is that of all logs.
var Partition = cluster.TopicPartition{Topic: "t"}

// The files of a log directory that describe its logs.
const (
	RecoveryPoints = "recovery-point-offset-checkpoint"
	Starts         = "log-start-offset-checkpoint"
	HighWatermarks = "replication-offset-checkpoint"
	Cleaned        = "cleaner-offset-checkpoint"
	CleanMark      = ".kafka_cleanshutdown"
)

// Checkpoints are the files that have an offset for each log.
var Checkpoints = []string{RecoveryPoints, Starts, HighWatermarks, Cleaned}

const (
	batchesPerSegment = 6
	beginningMs       = 1_700_000_000_000
	nowMs             = beginningMs + 1000
)

// Stopped is a log whose broker is down.
type Stopped struct {
	Kind  Kind
	Clean bool // otherwise the broker was killed, with two batches after the recovery point

	Written []record.Batch   // all, also those that a cleaner has removed or that are only in the store
	Kept    []record.Batch   // those in its segments
	Bases   []cluster.Offset // of its segments
	Aborted []cluster.Offset // of the batches in aborted transactions
	// Flushed is the checkpointed recovery point and high watermark.
	Flushed cluster.Offset

	disk           *vfs.Mem
	oldCheckpoints map[string][]byte // from the time when the log had three batches
}

// All returns each kind of log after each kind of stop.
func All(t testing.TB) (all []*Stopped) {
	for _, kind := range []Kind{Plain, Compacted, Transactional, Tiered} {
		all = append(all, write(t, kind, true), write(t, kind, false))
	}
	return all
}

// Config returns the settings of the log's topic.
func (s *Stopped) Config() commitlog.LogConfig {
	config := commitlog.DefaultLogConfig()
	config.RetentionMs = -1
	config.IndexIntervalBytes = 150
	switch s.Kind {
	case Compacted:
		config.Compact = true
		config.Delete = false
		config.Compaction.MinDirtyRatio = 0
	case Tiered:
		config.Tiered = true
		config.LocalRetentionBytes = 0
	}
	return config
}

// Open starts a broker's logs without any background work.
func (s *Stopped) Open(disk vfs.FS) (*commitlog.Manager, error) {
	dirs := []string{Dir}
	if _, err := disk.Stat(NewDir); err == nil {
		dirs = append(dirs, NewDir)
	}
	m, err := commitlog.Open(commitlog.Config{
		Dirs: dirs, FS: disk, ClusterID: "Zx1o3hRjS9y0vXQ0vV5x5A", BrokerID: 1, Stepped: true, Compact: true,
		Periods: commitlog.Periods{
			RetentionCheck: time.Hour, Checkpoint: time.Hour, HighWatermark: time.Hour, ProducerExpiration: time.Hour, ProducerExpirationCheck: time.Hour,
		},
		Now:    func() time.Time { return time.UnixMilli(nowMs) },
		Tiered: func(string) bool { return s.Kind == Tiered },
	})
	if err != nil {
		return nil, err
	}
	if l := m.Get(Partition); l != nil {
		l.SetConfig(s.Config())
	}
	return m, nil
}

// writer writes a Stopped log.
type writer struct {
	*Stopped
	t       testing.TB
	manager *commitlog.Manager
	log     *commitlog.Log

	sequence    int32
	transaction []cluster.Offset // the batches of the open one
}

func write(t testing.TB, kind Kind, clean bool) *Stopped {
	w := &writer{t: t, Stopped: &Stopped{Kind: kind, Clean: clean, disk: vfs.NewMem(), oldCheckpoints: map[string][]byte{}}}
	w.disk.Now = func() time.Time { return time.UnixMilli(beginningMs) }
	must.NoError(t, w.disk.MkdirAll(path.Join(Dir, Partition.String())))
	must.NoError(t, vfs.WriteFile(w.disk, path.Join(Dir, HighWatermarks), nil, true)) // or the empty folder would count as lost
	w.open()
	w.appendUpTo(3)
	w.stop()
	for _, name := range Checkpoints {
		data, err := vfs.ReadFile(w.disk, path.Join(Dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		must.NoError(t, err)
		w.oldCheckpoints[name] = data
	}
	w.open()
	total := 3 * batchesPerSegment
	if kind == Tiered {
		total += batchesPerSegment
	}
	w.appendUpTo(total - 2)
	w.shrink()
	if clean {
		w.appendUpTo(total)
	}
	w.Flushed = w.log.EndOffset()
	w.stop()
	if !clean {
		w.open()
		w.appendUpTo(total)
		must.NoError(t, w.manager.Close(false))
	}
	w.finish()
	return w.Stopped
}

func (w *writer) open() {
	var err error
	w.manager, err = w.Open(w.disk)
	must.NoError(w.t, err)
	w.log, err = w.manager.GetOrCreate(Partition, cluster.TopicID{1}, w.Config(), true)
	must.NoError(w.t, err)
}

func (w *writer) stop() { must.NoError(w.t, w.manager.Close(true)) }

// appendUpTo appends until so many batches are written. A leader epoch has five.
func (w *writer) appendUpTo(count int) {
	for i := len(w.Written); i < count; i++ {
		config := w.Config()
		if i%batchesPerSegment == 0 {
			config.SegmentMs = 1 // it rolls
		}
		w.log.SetConfig(config)
		batch, origin := w.next(i)
		epoch := cluster.LeaderEpoch(i / 5 * 3)
		info, err := w.log.AppendLeader(slices.Clone(batch), commitlog.AppendOptions{LeaderEpoch: epoch, Origin: origin, NowMs: beginningMs})
		must.NoError(w.t, err)
		batch.SetBaseOffset(info.First)
		batch.SetLeaderEpoch(epoch)
		w.Written = append(w.Written, batch)
		w.log.SetHighWatermark(w.log.EndOffset())
	}
	w.log.SetConfig(w.Config())
}

// next returns the i-th batch.
func (w *writer) next(i int) (record.Batch, commitlog.Origin) {
	const producer = 7
	timestamp := beginningMs + 10*int64(i)
	if w.Kind == Plain && i%batchesPerSegment >= 4 { // the youngest batch of a segment is not at its end
		timestamp -= 60
	}
	if w.Kind == Transactional && i%4 == 1 && i > 1 {
		marker := record.Marker{Type: record.Commit}
		if i%8 == 1 {
			marker.Type = record.Abort
			w.Aborted = append(w.Aborted, w.transaction...)
		}
		w.transaction = nil
		return record.BuildMarker(marker, producer, 0, -1, timestamp), commitlog.Coordinator
	}
	options := record.DefaultOptions()
	if w.Kind == Transactional {
		options.ProducerID = producer
		options.ProducerEpoch = 0
		options.BaseSequence = w.sequence
		options.Transactional = true
		w.sequence += 2
		w.transaction = append(w.transaction, w.log.EndOffset())
	}
	builder := record.NewBuilder(options)
	for r := range 2 {
		key := fmt.Sprint("key ", i, r)
		if place := i % batchesPerSegment; place == 2 || place == 5 { // a cleaner removes all but the last of these
			key = fmt.Sprint("busy ", r)
		}
		builder.Append(timestamp+int64(r), []byte(key), fmt.Appendf(nil, "value %d of batch %d", r, i))
	}
	batch, err := builder.Build()
	must.NoError(w.t, err)
	return batch, commitlog.Client
}

// shrink compacts the log, or drops the segment that the store has.
func (w *writer) shrink() {
	must.NoError(w.t, w.log.Flush())
	switch w.Kind {
	case Compacted:
		config := w.Config()
		config.SegmentBytes = w.log.Size() / 2 // so that the cleaner joins no segments
		w.log.SetConfig(config)
		w.manager.Compact()
	case Tiered:
		below := w.Written[batchesPerSegment].BaseOffset()
		must.NoError(w.t, w.log.DropCopied(below, w.log.EpochForOffset(below-1)))
	}
}

// finish removes the files that wait for their deletion, makes the others durable, and notes what the segments have.
func (w *writer) finish() {
	folder := path.Join(Dir, Partition.String())
	for _, name := range Files(w.disk, folder) {
		if strings.HasSuffix(name, ".dropped.deleted") {
			must.NoError(w.t, w.disk.Remove(path.Join(folder, name)))
		}
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		var base cluster.Offset
		_, err := fmt.Sscanf(name, "%d.log", &base)
		must.NoError(w.t, err)
		w.Bases = append(w.Bases, base)
		data, err := vfs.ReadFile(w.disk, path.Join(folder, name))
		must.NoError(w.t, err)
		for batch, err := range record.All(data) {
			must.NoError(w.t, err)
			w.Kept = append(w.Kept, batch)
		}
	}
	for _, dir := range []string{Dir, folder} {
		for _, name := range Files(w.disk, dir) {
			file, err := w.disk.Open(path.Join(dir, name))
			must.NoError(w.t, err)
			must.NoError(w.t, errors.Join(file.Sync(), file.Close()))
		}
	}
	if len(w.Bases) != 3 || (w.Kind == Compacted || w.Kind == Tiered) != (len(w.Kept) < len(w.Written)) {
		w.t.Fatalf("the %s log has the segments %v, with %d of %d batches", w.Kind, w.Bases, len(w.Kept), len(w.Written))
	}
}

// Files returns the names of the files in a folder; none if it is missing.
func Files(disk vfs.FS, folder string) (names []string) {
	entries, _ := disk.List(folder)
	for _, entry := range entries {
		if !entry.IsDir() {
			names = append(names, entry.Name())
		}
	}
	return names
}
