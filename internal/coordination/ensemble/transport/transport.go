// Package transport connects the members of an ensemble: one stream for each direction and pair, and a connection of
// its own for each snapshot. It dials, accepts, encrypts, logs in, exchanges hellos, and checks frames (frame.go has
// the protocol). Package ensemble decides whom to accept, and what the frames mean.
//
// Each other member has a goroutine that dials it and writes our stream; each connection has one that reads. If only
// one of two members can dial, both streams share its connection (borrow.go).
// Frames can be lost when a stream ends, and never overtake each other within one.
package transport

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/gate"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/queue"
)

// The times and bounds of connections.
const (
	DialTimeout  = time.Second
	helloTimeout = time.Second
	RedialMax    = 250 * time.Millisecond
	// streamSilenceMin is how long a stream's bytes may stay unacknowledged, apart from some round trips. TCP doubles
	// its pause with each repetition, so after a cut it would stay silent for as long again. A new stream does not.
	streamSilenceMin = 2 * time.Second
	// peerQueueBytes may be queued for one peer, and one more frame of any size. Beyond it, raft's
	// messages are dropped (raft resends).
	peerQueueBytes = 32 << 20
	// AcceptedMax is the number of inbound connections at the same time. More displace those that
	// have sent no valid hello.
	AcceptedMax     = 64
	refusalLogEvery = 10 * time.Second
)

// Options configure a Transport.
type Options struct {
	Ensemble Ensemble
	Handler  Handler
	Security *Security // nil: no TLS
	Login    *Login    // nil: no login
	// StallAfter is how long a write may take before it ends the stream.
	StallAfter time.Duration
	Seam       Seam
	Logger     *slog.Logger
}

// Ensemble is what a Transport must know of its member and the others. Any goroutine may call it.
type Ensemble interface {
	// Hello makes this member's hello, and Check decides on that of another one.
	Hello(to znode.MemberID, why Purpose, status HelloStatus) Hello
	Check(h Hello) HelloStatus
	// StartsFrame is the first frame of each stream.
	StartsFrame() []byte
	// IsCopy reports whether a process was found to have a copied directory.
	IsCopy(incarnation uint64) bool

	// Addresses returns first, and the other addresses in the member's line.
	Addresses(id znode.MemberID, first string) []string
	// SpareAddresses returns where else the member may be.
	SpareAddresses(id znode.MemberID, first string) []string
	// OwnAddress is where the member has said that it listens, or "".
	OwnAddress(id znode.MemberID) string
	// VouchedAddresses are those for which the member's certificate may be.
	VouchedAddresses(id znode.MemberID) []string
	// IsHost reports whether any member is on a host.
	IsHost(host string) bool
}

// Transport sends and receives frames between members. It reports received frames, and the begin
// and end of streams, to the handler, on the goroutines of the streams.
type Transport struct {
	members    Ensemble
	logger     *slog.Logger
	gate       *gate.Gate
	handler    Handler
	peers      atomic.Pointer[map[znode.MemberID]*peer] // changed by Reach
	stallAfter time.Duration
	seam       Seam
	encryption *encryption
	login      *login

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	mu     struct {
		sync.Mutex
		addr        string                    // of the first listener
		streams     []*accepted               // the oldest first
		hosts       map[znode.MemberID]string // from which they came last
		started     bool
		lastRefusal map[string]time.Time
	}
}

// Seam lets a test drop (0) or duplicate (2) outgoing frames; nil sends each once.
type Seam func(to znode.MemberID, t FrameType) (copies int)

// Handler receives what the transport reports: the member.
type Handler interface {
	// Frame handles an incoming frame. An error closes the stream. While Frame waits, the stream is
	// not read, which slows the sender down.
	Frame(from znode.MemberID, t FrameType, payload []byte) error
	// Snapshot handles an incoming snapshot: body is the file that follows the frame.
	Snapshot(from znode.MemberID, payload []byte, body io.Reader) error
	// LinkChanged handles the begin or end of a stream, or a refused connection.
	LinkChanged(e LinkEvent)
}

