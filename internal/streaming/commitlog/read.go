package commitlog

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"

	"github.com/twmb/franz-go/pkg/kerr"
)

// positionHints remembers where the last reads ended. The next read of the same follower or
// consumer begins there, and needs no index. A hint is exact: the first batch at or after its
// offset begins at its position, or will begin there when it is written.
type positionHints struct {
	sync.Mutex
	truncations uint64 // hints from before the last truncation are ignored
	ring        [8]positionHint
	next        uint8
}

type positionHint struct {
	offset   cluster.Offset
	segment  *segment // nil: empty
	position int64
}

func (h *positionHints) generation() uint64 {
	h.Lock()
	defer h.Unlock()
	return h.truncations
}

func (h *positionHints) get(s *segment, offset cluster.Offset) (position int64, ok bool) {
	h.Lock()
	defer h.Unlock()
	for i := range h.ring {
		if hint := &h.ring[i]; hint.segment == s && hint.offset == offset {
			return hint.position, true
		}
	}
	return 0, false
}

func (h *positionHints) put(generation uint64, hint positionHint) {
	h.Lock()
	defer h.Unlock()
	if generation != h.truncations {
		return
	}
	for i := range h.ring {
		if h.ring[i].segment == hint.segment && h.ring[i].offset == hint.offset {
			return
		}
	}
	h.ring[h.next] = hint
	h.next = (h.next + 1) % uint8(len(h.ring))
}

// clear is called after truncation and deletion of segments.
func (h *positionHints) clear() {
	h.Lock()
	defer h.Unlock()
	h.truncations++
	h.ring = [len(h.ring)]positionHint{}
}

// Read returns a slice of whole batches of one segment, which begins with the batch that holds
// from. The slice has at most maxBytes, and nothing at or above upTo. With minOne, it has the first
// batch even if that alone exceeds maxBytes, or descriptors are scarce. The slice is empty if there is
// nothing between from and upTo. If from is below the start or above the end, the error is OFFSET_OUT_OF_RANGE.
//
// If compaction has removed all batches between from and upTo, the slice has one that is not in the
// log: without records, and ending at upTo. It leads followers and loading coordinators there.
func (l *Log) Read(from cluster.Offset, maxBytes int, upTo cluster.Offset, minOne bool) (*Slice, error) {
	return l.OwnReader().Read(from, maxBytes, upTo, minOne)
}

// ErrWouldWait says that only a Reader with MayWait can answer.
var ErrWouldWait = errors.New("commitlog: the read may have to wait for the disk")

// Reader reads a log. Without MayWait it reads only fresh records (see turns.go), and neither examines a segment nor
// audits a transaction index. It and its slices return ErrWouldWait instead. With MayWait, reads of its slices can
// wait, too.
type Reader struct {
	Log     *Log
	MayWait bool
	Ticket  *Ticket // nil: the broker reads for itself
}

// OwnReader returns the Reader for the broker's own work. It may wait.
func (l *Log) OwnReader() Reader { return Reader{Log: l, MayWait: true} }

// ClientReader returns the Reader for a client whose connection waits for it.
func (l *Log) ClientReader() Reader { return Reader{Log: l, MayWait: true, Ticket: new(Ticket)} }

// retryAfterScan is examiner.retryAfterScan. Without MayWait, it runs f only once.
func (r Reader) retryAfterScan(f func() error) error {
	if r.MayWait {
		return r.Log.examiner.retryAfterScan(f)
	}
	if err := f(); !isSegmentDeleted(err) && r.Log.published.suspected(err) == nil {
		return err
	}
	return ErrWouldWait
}

// Read is Log.Read.
func (r Reader) Read(from cluster.Offset, maxBytes int, upTo cluster.Offset, minOne bool) (*Slice, error) {
	if r.Log.IsFresh(from) {
		return r.read(from, maxBytes, upTo, minOne)
	}
	if !r.MayWait {
		return nil, ErrWouldWait
	}
	turn, ok := r.takeTurn(func() bool { return r.Log.isCached(from, maxBytes) })
	if !ok {
		return emptySlice(from), nil
	}
	defer turn.end()
	slice, err := r.read(from, maxBytes, upTo, minOne)
	if err != nil {
		return nil, err
	}
	slice.turns = r.turns()
	if r.Ticket != nil {
		slice.sending = r.Ticket.Sending
	}
	return slice, nil
}

