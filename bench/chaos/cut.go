package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"understudy/bench/rig"
	"understudy/internal/tools/trial"
)

// cutLog truncates a segment, and notes which offsets that replica has lost.
func cutLog(s *stage, file *os.File, size int64) (string, error) {
	segment, err := io.ReadAll(file)
	if err != nil {
		return "", err
	}
	to := s.random.Int64N(size)
	lost := offsetsAfter(segment, int(to))
	s.cuts = append(s.cuts, lost)
	return fmt.Sprintf("cut from %d to %d bytes, without the offsets %d to %d", size, to, lost.From, lost.To-1), file.Truncate(to)
}

// offsetsAfter returns the offsets of the batches that do not end within the first bytes of a segment.
func offsetsAfter(segment []byte, kept int) trial.Hole {
	const lengthAt, lengthFrom, lastDeltaAt, header = 8, 12, 23, 61
	lost := trial.Hole{Partition: damagedPartition, From: math.MaxInt64}
	for at := 0; at+header <= len(segment); {
		batch := segment[at:]
		if at += lengthFrom + int(binary.BigEndian.Uint32(batch[lengthAt:])); at > kept {
			first := int64(binary.BigEndian.Uint64(batch))
			lost.From, lost.To = min(lost.From, first), first+int64(binary.BigEndian.Uint32(batch[lastDeltaAt:]))+1
		}
	}
	return lost
}

// judgeCuts excuses only the records that were cut from every replica.
func (s *stage) judgeCuts(audit *rig.Audit) {
	gone := s.cuts[0]
	for _, cut := range s.cuts {
		gone.From, gone.To = max(gone.From, cut.From), min(gone.To, cut.To)
	}
	audit.Holes = slices.DeleteFunc(audit.Holes, func(hole trial.Hole) bool {
		return hole.Partition == gone.Partition && hole.From >= gone.From && hole.To <= gone.To
	})
	if cut := max(gone.To-gone.From, 0); int64(audit.Records.Lost) > cut {
		audit.Damage = append(audit.Damage, fmt.Sprintf("%d records are lost, but only %d were cut from every replica", audit.Records.Lost, cut))
	}
}
