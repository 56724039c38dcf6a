package ensemble

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/gate"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/queue"
)

const (
	dialTimeout  = time.Second
	helloTimeout = time.Second
	redialMax    = 250 * time.Millisecond
	// peerQueueBytes may be queued for one peer, and one more frame of any size. Beyond it, raft's
	// messages are dropped (raft resends).
	peerQueueBytes = 32 << 20
	// acceptedMax is the number of inbound connections at the same time. More displace those that
	// have sent no valid hello.
	acceptedMax     = 64
	refusalLogEvery = 10 * time.Second
)

// transport sends and receives frames between members. It reports received frames, and the begin
// and end of streams, to the handler, on the goroutines of the streams.
type transport struct {
	*greeter
	logger     *slog.Logger
	listener   net.Listener // under mu
	gate       *gate.Gate
	handler    transportHandler
	peers      atomic.Pointer[map[znode.MemberID]*peer] // changed by reach
	stallAfter time.Duration                            // a write that takes longer ends the stream
	seam       seam
	encryption *encryption
	login      *login
	starts     func() []byte // the frame that begins each stream

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	mu     struct {
		sync.Mutex
		streams     map[net.Conn]hello        // of other members to this one
		hosts       map[znode.MemberID]string // from which they came last
		started     bool
		lastRefusal map[string]time.Time
	}
}

// seam lets a test drop (0) or duplicate (2) outgoing frames; nil sends each once.
type seam func(to znode.MemberID, t frameType) (copies int)

// transportHandler receives what the transport reports: the member.
type transportHandler interface {
	// frame handles an incoming frame. An error closes the stream. While frame waits, the stream is
	// not read, which slows the sender down.
	frame(from znode.MemberID, t frameType, payload []byte) error
	// snapshot handles an incoming snapshot: body is the file that follows the frame.
	snapshot(from znode.MemberID, payload []byte, body io.Reader) error
	// linkChanged handles the begin or end of a stream, or a refused connection.
	linkChanged(e linkEvent)
}

type linkChange uint8

const (
	linkOutUp   linkChange = iota + 1 // our stream to the peer begins
	linkOutDown                       // it ends
	linkInUp                          // a stream of the peer to us begins
	linkInDown
	linkRefused // the peer's address refuses connections
)

type linkEvent struct {
	peer        znode.MemberID
	change      linkChange
	incarnation uint64 // of the peer, with linkOutUp and linkInUp
	stream      uint64 // number of our stream, with linkOutUp
	introduces  bool   // the peer knows introductions, with linkOutUp
	entries     int    // the highest version of entries that the peer can apply, with linkOutUp
}

func newTransport(g *greeter, logger *slog.Logger, h transportHandler) *transport {
	t := &transport{greeter: g, logger: logger, handler: h, stallAfter: 5 * time.Second}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.mu.streams = make(map[net.Conn]hello)
	t.gate = gate.New(gate.Config{
		CannotAccept: "cannot accept an ensemble member; retrying", Total: acceptedMax, Displace: true, Essential: true, Logger: logger,
		HandshakeFailed: t.closed,
	})
	t.mu.lastRefusal = make(map[string]time.Time)
	t.mu.hosts = make(map[znode.MemberID]string)
	t.peers.Store(&map[znode.MemberID]*peer{})
	return t
}

// reach keeps a stream to each of these members, and to no others.
func (t *transport) reach(addresses map[znode.MemberID]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		return
	}
	before, peers := *t.peers.Load(), make(map[znode.MemberID]*peer)
	for id, address := range addresses {
		if !reachable(address) && t.mu.hosts[id] != "" { // it listens on all its interfaces
			_, port, _ := net.SplitHostPort(address)
			address = net.JoinHostPort(t.mu.hosts[id], port)
		}
		p := before[id]
		if p == nil {
			p = &peer{t: t, id: id, queue: queue.NewMailbox[frameBody](), kick: make(chan struct{}, 1)}
			p.ctx, p.cancel = context.WithCancel(t.ctx)
			if t.mu.started {
				t.wg.Go(p.run)
			}
		}
		p.mu.Lock()
		if p.mu.addr != address {
			p.mu.addr, p.mu.foundAt = address, ""
		}
		p.mu.Unlock()
		peers[id] = p
	}
	for id, p := range before {
		if peers[id] == nil {
			p.cancel()
			p.disconnect()
		}
	}
	t.peers.Store(&peers)
}

// peer is the member with a number, nil if there is none.
func (t *transport) peer(id znode.MemberID) *peer { return (*t.peers.Load())[id] }