// read is Read without a turn.
func (r Reader) read(from cluster.Offset, maxBytes int, upTo cluster.Offset, minOne bool) (*Slice, error) {
	l := r.Log
	var slice *Slice
	err := r.retryAfterScan(func() (err error) {
		slice, err = l.checker.readPublished(from, maxBytes, upTo, minOne)
		return err
	})
	if err == nil {
		slice.examiner, slice.mayWait = &l.examiner, r.MayWait
		return slice, nil
	}
	if errors.Is(err, ErrWouldWait) || errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.OffsetOutOfRange) ||
		errors.Is(err, kerr.KafkaStorageError) {
		return nil, err
	}
	return nil, l.location.fail(err)
}

func (c *checker) readPublished(from cluster.Offset, maxBytes int, upTo cluster.Offset, minOne bool) (*Slice, error) {
	if err := c.location.failure(); err != nil {
		return nil, err
	}
	generation := c.published.hints.generation()
	now := c.published.view()
	if from < now.start || from > now.end {
		return nil, fmt.Errorf("commitlog: %s has offsets %d to %d, not %d: %w", c.location.tp, now.start, now.end, from, kerr.OffsetOutOfRange)
	}
	upTo = min(upTo, now.end)
	if from >= upTo {
		return emptySlice(from), nil
	}
	for i := now.floor(from); i < len(now.segments) && now.segments[i].base < upTo; i++ {
		s, limit := now.segments[i], now.limit(i)
		if err := c.checkEnd(now, i); err != nil {
			return nil, err
		}
		reader := segmentReader{checker: c, segment: s, content: s, following: now.segments[i:], limit: limit, end: now.endOf(i), generation: generation}
		if err := reader.avoidDamage(max(from, s.base)); err != nil { // from may be in a gap before s
			return nil, err
		}
		if limit == 0 {
			continue
		}
		slice, err := reader.read(from, maxBytes, upTo, minOne)
		if slice != nil || err != nil {
			return slice, err
		}
	}
	return syntheticSlice(record.Placeholder(upTo-1, c.epochs.forOffset(upTo-1)), from, maxBytes, minOne), nil
}

// segmentReader serves one read from one segment.
type segmentReader struct {
	checker    *checker
	segment    *segment       // for its hints and its integrity
	content    segmentContent // the segment's
	following  []*segment     // the log's, from this one on
	limit      int64          // valid bytes
	end        cluster.Offset // where the segment ends
	generation uint64
	damaged    []Damage
	anchor     int64 // where the walk to the first batch began
}

// avoidDamage ends the read before the first damage that it would meet. It refuses a read that
// begins in damage.
func (r *segmentReader) avoidDamage(from cluster.Offset) error {
	r.damaged = r.segment.integrity.damages()
	for _, d := range r.damaged {
		if d.First <= from && from < d.Next {
			return r.checker.location.damageError(d)
		}
	}
	for _, d := range r.damaged {
		if d.First > from {
			r.limit, r.end = min(r.limit, d.From), min(r.end, d.First)
			break
		}
	}
	return nil
}

// extent is a run of whole batches.
type extent struct {
	start, end  int64
	first, next cluster.Offset
}

// read returns nil if the segment has nothing between from and upTo.
func (r *segmentReader) read(from cluster.Offset, maxBytes int, upTo cluster.Offset, minOne bool) (*Slice, error) {
	file, err := r.content.open()
	if err != nil {
		return nil, err
	}
	if !minOne && r.segment.files.tooManyHeld(&r.segment.log) { // the response has other slices, and frees them sooner
		file.release()
		return emptySlice(from), nil
	}
	buffer := scanBuffers.Get().(*[]byte)
	defer scanBuffers.Put(buffer)
	scanner := &headerScanner{file: file, path: file.path, limit: r.limit, chunk: *buffer, damaged: r.damaged}
	found, ok, err := r.locate(scanner, from, int64(max(maxBytes, 0)), upTo, minOne)
	if err == nil && ok {
		err = r.verify(scanner, found.end)
	}
	if err != nil || !ok || found.start == found.end {
		file.release()
		if err != nil || !ok || found.next == upTo {
			return nil, err
		}
		return emptySlice(from), nil // the first batch does not fit
	}
	r.checker.published.hints.put(r.generation, positionHint{found.next, r.segment, found.end})
	return &Slice{
		first: found.first, next: found.next,
		position: found.start, size: int(found.end - found.start),
		file: file, segments: r.following,
	}, nil
}

