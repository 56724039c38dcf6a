package commitlog

import (
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// TimestampOffset is the result of a search by time.
type TimestampOffset struct {
	TimestampMs int64
	Offset      cluster.Offset
	LeaderEpoch cluster.LeaderEpoch
}

// OffsetForTimestamp finds the first record whose timestamp is at least timestampMs.
func (r Reader) OffsetForTimestamp(timestampMs int64) (found TimestampOffset, ok bool, err error) {
	err = r.search(func() error {
		found, ok, err = r.Log.checker.offsetForTimestamp(timestampMs)
		return err
	})
	return found, ok, err
}

// errNoTurn reaches a client only if the broker stops.
var errNoTurn = fmt.Errorf("commitlog: the read has left its line: %w", kerr.NotLeaderForPartition)

// search runs work that can read any segment, in a turn.
func (r Reader) search(f func() error) error {
	if !r.MayWait {
		return ErrWouldWait
	}
	turn, ok := r.takeTurn(notCached)
	if !ok {
		return errNoTurn
	}
	defer turn.end()
	return r.retryAfterScan(f)
}

func (c *checker) offsetForTimestamp(timestampMs int64) (found TimestampOffset, ok bool, err error) {
	if err := c.location.failure(); err != nil {
		return found, false, err
	}
	now := c.published.view()
	for i := now.floor(now.start); i < len(now.segments); i++ {
		s := now.segments[i]
		largest, err := s.largestTimestamp()
		look := largest >= timestampMs
		if err == nil && !look {
			look, err = s.mayHide(timestampMs)
		}
		if err != nil {
			return found, false, c.location.readError(err)
		}
		if !look {
			continue
		}
		found, ok, err = c.searchSegment(s, now, i, timestampMs)
		if ok || err != nil {
			return found, ok, err
		}
	}
	return found, false, nil
}

// MaxTimestampOffset finds the first record with the largest timestamp.
func (r Reader) MaxTimestampOffset() (found TimestampOffset, ok bool, err error) {
	err = r.search(func() error {
		found, ok, err = r.Log.checker.maxTimestampOffset()
		return err
	})
	return found, ok, err
}

func (c *checker) maxTimestampOffset() (found TimestampOffset, ok bool, err error) {
	now := c.published.view()
	largest := record.NoTimestamp
	for _, s := range now.segments[now.floor(now.start):] {
		timestamp, err := s.largestTimestamp()
		if err != nil {
			return found, false, c.location.readError(err)
		}
		largest = max(largest, timestamp)
	}
	if largest < 0 {
		return found, false, c.location.failure()
	}
	if found, ok, err = c.offsetForTimestamp(largest); ok || err != nil {
		return found, ok, err
	}
	if largest, err = c.largestOfRecords(now); largest < 0 || err != nil {
		return found, false, err
	}
	return c.offsetForTimestamp(largest)
}

// largestOfRecords reads the headers of all batches to find the largest timestamp of a record. The
// segments' largest timestamp is not enough: compaction may have removed its record, but not the
// batch.
func (c *checker) largestOfRecords(now view) (largest int64, err error) {
	largest = record.NoTimestamp
	for i, s := range now.segments {
		err := walk(s, 0, now.limit(i), func(header record.Batch, _, _ int64, _ io.ReaderAt) error {
			if header.Count() > 0 && header.LastOffset() >= now.start {
				largest = max(largest, header.MaxTimestamp())
			}
			return nil
		})
		if err != nil {
			return largest, c.location.readError(err)
		}
	}
	return largest, nil
}

func (c *checker) searchSegment(s *segment, now view, i int, timestampMs int64) (found TimestampOffset, ok bool, err error) {
	after, err := s.lookupTime(timestampMs)
	if err != nil {
		return found, false, c.location.readError(err)
	}
	target := max(after.offset, now.start)
	entry, err := s.lookupOffset(target)
	if err != nil {
		return found, false, c.location.readError(err)
	}
	limit := now.limit(i)
	err = scan(s, limit, func(scanner *headerScanner) error {
		position := min(entry.position, limit)
		if position > 0 { // do not trust an index that points past the target
			first, there, err := scanner.find(position, func(record.Batch) bool { return true })
			if err != nil || !there || first.base > target {
				position = 0
			}
		}
		from := position
		for !ok {
			candidate, more, err := scanner.find(position, func(header record.Batch) bool {
				return (header.MaxTimestamp() >= timestampMs || hidesTimestamps(header)) && header.LastOffset() >= now.start
			})
			if err == nil {
				err = c.verifyWalk(s, scanner, from, candidate.position+candidate.size, now.endOf(i))
			}
			if err != nil || !more {
				return err
			}
			if found, ok, err = searchBatch(scanner, candidate, timestampMs, now.start); err != nil {
				return err
			}
			position = candidate.position + candidate.size
		}
		return nil
	})
	if err != nil {
		return found, false, fmt.Errorf("commitlog: search %s by time: %w", c.location.tp, err)
	}
	return found, ok, nil
}

// verifyWalk checks the batches whose headers a search has believed, and the next one, which confirms their offsets.
func (c *checker) verifyWalk(s *segment, scanner *headerScanner, from, to int64, end cluster.Offset) error {
	next, _, err := scanner.find(to, func(record.Batch) bool { return true })
	if err != nil {
		return err
	}
	return c.verifyAround(s, from, next.position+next.size, end)
}

// searchBatch finds the first record of a batch with at least the timestamp. It decompresses the
// batch if necessary.
func searchBatch(scanner *headerScanner, candidate located, timestampMs int64, start cluster.Offset) (found TimestampOffset, ok bool, err error) {
	data := make([]byte, candidate.size)
	if n, err := scanner.file.ReadAt(data, candidate.position); n < len(data) {
		return found, false, fmt.Errorf("read %s: %w", scanner.path(), err)
	}
	batch := record.Batch(data)
	for r, err := range batch.Records(DecompressedMax) {
		if err != nil {
			return found, false, scanner.corrupt(candidate.position, err)
		}
		if r.TimestampMs >= timestampMs && r.Offset >= start {
			return TimestampOffset{r.TimestampMs, r.Offset, batch.LeaderEpoch()}, true, nil
		}
	}
	return found, false, nil
}