func (t *transport) start(listener net.Listener) {
	for _, l := range eachListener(listener) {
		t.serveAt(l)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.listener, t.mu.started = listener, true
	for _, p := range *t.peers.Load() {
		t.wg.Go(p.run)
	}
}

func (t *transport) serveAt(listener net.Listener) {
	t.wg.Go(func() { t.gate.Serve(listener, t.encryption.accepting(), t.accept) })
}

// stop closes all connections and waits for the goroutines.
func (t *transport) stop() {
	t.mu.Lock()
	t.cancel() // reach starts no goroutine any longer
	t.mu.Unlock()
	t.gate.Close()
	t.wg.Wait()
}

// send queues a frame for a peer; false if there is no stream or no room.
func (t *transport) send(to znode.MemberID, body frameBody) bool {
	p := t.peer(to)
	return p != nil && p.send(body)
}

// frameBody is a frame to be sent: an encoded one, or a raft message, which the peer's goroutine
// encodes.
type frameBody struct {
	message *pb.Message
	encoded []byte
	kind    frameType
	bytes   int
}

func raftFrame(m *pb.Message) frameBody {
	bytes := 64
	for _, e := range m.GetEntries() {
		bytes += len(e.GetData()) + 32
	}
	return frameBody{message: m, kind: frameRaft, bytes: bytes}
}

func encodedFrame(t frameType, encoded []byte) frameBody {
	return frameBody{encoded: encoded, kind: t, bytes: len(encoded)}
}

func (b frameBody) append(dst []byte) ([]byte, error) {
	if b.message == nil {
		return append(dst, b.encoded...), nil
	}
	start := len(dst)
	dst, err := proto.MarshalOptions{}.MarshalAppend(beginFrame(dst, frameRaft), b.message)
	if err != nil {
		return dst, err
	}
	return endFrame(dst, start), nil
}

// peer is our stream to one other member.
type peer struct {
	t       *transport
	id      znode.MemberID
	ctx     context.Context // ends when the member is not to be reached any longer
	cancel  context.CancelFunc
	queue   *queue.Mailbox[frameBody]
	kick    chan struct{} // dial now
	streams uint64
	mu      struct {
		sync.Mutex
		addr        string
		foundAt     string   // replaces addr; see search
		conn        net.Conn // nil: there is none
		incarnation uint64   // of the process that it reaches
		bytes       int      // queued
	}
}

func (p *peer) send(body frameBody) bool {
	copies := 1
	if p.t.seam != nil {
		copies = p.t.seam(p.id, body.kind)
	}
	p.mu.Lock()
	if p.mu.conn == nil || p.mu.bytes > peerQueueBytes {
		p.mu.Unlock()
		return false
	}
	p.mu.bytes += copies * body.bytes
	p.mu.Unlock()
	for range copies {
		p.queue.Put(body)
	}
	return true
}

// run keeps a stream to the peer: it connects, writes until the connection breaks, and starts
// again. Each attempt resolves the host's name.
func (p *peer) run() {
	wait := time.Duration(0)
	for p.ctx.Err() == nil {
		conn, answer, err := p.connect()
		if err == nil {
			p.stream(conn, answer)
			wait = 0
			continue
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			p.t.handler.linkChanged(linkEvent{peer: p.id, change: linkRefused})
		} else {
			p.t.refused("ensemble member not reached", p.address(), err)
		}
		if !p.search() {
			p.pause(wait)
		}
		wait = min(max(2*wait, 5*time.Millisecond), redialMax)
	}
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

func (p *peer) connect() (net.Conn, hello, error) {
	return p.t.dial(p.id, p.address(), purposeStream)
}

func (p *peer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.mu.foundAt, p.mu.addr)
}

// dialAt opens a connection to one address of a member and exchanges hellos.
func (t *transport) dialAt(to znode.MemberID, addr string, why purpose) (net.Conn, hello, error) {
	conn, err := t.encryption.dial(t.ctx, addr)
	if err != nil {
		return nil, hello{}, err
	}
	release := context.AfterFunc(t.ctx, func() { _ = conn.Close() })
	answer, err := t.greet(conn, to, addr, why)
	release()
	if err != nil {
		_ = conn.Close()
		return nil, hello{}, err
	}
	return conn, answer, nil
}

func (t *transport) greet(conn net.Conn, to znode.MemberID, addr string, why purpose) (hello, error) {
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	if err := t.login.prove(conn, hostOf(addr)); err != nil {
		return hello{}, err
	}
	if _, err := conn.Write(t.hello(to, why, helloMembers).append(nil)); err != nil {
		return hello{}, err
	}
	answer, err := readHello(conn)
	switch {
	case err != nil:
		return hello{}, err
	case answer.status != helloWelcome && answer.status < helloStarts:
		return hello{}, errors.New(answer.status.String())
	case t.strange(answer.incarnation):
		return hello{}, errCopiedDirectory
	case answer.from != to:
		return hello{}, fmt.Errorf("member %d answers at the address of member %d", answer.from, to)
	}
	if why == purposeStream && answer.status >= helloStarts {
		if _, err := conn.Write(t.starts()); err != nil {
			return hello{}, err
		}
	}
	return answer, conn.SetDeadline(time.Time{})
}

// stream writes queued frames until the connection breaks.
func (p *peer) stream(conn net.Conn, answer hello) {
	stop := context.AfterFunc(p.ctx, func() { _ = conn.Close() })
	defer stop()
	p.streams++
	p.setConn(conn, answer.incarnation)
	p.t.dropImpostors(p.id, answer.incarnation)
	p.t.handler.linkChanged(linkEvent{
		peer: p.id, change: linkOutUp, incarnation: answer.incarnation, stream: p.streams,
		introduces: answer.status == helloMembers, entries: max(int(answer.entries), 1),
	})
	closed := make(chan struct{})
	p.t.wg.Go(func() {
		// The peer never writes on this stream, so a read returns only when the connection ends.
		defer close(closed)
		var one [1]byte
		_, _ = conn.Read(one[:])
		_ = conn.Close()
	})
	p.write(conn, closed)
	p.setConn(nil, 0)
	_ = conn.Close()
	<-closed
	p.t.handler.linkChanged(linkEvent{peer: p.id, change: linkOutDown})
}

// setConn opens or closes the queue. Frames for a broken stream are dropped.
func (p *peer) setConn(conn net.Conn, incarnation uint64) {
	p.mu.Lock()
	p.mu.conn, p.mu.incarnation = conn, incarnation
	p.mu.Unlock()
	p.dequeued(p.queue.Take())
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

func (p *peer) dequeued(bodies []frameBody) {
	n := 0
	for _, b := range bodies {
		n += b.bytes
	}
	p.mu.Lock()
	p.mu.bytes = max(0, p.mu.bytes-n)
	p.mu.Unlock()
}

func (p *peer) write(conn net.Conn, closed <-chan struct{}) {
	var buffer []byte
	for {
		select {
		case <-closed:
			return
		case <-p.queue.Ready():
		}
		bodies := p.queue.Take()
		for len(bodies) > 0 {
			n := 0
			buffer = buffer[:0]
			for n < len(bodies) && (n == 0 || len(buffer) < 1<<20) {
				var err error
				if buffer, err = bodies[n].append(buffer); err != nil {
					return
				}
				n++
			}
			_ = conn.SetWriteDeadline(time.Now().Add(p.t.stallAfter))
			_, err := conn.Write(buffer)
			p.dequeued(bodies[:n])
			bodies = bodies[n:]
			if err != nil {
				p.dequeued(bodies)
				return
			}
		}
		if cap(buffer) > 2<<20 {
			buffer = nil
		}
	}
}

// accept serves a connection on a goroutine of its own.
func (t *transport) accept(conn net.Conn, leave func()) {
	t.wg.Go(func() {
		defer leave()
		defer conn.Close()
		defer context.AfterFunc(t.ctx, func() { _ = conn.Close() })()
		if err := t.serve(conn); err != nil && t.ctx.Err() == nil {
			t.closed(conn.RemoteAddr(), err)
		}
	})
}

func (t *transport) closed(from net.Addr, err error) {
	host, _, _ := net.SplitHostPort(from.String())
	t.refused("ensemble connection closed", host, err)
}

// refused logs a refusal, at most once per address and refusalLogEvery.
func (t *transport) refused(what, addr string, err error) {
	t.mu.Lock()
	now := time.Now()
	recent := now.Sub(t.mu.lastRefusal[addr]) < refusalLogEvery
	if !recent {
		if len(t.mu.lastRefusal) > 1000 {
			clear(t.mu.lastRefusal)
		}
		t.mu.lastRefusal[addr] = now
	}
	t.mu.Unlock()
	if !recent && t.ctx.Err() == nil {
		t.logger.Warn(what, "address", addr, "error", err)
	}
}

// serve handles an accepted connection until it ends. It returns nil if the other member ended it.
func (t *transport) serve(conn net.Conn) error {
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	h, err := t.login.admit(conn, t.members.isHost)
	if err != nil {
		return err
	}
	status := t.check(h)
	if status == helloWelcome && !t.encryption.permits(conn, t.members.vouchedAddresses(h.from)...) {
		status = helloOtherHost
	}
	if status == helloWelcome && h.purpose != purposeWho && !t.peer(h.from).confirm(h.incarnation) {
		status = helloImpostor
	}
	answer := status
	if status == helloWelcome && h.status >= helloStarts {
		answer = min(h.status, helloMembers)
	}
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	reply := t.hello(h.from, h.purpose, answer)
	reply.entries = znode.BatchVersion
	if _, err := conn.Write(reply.append(nil)); err != nil {
		return err
	}
	if status != helloWelcome {
		return fmt.Errorf("hello of member %d refused: %s", h.from, status)
	}
	_ = conn.SetDeadline(time.Time{})
	t.gate.Settle(conn)
	switch h.purpose {
	case purposeWho:
		return nil
	case purposeSnapshot:
		return t.serveSnapshot(conn, h.from)
	}
	t.mu.Lock()
	t.mu.streams[conn] = h
	t.mu.hosts[h.from], _, _ = net.SplitHostPort(conn.RemoteAddr().String())
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		delete(t.mu.streams, conn)
		t.mu.Unlock()
	}()
	return t.serveStream(conn, h)
}

func (t *transport) serveStream(conn net.Conn, h hello) error {
	if p := t.peer(h.from); p != nil {
		select {
		case p.kick <- struct{}{}: // the member is up: connect without waiting
		default:
		}
	}
	t.handler.linkChanged(linkEvent{peer: h.from, change: linkInUp, incarnation: h.incarnation})
	defer t.handler.linkChanged(linkEvent{peer: h.from, change: linkInDown})
	in := bufio.NewReaderSize(conn, 64<<10)
	for {
		kind, payload, err := readFrame(in)
		if err != nil {
			if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrUnexpectedEOF) {
				return nil
			}
			return err
		}
		if err := t.handler.frame(h.from, kind, payload); err != nil {
			return fmt.Errorf("frame of type %d from member %d: %w", kind, h.from, err)
		}
	}
}

