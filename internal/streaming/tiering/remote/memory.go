package remote

import (
	"cmp"
	"context"
	"maps"
	"math/bits"
	"net"
	"slices"
	"sync"
	"time"

	"understudy/internal/streaming/background"
)

const (
	loadsMax  = 32
	bufferMin = 64 << 10
	sendStep  = 256 << 10 // a client that has not taken so much is idle

	// While other readers wait for memory, a piece stays for graceTime if its reader does not come, also if a slow response
	// has to download it again. After idleTime it goes even during a write: that client has stopped reading.
	graceTime = time.Second
	idleTime  = 30 * time.Second

	// A reader that returns for a piece of whole chunks after its eviction was slow, and not gone. For a while, the others then
	// wait longer for their turn. Otherwise each fetch would download its piece again.
	patientGrace = 10 * time.Second
	patientFor   = 5 * time.Minute
)

// budget returns the bytes for buffers. The garbage collector lets the heap grow to twice what is in use.
func (r *Reader) budget() int { return int(r.Memory / 2) }

// buffer is the memory of one download. Its bytes are nil once another may use them.
type buffer struct {
	bytes   *[]byte
	leases  int
	sending []net.Conn // their writes are using the bytes
}

// pools has the free buffers, by the logarithm of their size, and by its next three bits.
var pools [33][8]sync.Pool

func poolOf(size int) *sync.Pool {
	length := bits.Len(uint(size))
	return &pools[length][size>>(length-4)&7]
}

// bufferSize rounds up to a power of two. A chunk and a head are just above one, so their steps are finer.
func (p *piece) bufferSize() int {
	size := max(p.downloadSize(), bufferMin)
	step := 1 << bits.Len(uint(size-1))
	if p.of.stride > 0 {
		step /= 16
	}
	return (size + step - 1) / step * step
}

// startLocked starts a download if there is room. needed says that a reader waits for it.
func (r *Reader) startLocked(p *piece, needed bool) bool {
	size := p.bufferSize()
	if r.loads >= loadsMax {
		return false
	}
	for r.used > 0 && r.used+size > r.budget() {
		victim := r.victimLocked(needed)
		if victim == nil {
			return false
		}
		victim.evicted = !victim.consumed && victim.of.stride > 0
		r.releaseLocked(victim)
	}
	bytes, pooled := poolOf(size).Get().(*[]byte)
	if !pooled {
		bytes = new(make([]byte, size))
	}
	p.state, p.since, p.buffer, p.evicted = loading, r.Runner.Now(), &buffer{bytes: bytes}, false
	r.resident, r.used, r.loads = append(r.resident, p), r.used+size, r.loads+1
	d := &download{Reader: r, piece: p, cut: p.cut, opened: p.of.opened, into: (*bytes)[:p.downloadSize()], own: p.size()}
	r.Runner.Go(d.run)
	return true
}

func (r *Reader) enqueueLocked(p *piece) {
	p.state = queued
	r.waiting.Push(p)
	r.startWaitingLocked()
}

func (r *Reader) startWaitingLocked() {
	for r.waiting.Len() > 0 && r.startLocked(*r.waiting.At(0), true) {
		r.waiting.Pop()
	}
	if r.waiting.Len() > 0 {
		r.starved.Wake()
	}
}

// passTurnLocked follows the end of a download.
func (r *Reader) passTurnLocked() {
	r.startWaitingLocked()
	close(r.changed)
	r.changed = make(chan struct{})
}

// victimLocked returns the piece whose memory is missed least, or nil.
func (r *Reader) victimLocked(needed bool) (victim *piece) {
	now := r.Runner.Now()
	for _, p := range r.resident {
		switch idle, free := now.Sub(p.usedAt), p.buffer.leases == 0; {
		case p.state != loaded:
		case free && p.consumed:
			return p
		case !needed || idle <= graceTime || len(p.buffer.sending) > 0 && idle <= idleTime:
		case free && p.of.stride > 0 && idle <= patientGrace && now.Before(r.patientUntil):
		case victim == nil || cmp.Or(p.buffer.leases-victim.buffer.leases, p.usedAt.Compare(victim.usedAt)) < 0:
			victim = p
		}
	}
	return victim
}

func (r *Reader) unconsumedLocked() (bytes int) {
	for _, p := range r.resident {
		if !p.consumed {
			bytes += len(*p.buffer.bytes)
		}
	}
	return bytes
}

func (r *Reader) releaseLocked(p *piece) {
	size := len(*p.buffer.bytes)
	for _, conn := range p.buffer.sending { // only this ends a write; the garbage collector then takes the bytes
		r.Runner.Go(func(context.Context) { conn.Close() })
	}
	if len(p.buffer.sending) == 0 {
		poolOf(size).Put(p.buffer.bytes)
	}
	r.resident, r.used = slices.DeleteFunc(r.resident, func(other *piece) bool { return other == p }), r.used-size
	p.buffer.bytes = nil
	p.state, p.buffer, p.content, p.reached = absent, nil, content{}, false
}

// Used returns the bytes of all pieces in memory, and how many pieces wait for their turn.
func (r *Reader) Used() (bytes, waiting int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used, r.waiting.Len()
}

// tidy forgets what is idle, and gives the memory of absent readers to those that wait.
func (r *Reader) tidy(ctx context.Context) {
	for r.Runner.Wait(ctx, r.Runner.Now().Add(idleTime), r.starved.Ready()) && background.Sleep(ctx, r.Runner, graceTime/10) {
		r.mu.Lock()
		stale := r.Runner.Now().Add(-idleTime)
		for _, p := range slices.Clone(r.resident) {
			if p.state == loaded && p.buffer.leases == 0 && p.usedAt.Before(stale) {
				r.releaseLocked(p)
			}
		}
		for len(r.heads) > 0 && r.heads[0].of.usedAt.Before(stale) {
			r.dropHeadLocked(r.heads[0])
		}
		maps.DeleteFunc(r.objects, func(_ objectKey, o *object) bool { return o.usedAt.Before(stale) })
		r.startWaitingLocked()
		r.mu.Unlock()
	}
}
