package main

import (
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"understudy/bench/rig"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/trial"
)

// cutLog truncates a segment, and notes which offsets that replica has lost.
func cutLog(s *stage, file *os.File, size int64) (string, error) {
	segment, err := io.ReadAll(file)
	if err != nil {
		return "", err
	}
	to := s.random.Int64N(size)
	lost, err := offsetsAfter(segment, int(to))
	if err != nil {
		return "", err
	}
	s.cuts = append(s.cuts, lost)
	return fmt.Sprintf("cut from %d to %d bytes, without the offsets %d to %d", size, to, lost.From, lost.To-1), file.Truncate(to)
}

// offsetsAfter returns the offsets of the batches that do not end within the first bytes of a segment.
func offsetsAfter(segment []byte, kept int) (trial.Hole, error) {
	lost, end := trial.Hole{Partition: damagedPartition, From: math.MaxInt64}, 0
	for batch, err := range record.All(segment) {
		if err != nil {
			return lost, err
		}
		if end += len(batch); end > kept {
			lost.From, lost.To = min(lost.From, int64(batch.BaseOffset())), int64(batch.NextOffset())
		}
	}
	return lost, nil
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
