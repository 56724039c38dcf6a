package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Damage is a range of a segment that no longer has the bytes that were written: a bit has flipped,
// or a sector was read incorrectly. The log refuses reads of the range, and serves the rest. Repair
// replaces the range with the batches of another replica.
type Damage struct {
	Path        string // of the segment file
	From, To    int64  // bytes
	First, Next cluster.Offset
	Cause       error
}

// DamageError refuses a read of damaged batches. It is ErrCorrupt, and CORRUPT_MESSAGE to clients.
type DamageError struct {
	Topic     string
	Partition int32
	Damage    Damage
}

func (e *DamageError) Error() string {
	d := &e.Damage
	return fmt.Sprintf("commitlog: %s is damaged from byte %d to %d, offsets %d to %d of %s-%d: %v",
		d.Path, d.From, d.To, d.First, d.Next-1, e.Topic, e.Partition, d.Cause)
}

// Unwrap gives the marks and the cause.
func (e *DamageError) Unwrap() []error {
	return []error{ErrCorrupt, kerr.CorruptMessage, e.Damage.Cause}
}

// checker finds damage: it compares a log's batches with their checksums, with each other, and with
// the leader epochs. It also corrects the leader epochs, which are made from the batches.
type checker struct {
	location  *location
	published *segmentSet
	epochs    *epochCache
	// gaps and lowerEpochs: offsets may be missing, and leader epochs may decrease.
	gaps, lowerEpochs markerFile
	// audited has the offsets for which the transaction indexes are known to be right. Only the
	// holder of the writer's lock resets it.
	audited offsetRanges
	// confirmedEpochs has the offsets for which the epoch cache is known to be right: see confirmEpochAt.
	confirmedEpochs offsetRanges
}

// integrity records which bytes of a segment are known to be right. The bytes that this process has
// appended are. The bytes that it found on disk are checked when they are first read, because
// recovery does not read below the recovery point.
type integrity struct {
	// whole reports that all bytes are known to be right. Reads need not check the other fields.
	whole atomic.Bool
	// damaged is never changed in place; nil: none is known.
	damaged atomic.Pointer[[]Damage]

	mu       sync.Mutex
	found    int64        // bytes from here on were appended by this process
	verified []batchRange // of the earlier bytes: sorted, disjoint, from batch to batch
}

// batchRange is a run of whole batches. It begins with offset first and ends below next.
type batchRange struct {
	from, to    int64
	first, next cluster.Offset
}

// batchRangesMax bounds the memory for scattered reads. The scrubber or the next reader checks
// forgotten runs again.
const batchRangesMax = 256

func (g *integrity) damages() []Damage {
	if list := g.damaged.Load(); list != nil {
		return *list
	}
	return nil
}

// startFound is called for a segment that was on disk at start: none of it is verified.
func (g *integrity) startFound(size int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.found, g.verified = size, nil
	g.updateWholeLocked()
}

// startOwn is called for a segment that this process creates.
func (g *integrity) startOwn() { g.whole.Store(true) }

// inherit is called for the copy of a segment at a path, before it is used.
func (g *integrity) inherit(original *integrity, path string) {
	original.mu.Lock()
	defer original.mu.Unlock()
	g.found, g.verified = original.found, slices.Clone(original.verified)
	list := slices.Clone(original.damages())
	for i := range list {
		list[i].Path = path
	}
	g.setDamagesLocked(list)
}

func (g *integrity) updateWholeLocked() {
	covered := g.found == 0 || len(g.verified) == 1 && g.verified[0].from == 0 && g.verified[0].to >= g.found
	g.whole.Store(covered && len(g.damages()) == 0)
}

