package transport

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/queue"
	"understudy/internal/platform/socket"
)

// peer is our stream to one other member.
type peer struct {
	t        *Transport
	id       znode.MemberID
	ctx      context.Context // ends when the member is not to be reached any longer
	cancel   context.CancelFunc
	queue    *queue.Mailbox[Frame]
	kick     chan struct{} // dial now
	fetchers chan fetcher  // to a snapshot that waits for its receiver
	streams  uint64
	mu       struct {
		sync.Mutex
		addr    string
		foundAt string // replaces addr; see search
		route
		bytes int // queued
	}
}

// route is the connection that carries our stream.
type route struct {
	conn        net.Conn // nil: there is none
	incarnation uint64   // of the process that it reaches
	borrowed    bool     // that process has dialled it
}

func (p *peer) send(body Frame) bool {
	copies := 1
	if p.t.seam != nil {
		copies = p.t.seam(p.id, body.Kind)
	}
	p.mu.Lock()
	if p.mu.conn == nil || p.mu.bytes > peerQueueBytes {
		p.mu.Unlock()
		return false
	}
	if copies == 1 && p.offerLocked(body) {
		p.mu.Unlock()
		return true
	}
	p.mu.bytes += copies * body.bytes
	p.mu.Unlock()
	for range copies {
		p.queue.Put(body)
	}
	return true
}

// offerBytesMax is enough for raft's heartbeats and their responses.
const offerBytesMax = 64

// offerLocked writes a short frame without waiting, if the stream is idle, and reports whether the frame has left or
// is queued. Waking the writer for each heartbeat would be much of an idle member's work.
func (p *peer) offerLocked(body Frame) bool {
	offerer, ok := p.mu.conn.(socket.Offerer)
	if !ok || p.mu.bytes > 0 || body.bytes > offerBytesMax {
		return false
	}
	frame, err := body.Append(nil)
	if err != nil {
		return false
	}
	if rest := frame[offerer.Offer(frame):]; len(rest) > 0 {
		p.mu.bytes = len(rest)
		p.queue.Put(Frame{encoded: rest, Kind: body.Kind, bytes: len(rest)})
	}
	return true
}

// run keeps a stream to the peer: it dials, writes until the connection breaks, and starts again.
func (p *peer) run() {
	for p.ctx.Err() == nil {
		unreached, reached := context.WithCancel(p.ctx)
		var borrowing sync.WaitGroup
		borrowing.Go(func() { p.borrow(unreached) })
		conn, answer := p.connect()
		reached()
		borrowing.Wait()
		if conn != nil {
			p.streamOnDialled(conn, answer)
		}
	}
}

// connect dials until the peer answers; nil if it is not to be reached any longer. Each attempt resolves the host's name.
func (p *peer) connect() (net.Conn, Hello) {
	wait := time.Duration(0)
	for p.ctx.Err() == nil {
		conn, answer, err := p.t.Dial(p.id, p.address(), PurposeStream)
		if err == nil {
			p.t.dropImpostors(p.id, answer.Incarnation)
			return conn, answer
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			p.t.handler.LinkChanged(LinkEvent{Peer: p.id, Change: LinkRefused})
		} else {
			p.t.refused("ensemble member not reached", p.address(), err)
		}
		if !p.search() {
			p.pause(wait)
		}
		wait = min(max(2*wait, 5*time.Millisecond), RedialMax)
	}
	return nil, Hello{}
}

func (p *peer) pause(wait time.Duration) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.kick:
	case <-p.ctx.Done():
	}
}

func (p *peer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.mu.foundAt, p.mu.addr)
}

func (p *peer) streamOnDialled(conn net.Conn, answer Hello) {
	defer context.AfterFunc(p.ctx, func() { _ = conn.Close() })()
	ended := make(chan struct{})
	p.t.wg.Go(func() {
		defer close(ended)
		defer conn.Close()
		if err := p.t.lend(conn, answer); err != nil {
			p.t.closed(conn.RemoteAddr(), err)
		}
	})
	p.stream(p.ctx, route{conn: conn, incarnation: answer.Incarnation}, answer, ended)
	_ = conn.Close()
	<-ended
}

// stream writes queued frames until the connection or ctx ends. After ctx, the connection stays open, at the end of
// a frame. If a member closed a borrowed one, two distant members would take turns at breaking each other's stream.
func (p *peer) stream(ctx context.Context, via route, other Hello, ended <-chan struct{}) {
	p.streams++
	p.dequeued(p.queue.Take()) // frames for a broken stream are dropped
	p.setRoute(via)
	p.t.dropImpostors(p.id, via.incarnation)
	p.t.handler.LinkChanged(LinkEvent{
		Peer: p.id, Change: LinkOutUp, Incarnation: via.incarnation, Stream: p.streams,
		Introduces: other.Status == HelloMembers, Entries: max(int(other.Entries), 1),
	})
	if p.write(ctx, via.conn, ended) != nil {
		_ = via.conn.Close()
	}
	p.setRoute(route{})
	p.dequeued(p.queue.Take())
	p.t.handler.LinkChanged(LinkEvent{Peer: p.id, Change: LinkOutDown})
}

