package commitlog

import (
	"sort"
	"sync"

	"understudy/internal/streaming/cluster"
)

// segmentSet is a log's segments, and the state of the log that readers see. The end offset and the
// size of the active segment change together: all batches below the end are within that size.
// Only the holder of the writer's lock changes the segments, sizes and ends, so it may read them
// without this lock.
type segmentSet struct {
	location *location
	hints    positionHints

	sync.RWMutex             // for the fields below
	segments      []*segment // never changed in place; the last is active
	activeSize    int64
	start, end    cluster.Offset // of the records in the segments
	logStart      cluster.Offset // start, or less: see twostarts.go
	highWatermark cluster.Offset
	unstable      cluster.Offset // first offset of the oldest pending transaction
	hasUnstable   bool
	fresh         freshRecords
	rewrites      int64 // see cluster.Repairs
}

// view is the published state at one moment.
type view struct {
	segments   []*segment
	activeSize int64
	start, end cluster.Offset
	logStart   cluster.Offset
}

func (set *segmentSet) view() view {
	set.RLock()
	defer set.RUnlock()
	return view{set.segments, set.activeSize, set.start, set.end, set.logStart}
}

func (v view) active() *segment { return v.segments[len(v.segments)-1] }

// limit returns the number of valid bytes of the i-th segment.
func (v view) limit(i int) int64 {
	if i == len(v.segments)-1 {
		return v.activeSize
	}
	return v.segments[i].length()
}

// endOf returns the offset at which the i-th segment ends.
func (v view) endOf(i int) cluster.Offset {
	if i == len(v.segments)-1 {
		return v.end
	}
	return v.segments[i+1].base
}

// floor returns the index of the segment that holds an offset. For offsets below the first segment,
// it returns the first one.
func (v view) floor(offset cluster.Offset) int {
	after := sort.Search(len(v.segments), func(i int) bool { return v.segments[i].base > offset })
	return max(after-1, 0)
}

func (set *segmentSet) active() *segment {
	return set.segments[len(set.segments)-1]
}

// StartOffset returns the first offset that may be read.
func (l *Log) StartOffset() cluster.Offset { return l.published.view().logStart }

// EndOffset returns the offset of the next record to be written.
func (l *Log) EndOffset() cluster.Offset { return l.published.view().end }

// Size returns the number of bytes in the log's segments.
func (l *Log) Size() int64 { return l.SizeFrom(0) }

// HighWatermark returns the value of the last SetHighWatermark. After loading, that is the
// checkpointed one, limited to the log's range.
func (l *Log) HighWatermark() cluster.Offset {
	l.published.RLock()
	defer l.published.RUnlock()
	return l.published.highWatermark
}

// LastStableOffset returns the high watermark. If a transaction is open, or its end is not
// committed, it returns the first offset of the oldest such transaction, if that is lower.
func (l *Log) LastStableOffset() cluster.Offset {
	p := l.published
	p.RLock()
	defer p.RUnlock()
	if p.hasUnstable {
		return max(p.logStart, min(p.unstable, p.highWatermark)) // the transaction may have begun before the start
	}
	return p.highWatermark
}

// setHighWatermarkLocked is the only writer of the published high watermark.
func (set *segmentSet) setHighWatermarkLocked(offset cluster.Offset) {
	set.highWatermark = offset
	set.assertOffsetsLocked()
	if moved := &set.location.dir().HighWatermarkMoved; !moved.Load() { // a load is cheaper, and all appends come here
		moved.Store(true)
	}
}