// note adds a verified run.
func (g *integrity) note(run batchRange) {
	if run.from >= run.to {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.verified = append(g.verified, run)
	slices.SortFunc(g.verified, func(a, b batchRange) int { return cmp.Compare(a.from, b.from) })
	merged := g.verified[:1]
	for _, next := range g.verified[1:] {
		if last := &merged[len(merged)-1]; next.from <= last.to {
			if next.to > last.to {
				last.to, last.next = next.to, next.next
			}
		} else {
			merged = append(merged, next)
		}
	}
	if len(merged) > batchRangesMax {
		smallest := 0
		for i := range merged {
			if merged[i].to-merged[i].from < merged[smallest].to-merged[smallest].from {
				smallest = i
			}
		}
		merged = slices.Delete(merged, smallest, smallest+1)
	}
	g.verified = merged
	g.updateWholeLocked()
}

// missing lists the unverified runs within [from, to), with the offsets that their batches must be
// between. An unknown offset is -1.
func (g *integrity) missing(from, to int64) (gaps []batchRange) {
	g.mu.Lock()
	defer g.mu.Unlock()
	to = min(to, g.found)
	first := cluster.Offset(-1)
	for _, known := range g.verified {
		if known.to < from {
			continue
		}
		if known.from >= to {
			break
		}
		if known.from > from {
			gaps = append(gaps, batchRange{from, known.from, first, known.first})
		}
		from, first = known.to, known.next
	}
	if from < to {
		gaps = append(gaps, batchRange{from, to, first, -1})
	}
	return gaps
}

// truncate is called when the segment is cut to a size.
func (g *integrity) truncate(size int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.found = min(g.found, size)
	kept := g.verified[:0]
	for _, known := range g.verified {
		if known.to <= size { // the end of a run that was cut is unknown
			kept = append(kept, known)
		}
	}
	g.verified = kept
	g.setDamagesLocked(slices.DeleteFunc(slices.Clone(g.damages()), func(d Damage) bool { return d.From >= size }))
}

func (g *integrity) setDamagesLocked(list []Damage) {
	if len(list) == 0 {
		g.damaged.Store(nil)
	} else {
		g.damaged.Store(&list)
	}
	g.updateWholeLocked()
}

// conclude adopts the result of a scan.
func (g *integrity) conclude(found *segmentScan) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.verified = nil
	for _, b := range found.batches {
		if n := len(g.verified); n > 0 && g.verified[n-1].to == b.position {
			g.verified[n-1].to, g.verified[n-1].next = b.position+b.size, b.last+1
		} else {
			g.verified = append(g.verified, batchRange{b.position, b.position + b.size, b.base, b.last + 1})
		}
	}
	g.setDamagesLocked(found.damaged)
}

// repaired removes a damage from a position on. offset is that of the batch at the position. If the
// damage began earlier, its first part remains.
func (g *integrity) repaired(d Damage, position int64, offset cluster.Offset) {
	g.mu.Lock()
	list := slices.Clone(g.damages())
	at := slices.IndexFunc(list, func(other Damage) bool { return other.From == d.From })
	if position == d.From {
		list = slices.Delete(list, at, at+1)
	} else {
		list[at].To, list[at].Next = position, offset
	}
	g.setDamagesLocked(list)
	g.mu.Unlock()
	g.note(batchRange{position, d.To, offset, d.Next})
}

// suspicion is the error of a read that found something impossible in a segment, which must now be
// examined.
type suspicion struct {
	segment *segment
	cause   error
}

func (e *suspicion) Error() string {
	return fmt.Sprintf("commitlog: %s: %v", e.segment.log.path(), e.cause)
}

// Unwrap returns the error for the client, in case the examination finds no cause.
func (e *suspicion) Unwrap() []error { return []error{ErrCorrupt, kerr.CorruptMessage, e.cause} }

func suspect(s *segment, format string, args ...any) error {
	return &suspicion{s, fmt.Errorf(format, args...)}
}

// suspected returns the segment that an error is about, or nil if it is not an error of that kind.
func (set *segmentSet) suspected(err error) *segment {
	if err == nil || errors.As(err, new(*DamageError)) {
		return nil
	}
	if suspicion, ok := errors.AsType[*suspicion](err); ok {
		return suspicion.segment
	}
	if corrupt, ok := errors.AsType[*CorruptionError](err); ok {
		for _, s := range set.view().segments {
			if s.log.path() == corrupt.Path {
				return s
			}
		}
	}
	return nil
}

// Damages lists the known damages, except those of deleted records: no client reads these, and
// other replicas need not have them.
func (l *Log) Damages() []Damage { return l.published.damages() }

func (set *segmentSet) damages() (list []Damage) {
	now := set.view()
	for _, s := range now.segments {
		list = append(list, s.integrity.damages()...)
	}
	return slices.DeleteFunc(list, func(d Damage) bool { return d.Next <= now.start })
}

func (h *location) damageError(d Damage) error {
	return &DamageError{Topic: h.tp.Topic, Partition: h.tp.Partition, Damage: d}
}

// verify checks the batches in a run of a segment, unless they have been verified before. The run
// begins and ends with a batch. If anything is wrong, it returns a suspicion.
func (c *checker) verify(s *segment, from, to int64, end cluster.Offset) error {
	if s.integrity.whole.Load() {
		return nil
	}
	for _, gap := range s.integrity.missing(from, to) {
		// A run may continue after the bytes that were found at start, with those of this process.
		if err := c.verifyGap(s, gap, end); err != nil {
			return err
		}
	}
	return nil
}