// serveSnapshot receives one snapshot. The time limit is for each read, not for the whole.
func (t *transport) serveSnapshot(conn net.Conn, from znode.MemberID) error {
	body := &progressReader{conn: conn, patience: t.stallAfter}
	kind, payload, err := readFrame(body)
	if err != nil {
		return err
	}
	if kind != frameSnapshot {
		return fmt.Errorf("frame of type %d on a snapshot stream", kind)
	}
	if err := t.handler.snapshot(from, payload, body); err != nil {
		return err
	}
	_ = conn.SetWriteDeadline(time.Now().Add(t.stallAfter))
	_, err = conn.Write([]byte{1})
	return err
}

// progressReader reads with a deadline that moves with each read.
type progressReader struct {
	conn     net.Conn
	patience time.Duration
}

func (r *progressReader) Read(p []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(r.patience))
	return r.conn.Read(p)
}

type progressWriter struct {
	conn     net.Conn
	patience time.Duration
}

func (w *progressWriter) Write(p []byte) (int, error) {
	_ = w.conn.SetWriteDeadline(time.Now().Add(w.patience))
	return w.conn.Write(p)
}

// sendSnapshot sends a snapshot on a connection of its own, waits for the answer, and calls done.
func (t *transport) sendSnapshot(to znode.MemberID, frame []byte, body io.Reader, patience time.Duration, done func(error)) {
	done(t.streamSnapshot(to, frame, body, patience))
}

func (t *transport) streamSnapshot(to znode.MemberID, frame []byte, body io.Reader, patience time.Duration) error {
	p := t.peer(to)
	if p == nil {
		return errors.New("it has left the ensemble")
	}
	conn, _, err := t.dial(to, p.address(), purposeSnapshot)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(t.ctx, func() { _ = conn.Close() })
	defer stop()
	defer conn.Close()
	out := &progressWriter{conn: conn, patience: t.stallAfter}
	if _, err := out.Write(frame); err != nil {
		return err
	}
	if _, err := io.CopyBuffer(out, struct{ io.Reader }{body}, make([]byte, 256<<10)); err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(patience))
	var one [1]byte
	if _, err := io.ReadFull(conn, one[:]); err != nil {
		return fmt.Errorf("the receiver did not confirm the snapshot: %w", err)
	}
	return nil
}
