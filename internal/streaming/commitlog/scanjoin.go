package commitlog

import (
	"math"
	"slices"

	"understudy/internal/streaming/cluster"
)

// A segment can have fifteen million batches, but a judgement needs only those near an irregularity. So a scan makes one entry
// of many batches that follow each other regularly, and stops after too many irregularities.
const (
	// singleBatches is how many batches on each side of an irregularity keep their own entries.
	singleBatches = 3
	// joinedBytesMax bounds what is lost if a joined entry counts as damaged: see findMisplaced.
	joinedBytesMax = 256 << 10
	// irregularitiesMax is how often a scan continues after damage, a lower offset or a lower leader epoch. The rest of the
	// segment then counts as one damage.
	irregularitiesMax = 1024
	// epochsMax is how many leader epochs of a segment get their own entries.
	epochsMax = 1024
)

// joiner adds batches to a scan.
type joiner struct {
	scan *segmentScan
	// borders are offsets, ascending. A judgement treats the batches on their two sides differently.
	borders []cluster.Offset
	border  cluster.Offset // the next one after the last batch

	regular        int // how many of the last batches follow each other regularly
	irregularities int
	epochs         int
}

func (j *joiner) add(b scannedBatch) {
	j.regular++
	if !j.continues(b) {
		j.regular = 1
		j.border = math.MaxInt64
		if i, _ := slices.BinarySearch(j.borders, b.last+1); i < len(j.borders) {
			j.border = j.borders[i]
		}
	}
	j.scan.batches = append(j.scan.batches, b)
	if j.regular >= 2*singleBatches+2 {
		j.joinInner()
	}
}

// continues reports whether a batch follows the last one regularly. A gap is regular: a cleaner can leave one after each batch.
func (j *joiner) continues(b scannedBatch) bool {
	n := len(j.scan.batches)
	if n == 0 {
		return false
	}
	before := &j.scan.batches[n-1]
	switch {
	case b.position > before.position+before.size, b.epoch < before.epoch && b.base > before.last:
	case b.base <= before.last: // the batches up to that one's end are there twice
		at, _ := slices.BinarySearch(j.borders, before.last+1)
		j.borders = slices.Insert(j.borders, at, before.last+1)
	case b.epoch > before.epoch && j.epochs < epochsMax:
		j.epochs++
		return false
	default:
		return b.last < j.border
	}
	j.irregularities++
	return false
}

// joinInner makes one entry of the two before the last single ones.
func (j *joiner) joinInner() {
	batches := j.scan.batches
	at := len(batches) - singleBatches - 1
	joined, next := &batches[at-1], &batches[at]
	if joined.size+next.size > joinedBytesMax {
		return
	}
	joined.sparse = joined.sparse || next.base > joined.last+1
	joined.size += next.size
	joined.last = next.last
	j.scan.batches = slices.Delete(batches, at, at+1)
}