// verifyAround is verify, except for the known damages.
func (c *checker) verifyAround(s *segment, from, to int64, end cluster.Offset) error {
	for _, d := range s.integrity.damages() {
		if from < min(d.From, to) {
			if err := c.verify(s, from, min(d.From, to), d.First); err != nil {
				return err
			}
		}
		from = max(from, d.To)
	}
	return c.verify(s, from, to, end)
}

func (c *checker) verifyGap(s *segment, gap batchRange, end cluster.Offset) error {
	return c.verifyPaced(s, gap, end, func(file io.ReaderAt) io.ReaderAt { return file })
}

// verifyPaced reads through the result of pace.
func (c *checker) verifyPaced(s *segment, gap batchRange, end cluster.Offset, pace Pace) error {
	file, err := c.location.files.acquire(&s.log)
	if err != nil {
		return err
	}
	defer c.location.files.release(&s.log)
	buffer := recoveryBuffers.Get().(*[]byte)
	defer recoveryBuffers.Put(buffer)
	reader := &batchReader{file: pace(file), path: s.log.path, limit: gap.to, buffer: *buffer}
	contiguous := !c.gaps.exists.Load()
	run := batchRange{from: gap.from, first: -1}
	expected, position := max(gap.first, s.base), gap.from
	if gap.next >= 0 {
		end = min(end, gap.next)
	}
	for position < gap.to {
		header, size, err := reader.check(position)
		if err != nil {
			if errors.Is(err, ErrCorrupt) {
				return suspect(s, "%w", err)
			}
			return err
		}
		if err := c.fits(s, header, position, expected, end); err != nil {
			return err
		}
		if contiguous && header.BaseOffset() != expected && (gap.first >= 0 || position > gap.from) {
			return suspect(s, "offset %d at byte %d where %d is expected", header.BaseOffset(), position, expected)
		}
		if run.first < 0 {
			run.first = header.BaseOffset()
		}
		expected = header.NextOffset()
		position += size
	}
	run.to, run.next = position, expected
	s.integrity.note(run)
	return nil
}

// fits checks the parts of a batch that no checksum covers. The batch must follow the one before
// it, end before the next one, and have the leader epoch in which its offset was written.
func (c *checker) fits(s *segment, header record.Batch, position int64, expected, end cluster.Offset) error {
	epoch, known := header.LeaderEpoch(), c.epochs.forOffset(header.BaseOffset())
	otherEpoch := epoch != known && epoch != cluster.NoLeaderEpoch && known != cluster.NoLeaderEpoch && !c.lowerEpochs.exists.Load()
	if header.BaseOffset() < expected || header.LastOffset() >= end || otherEpoch {
		return suspect(s, "a batch of offsets %d to %d, leader epoch %d, at byte %d", header.BaseOffset(), header.LastOffset(), epoch, position)
	}
	return nil
}

var recoveryBuffers = sync.Pool{New: func() any { b := make([]byte, recoveryBuffer); return &b }}

// applyScan adopts the damages that a scan has found, and rebuilds the indexes.
func (c *checker) applyScan(s *segment, found *segmentScan) error {
	known := s.integrity.damages()
	if len(found.damaged) > 0 {
		c.location.some.damaged.Store(true)
	}
	s.integrity.conclude(found)
	for _, d := range found.damaged {
		if !slices.ContainsFunc(known, func(other Damage) bool { return other.From == d.From && other.To == d.To }) {
			c.location.dir().Logger.Error("damaged batches are not served until repaired from another replica",
				"topic", c.location.tp.Topic, "partition", c.location.tp.Partition, "path", d.Path, "position", d.From, "bytes", d.To-d.From,
				"offset", d.First, "next", d.Next, "cause", d.Cause)
			c.location.metrics.found.Add(damagedRecords, 1)
		}
	}
	if len(found.damaged) == 0 {
		c.location.dir().Logger.Warn("segment has no damage; rebuilding its indexes from its batches",
			"topic", c.location.tp.Topic, "partition", c.location.tp.Partition, "path", s.log.path())
		c.location.metrics.rebuilt(damagedIndex)
		if found.gaps(s.base) {
			if err := c.allowGaps(); err != nil {
				return err
			}
		}
	}
	return s.rebuildIndexes(found, c.location.config.Load().IndexIntervalBytes)
}
