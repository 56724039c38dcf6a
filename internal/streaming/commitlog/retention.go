package commitlog

import (
	"errors"
	"math"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// deleteOld removes the segments that are past retention by time or size, or below the log start
// offset (Kafka: UnifiedLog.deleteOldSegments). It begins with the oldest one, and removes only
// segments below the high watermark. If a topic's cleanup.policy lacks delete, it removes only
// segments below the start.
func (l *Log) deleteOld(nowMs int64) error {
	return l.examiner.retryAfterScan(func() error { return l.deleteOldOnce(nowMs) })
}

func (l *Log) deleteOldOnce(nowMs int64) error {
	if !l.location.configured.Load() || l.Failed() != nil {
		return nil
	}
	config := l.location.config.Load()
	if Mirrors(l) {
		config = &LogConfig{}
	}
	// A first count without locks reads the records that the second one needs. The log may change under it.
	l.writer.Lock()
	truncations := l.writer.truncations
	l.writer.Unlock()
	if count, err := l.published.countOld(config, nowMs, truncations); count == 0 && err == nil {
		return nil
	}
	l.maintenance.Lock() // a replacement in progress would bring deleted segments back
	defer l.maintenance.Unlock()
	// Appends do not wait for the list. If the count fails, the next one reports that.
	count, _ := l.published.countOld(config, nowMs, l.writer.truncations)
	if err := l.location.unlist(l.published.view().segments[:count]); err != nil {
		return l.location.fail(err)
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	count, err := l.published.countOld(config, nowMs, l.writer.truncations)
	if err != nil {
		return l.location.readError(err)
	}
	if count == 0 {
		return nil
	}
	if count == len(l.published.segments) {
		// The active segment is due too: continue in a new one.
		if _, err := l.writer.roll(l.published.end, l.location.nowMs()); errors.Is(err, logdir.ErrFull) && count > 1 {
			count-- // the others make room
		} else if err != nil {
			return err
		}
	}
	return l.dropFirst(count, max(l.published.logStart, l.published.segments[count].base))
}

// dropFirst removes the first segments, and sets the log start. The caller holds maintenance and the writer's lock.
func (l *Log) dropFirst(count int, start cluster.Offset) error {
	p := l.published
	dropped, kept := p.segments[:count], p.segments[count:]
	p.Lock()
	from := p.start
	p.segments, p.start, p.logStart = kept, max(p.start, kept[0].base), start
	p.setHighWatermarkLocked(max(p.highWatermark, p.start)) // a follower's may have moved back since the count
	p.Unlock()
	l.published.hints.clear()
	if l.epochs.truncateFromStart(start) {
		l.location.background(taskFiles)
	}
	if err := l.location.dropSegments(dropped); err != nil {
		return l.location.fail(err)
	}
	l.producers.trimSnapshots(func(offset cluster.Offset) bool { return offset < kept[0].base })
	l.writer.noteStart()
	if hidden := l.producers.hidden; len(hidden) > 0 && hidden[0].Next <= kept[0].base { // no repair will release its readers
		if err := l.writer.reloadProducers(p.end); err != nil {
			return l.location.fail(err)
		}
	}
	l.location.dir().Logger.Info("old segments deleted", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "segments", count, "from", from, "to", p.start)
	return nil
}

// countOld returns how many segments may be removed, from the first on. It counts the active one
// only if it is not empty.
func (set *segmentSet) countOld(config *LogConfig, nowMs int64, truncations uint64) (int, error) {
	now := set.view()
	set.RLock()
	highWatermark := set.highWatermark
	set.RUnlock()
	if config.Tiered || now.logStart < now.start { // retention is up to DropCopied, and to the leader
		config = &LogConfig{}
	}
	return now.countOldBelow(highWatermark, config, nowMs, truncations)
}

// RetainedFrom returns where the total retention would let a log start if it had only its local segments.
func RetainedFrom(l *Log) (cluster.Offset, error) {
	config := l.Config()
	config.Delete = config.Delete && !Mirrors(l)
	config.Tiered = false // a timestamp in the future keeps the only copy
	now, count, err := l.countOldNow(&config, l.location.expiryMs(), l.HighWatermark())
	if count == 0 {
		return now.logStart, err
	}
	return now.endOf(count - 1), nil
}

// pastRetention reports whether retention would delete all records if they were committed.
func (l *Log) pastRetention(nowMs int64) bool {
	if !l.location.configured.Load() {
		return false
	}
	now, count, err := l.countOldNow(l.location.config.Load(), nowMs, math.MaxInt64)
	return err == nil && count > 0 && now.endOf(count-1) == now.end
}

// countOldNow is countOldBelow for the present segments, which it returns. The caller holds none of the log's locks.
func (l *Log) countOldNow(config *LogConfig, nowMs int64, below cluster.Offset) (now view, count int, err error) {
	err = l.examiner.retryAfterScan(func() (err error) {
		l.writer.Lock()
		truncations := l.writer.truncations
		now = l.published.view()
		l.writer.Unlock()
		count, err = now.countOldBelow(below, config, nowMs, truncations)
		return err
	})
	return now, count, err
}

func (v view) countOldBelow(highWatermark cluster.Offset, config *LogConfig, nowMs int64, truncations uint64) (int, error) {
	excess := int64(-1)
	if config.Delete && config.RetentionBytes >= 0 {
		excess = -config.RetentionBytes
		for i := range v.segments {
			excess += v.limit(i)
		}
	}
	count := 0
	for i, s := range v.segments {
		size := v.limit(i)
		if size == 0 && i == len(v.segments)-1 || v.endOf(i) > highWatermark {
			break
		}
		old := v.endOf(i) <= v.logStart
		if !old && excess >= 0 && excess-size >= 0 {
			old = true
		}
		if !old && config.Delete && config.RetentionMs >= 0 {
			if size == 0 { // it has no age, and goes with the next old one
				continue
			}
			var err error
			if old, err = s.expired(config, nowMs, size, truncations); err != nil {
				return 0, err
			}
		}
		if !old {
			break
		}
		excess -= size
		count = i + 1
	}
	return count, nil
}

// expired applies retention.ms. A timestamp in the future keeps no segment that is in tiered storage, too.
func (s *segment) expired(config *LogConfig, nowMs, size int64, truncations uint64) (bool, error) {
	if stated, err := s.largestTimestamp(); config.Tiered && err == nil && stated > nowMs {
		written, err := s.writtenMs()
		return written < nowMs-config.RetentionMs, err
	}
	return s.olderThan(nowMs-config.RetentionMs, size, truncations)
}

// olderThan reports whether the segment's largest timestamp is before a time, or without timestamps,
// the last write of its file. It reads records only if the headers of batches are known to be wrong.
func (s *segment) olderThan(timeMs, size int64, truncations uint64) (bool, error) {
	stated, err := s.confirmedLargest(timeMs, size)
	if err != nil || stated >= max(timeMs, 0) {
		return false, err
	}
	written, err := s.writtenMs()
	if err != nil || written < timeMs || stated < 0 {
		return written < timeMs, err
	}
	if wrong, err := s.hasUnderstated(size); !wrong || err != nil {
		return err == nil, err
	}
	largest, err := s.largestOfRecords(size, truncations)
	return largest < timeMs, err
}

func isSegmentDeleted(err error) bool { return errors.Is(err, errSegmentDeleted) }