// setRoute opens or closes the queue.
func (p *peer) setRoute(via route) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.route = via
}

func (p *peer) currentRoute() route {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.route
}

// disconnect ends our stream to the peer.
func (p *peer) disconnect() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.conn != nil {
		_ = p.mu.conn.Close()
	}
}

func (p *peer) dequeued(bodies []Frame) {
	n := 0
	for _, b := range bodies {
		n += b.bytes
	}
	p.mu.Lock()
	p.mu.bytes = max(0, p.mu.bytes-n)
	p.mu.Unlock()
}

func (p *peer) write(ctx context.Context, conn net.Conn, ended <-chan struct{}) error {
	var buffer []byte
	for last := false; !last; {
		select {
		case <-ended:
			return net.ErrClosed
		case <-ctx.Done():
			p.setRoute(route{})
			last = true // the queue may have the rest of a frame
		case <-p.queue.Ready():
		}
		bodies := p.queue.Take()
		for len(bodies) > 0 {
			n := 0
			buffer = buffer[:0]
			for n < len(bodies) && (n == 0 || len(buffer) < 1<<20) {
				var err error
				if buffer, err = bodies[n].Append(buffer); err != nil {
					return err
				}
				n++
			}
			_ = conn.SetWriteDeadline(time.Now().Add(p.t.stallAfter))
			_, err := conn.Write(buffer)
			p.dequeued(bodies[:n])
			bodies = bodies[n:]
			if err != nil {
				p.dequeued(bodies)
				return err
			}
		}
		if cap(buffer) > 2<<20 {
			buffer = nil
		}
	}
	return nil
}

// search looks for a member that dials this one, and does not answer at the address at which it is dialled. The
// operator may have moved it, and restarted it before the others. It reports whether the member has another address
// now. A member without a stream to this one is not searched, so that nothing delays the evidence of its death.
func (p *peer) search() bool {
	if !p.t.hasStreamFrom(p.id) {
		return false
	}
	p.mu.Lock()
	listed := p.mu.addr
	p.mu.Unlock()
	present := p.address()
	others := slices.DeleteFunc([]string{listed, p.t.members.OwnAddress(p.id)}, func(a string) bool { return a == "" || a == present })
	if len(others) == 0 {
		return false
	}
	// The present address comes first: the member may have started since the last attempt, and have two names.
	for _, address := range append([]string{present}, others...) {
		probe, _, err := p.t.dialAt(p.id, address, PurposeWho)
		if err != nil {
			continue
		}
		_ = probe.Close()
		if address == present {
			return false
		}
		p.mu.Lock()
		p.mu.foundAt = address
		p.mu.Unlock()
		if address != listed {
			p.t.logger.Warn("a member has another address than its server.N line here; using that of its own zoo.cfg",
				"member", roster.NumberOf(p.id), "listed", listed, "address", address)
		}
		return true
	}
	return false
}

func (t *Transport) hasStreamFrom(id znode.MemberID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.mu.streams, func(in *accepted) bool { return in.hello.From == id })
}

// confirm reports whether the process that sent a hello is really the member. If our stream reaches
// another process with that number, one of the two is an impostor, or the one that we reach has
// died unnoticed. The member's address decides: the process that answers there is the member. If neither has
// ever answered there, the first one stays; its connection ends within seconds of its death.
func (p *peer) confirm(incarnation uint64) bool {
	if p == nil {
		return true // it wants to join, and comes from the address that it says
	}
	via := p.currentRoute()
	if via.conn == nil || via.incarnation == incarnation {
		return true
	}
	probe, answer, err := p.t.Dial(p.id, p.address(), PurposeWho)
	if err == nil {
		_ = probe.Close()
	}
	if err == nil && answer.Incarnation != incarnation || err != nil && via.borrowed {
		return false
	}
	_ = via.conn.Close() // it leads to a dead process
	return true
}

// dropImpostors ends the streams of other processes with the number of a member that was reached.
func (t *Transport) dropImpostors(member znode.MemberID, incarnation uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, in := range t.mu.streams {
		if in.hello.From == member && in.hello.Incarnation != incarnation {
			_ = in.conn.Close()
		}
	}
}
