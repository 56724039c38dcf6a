package keystore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"understudy/internal/platform/processor"
	"understudy/internal/platform/queue"
	"understudy/internal/platform/socket"
)

// Clients decide how many handshakes there are, and each can take a millisecond of processor time.
// So at most half of the processors compute handshakes at the same time, and the others remain for
// the clients that are already connected.
var computing = queue.Turns{Limit: max(1, runtime.GOMAXPROCS(0)/2)}

// Handshake makes the handshake of a connection that Server returned.
func Handshake(ctx context.Context, connection *tls.Conn) error {
	h := connection.NetConn().(*handshaking)
	h.ctx = ctx
	err := connection.HandshakeContext(ctx)
	h.rest()
	store := h.store
	h.ctx, h.store = nil, nil
	return store.explain(err, x509.ExtKeyUsageClientAuth)
}

// handshaking is a server's socket. Until the handshake is over, it holds a place in computing from
// the end of each read to the next read or write.
type handshaking struct {
	net.Conn
	ctx    context.Context // of the handshake; nil after it
	store  *Store          // the same
	begun  bool            // it has had a place
	placed atomic.Bool     // a close from another goroutine writes, too
}

// NetConn returns the socket.
func (h *handshaking) NetConn() net.Conn { return h.Conn }

func (h *handshaking) Read(b []byte) (int, error) {
	h.rest()
	n, err := h.Conn.Read(b)
	if h.ctx == nil || err != nil {
		return n, err
	}
	arrived := time.Now()
	if !computing.Wait(h.ctx.Done(), h.begun) {
		return 0, h.ctx.Err() // with the bytes, the handshake would compute without a place
	}
	h.placed.Store(true)
	if !h.begun && socket.ClosedByPeer(h.Conn) { // it has given up in the line
		computing.TooLate(arrived)
		return 0, io.EOF
	}
	h.begun = true
	return n, nil
}

func (h *handshaking) Write(b []byte) (int, error) {
	h.rest()
	return h.Conn.Write(b)
}

func (h *handshaking) rest() {
	if h.placed.Load() && h.placed.Swap(false) {
		processor.Yield()
		computing.Done()
	}
}
