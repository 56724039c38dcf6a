package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"sync"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Producers is the state of the producers at a log's end, and its snapshots on disk. The exported
// methods take the writer's lock; the callers of the others hold it.
type Producers struct {
	location  *location
	published *segmentSet
	checker   *checker
	writing   *sync.Mutex // the writer's lock

	table producers.Table
	// hidden lists the damages whose batches are missing from the table. They may have a
	// producer's latest batch. While there are any, the log takes no snapshot.
	hidden        []Damage
	snapshots     []cluster.Offset // of the .snapshot files, ascending
	sinceSnapshot int64            // bytes that this process has appended
}

// Producers returns the log's knowledge of idempotent and transactional producers.
func (l *Log) Producers() *Producers { return &l.producers }

// List returns the producers, in the order of their ids.
func (ps *Producers) List() []producers.State {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	return ps.table.List()
}

// Knows reports whether the log checks the sequence numbers of a producer.
func (ps *Producers) Knows(producerID int64) bool {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	_, known := ps.table.LastOffset(producerID)
	return known
}

// HasTransaction reports whether a producer has a transaction open in this log.
func (ps *Producers) HasTransaction(producerID int64, epoch int16) bool {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	return ps.table.HasTransaction(producerID, epoch)
}

// BeginVerification is producers.Table.BeginVerification.
func (ps *Producers) BeginVerification(producerID int64, epoch int16) (guard producers.Guard, ask bool) {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	return ps.table.BeginVerification(producerID, epoch, ps.location.nowMs())
}

// EndVerification forgets a guard that was not used.
func (ps *Producers) EndVerification(producerID int64, guard producers.Guard) {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	ps.table.EndVerification(producerID, guard)
}

// Watch is producers.Table.Watch. It returns nothing while a damage may hide a transaction's marker.
func (ps *Producers) Watch() []producers.Watched {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	if len(ps.hidden) > 0 {
		return nil
	}
	return ps.table.Watch(ps.location.nowMs())
}

// mayLack reports whether a damage may hide a producer's latest batch. If refused is an error for a
// batch's sequence, the damage may also hide an earlier copy of that batch.
func (ps *Producers) mayLack(id int64, refused error) (Damage, bool) {
	if len(ps.hidden) == 0 {
		return Damage{}, false
	}
	if errors.Is(refused, kerr.OutOfOrderSequenceNumber) {
		return ps.hidden[0], true
	}
	last, _ := ps.table.LastOffset(id)
	for _, d := range ps.hidden {
		if d.Next > last {
			return d, true
		}
	}
	return Damage{}, false
}

// readSnapshot reads the file of the producers' snapshot at an offset.
func (h *location) readSnapshot(offset cluster.Offset) ([]byte, error) {
	return vfs.ReadWhile(h.files.fs, h.filePath(offsetName(offset, snapshotSuffix)), producers.MayBeSnapshot)
}

// load builds the producers' state at the log's end, from the newest usable snapshot and the
// batches after it.
func (ps *Producers) load(end cluster.Offset) error {
	ps.table.Clear()
	ps.checker.audited.reset(end) // from here on, this state makes the entries
	from := ps.published.segments[0].base
	for len(ps.snapshots) > 0 {
		newest := ps.snapshots[len(ps.snapshots)-1]
		if newest <= end {
			data, err := ps.location.readSnapshot(newest)
			if err == nil {
				err = ps.table.Restore(data, ps.location.nowMs())
			}
			if err == nil {
				from = max(from, newest)
				break
			}
			ps.location.dir().Logger.Warn("producer snapshot damaged; using an older one", "path", ps.location.filePath(offsetName(newest, snapshotSuffix)), "error", err)
			ps.location.metrics.rebuilt(damagedCheckpoint)
		}
		ps.snapshots = ps.snapshots[:len(ps.snapshots)-1]
		ps.removeSnapshot(newest)
	}
	if err := ps.checker.retryAfterScan(func() error { return ps.replay(from, end) }); err != nil {
		return fmt.Errorf("producers of %s: %w", ps.location.tp, err)
	}
	ps.table.NoteLoaded()
	ps.hidden = slices.DeleteFunc(ps.published.damages(), func(d Damage) bool { return d.Next <= from })
	return nil
}

// replay adds the producers of the batches in [from, end).
func (ps *Producers) replay(from, end cluster.Offset) error {
	if from >= end {
		return nil
	}
	now := view{segments: ps.published.segments, activeSize: ps.published.activeSize, end: end}
	nowMs, remoteEnd := ps.location.nowMs(), cluster.Offset(math.MinInt64)
	if ps.published.logStart < ps.published.start {
		remoteEnd = ps.published.start
	}
	for i := now.floor(from); i < len(now.segments); i++ {
		s := now.segments[i]
		entry, err := s.lookupOffset(from)
		if err != nil {
			return err
		}
		start := min(entry.position, s.size.Load())
		if err := ps.checker.verifyAround(s, start, s.length(), now.endOf(i)); err != nil {
			return err
		}
		damages := slices.DeleteFunc(slices.Clone(s.integrity.damages()), func(d Damage) bool { return d.Next <= from })
		var aborted []abortedEntry
		err = walk(s, start, s.size.Load(), func(header record.Batch, position, size int64, file io.ReaderAt) error {
			if header.BaseOffset() < from || header.ProducerID() < 0 {
				return nil
			}
			for len(damages) > 0 && damages[0].Next <= header.BaseOffset() {
				ps.table.NoteDamage()
				damages = damages[1:]
			}
			marker, err := markerAt(header, position, size, file)
			if err != nil {
				return err
			}
			if ended := ps.table.Update(header, marker, nowMs); ended.Aborted {
				aborted = append(aborted, entryOf(ended))
			}
			return nil
		})
		// Also after an error: the producers' state has moved past these transactions.
		whole := err == nil && !slices.ContainsFunc(ps.published.damages(), func(d Damage) bool { return d.Next > from })
		err = cmp.Or(s.completeTxnIndex(remoteEnd, from, aborted, whole), err)
		if err != nil {
			return err
		}
		if len(damages) > 0 {
			ps.table.NoteDamage()
		}
	}
	return nil
}

