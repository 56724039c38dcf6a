package commitlog

import (
	"errors"
	"io/fs"
	"math"

	"understudy/internal/streaming/cluster"
)

// BoundsBefore returns where the segments begin, up to the last one that was written before a time. The largest time
// asks for all, and for the log's end. Remote records count as a part of the first segment.
func (r Reader) BoundsBefore(timestampMs int64) ([]cluster.Offset, error) {
	now := r.Log.published.view()
	bounds := []cluster.Offset{now.logStart}
	for _, s := range now.segments[1:] {
		bounds = append(bounds, max(s.base, now.logStart))
	}
	if timestampMs == math.MaxInt64 {
		return append(bounds, now.end), nil
	}
	err := r.search(func() error {
		for ; len(bounds) > 0; bounds = bounds[:len(bounds)-1] {
			written, err := now.segments[len(bounds)-1].writtenMs()
			if err != nil && !errors.Is(err, errSegmentDeleted) && !errors.Is(err, fs.ErrNotExist) { // an empty log can lack its files
				return r.Log.location.readError(err)
			}
			if written <= timestampMs {
				break
			}
		}
		return nil
	})
	return bounds, err
}
