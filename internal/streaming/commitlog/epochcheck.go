package commitlog

import (
	"errors"
	"io"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// rebuildEpochs rebuilds the epoch cache from the headers of all batches. If epochs decrease between
// batches that passed a scan, the epochs were written like that, and the log is not damaged.
func (c *checker) rebuildEpochs() error { return c.retryAfterScan(c.readEpochs) }

func (c *checker) readEpochs() error {
	end := c.published.segments[0].base
	known := c.epochs.list()
	var read epochCache             // requests use the log's cache meanwhile
	if c.published.logStart < end { // the epochs of remote records stay
		read.entries = slices.Clone(known)
		read.truncateFromEnd(end)
	}
	for _, s := range c.published.segments {
		to := int64(0)
		err := walk(s, 0, s.size.Load(), func(header record.Batch, position, size int64, _ io.ReaderAt) error {
			if position > to { // the damage between them may hold batches of either epoch
				end = header.BaseOffset()
			}
			if epoch := header.LeaderEpoch(); epoch >= 0 && epoch < read.latest() {
				if err := c.allowLowerEpochs(); err != nil {
					return err
				}
			}
			read.assign(header.LeaderEpoch(), end)
			end, to = header.NextOffset(), position+size
			return nil
		})
		if err != nil {
			return err
		}
		for _, d := range s.integrity.damages() { // also one at the segment's end
			end = max(end, d.Next)
		}
	}
	for _, entry := range known {
		if entry.start == c.published.end && entry.epoch > read.latest() { // it has no batch yet
			read.assign(entry.epoch, entry.start)
		}
	}
	c.epochs.replace(read.entries)
	return nil
}

// ConfirmEndOfEpoch comes before EndOffsetForEpoch or EndOffsetInHistory. It makes sure that the batches agree with
// their answer. With MayWait, the caller holds none of the log's locks.
func (r Reader) ConfirmEndOfEpoch(epoch cluster.LeaderEpoch) error {
	_, end := r.Log.EndOffsetForEpoch(epoch)
	return r.confirmEpochAt(end)
}

// confirmEpochAt compares the epoch cache with the batches on both sides of an offset, once, and corrects the
// cache. A start does that only for the end of the log.
func (r Reader) confirmEpochAt(offset cluster.Offset) error {
	l, c := r.Log, r.Log.checker
	if c.epochConfirmedAt(offset) {
		return nil
	}
	agrees := func(offset cluster.Offset) bool { // checkEpochs meets the cause of an error again, unless that has passed
		_, agrees, err := c.epochAgrees(max(offset, l.LocalStartOffset()))
		return agrees && err == nil
	}
	return r.search(func() error {
		if agrees(offset-1) && agrees(offset) {
			c.confirmedEpochs.add(c.confirmedEpochs.generation(), offsetRange{offset - 1, offset + 1})
			return nil
		}
		l.writer.Lock()
		defer l.writer.Unlock()
		if err := l.Failed(); err != nil || c.epochConfirmedAt(offset) {
			return err
		}
		defer l.published.hints.clear()
		if err := c.checkEpochs(l.published.start); err != nil {
			return l.location.readError(err)
		}
		c.confirmedEpochs.reset(0)
		l.location.background(taskFiles)
		return nil
	})
}

func (c *checker) epochConfirmedAt(offset cluster.Offset) bool {
	return offset < 0 || c.confirmedEpochs.firstMissing(max(offset-1, 0)) > offset
}

// checkEpochs compares the epoch cache with the batches where its epochs begin, from an offset on. Truncation
// depends on it, and a checkpoint with a wrong digit still parses.
func (c *checker) checkEpochs(from cluster.Offset) error {
	if c.lowerEpochs.exists.Load() {
		return nil // the cache says nothing of the batches before the last decrease
	}
	start, end := max(from, c.published.start), c.published.end
	offsets := []cluster.Offset{start, end - 1}
	for _, entry := range c.epochs.list() {
		offsets = append(offsets, entry.start-1, entry.start)
	}
	for _, offset := range slices.Compact(offsets) {
		if offset < start || offset >= end {
			continue
		}
		s, agrees, err := c.epochAgrees(offset)
		if err != nil {
			return err
		}
		if agrees {
			continue
		}
		// Perhaps a batch is wrong, and not the checkpoint.
		if err := c.rescan(s); err != nil {
			return err
		}
		if _, agrees, err = c.epochAgrees(offset); err != nil {
			return err
		}
		if agrees {
			continue
		}
		c.location.dir().Logger.Warn("leader epoch checkpoint contradicts the batches; rebuilding it from them", "topic", c.location.tp.Topic,
			"partition", c.location.tp.Partition, "offset", offset, "epoch", c.epochs.forOffset(offset))
		c.location.metrics.rebuilt(damagedCheckpoint)
		if err := c.rebuildEpochs(); err != nil {
			return err
		}
		c.epochs.truncateFromStart(c.published.logStart)
		return nil
	}
	return nil
}

// epochAgrees compares the cache with the batch that holds an offset, or with the first batch after
// it in the same segment. The batch must have the epoch that was in force, and no epoch may begin
// within it.
func (c *checker) epochAgrees(offset cluster.Offset) (s *segment, agrees bool, err error) {
	now := c.published.view()
	at := now.floor(offset)
	s = now.segments[at]
	entry, err := s.lookupOffset(offset)
	if err != nil {
		return s, false, err
	}
	limit := now.limit(at)
	agrees = true
	err = scan(s, limit, func(scanner *headerScanner) error {
		_, _, err := scanner.find(min(entry.position, limit), func(header record.Batch) bool {
			if header.LastOffset() < offset {
				return false
			}
			first := max(header.BaseOffset(), now.start)
			agrees = header.LeaderEpoch() == cluster.NoLeaderEpoch ||
				c.epochs.forOffset(first) == header.LeaderEpoch() && c.epochs.forOffset(header.LastOffset()) == header.LeaderEpoch()
			return true
		})
		return err
	})
	if errors.Is(err, ErrCorrupt) {
		return s, false, nil
	}
	return s, agrees, err
}

// reconcileEpochs corrects the epoch cache after a scan of a segment without damage. If the cache
// contradicts the batches, it was read from a damaged checkpoint.
func (c *checker) reconcileEpochs(found *segmentScan) error {
	if c.lowerEpochs.exists.Load() {
		return nil
	}
	for _, b := range found.batches {
		if b.last < c.published.start {
			continue // the cache begins at the start
		}
		if known := c.epochs.forOffset(max(b.base, c.published.start)); b.epoch >= 0 && known != b.epoch {
			c.location.dir().Logger.Warn("leader epoch checkpoint contradicts the batches; rebuilding it from them", "topic", c.location.tp.Topic,
				"partition", c.location.tp.Partition, "offset", b.base, "checkpoint", known, "batch", b.epoch)
			c.location.metrics.rebuilt(damagedCheckpoint)
			err := c.rebuildEpochs()
			c.epochs.truncateFromStart(c.published.logStart)
			c.location.background(taskFiles)
			return err
		}
	}
	return nil
}

// learnEpochs adds batches in the middle of the log to the epoch cache.
func (c *checker) learnEpochs(data []byte) {
	start := c.published.start
	for batch := range record.All(data) {
		if batch.LastOffset() >= start && c.epochs.learn(batch.LeaderEpoch(), max(batch.BaseOffset(), start)) {
			c.location.background(taskFiles)
		}
	}
}
