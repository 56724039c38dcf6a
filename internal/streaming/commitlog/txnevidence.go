package commitlog

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// txnEvidence is what a run of batches proves about transactions. The run can begin anywhere, so a
// transaction may have begun before its first batch in the run. Compaction may have removed its first
// batches, too.
type txnEvidence struct {
	from, to cluster.Offset           // no batch between them is left out
	open     map[int64]cluster.Offset // the first batch of each open transaction, by producer
	markers  map[int64]cluster.Offset // the last marker of each producer
	begun    []begunTransaction       // by first offset; the first one is open
	aborts   []seenAbort              // in the order of their markers
}

type begunTransaction struct {
	producerID int64
	first      cluster.Offset
}

// seenAbort is an abort marker. The entry's first is NoOffset if the run has no records of the
// transaction. Its first and its lastStable are upper bounds of the true values.
type seenAbort struct {
	abortedEntry
	previous cluster.Offset // of the producer's marker before this one, or NoOffset
}

func newTxnEvidence(from cluster.Offset) *txnEvidence {
	return &txnEvidence{from: from, to: from, open: map[int64]cluster.Offset{}, markers: map[int64]cluster.Offset{}}
}

// add takes the next batch. marker is the content of a control batch.
func (v *txnEvidence) add(header record.Batch, marker *record.Marker) {
	v.to = header.NextOffset()
	id := header.ProducerID()
	_, open := v.open[id]
	switch {
	case marker != nil:
		v.end(id, header.LastOffset(), marker.Type == record.Abort)
	case !open && header.Transactional() && !header.Control() && header.Count() > 0:
		v.open[id] = header.BaseOffset()
		v.begun = append(v.begun, begunTransaction{id, header.BaseOffset()})
	}
}

func (v *txnEvidence) end(id int64, at cluster.Offset, aborted bool) {
	first, previous := offsetOf(v.open, id), offsetOf(v.markers, id)
	delete(v.open, id)
	v.markers[id] = at
	for len(v.begun) > 0 && offsetOf(v.open, v.begun[0].producerID) != v.begun[0].first {
		v.begun = v.begun[1:]
	}
	if aborted {
		v.aborts = append(v.aborts, seenAbort{abortedEntry{id, first, at, v.stable()}, previous})
	}
}

func offsetOf(offsets map[int64]cluster.Offset, producerID int64) cluster.Offset {
	if offset, ok := offsets[producerID]; ok {
		return offset
	}
	return cluster.NoOffset
}

// stable returns the offset below which the run shows the outcome of each of its batches.
func (v *txnEvidence) stable() cluster.Offset {
	if len(v.begun) > 0 {
		return v.begun[0].first
	}
	return v.to
}

// correct returns the entries for the index of the segment from base to next, which has stored now.
// They are right for every reader between from and stable. What the run does not contradict stays.
func (v *txnEvidence) correct(stored []abortedEntry, base, next cluster.Offset) []abortedEntry {
	right := slices.Clone(stored[:entriesBelow(stored, v.from)])
	for _, seen := range v.aborts {
		if seen.last < base || seen.last >= next {
			continue
		}
		entry := seen.abortedEntry
		if at := entriesBelow(stored, seen.last); at < len(stored) && seen.allows(stored[at]) {
			if entry = stored[at]; entry.stable() > seen.lastStable {
				entry.lastStable = seen.lastStable
			}
		}
		if entry.first != cluster.NoOffset {
			right = append(right, entry)
		}
	}
	for _, later := range stored[entriesBelow(stored, v.to):] {
		if later.last < next {
			later.first = max(later.first, offsetOf(v.markers, later.producerID)+1)
			right = append(right, later)
		}
	}
	return right
}

// allows reports whether an entry names this marker, and covers the batches of its transaction and
// of no earlier one.
func (a seenAbort) allows(e abortedEntry) bool {
	return e.producerID == a.producerID && e.last == a.last && e.first > a.previous && (e.first <= a.first || a.first == cluster.NoOffset)
}

// entriesBelow returns how many entries have their marker below an offset.
func entriesBelow(entries []abortedEntry, offset cluster.Offset) int {
	count, _ := slices.BinarySearchFunc(entries, offset, func(e abortedEntry, offset cluster.Offset) int { return cmp.Compare(e.last, offset) })
	return count
}
