package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// Producers is the state of the producers at a log's end, and its snapshots on disk. The exported
// methods take the writer's lock; the callers of the others hold it.
type Producers struct {
	home      *home
	published *segmentSet
	checker   *checker
	writing   *sync.Mutex // the writer's lock

	producerTable
	snapshots []cluster.Offset // of the .snapshot files, ascending
}

// Producers returns the log's knowledge of idempotent and transactional producers.
func (l *Log) Producers() *Producers { return &l.producers }

// ProducerState is one producer's state, for DescribeProducers.
type ProducerState struct {
	ProducerID       int64
	Epoch            int16
	LastSequence     int32
	LastOffset       cluster.Offset // of the batch with LastSequence; NoOffset if there is none
	LastTimestampMs  int64
	CoordinatorEpoch int32
	TxnFirstOffset   cluster.Offset // NoOffset if no transaction is open
}

// List returns the producers by id.
func (ps *Producers) List() []ProducerState {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	states := make([]ProducerState, 0, len(ps.producers))
	for _, p := range ps.producers {
		states = append(states, ProducerState{p.id, p.epoch, p.lastSequence(), p.lastOffset(), p.lastTimestamp, p.coordinatorEpoch, p.txnFirst})
	}
	slices.SortFunc(states, func(a, b ProducerState) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
	return states
}

// load builds the producers' state at the log's end, from the newest usable snapshot and the
// batches after it.
func (ps *Producers) load(end cluster.Offset) error {
	ps.producers, ps.transactions = nil, nil
	ps.checker.audited.reset(end) // from here on, this state makes the entries
	from := ps.published.segments[0].base
	for len(ps.snapshots) > 0 {
		newest := ps.snapshots[len(ps.snapshots)-1]
		if newest <= end {
			data, err := readWholeFile(ps.home.files.fs, ps.home.filePath(offsetName(newest, snapshotSuffix)))
			if err == nil {
				var known map[int64]*producer
				if known, err = decodeProducers(data, ps.home.nowMs()); err == nil {
					ps.adopt(known)
					from = max(from, newest)
					break
				}
			}
			ps.home.dir().logger.Warn("producer snapshot damaged; using an older one", "path", ps.home.filePath(offsetName(newest, snapshotSuffix)), "error", err)
			ps.home.dir().figures.rebuilt(damagedCheckpoint)
		}
		ps.snapshots = ps.snapshots[:len(ps.snapshots)-1]
		ps.removeSnapshot(newest)
	}
	if err := ps.checker.surveying(func() error { return ps.completeWindows(from) }); err != nil {
		return err
	}
	if err := ps.checker.surveying(func() error { return ps.replay(from, end) }); err != nil {
		return fmt.Errorf("producers of %s: %w", ps.home.tp, err)
	}
	ps.hidden = slices.DeleteFunc(ps.published.damages(), func(d Damage) bool { return d.Next <= from })
	return nil
}

// replay adds the producers of the batches in [from, end).
func (ps *Producers) replay(from, end cluster.Offset) error {
	if from >= end {
		return nil
	}
	now := view{segments: ps.published.segments, activeSize: ps.published.activeSize, end: end}
	nowMs := ps.home.nowMs()
	for i := now.floor(from); i < len(now.segments); i++ {
		s := now.segments[i]
		entry, err := s.lookupOffset(from)
		if err != nil {
			return err
		}
		start := min(entry.position, s.size.Load())
		if err := ps.checker.verifyAround(s, start, now.endOf(i)); err != nil {
			return err
		}
		damages := slices.DeleteFunc(slices.Clone(s.integrity.damages()), func(d Damage) bool { return d.Next <= from })
		var aborted []abortedEntry
		err = walk(s, start, s.size.Load(), func(header record.Batch, position, size int64, file io.ReaderAt) error {
			if header.BaseOffset() < from || header.ProducerID() < 0 {
				return nil
			}
			for len(damages) > 0 && damages[0].Next <= header.BaseOffset() {
				ps.doubt()
				damages = damages[1:]
			}
			ended, err := ps.replayBatch(header, position, size, file, nowMs)
			if ended.aborted {
				aborted = append(aborted, ended.entry())
			}
			return err
		})
		// Also after an error: the producers' state has moved past these transactions.
		whole := err == nil && !slices.ContainsFunc(ps.published.damages(), func(d Damage) bool { return d.Next > from })
		err = cmp.Or(s.completeTxnIndex(from, aborted, whole), err)
		if err != nil {
			return err
		}
		if len(damages) > 0 {
			ps.doubt()
		}
	}
	return nil
}

// replayBatch returns the transaction that the batch ends, or the zero value.
func (ps *Producers) replayBatch(header record.Batch, position, size int64, file io.ReaderAt, nowMs int64) (completed, error) {
	marker, err := markerAt(header, position, size, file)
	if err != nil {
		return completed{}, err
	}
	ended, _ := ps.note(header, marker, nowMs)
	return ended, nil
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

// windowScanBytes is how far back completeWindows looks.
const windowScanBytes = 32 << 20

// completeWindows finds the batches that a snapshot of Apache's broker lacks: it has one batch for
// each producer, and ours has all batches in the window. So the snapshot is Apache's if a producer
// has a single batch that is not its first.
func (ps *Producers) completeWindows(from cluster.Offset) error {
	earlier := make(map[int64][]producerBatch)
	for id, p := range ps.producers {
		if p.length == 1 && p.window[0].firstSequence() != 0 {
			earlier[id] = nil
		}
	}
	if len(earlier) == 0 {
		return nil
	}
	now := view{segments: ps.published.segments}
	budget := int64(windowScanBytes)
	first := now.floor(from)
	var starts []int64
	for i := first; i >= 0 && budget > 0; i-- {
		size := now.segments[i].size.Load()
		entry, err := now.segments[i].lookupPosition(max(size-budget, 0))
		if err != nil {
			return err
		}
		starts = append(starts, entry.position)
		budget -= size - entry.position
	}
	for i := len(starts) - 1; i >= 0; i-- {
		s := now.segments[first-i]
		err := walk(s, starts[i], s.size.Load(), func(header record.Batch, _, _ int64, _ io.ReaderAt) error {
			ps.collectEarlier(earlier, header)
			return nil
		})
		if err != nil {
			return err
		}
	}
	for id, batches := range earlier {
		p := ps.producers[id]
		newest := p.window[0]
		p.length = 0
		for _, batch := range append(batches, newest) {
			p.remember(batch)
		}
	}
	return nil
}

func (ps *Producers) collectEarlier(earlier map[int64][]producerBatch, header record.Batch) {
	batches, wanted := earlier[header.ProducerID()]
	if !wanted || header.Control() || header.BaseSequence() == record.NoSequence {
		return
	}
	p := ps.producers[header.ProducerID()]
	if header.ProducerEpoch() != p.epoch || header.LastOffset() >= p.window[0].lastOffset {
		return
	}
	if len(batches) == windowSize-1 {
		batches = slices.Delete(batches, 0, 1)
	}
	earlier[header.ProducerID()] = append(batches,
		producerBatch{header.LastSequence(), header.LastOffsetDelta(), header.LastOffset(), header.MaxTimestamp()})
}

// takeSnapshot writes a snapshot of the producers' current state. The offset names the file.
func (ps *Producers) takeSnapshot(offset cluster.Offset, durable bool) error {
	if len(ps.hidden) > 0 || slices.Contains(ps.snapshots, offset) {
		return nil
	}
	path := ps.home.filePath(offsetName(offset, snapshotSuffix))
	if err := writeFile(ps.home.files.fs, path, ps.encode(), durable); err != nil {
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
	recoveryPoint := ps.home.dir().recoveryPoints.onDisk(ps.home.tp)
	kept := snapshots[:0]
	for i, offset := range snapshots {
		if !drop(offset) && (bases[offset] || i == len(snapshots)-1 || offset >= recoveryPoint) {
			kept = append(kept, offset)
			continue
		}
		path := ps.home.filePath(offsetName(offset, snapshotSuffix))
		if err := ps.home.files.fs.Remove(path); err != nil {
			ps.home.dir().logger.Warn("cannot delete an old producer snapshot", "path", path, "error", err)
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
	path := ps.home.filePath(offsetName(offset, snapshotSuffix))
	if err := ps.home.files.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		ps.home.dir().logger.Warn("cannot delete a producer snapshot", "path", path, "error", err)
	}
}