// verify checks the batches to be served, and the one after them, because its offset says where to
// continue reading.
func (r *segmentReader) verify(scanner *headerScanner, to int64) error {
	if r.segment.integrity.whole.Load() {
		return nil
	}
	if to < r.limit {
		_, size, err := scanner.at(to)
		if err != nil {
			return err
		}
		to += size
	}
	return r.checker.verify(r.segment, r.anchor, to, r.end)
}

func (r *segmentReader) locate(scanner *headerScanner, from cluster.Offset, maxBytes int64, upTo cluster.Offset, minOne bool) (found extent, ok bool, err error) {
	start, first, ok, err := r.begin(scanner, from)
	if err != nil || !ok {
		return extent{}, ok, err
	}
	if first >= upTo {
		return extent{start: start, end: start, next: upTo}, true, nil
	}
	bound, next := r.limit, r.end
	if upTo < r.end {
		if bound, err = r.position(scanner, upTo); err != nil {
			return extent{}, false, err
		}
		next = upTo
	}
	if bound-start > maxBytes {
		if bound, next, err = r.cut(scanner, start, maxBytes, minOne, bound); err != nil {
			return extent{}, false, err
		}
	}
	return extent{start: start, end: bound, first: first, next: next}, true, nil
}

// begin finds the batch that holds from, or the first one after it. ok is false if the segment has
// none.
func (r *segmentReader) begin(scanner *headerScanner, from cluster.Offset) (position int64, first cluster.Offset, ok bool, err error) {
	if position, ok := r.checker.published.hints.get(r.segment, from); ok {
		if r.anchor = position; position < r.limit {
			return position, from, true, nil
		}
		return 0, 0, false, nil
	}
	entry, err := r.content.lookupOffset(from)
	if err != nil {
		return 0, 0, false, err
	}
	r.anchor = min(entry.position, r.limit)
	passed := false
	batch, ok, err := scanner.find(r.anchor, func(header record.Batch) bool {
		passed = passed || header.BaseOffset() <= from
		return header.LastOffset() >= from
	})
	if err == nil && !passed && r.anchor > 0 { // the index may also point past the end
		err = suspect(r.segment, "its index points to byte %d for offset %d", r.anchor, from)
	}
	// The walk has skipped the damages before the batch that it found.
	for _, d := range r.damaged {
		if d.To <= batch.position {
			r.anchor = max(r.anchor, d.To)
		}
	}
	return batch.position, batch.base, ok, err
}

func (r *segmentReader) find(scanner *headerScanner, offset cluster.Offset) (located, bool, error) {
	entry, err := r.content.lookupOffset(offset)
	if err != nil {
		return located{}, false, err
	}
	return scanner.find(min(entry.position, r.limit), func(header record.Batch) bool { return header.LastOffset() >= offset })
}

// position returns where the batch that holds an offset begins. All bytes before it are of lower
// offsets.
func (r *segmentReader) position(scanner *headerScanner, offset cluster.Offset) (int64, error) {
	if position, ok := r.checker.published.hints.get(r.segment, offset); ok {
		return min(position, r.limit), nil
	}
	batch, _, err := r.find(scanner, offset)
	return batch.position, err
}

// cut ends a run that is longer than maxBytes after the last batch that fits or, for minOne, after
// the first one.
func (r *segmentReader) cut(scanner *headerScanner, start, maxBytes int64, minOne bool, bound int64) (end int64, next cluster.Offset, err error) {
	position := start
	if entry, err := r.content.lookupPosition(start + maxBytes); err != nil {
		return 0, 0, err
	} else if entry.position > start {
		position = entry.position
	}
	for {
		header, size, err := scanner.at(position)
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = scanner.corrupt(position, io.ErrUnexpectedEOF)
			}
			return 0, 0, err
		}
		fits := position+size <= start+maxBytes && position+size <= bound
		if !fits && !(position == start && minOne) {
			return position, header.BaseOffset(), nil
		}
		position += size
		if !fits {
			return position, header.NextOffset(), nil
		}
	}
}
