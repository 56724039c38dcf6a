package commitlog

import (
	"sync"
	"sync/atomic"

	"understudy/internal/platform/queue"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// A read that waits for a disk occupies a thread. So reads take turns in their log directory:
//
//   - Records that were appended a moment ago are in the page cache. They need no turn, and any goroutine may read them.
//   - Other reads take a free turn. If there is none, they ask the kernel, and wait unless all their bytes are cached.
//
// A reader waits for a turn without a lock of the log, and holds none while it waits for a socket or for another turn.

// freshMs is for how long records count as cached after their append: at least half of it.
const freshMs = 100

// freshRecords has two recent appends, the later one last. The records from their offsets on are no older.
type freshRecords [2]freshMark

type freshMark struct {
	from    cluster.Offset
	untilMs int64
}

// outlasts reports whether the mark is valid for more than a time. It is not after the clock was set back.
func (m freshMark) outlasts(ms, nowMs int64) bool {
	return nowMs+ms < m.untilMs && m.untilMs <= nowMs+freshMs
}

func (f *freshRecords) appended(from cluster.Offset, nowMs int64) {
	if !f[1].outlasts(freshMs/2, nowMs) {
		f[0], f[1] = f[1], freshMark{from, nowMs + freshMs}
	}
}

// IsFresh reports whether a Reader without MayWait reads from an offset.
func (l *Log) IsFresh(from cluster.Offset) bool {
	p := l.published
	p.RLock()
	defer p.RUnlock()
	nowMs := l.location.nowMs()
	for _, mark := range p.fresh {
		if from >= mark.from && mark.outlasts(0, nowMs) {
			return true
		}
	}
	return from >= p.end
}

// Ticket represents one request in the lines for turns. The zero value is that of a client's new request.
type Ticket struct {
	OfBroker bool // it does not wait behind clients
	// Sending, if not nil, is told when a read of a slice begins and ends that may wait for the disk.
	Sending func(begins bool)

	begun atomic.Bool // it has had a turn
	left  atomic.Bool
	made  sync.Once
	gone  chan struct{} // closed by Leave; most requests never need it
}

func (t *Ticket) departure() chan struct{} {
	t.made.Do(func() { t.gone = make(chan struct{}) })
	return t.gone
}

// Leave is for a request whose answer is no longer needed. Its reads that would have to wait find no records.
func (t *Ticket) Leave() {
	if !t.left.Swap(true) {
		close(t.departure())
	}
}

// HasLeft reports whether Leave was called.
func (t *Ticket) HasLeft() bool { return t.left.Load() }

// turn is the permission to read. The zero value is that for cached bytes.
type turn struct {
	of      *queue.Turns
	sending func(begins bool)
}

func (t turn) end() {
	if t.of != nil {
		t.of.Done()
	}
	if t.sending != nil {
		t.sending(false)
	}
}

func (r Reader) turns() *queue.Turns {
	if r.Ticket == nil || r.Ticket.OfBroker {
		return &r.Log.location.dir().Turns.Brokers
	}
	return &r.Log.location.dir().Turns.Clients
}

// takeTurn returns false if the request has left, or the broker stops.
func (r Reader) takeTurn(cached func() bool) (turn, bool) {
	turns := r.turns()
	switch {
	case r.Ticket == nil:
		return nextTurn(turns, cached), true
	case turns.Try():
	case cached():
		return turn{}, true
	case !turns.Wait(r.Ticket.departure(), r.Ticket.begun.Load()):
		return turn{}, false
	}
	r.Ticket.begun.Store(true)
	return turn{of: turns}, true
}

// nextTurn is takeTurn for work that has begun. Without turns, it needs none.
func nextTurn(turns *queue.Turns, cached func() bool) turn {
	if turns == nil || turns.Try() {
		return turn{of: turns}
	}
	if cached() {
		return turn{}
	}
	turns.Wait(nil, true)
	return turn{of: turns}
}

// upkeepTurn waits for a turn for background work.
func upkeepTurn(d *logdir.Directory) turn { return nextTurn(&d.Turns.Brokers, notCached) }

func notCached() bool { return false }

// isCached reports whether the index and the batches for a read are known to be in the page cache.
func (l *Log) isCached(from cluster.Offset, maxBytes int) bool {
	now := l.published.view()
	at := now.floor(from)
	s := now.segments[at]
	s.index.RLock()
	indexBytes := int64(s.index.offsets.onDisk) * offsetEntrySize
	s.index.RUnlock()
	if !s.files.cached(&s.index.offsets.file, 0, indexBytes) {
		return false
	}
	entry, err := s.lookupOffset(from)
	return err == nil && s.files.cached(&s.log, entry.position, min(entry.position+int64(max(maxBytes, 0))+replayChunk, now.limit(at)))
}

// cached is vfs.Cached. It does not open the file, which can wait for the disk, too.
func (c *fileCache) cached(f *cachedFile, from, to int64) bool {
	file, _ := c.hold(f)
	if file == nil {
		return from >= to
	}
	defer c.release(f)
	return vfs.Cached(file, from, to)
}

// sliceFile reads the file of a slice, in turns.
type sliceFile struct{ of *Slice }

func (f sliceFile) ReadAt(p []byte, position int64) (int, error) {
	defer f.of.turnFor(position, len(p)).end()
	return f.of.file.ReadAt(p, position)
}

// turnFor waits until bytes of the slice's file may be read.
func (s *Slice) turnFor(position int64, size int) turn {
	if s.sending != nil {
		s.sending(true)
	}
	t := nextTurn(s.turns, func() bool {
		local, ok := s.file.(localFile)
		return ok && vfs.Cached(local.of.log.file, position, position+int64(size))
	})
	t.sending = s.sending
	return t
}