// markerAt is readMarker for a batch in a file.
func markerAt(header record.Batch, position, size int64, file io.ReaderAt) (*record.Marker, error) {
	if !header.Control() {
		return nil, nil
	}
	batch := make(record.Batch, size)
	if n, err := file.ReadAt(batch, position); n < len(batch) {
		return nil, err
	}
	return readMarker(batch)
}

// A search for a producer's earlier batches goes back by windowScanStep, for at most windowScanBytes.
const (
	windowScanStep  = 1 << 20
	windowScanBytes = 32 << 20
)

// FindEarlierBatches finds the batches that a snapshot of Apache's broker lacks, if an append may be the retry of one.
func (r Reader) FindEarlierBatches(retry Validated) error {
	ps, w := &r.Log.producers, &r.Log.writer
	err := r.search(func() error {
		w.Lock()
		earlier, truncations := ps.table.Lacking(record.Batch(retry.data)), w.truncations
		w.Unlock()
		if earlier == nil {
			return nil
		}
		err := ps.collect(earlier)
		w.Lock()
		defer w.Unlock()
		if truncations != w.truncations {
			return nil // the producers were loaded again
		}
		if err == nil {
			earlier.Complete()
		}
		return err
	})
	if err != nil && !errors.Is(err, errNoTurn) && !errors.Is(err, kerr.KafkaStorageError) {
		return ps.location.readError(err)
	}
	return err
}

func (ps *Producers) collect(earlier *producers.Earlier) error {
	now, budget := ps.published.view(), int64(windowScanBytes)
	wanted := func() bool { return budget > 0 && !earlier.Enough() }
	for i := now.floor(earlier.Before); i >= 0 && wanted(); i-- {
		s := now.segments[i]
		to, err := s.positionOf(earlier.Before, now.limit(i))
		if err != nil {
			return err
		}
		for to > 0 && wanted() {
			entry, err := s.lookupPosition(to - windowScanStep)
			if err != nil {
				return err
			}
			err = walk(s, entry.position, to, func(header record.Batch, _, _ int64, _ io.ReaderAt) error {
				earlier.Collect(header)
				return nil
			})
			if err != nil {
				return err
			}
			budget, to = budget-(to-entry.position), entry.position
		}
	}
	return nil
}

// snapshot encodes the producers' current state.
func (ps *Producers) snapshot() []byte {
	ps.sinceSnapshot = 0
	return ps.table.Snapshot()
}

// takeSnapshot writes a snapshot of the producers' current state. The offset names the file.
func (ps *Producers) takeSnapshot(offset cluster.Offset, durable bool) error {
	if len(ps.hidden) > 0 || slices.Contains(ps.snapshots, offset) {
		return nil
	}
	path := ps.location.filePath(offsetName(offset, snapshotSuffix))
	if err := vfs.WriteFile(ps.location.files.fs, path, ps.snapshot(), durable); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	ps.addSnapshot(offset)
	return nil
}

func (ps *Producers) addSnapshot(offset cluster.Offset) {
	if at, found := slices.BinarySearch(ps.snapshots, offset); !found {
		ps.snapshots = slices.Insert(ps.snapshots, at, offset)
	}
}

// trimSnapshots deletes the snapshots that drop selects, and useless ones: those that are not at a
// segment's base, not the newest, and below the recovery point on disk, where a start after a crash
// would begin.
func (ps *Producers) trimSnapshots(drop func(cluster.Offset) bool) {
	bases := make(map[cluster.Offset]bool, len(ps.published.segments))
	for _, s := range ps.published.segments {
		bases[s.base] = true
	}
	snapshots := ps.snapshots
	recoveryPoint := ps.location.dir().RecoveryPoints.OnDisk(ps.location.tp)
	kept := snapshots[:0]
	for i, offset := range snapshots {
		if !drop(offset) && (bases[offset] || i == len(snapshots)-1 || offset >= recoveryPoint) {
			kept = append(kept, offset)
			continue
		}
		path := ps.location.filePath(offsetName(offset, snapshotSuffix))
		// Appends wait for the caller, and a deletion can wait for a busy disk. A rename may lack room.
		if ps.location.files.fs.Rename(path, path+droppedSuffix) == nil {
			ps.location.dir().Remover.Schedule(path+droppedSuffix, 0)
		} else if err := ps.location.files.fs.Remove(path); err != nil {
			ps.location.dir().Logger.Warn("cannot delete an old producer snapshot", "path", path, "error", err)
		}
	}
	ps.snapshots = kept
}

func never(cluster.Offset) bool { return false }

// distrustSnapshots removes the producer snapshots above an offset.
func (ps *Producers) distrustSnapshots(above cluster.Offset) {
	ps.snapshots = slices.DeleteFunc(ps.snapshots, func(offset cluster.Offset) bool {
		if offset <= above {
			return false
		}
		ps.removeSnapshot(offset)
		return true
	})
}

func (ps *Producers) removeSnapshot(offset cluster.Offset) {
	path := ps.location.filePath(offsetName(offset, snapshotSuffix))
	if err := ps.location.files.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		ps.location.dir().Logger.Warn("cannot delete a producer snapshot", "path", path, "error", err)
	}
}
