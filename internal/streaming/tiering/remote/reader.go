// Package remote reads the records that are only in tiered storage, for consumers and searches.
//
// A segment's offset index cuts it into pieces of whole batches. A piece is downloaded and checked once, and all readers share
// it. A fetch never waits here: it gets what is in memory, and is woken when more has arrived. A reader that has to wait gets
// more pieces downloaded ahead of it. One budget bounds the memory of all pieces, also while responses are being sent.
package remote

import (
	"sync"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// Config has what a Reader uses.
type Config struct {
	Archive archive.Archive
	// Find returns the span of a log that begins at an offset. It does not wait.
	Find   func(*commitlog.Log, cluster.Offset) (catalog.Span, error)
	Runner background.Runner
	Memory int64 // in bytes
	// OnDownload is called without locks after each attempt.
	OnDownload func(log *commitlog.Log, bytes int, err error)
}

// Reader has the pieces in use. Its methods may be called concurrently.
type Reader struct {
	Config
	starved queue.Signal // pieces have begun to wait for memory

	mu           sync.Mutex // never held during I/O; Find may be called under it
	objects      map[objectKey]*object
	waiting      queue.FIFO[*piece] // readers need them
	resident     []*piece           // these have a buffer
	used         int                // bytes of those buffers
	loads        int
	heads        []*piece // these have one, oldest first
	headBytes    int
	patientUntil time.Time     // see patientGrace
	changed      chan struct{} // closed and replaced after each download
}

// New returns a reader that works until the runner stops.
func New(config Config) *Reader {
	r := &Reader{Config: config, starved: queue.NewSignal(), objects: map[objectKey]*object{}, changed: make(chan struct{})}
	config.Runner.Go(r.tidy)
	return r
}

const (
	retryPause = 500 * time.Millisecond // after a failed download
	soonWithin = 250 * time.Millisecond // a download that has run for longer holds back no other partition of a fetch
	aheadMax   = 31                     // pieces of one reader
)

// Prepare has the records at the beginning of a span downloaded. soon says that this has just begun.
func (r *Reader) Prepare(log *commitlog.Log, span catalog.Span) (ready, soon bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.needLocked(log, span)
	return p.state == loaded, p.state == loading && p.failure == nil && r.Runner.Now().Sub(p.since) < soonWithin
}

// needLocked returns the piece at the beginning of a span, and has it downloaded.
func (r *Reader) needLocked(log *commitlog.Log, span catalog.Span) *piece {
	o := r.objectLocked(log, span.Segment)
	p := o.pieces[o.indexOf(span.From)]
	p.usedAt, p.consumed = o.usedAt, false
	if p.state == absent && (p.failure == nil || o.usedAt.Sub(p.since) >= retryPause) {
		if p.wanted = span.From; p.evicted {
			r.patientUntil = o.usedAt.Add(patientFor)
		}
		r.enqueueLocked(p)
	}
	if !p.reached && o.opened != nil {
		if p.reached = true; p.state != loaded {
			p.ahead = min(4*p.ahead+1, o.aheadMax)
		}
		r.readAheadLocked(p)
	}
	return p
}

// readAheadLocked starts the pieces after one that a reader has reached, with memory that no reader waits for.
func (r *Reader) readAheadLocked(from *piece) {
	o, at, room := from.of, from.of.indexOf(from.offset), r.budget()/2-r.unconsumedLocked()
	start := func(p *piece) bool {
		if p.state != absent || p.failure != nil {
			return true
		}
		room -= p.bufferSize()
		return room >= 0 && r.waiting.Len() == 0 && r.startLocked(p, false)
	}
	if len(o.pieces)-at <= 3*from.ahead { // a segment's first piece takes three calls, so it needs three times the lead
		if next, _ := r.followingLocked(o); next != nil && next.opened == nil {
			start(next.pieces[0])
		}
	}
	for left := from.ahead; left > 0; {
		if at++; at == len(o.pieces) {
			if o, at = r.followingLocked(o); o == nil {
				return
			}
		}
		p := o.pieces[at]
		p.ahead, p.reached, p.consumed, p.usedAt = from.ahead, false, false, from.usedAt
		if left--; o.opened == nil { // the segment is not split yet, so count all its pieces
			left -= int(o.segment.Size) / r.pieceBytes(0)
		}
		if !start(p) {
			return
		}
	}
}

// followingLocked returns the object and the piece at which a reader continues after an object, or nil.
func (r *Reader) followingLocked(o *object) (next *object, at int) {
	span, err := r.Find(o.log, o.segment.Next())
	if err != nil || span.From >= o.log.LocalStartOffset() {
		return nil, 0
	}
	next = r.objectLocked(o.log, span.Segment)
	return next, next.indexOf(span.From)
}

// Limits are those of commitlog.Reader.Read.
type Limits struct {
	UpTo        cluster.Offset
	MaxBytes    int
	MinOne      bool
	OnlyRecords bool // as commitlog.Reader.ReadRecords
	Committed   bool // the slice must know its aborted transactions
}

// Read returns batches from the beginning of a span. The slice is empty while they are not in memory. The error is that of
// the last download, until another has succeeded.
func (r *Reader) Read(log *commitlog.Log, span catalog.Span, limits Limits) (*commitlog.Slice, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.needLocked(log, span)
	if p.state != loaded {
		return new(commitlog.Slice), p.failure
	}
	upTo := min(limits.UpTo, span.Next, p.next)
	if limits.Committed {
		if upTo = min(upTo, p.stable); upTo <= span.From { // this replica lacked markers when the piece came
			r.releaseLocked(p)
			return new(commitlog.Slice), nil
		}
	}
	found, exists := p.locate(span.From, upTo, limits)
	if !exists {
		p.consumed = true
		return log.BridgeSlice(span.From, upTo, limits.MaxBytes, limits.MinOne), nil
	}
	if found.size == 0 {
		return new(commitlog.Slice), nil
	}
	var aborted []commitlog.AbortedTransaction
	if limits.Committed {
		aborted = overlapping(p.aborted, found.first, found.next)
	}
	p.consumed = found.position+found.size == len(p.data) || found.next >= min(span.Next, log.LocalStartOffset())
	return commitlog.LentSlice(r.lendLocked(p, found.position, found.size), found.size, found.first, found.next, aborted), nil
}
