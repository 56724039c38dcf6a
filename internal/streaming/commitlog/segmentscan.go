package commitlog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/bits"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// segmentScan is the result of reading a whole segment.
type segmentScan struct {
	limit   int64
	batches []scannedBatch // the good ones
	damaged []Damage
	indexed *segment // has the indexes for the good batches: see buildIndexes
}

// scannedBatch is one batch, or several that follow each other regularly: see joiner.
type scannedBatch struct {
	position, size int64
	base, last     cluster.Offset
	epoch          cluster.LeaderEpoch // of the first one
	confirmed      bool                // it follows damage whose headers lead to its base offset
	sparse         bool                // offsets are missing between its batches
}

// scanSegment reads a segment that ends at byte limit and below offset end. No checksum covers the base
// offset and the leader epoch of a batch. They must fit between the neighbouring batches, and agree
// with the epoch cache unless that is still to be built.
func (c *checker) scanSegment(s *segment, limit int64, end cluster.Offset) (*segmentScan, error) {
	return c.scanSegmentWith(s, limit, end, c.epochs.forOffset)
}

func noEpochKnown(cluster.Offset) cluster.LeaderEpoch { return cluster.NoLeaderEpoch }

func (c *checker) scanSegmentWith(s *segment, limit int64, end cluster.Offset, epochAt func(cluster.Offset) cluster.LeaderEpoch) (*segmentScan, error) {
	reader, release, err := s.newBatchReader(limit)
	if err != nil {
		return nil, err
	}
	defer release()
	found, err := readBatches(reader, 0, s.base, end)
	if err != nil {
		return nil, err
	}
	found.excludeMisplaced(s, end, c.gaps.exists.Load())
	if !c.lowerEpochs.exists.Load() {
		before, after := c.epochsAround(s)
		found.excludeFlippedEpoch(s, before, after, epochAt)
	}
	found.locate(s.base, end)
	found.indexed, err = buildIndexes(s, reader, found, c.location.config.Load().IndexIntervalBytes)
	return found, err
}

// spanMax is more offsets than a segment can span.
const spanMax = 1 << 32

var errTooIrregular = errors.New("the segment has too much damage before it")

// readBatches finds the batches with a right checksum from a position on. After damage, it continues with one whose offsets are
// after the last good batch or, before the first, at least expected, and below end. The first batch that reaches one of the
// borders gets an entry of its own.
func readBatches(reader *batchReader, from int64, expected, end cluster.Offset, borders ...cluster.Offset) (*segmentScan, error) {
	out := &segmentScan{limit: reader.limit}
	entries := joiner{scan: out, borders: slices.Concat(borders, []cluster.Offset{expected, end})}
	slices.Sort(entries.borders)
	reader.inSequence, reader.inSearch, reader.unchecked = 0, 0, false // an earlier pass was at later positions
	if end-expected > spanMax {
		end = expected + spanMax // most bytes of records then fail as a header before any checksum
	}
	for position := from; position < reader.limit; {
		if entries.irregularities >= irregularitiesMax {
			reader.unchecked = true
			out.damaged = append(out.damaged, Damage{Path: reader.path(), From: position, To: reader.limit, Cause: errTooIrregular})
			break
		}
		header, size, err := reader.check(position)
		if err != nil {
			damage, err := reader.measureDamage(position, err, expected, end)
			if err != nil {
				return nil, err
			}
			out.damaged = append(out.damaged, damage)
			position = damage.To
			continue
		}
		b := scannedBatch{position: position, size: size, base: header.BaseOffset(), last: header.LastOffset(), epoch: header.LeaderEpoch()}
		if n := len(out.damaged); n > 0 && out.damaged[n-1].To == position {
			if b.confirmed, err = reader.damageLeadsTo(out.damaged[n-1].From, expected, b); err != nil {
				return nil, err
			}
		}
		entries.add(b)
		expected = b.last + 1
		position += size
	}
	return out, nil
}

// measureDamage returns the damage that begins at a position, where a check has failed. It ends with nextIntact.
func (r *batchReader) measureDamage(position int64, failure error, expected, end cluster.Offset) (Damage, error) {
	if !errors.Is(failure, ErrCorrupt) || errors.Is(failure, ErrOldFormat) {
		return Damage{}, failure
	}
	damage := Damage{Path: r.path(), From: position, To: r.limit, Cause: cause(failure)}
	next, err := r.nextIntact(position+1, expected, end)
	cut := false
	switch {
	case errors.Is(err, errTorn): // the file has become shorter since the start
		cut, err = true, nil
	case err != nil:
	case next < r.limit:
		damage.To = next
	case errors.Is(damage.Cause, errTorn):
		cut, err = r.isCutWithin(position, r.limit)
	}
	if cut {
		damage.Cause = errHole
	}
	return damage, err
}

