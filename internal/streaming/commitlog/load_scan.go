package commitlog

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/layout"
	"understudy/internal/streaming/record"
)

// scan reads the i-th segment at least to a depth. The batches below flushed were fsynced.
func (v *survey) scan(i int, depth layout.Depth, flushed cluster.Offset) (layout.Scan, error) {
	s := v.segments[i]
	if depth == layout.Headers {
		return scanHeaders(s)
	}
	reader, release, err := s.newBatchReader(s.length())
	if err != nil {
		return layout.Scan{}, err
	}
	defer release()
	delete(v.trusted, s.base)
	if depth == layout.Tail {
		prefix, err := findTrustedPrefix(s, reader, flushed)
		if err != nil {
			return layout.Scan{}, err
		}
		if prefix.size > 0 {
			found, err := v.readBatches(i, reader, prefix.size)
			if err != nil {
				return layout.Scan{}, err
			}
			if found.isInOrder() && len(found.damaged) == 0 {
				if v.trusted == nil {
					v.trusted = map[cluster.Offset]trustedPrefix{}
				}
				v.trusted[s.base] = prefix
				return v.summarize(i, reader, found, prefix.size)
			}
		}
	}
	found, err := v.readBatches(i, reader, 0)
	if err != nil {
		return layout.Scan{}, err
	}
	return v.summarize(i, reader, found, 0)
}

// readBatches reads the i-th segment from a position on.
func (v *survey) readBatches(i int, reader *batchReader, from int64) (*segmentScan, error) {
	return readBatches(reader, from, v.segments[i].base, math.MaxInt64, v.borders(i)...)
}

// borders returns the offsets at which the runs of the i-th segment begin, ascending: see layout.Run.
func (v *survey) borders(i int) []cluster.Offset {
	var borders []cluster.Offset
	for _, later := range v.segments[i+1:] {
		borders = append(borders, later.base)
	}
	at, _ := slices.BinarySearch(borders, v.folder.LogStart.Offset)
	return slices.Insert(borders, at, v.folder.LogStart.Offset)
}

// scanHeaders reads the headers after the last index entry. It also prepares the offset index for appends.
func scanHeaders(s *segment) (layout.Scan, error) {
	result := layout.Scan{Depth: layout.Headers}
	size := s.length()
	entry, err := s.lookupPosition(size)
	run := layout.Run{From: entry.position, To: size, First: entry.offset}
	if err == nil && entry.position < size {
		err = scan(s, size, func(scanner *headerScanner) error {
			_, _, err := scanner.find(entry.position, func(header record.Batch) bool {
				run.Next = header.NextOffset()
				run.Epoch = header.LeaderEpoch()
				return false
			})
			return err
		})
	}
	if err == nil && run.Next > max(entry.offset, s.base) {
		s.sinceEntry = size - entry.position
		result.Runs = []layout.Run{run}
	}
	if errors.Is(err, ErrCorrupt) {
		return result, nil
	}
	return result, err
}

// trustedPrefix is the beginning of a segment that a recovery does not read, because it was fsynced with its indexes.
type trustedPrefix struct {
	size    int64
	entries int            // of the offset index; the last one points to the batch after the prefix
	offset  cluster.Offset // of that entry
}

// findTrustedPrefix trusts an index entry only if the batch at its position is whole and has its offset: after a crash an
// index may hold anything.
func findTrustedPrefix(s *segment, reader *batchReader, flushed cluster.Offset) (trustedPrefix, error) {
	const indexBytesMax = 64 << 20
	oversized := max(s.index.offsets.onDisk*offsetEntrySize, s.index.times.onDisk*timeEntrySize) > indexBytesMax
	if flushed <= s.base || s.index.offsets.onDisk == 0 || oversized {
		return trustedPrefix{}, nil
	}
	count, last, err := s.index.offsets.validPrefix(s.files, func(data []byte) int {
		count := validOffsetEntries(data, s.base, reader.limit)
		for count > 0 && decodeOffsetEntry(data[(count-1)*offsetEntrySize:], s.base).offset >= flushed {
			count--
		}
		return count
	})
	if count == 0 {
		return trustedPrefix{}, err
	}
	entry := decodeOffsetEntry(last, s.base)
	header, _, err := reader.check(entry.position)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return trustedPrefix{}, err
	}
	points := err == nil && s.base <= header.BaseOffset() && header.BaseOffset() <= entry.offset
	if !points {
		return trustedPrefix{}, nil
	}
	return trustedPrefix{size: entry.position, entries: count, offset: entry.offset}, nil
}