// LinkChange is what has happened between this member and another one.
type LinkChange uint8

// The changes of a link.
const (
	LinkOutUp   LinkChange = iota + 1 // our stream to the peer begins
	LinkOutDown                       // it ends
	LinkInUp                          // a stream of the peer to us begins
	LinkInDown
	LinkRefused // the peer's address refuses connections
)

// LinkEvent reports a LinkChange.
type LinkEvent struct {
	Peer        znode.MemberID
	Change      LinkChange
	Incarnation uint64 // of the peer, with LinkOutUp and LinkInUp
	Stream      uint64 // number of our stream, with LinkOutUp
	Introduces  bool   // the peer knows introductions, with LinkOutUp
	Entries     int    // the highest version of entries that the peer can apply, with LinkOutUp
}

// New reads the keys for TLS and logins. It opens no connection before Start.
func New(o Options) (t *Transport, err error) {
	t = &Transport{members: o.Ensemble, logger: o.Logger, handler: o.Handler, stallAfter: o.StallAfter, seam: o.Seam}
	if t.encryption, err = o.Security.start(o.Logger); err != nil {
		return nil, fmt.Errorf("TLS between members: %w", err)
	}
	if t.login, err = o.Login.start(); err != nil {
		return nil, fmt.Errorf("logins between members: %w", err)
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.gate = gate.New(gate.Config{
		CannotAccept: "cannot accept an ensemble member; retrying", Total: AcceptedMax, Displace: true, Essential: true, Logger: o.Logger,
		HandshakeFailed: t.closed,
	})
	t.mu.lastRefusal = make(map[string]time.Time)
	t.mu.hosts = make(map[znode.MemberID]string)
	t.peers.Store(&map[znode.MemberID]*peer{})
	return t, nil
}

// Reach keeps a stream to each of these members, and to no others.
func (t *Transport) Reach(addresses map[znode.MemberID]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		return
	}
	before, peers := *t.peers.Load(), make(map[znode.MemberID]*peer)
	for id, address := range addresses {
		if !Reachable(address) && t.mu.hosts[id] != "" { // it listens on all its interfaces
			_, port, _ := net.SplitHostPort(address)
			address = net.JoinHostPort(t.mu.hosts[id], port)
		}
		p := before[id]
		if p == nil {
			p = &peer{t: t, id: id, queue: queue.NewMailbox[Frame](), kick: make(chan struct{}, 1), fetchers: make(chan fetcher)}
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
func (t *Transport) peer(id znode.MemberID) *peer { return (*t.peers.Load())[id] }

// Start dials the other members. A second call has no effect.
func (t *Transport) Start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.started {
		return
	}
	t.mu.started = true
	for _, p := range *t.peers.Load() {
		t.wg.Go(p.run)
	}
}

// Addr is the address of the first listener, "" if there is none.
func (t *Transport) Addr() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.addr
}

// Go runs work that opens more ports. Stop ends its context, and waits for it.
func (t *Transport) Go(work func(context.Context)) { t.wg.Go(func() { work(t.ctx) }) }

// Disconnect ends this member's stream to another one, which is then dialled again.
func (t *Transport) Disconnect(id znode.MemberID) { t.peer(id).disconnect() }

// ServeAt accepts members on more listeners, which Stop closes.
func (t *Transport) ServeAt(listeners ...net.Listener) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, listener := range listeners {
		t.mu.addr = cmp.Or(t.mu.addr, listener.Addr().String())
		t.wg.Go(func() { t.gate.Serve(listener, t.encryption.accepting(), t.accept) })
	}
}

// Stop closes all connections and waits for the goroutines.
func (t *Transport) Stop() {
	t.mu.Lock()
	t.cancel() // Reach starts no goroutine any longer
	t.mu.Unlock()
	t.gate.Close()
	t.wg.Wait()
}

// Send queues a frame for a peer; false if there is no stream or no room.
func (t *Transport) Send(to znode.MemberID, body Frame) bool {
	p := t.peer(to)
	return p != nil && p.send(body)
}
