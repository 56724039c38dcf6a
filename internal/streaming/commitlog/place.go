package commitlog

import (
	"math"

	"understudy/internal/streaming/cluster"
)

// Place is where an offset was in the log's files when PlaceOf looked it up. A fetch that waits for
// fetch.min.bytes can then count the available bytes without reading files: the places of the log's
// end and of the last reads' ends are known, and the high watermark is usually among them (Kafka:
// LogOffsetMetadata). The zero value means unknown.
type Place struct {
	segment     *segment
	position    int64
	truncations uint64 // of the hints
}

// PlaceOf looks an offset up, if necessary in an index. If that fails or would wait, it returns the zero value.
func (r Reader) PlaceOf(offset cluster.Offset) Place {
	l := r.Log
	truncations, now := l.published.hints.generation(), l.published.view()
	if s, position, known := l.published.knownPlace(now, offset); known {
		return Place{s, position, truncations}
	}
	if !l.IsFresh(offset) {
		if !r.MayWait {
			return Place{}
		}
		turn, ok := r.takeTurn(func() bool { return l.isCached(offset, 0) })
		if !ok {
			return Place{}
		}
		defer turn.end()
	}
	at := now.floor(offset)
	position, err := now.segments[at].positionOf(offset, now.limit(at))
	if err != nil {
		return Place{}
	}
	return Place{now.segments[at], position, truncations}
}

// positionOf returns where the first batch begins that reaches an offset, or limit.
func (s *segment) positionOf(offset cluster.Offset, limit int64) (int64, error) {
	reader := segmentReader{content: s, limit: limit}
	var found located
	err := scan(s, limit, func(scanner *headerScanner) (err error) {
		found, _, err = reader.find(scanner, offset)
		return err
	})
	return found.position, err
}

// knownPlace returns a place that is known without reading a file.
func (set *segmentSet) knownPlace(now view, offset cluster.Offset) (s *segment, position int64, known bool) {
	if offset >= now.end {
		return now.segments[len(now.segments)-1], now.activeSize, true
	}
	s = now.segments[now.floor(offset)]
	position, known = set.hints.get(s, offset)
	return s, position, known
}

// BytesBetween counts the bytes from a place up to an offset. known is false if the count needs a
// file. If the place is in an earlier segment than the offset, there is as much as one read can
// return, and the count is the largest possible, as in Kafka (DelayedFetch, case F).
func (l *Log) BytesBetween(from Place, upTo cluster.Offset) (bytes int, known bool) {
	s, position, known := l.published.knownPlace(l.published.view(), upTo)
	switch {
	case !known || from.segment == nil || from.truncations != l.published.hints.generation():
		return 0, false
	case s != from.segment:
		return math.MaxInt32, true
	default:
		return int(max(position-from.position, 0)), true
	}
}
