package remote

import (
	"slices"
	"sort"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// object is a remote segment in use. Reader.mu guards it and its pieces.
type object struct {
	log     *commitlog.Log
	segment *catalog.Segment
	usedAt  time.Time

	opened     archive.Object // nil until the first download, and so long there is one piece
	pieces     []*piece       // by position, and by offset
	pieceBytes int
	stride     int // see strideOf
	// aheadMax is a piece for each millisecond that the opening took. From a near store, more would only crowd the processors.
	aheadMax int

	transactions *transactions
}

// objectKey has the log's latest epoch, because a truncation can change how a transaction has ended.
type objectKey struct {
	log   *commitlog.Log
	epoch cluster.LeaderEpoch
	id    catalog.SegmentID
}

type state uint8

const (
	absent state = iota
	queued
	loading
	loaded
)

// cut is where a piece begins. No batch before position has offset or a later one.
type cut struct {
	position int64
	offset   cluster.Offset
	proven   bool // a checked batch ends here, before offset; otherwise only the index, which has no checksum, says so
}

// piece is a run of whole batches.
type piece struct {
	cut
	of      *object
	atLeast int            // bytes, because its first batch is so large
	wanted  cluster.Offset // by the reader that had the object opened

	state   state
	since   time.Time // its last download began or failed
	failure error
	buffer  *buffer
	head    []byte // see keepHeadLocked
	evicted bool   // before its reader had got its end
	content

	usedAt   time.Time
	consumed bool // its last reader has got its end
	reached  bool // a reader has come, and the pieces after it were started
	ahead    int  // how many
}

// content is the result of a download.
type content struct {
	data    []byte
	next    cluster.Offset
	aborted []commitlog.AbortedTransaction
	stable  cluster.Offset // aborted is complete below it
}

// pieceBytes returns the size to aim at. A piece of a compressed or encrypted segment shares a chunk with its neighbour.
func (r *Reader) pieceBytes(chunk int) int {
	return min(max(2<<20, 2*chunk), max(r.budget()/16, bufferMin))
}

func (r *Reader) objectLocked(log *commitlog.Log, segment *catalog.Segment) *object {
	key := objectKey{log, log.LatestEpoch(), segment.ID}
	o := r.objects[key]
	if o == nil {
		o = &object{log: log, segment: segment, pieceBytes: r.pieceBytes(0)}
		o.pieces = []*piece{{of: o, cut: cut{0, cluster.Offset(segment.First), true}}}
		r.objects[key] = o
	}
	o.usedAt = r.Runner.Now()
	return o
}

func (o *object) indexOf(offset cluster.Offset) int {
	return max(sort.Search(len(o.pieces), func(i int) bool { return o.pieces[i].offset > offset })-1, 0)
}

// peekBytes of the next batch are read with a piece: its base offset, which confirms that of the last one.
const peekBytes = 8

// split cuts the only piece at entries of the offset index.
func (o *object) split(index []byte) {
	size, before := int64(o.segment.Size), cut{}
	consider := func(position int64) {
		last := o.pieces[len(o.pieces)-1]
		full := position-last.position+peekBytes > int64(o.pieceBytes)
		if o.stride > 0 {
			full = o.border(position+peekBytes) > o.border(before.position+peekBytes)
		}
		if full && before.position > last.position {
			o.pieces = append(o.pieces, &piece{of: o, cut: before})
		}
	}
	for offset, position := range commitlog.IndexedPositions(index, cluster.Offset(o.segment.First), size) {
		consider(position)
		before = cut{position: position, offset: offset}
	}
	consider(size)
}

// addCut makes a piece begin after p, and removes the cuts that contradict it.
func (o *object) addCut(p *piece, c cut) {
	o.pieces = slices.DeleteFunc(o.pieces, func(other *piece) bool {
		return other.position > p.position && (other.position < c.position || other.position > c.position && other.offset <= c.offset)
	})
	switch at := slices.Index(o.pieces, p) + 1; {
	case c.position == int64(o.segment.Size):
	case at < len(o.pieces) && o.pieces[at].position == c.position:
		o.pieces[at].cut = c
	default:
		o.pieces = slices.Insert(o.pieces, at, &piece{of: o, cut: c, ahead: p.ahead})
	}
}

// downloadSize returns how many bytes to download.
func (p *piece) downloadSize() int { return int(p.of.border(p.position+int64(p.size())) - p.position) }

// size returns how many of them to check.
func (p *piece) size() int {
	o, size := p.of, p.of.pieceBytes
	if at := slices.Index(o.pieces, p) + 1; at > 0 && at < len(o.pieces) {
		size = min(size, int(o.pieces[at].position-p.position)+peekBytes)
	}
	return min(max(size, p.atLeast, record.HeaderSize), int(int64(o.segment.Size)-p.position))
}

// extent is a run of batches in a piece's data.
type extent struct {
	position, size int
	first, next    cluster.Offset
}

// locate finds the batches for a read, and reports whether there are any, even if the first does not fit.
func (p *piece) locate(from, upTo cluster.Offset, limits Limits) (found extent, exists bool) {
	for batch := range record.All(p.data) {
		useless := batch.LastOffset() < from || (limits.OnlyRecords && batch.Count() == 0)
		switch {
		case batch.BaseOffset() >= upTo, useless && exists:
			return found, exists
		case useless:
			found.position += len(batch)
			continue
		case found.size+len(batch) > limits.MaxBytes && (exists || !limits.MinOne):
			return found, true
		case !exists:
			found.first, exists = batch.BaseOffset(), true
		}
		found.size, found.next = found.size+len(batch), batch.NextOffset()
	}
	return found, exists
}