// damageLeadsTo reports whether damage, from a position and an offset on, confirms the base offset of the batch after it. Only the
// headers that are still readable in the damage show how many offsets it had. If a size in them is wrong, only the first one counts.
func (r *batchReader) damageLeadsTo(position int64, first cluster.Offset, after scannedBatch) (bool, error) {
	byDelta, byCount := first, first
	for position < after.position {
		data, err := r.window(position, record.HeaderSize)
		if err != nil {
			return false, err
		}
		header := record.Batch(data)
		byDelta += cluster.Offset(header.LastOffsetDelta()) + 1
		byCount += cluster.Offset(header.Count())
		size, err := record.PeekSize(data)
		if err != nil || int64(size) > after.position-position || size < record.HeaderSize {
			break
		}
		position += int64(size)
	}
	return after.base == byDelta || after.base == byCount, nil
}

// exclude counts some batches as damaged.
func (v *segmentScan) exclude(s *segment, at, count int, reason error) {
	for _, b := range v.batches[at : at+count] {
		v.damaged = append(v.damaged, Damage{Path: s.log.path(), From: b.position, To: b.position + b.size, Cause: reason})
	}
	v.batches = slices.Delete(v.batches, at, at+count)
}

// excludeMisplaced excludes the batches whose offsets do not fit. gaps reports that the log is known to have some.
func (v *segmentScan) excludeMisplaced(s *segment, end cluster.Offset, gaps bool) {
	gaps = gaps || v.showsGaps(s.base, end)
	for {
		at, count, reason := findMisplaced(v.batches, s.base, end, gaps)
		if count == 0 {
			return
		}
		v.exclude(s, at, count, reason)
	}
}

// showsGaps reports whether all batches are in order, and offsets are missing before one that is neither the last one nor
// one of the first two after damage. No single wrong base offset does that.
func (v *segmentScan) showsGaps(base, end cluster.Offset) bool {
	shown := false
	position, trustedFrom := int64(0), 0
	for i, b := range v.batches {
		expected := v.endBefore(i, base)
		if b.base < expected || b.last >= end {
			return false
		}
		if b.position > position {
			trustedFrom = i + 2
		}
		shown = shown || b.sparse || (b.base > expected && trustedFrom <= i && i+1 < len(v.batches))
		position = b.position + b.size
	}
	return shown
}

func (v *segmentScan) excludeFlippedEpoch(s *segment, before, after cluster.LeaderEpoch, epochAt func(cluster.Offset) cluster.LeaderEpoch) {
	if at, reason := flippedEpoch(v.batches, before, after, epochAt); reason != nil {
		v.exclude(s, at, 1, reason)
	}
}

func cause(err error) error {
	if corrupt, ok := errors.AsType[*CorruptionError](err); ok {
		return corrupt.Cause
	}
	return err
}

// findMisplaced finds the first batches that do not fit between their neighbours; count is 0 if all fit.
// If two neighbours overlap, the wrong one is the one that leaves a gap after the batch before it.
// In a log that may have gaps, either can be wrong, and both count as damaged.
func findMisplaced(batches []scannedBatch, base, end cluster.Offset, gaps bool) (at, count int, reason error) {
	expected := base
	for i := range batches {
		b := &batches[i]
		next := end
		if i+1 < len(batches) {
			next = batches[i+1].base
		}
		// After a hole, only its headers or the batch that follows directly confirm a base offset.
		hole := i == 0 && b.position > 0 || i > 0 && b.position > batches[i-1].position+batches[i-1].size
		adjoins := i+1 == len(batches) && end != math.MaxInt64 || i+1 < len(batches) && batches[i+1].position == b.position+b.size
		switch {
		case !gaps && hole && !b.confirmed && adjoins && b.last+1 != next:
			return i, 1, fmt.Errorf("offsets %d to %d behind damage, where %d follows", b.base, b.last, next)
		case b.base < expected || b.last >= end || (b.last >= next && b.last-base > math.MaxInt32): // no segment spans more
			return i, 1, fmt.Errorf("offsets %d to %d between %d and %d", b.base, b.last, expected, end)
		case b.last >= next && gaps:
			return i, 2, fmt.Errorf("offsets %d to %d overlap with offset %d", b.base, b.last, next)
		case b.last >= next && b.base != expected:
			return i, 1, fmt.Errorf("offsets %d to %d where %d is followed by %d", b.base, b.last, expected-1, next)
		case b.last >= next:
			return i + 1, 1, fmt.Errorf("offset %d follows %d", next, b.last)
		}
		expected = b.last + 1
	}
	return 0, 0, nil
}

// flippedEpoch finds the batch whose leader epoch has a flipped bit: one bit makes the difference to
// the epoch of a neighbour, or to the one that the epoch cache knows, and without this batch all
// others fit. If that explains less, the epochs are as they were written: see markerFile.
func flippedEpoch(batches []scannedBatch, preceding, following cluster.LeaderEpoch, epochAt func(cluster.Offset) cluster.LeaderEpoch) (at int, reason error) {
	at, flipped, reason := findMisplacedEpoch(batches, preceding, following, epochAt)
	if !flipped {
		return 0, nil
	}
	if _, _, other := findMisplacedEpoch(slices.Concat(batches[:at], batches[at+1:]), preceding, following, epochAt); other != nil {
		return 0, nil //nolint:nilerr // a misplaced batch that remains shows that this batch is not the cause
	}
	return at, reason
}

