package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"slices"
	"time"
)

// A server that stops answers each request that it has handled, and handles no other. Its clients can then repeat the rest.
//
// The kernel resets a connection that is closed with unread bytes, or gets more afterwards. That drops the answers that it has
// not sent yet. A client whose write fails drops those that it has not read. So the server closes only its own side at first,
// and discards what arrives until the client has closed, too.
const (
	// lingerQuiet ends that wait for a client that sends nothing. Many read only when they expect an answer.
	lingerQuiet = 50 * time.Millisecond
	// lingerMax ends it for all clients. It is also the time that a client has to read the answer to an unrepeatable request.
	lingerMax = time.Second
)

var errDrained = errors.New("the server stops, and has sent all answers")

// Finish stops accepting connections and handling requests. It waits until the requests in progress are answered, and closes
// the connections of those that are not when ctx ends. No handler runs afterwards.
func (s *Server) Finish(ctx context.Context) {
	s.StopAccepting()
	s.Enable() // wake the readers that still wait, so that they end
	s.mu.Lock()
	s.mu.closing = true
	s.mu.Unlock()
	for _, c := range s.connections() {
		c.drain()
	}
	defer context.AfterFunc(ctx, func() {
		for _, c := range s.connections() {
			c.closeBy(c.belowTLS(), errServerClosed)
			_ = c.belowTLS().Close() // also if it has drained, and its reader hangs
		}
	})()
	s.wait.Wait()
}

// Close is Finish, and then waits until the clients have had time to read their answers, or ctx ends.
func (s *Server) Close(ctx context.Context) error {
	s.Finish(ctx)
	defer context.AfterFunc(ctx, s.stopLingering)()
	s.lingerers.Wait()
	return nil
}

func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.mu.conns))
}

// AwaitUnrepeatable waits until the unrepeatable requests that are in progress now are answered, or ctx ends.
func (s *Server) AwaitUnrepeatable(ctx context.Context) {
	for _, c := range s.connections() {
		last := c.lastRequest()
		for c.hasUnrepeatable(last) && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
}

// lastRequest returns nil if no request is in progress.
func (c *conn) lastRequest() *Request {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.head == len(c.mu.queue) {
		return nil
	}
	return c.mu.queue[len(c.mu.queue)-1]
}

// hasUnrepeatable reports whether an unrepeatable request up to last lacks its answer.
func (c *conn) hasUnrepeatable(last *Request) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	inFlight := c.mu.queue[c.mu.head:]
	return slices.ContainsFunc(inFlight[:slices.Index(inFlight, last)+1], func(r *Request) bool { return r.unrepeatable && !r.finished })
}

// drain stops reading, and ends the connection when all requests that were handled have been answered.
func (c *conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if errors.Is(c.mu.err, errDrained) {
		return
	}
	c.mu.draining = true
	c.mu.room.Broadcast()
	c.stopReading()
	// Under the lock, the writer cannot end first. This deadline would then cut linger short.
	_ = c.socket.SetReadDeadline(time.Unix(1, 0))
	c.wake.Wake()
}

// closeIfDrained follows the end of the writer. In all other cases the socket is closed already.
func (c *conn) closeIfDrained() {
	c.mu.Lock()
	drained, unrepeatableAt := errors.Is(c.mu.err, errDrained), c.mu.unrepeatableAt
	c.mu.Unlock()
	if !drained {
		return
	}
	if c.asked.Load() == 0 { // see ResetConnection
		c.resetOnClose()
		_ = c.belowTLS().Close()
		return
	}
	if secured, ok := c.socket.(*tls.Conn); ok {
		_ = secured.CloseWrite() // fails if the client has gone
	}
	if !c.closeWrite() {
		_ = c.belowTLS().Close()
		return
	}
	<-c.readerGone
	c.server.lingerers.Go(func() { c.linger(unrepeatableAt.Add(lingerMax)) })
}

// linger discards what the client sends until it closes, or is quiet after patientUntil.
func (c *conn) linger(patientUntil time.Time) {
	plain := c.belowTLS()
	ctx, cancel := context.WithTimeout(c.server.lingering, lingerMax)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = plain.Close() })
	discarded := make([]byte, readBufferBytes)
	for err := error(nil); err == nil; {
		_ = plain.SetReadDeadline(time.Now().Add(max(lingerQuiet, time.Until(patientUntil))))
		_, err = plain.Read(discarded)
	}
	_ = plain.Close()
}