// isInOrder reports whether neither an offset nor a leader epoch decreases.
func (v *segmentScan) isInOrder() bool {
	for i := 1; i < len(v.batches); i++ {
		if v.batches[i].base <= v.batches[i-1].last || v.batches[i].epoch < v.batches[i-1].epoch {
			return false
		}
	}
	return true
}

// summarize turns the batches of the i-th segment, from a position on, into runs.
func (v *survey) summarize(i int, reader *batchReader, found *segmentScan, from int64) (layout.Scan, error) {
	s := v.segments[i]
	result := layout.Scan{Depth: layout.Tail}
	if n := len(found.batches); n > 0 {
		result.IntactTo = found.batches[n-1].position + found.batches[n-1].size
	}
	if reader.unchecked {
		result.IntactTo = reader.limit
	}
	previous := layout.Run{To: from, Next: s.base} // the batch before the next one
	if from == 0 {
		result.Depth = layout.Whole
		found.excludeMisplaced(s, math.MaxInt64, v.folder.Gaps || v.folder.Cleaned.Known)
		if !v.folder.LowerEpochs && !v.checkpointHasDecrease(found.batches) {
			found.excludeFlippedEpoch(s, cluster.NoLeaderEpoch, math.MaxInt32, noEpochKnown)
		}
	} else {
		previous.Next = found.batches[0].base
	}
	borders := v.borders(i)
	for n, b := range found.batches {
		run := layout.Run{From: b.position, To: b.position + b.size, First: b.base, Next: b.last + 1, Epoch: b.epoch}
		isLast := n == len(found.batches)-1
		continues := n > 0 && run.Epoch == previous.Epoch
		result.Sparse = result.Sparse || b.sparse
		var err error
		switch {
		case run.From > previous.To:
			continues = false
			run.AfterZeros, err = hasZeroSector(reader, previous.To, run.From)
			if err == nil {
				run.Enclosed, err = reader.encloses(previous.To, run.From)
			}
			if err == nil && isLast {
				var confirmed bool
				confirmed, err = reader.damageLeadsTo(previous.To, previous.Next, b)
				result.Unconfirmed = !confirmed
			}
		case run.First > previous.Next && isLast:
			continues = false
			result.Unconfirmed = true
		case run.First > previous.Next:
			result.Sparse = true
		}
		if err != nil {
			return layout.Scan{}, err
		}
		for len(borders) > 0 && run.Next > borders[0] {
			continues = false
			borders = borders[1:]
		}
		if continues {
			result.Runs[len(result.Runs)-1].To = run.To
			result.Runs[len(result.Runs)-1].Next = run.Next
		} else {
			result.Runs = append(result.Runs, run)
		}
		previous = run
	}
	return result, nil
}

// checkpointHasDecrease reports whether the epoch checkpoint says that a lower epoch begins with one of the batches. It was then
// written like that: see markerFile.
func (v *survey) checkpointHasDecrease(batches []scannedBatch) bool {
	for i := 1; i < len(batches); i++ {
		if b := batches[i]; b.epoch < batches[i-1].epoch && slices.Contains(v.epochs, epochEntry{b.epoch, b.base}) {
			return true
		}
	}
	return false
}

// hasZeroSector looks for a sector of zeros between two positions.
func hasZeroSector(reader *batchReader, from, to int64) (bool, error) {
	const sector, leastZeros = 512, 8
	for at := from / sector * sector; at < to; at += sector {
		part, err := reader.window(max(at, from), int(min(at+sector, to)-max(at, from)))
		if err != nil {
			return false, err
		}
		if len(part) >= leastZeros && len(bytes.TrimLeft(part, "\x00")) == 0 {
			return true, nil
		}
	}
	return false, nil
}