// findMisplacedEpoch finds a batch whose leader epoch is not between those of the neighbours, or is neither
// in the epoch cache nor a neighbour's, while the cache is right about other batches.
func findMisplacedEpoch(batches []scannedBatch, preceding, following cluster.LeaderEpoch, epochAt func(cluster.Offset) cluster.LeaderEpoch) (at int, flipped bool, reason error) {
	agreeing := 0
	for i := range batches {
		if epochAt(batches[i].base) == batches[i].epoch {
			agreeing++
		}
	}
	for i := range batches {
		epoch, known := batches[i].epoch, epochAt(batches[i].base)
		before, after := preceding, following
		if i > 0 {
			before = batches[i-1].epoch
		}
		if i+1 < len(batches) {
			after = batches[i+1].epoch
		}
		flipped = oneBitFrom(epoch, before) || oneBitFrom(epoch, after) || oneBitFrom(epoch, known)
		outside := epoch < before || epoch > after
		if before <= after && outside {
			return i, flipped, fmt.Errorf("leader epoch %d between %d and %d", epoch, before, after)
		}
		contradicted := epoch != known && epoch != cluster.NoLeaderEpoch && known != cluster.NoLeaderEpoch
		if contradicted && epoch != before && epoch != after && (agreeing > 0 || outside) {
			return i, flipped, fmt.Errorf("leader epoch %d where the checkpoint knows %d", epoch, known)
		}
	}
	return 0, false, nil
}

func oneBitFrom(epoch, right cluster.LeaderEpoch) bool {
	return right >= 0 && bits.OnesCount32(uint32(epoch)^uint32(right)) == 1
}

// gaps reports whether offsets are missing between the batches.
func (v *segmentScan) gaps(base cluster.Offset) bool {
	for i, b := range v.batches {
		if b.sparse || b.base > v.endBefore(i, base) {
			return true
		}
	}
	return false
}

// endBefore returns the offset at which the batch before the i-th ends.
func (v *segmentScan) endBefore(i int, base cluster.Offset) cluster.Offset {
	if i == 0 {
		return base
	}
	return v.batches[i-1].last + 1
}

// epochsAround returns the leader epochs of the batches before and after a segment. Where there is
// no batch, it returns the lowest or highest possible epoch.
func (c *checker) epochsAround(s *segment) (before, after cluster.LeaderEpoch) {
	before, after = cluster.NoLeaderEpoch, math.MaxInt32
	now := c.published.view()
	at := slices.Index(now.segments, s)
	if at < 0 {
		return before, after // the log is being loaded
	}
	if at > 0 {
		previous := now.segments[at-1]
		if entry, err := previous.lookupPosition(previous.size.Load()); err == nil {
			_ = walk(previous, entry.position, previous.size.Load(), func(header record.Batch, _, _ int64, _ io.ReaderAt) error {
				before = header.LeaderEpoch()
				return nil
			})
		}
	}
	if at+1 < len(now.segments) && now.limit(at+1) > 0 {
		_ = scan(now.segments[at+1], now.limit(at+1), func(scanner *headerScanner) error {
			_, _, err := scanner.find(0, func(header record.Batch) bool {
				after = header.LeaderEpoch()
				return true
			})
			return err
		})
	}
	return before, after
}

// locate sorts and joins the damages, and determines their offsets.
func (v *segmentScan) locate(base, end cluster.Offset) {
	damaged := v.damaged
	v.damaged = nil
	at, expected := int64(0), base
	reasonAt := func(position int64) error {
		for _, d := range damaged {
			if d.From <= position && position < d.To {
				return d.Cause
			}
		}
		return errTorn
	}
	gap := func(to int64, next cluster.Offset) {
		if at < to {
			v.damaged = append(v.damaged, Damage{Path: damaged[0].Path, From: at, To: to, First: expected, Next: next, Cause: reasonAt(at)})
		}
	}
	for _, b := range v.batches {
		gap(b.position, b.base)
		at, expected = b.position+b.size, b.last+1
	}
	gap(v.limit, end)
}

// retryAfterScan is examiner.retryAfterScan for the time while the log is being loaded, or while its writer lock is
// held.
func (c *checker) retryAfterScan(f func() error) error {
	var scanned *segment
	for {
		err := f()
		s := c.published.suspected(err)
		if s == nil || s == scanned {
			return err
		}
		if err := c.rescan(s); err != nil {
			return err
		}
		scanned = s
	}
}

// rescan examines a segment while the log is loaded.
func (c *checker) rescan(s *segment) error {
	now := c.published.view()
	at := slices.Index(now.segments, s)
	found, err := c.scanSegment(s, now.limit(at), now.endOf(at))
	if err != nil {
		return err
	}
	if s.fullSize.Load() > 0 {
		found.addMissingEnd(s, now.endOf(at))
	}
	return c.applyScan(s, found)
}
