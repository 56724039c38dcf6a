package commitlog

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"understudy/internal/streaming/cluster"
)

// offsetRanges is a set of a log's offsets. It may forget some, to bound its memory.
type offsetRanges struct {
	mu     sync.Mutex
	ranges []offsetRange // sorted, with gaps between them
	resets uint64
}

type offsetRange struct{ from, to cluster.Offset }

// reset makes the set all offsets from one on.
func (r *offsetRanges) reset(from cluster.Offset) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ranges = []offsetRange{{from, math.MaxInt64}}
	r.resets++
}

// generation changes with each reset.
func (r *offsetRanges) generation() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.resets
}

// firstMissing returns the lowest offset from one on that is not in the set.
func (r *offsetRanges) firstMissing(from cluster.Offset) cluster.Offset {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, known := range r.ranges {
		if known.from <= from && from < known.to {
			return known.to
		}
	}
	return from
}

// endlessFrom returns the offset from which all are in the set, which has been reset before.
func (r *offsetRanges) endlessFrom() cluster.Offset {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ranges[len(r.ranges)-1].from
}

// add adds a range, unless the set was reset since generation.
func (r *offsetRanges) add(generation uint64, added offsetRange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if generation != r.resets {
		return
	}
	r.ranges = slices.DeleteFunc(r.ranges, func(known offsetRange) bool {
		touches := known.from <= added.to && added.from <= known.to
		if touches {
			added = offsetRange{min(known.from, added.from), max(known.to, added.to)}
		}
		return touches
	})
	if len(r.ranges) == batchRangesMax {
		r.ranges = slices.Delete(r.ranges, 0, 1)
	}
	r.ranges = append(r.ranges, added)
	slices.SortFunc(r.ranges, func(a, b offsetRange) int { return cmp.Compare(a.from, b.from) })
}
