package commitlog

import (
	"fmt"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// NoRoomError refuses a repair whose copy would fill the disk.
type NoRoomError struct {
	Needs int64 // bytes; an estimate
}

func (e *NoRoomError) Error() string {
	return fmt.Sprintf("the copy needs about %d bytes, which the disk cannot spare", e.Needs)
}

// Room returns how many bytes a repair may copy now.
func (r Repairer) Room() int64 { return r.log.location.dir().SpareRoom(r.Modest) }

// checkRoom returns a NoRoomError if another replica's copy of segments does not fit. The size of lost records is not
// known here, so it reads the copy once without writing it, unless the room is ample.
func (r Repairer) checkRoom(old []ClosedSegment, read Copy) error {
	room, end := r.Room(), old[len(old)-1].Next
	if 2*r.guessSize(old) < float64(room) {
		return nil
	}
	size := int64(0)
	for next := max(r.log.LocalStartOffset(), old[0].Base); next < end; {
		data, _, err := read(next, end)
		if _, whole := WholeBatches(data); err != nil || whole == 0 {
			return err
		}
		for batch, err := range record.All(data) {
			if err != nil || batch.BaseOffset() >= end {
				return err
			}
			if size, next = size+int64(len(batch)), batch.NextOffset(); size > room {
				return r.noRoom(size, old, next)
			}
		}
	}
	return nil
}

// guessSize assumes that the damaged records are as large as the log's others.
func (r Repairer) guessSize(old []ClosedSegment) (size float64) {
	l, damaged := r.log, cluster.Offset(0)
	for _, d := range l.Damages() {
		damaged += d.Next - d.First
	}
	for _, s := range old {
		size += float64(s.Size)
	}
	return size + float64(damaged)*float64(l.Size())/float64(max(l.EndOffset()-l.LocalStartOffset()-damaged, 1))
}

// noRoom extrapolates the size of a copy from that of its batches below next.
func (r Repairer) noRoom(size int64, old []ClosedSegment, next cluster.Offset) error {
	from, end := max(r.log.LocalStartOffset(), old[0].Base), old[len(old)-1].Next
	return &NoRoomError{Needs: max(size, int64(float64(size)*float64(end-from)/float64(max(next-from, 1))))}
}
