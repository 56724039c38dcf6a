package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"understudy/internal/platform/socket"
)

// accept serves a connection on a goroutine of its own.
func (t *Transport) accept(conn net.Conn, leave func()) {
	t.wg.Go(func() {
		defer leave()
		defer conn.Close()
		defer context.AfterFunc(t.ctx, func() { _ = conn.Close() })()
		if err := t.serve(conn); err != nil && t.ctx.Err() == nil {
			t.closed(conn.RemoteAddr(), err)
		}
	})
}

func (t *Transport) closed(from net.Addr, err error) {
	host, _, _ := net.SplitHostPort(from.String())
	t.refused("ensemble connection closed", host, err)
}

// refused logs a refusal, at most once per address and refusalLogEvery.
func (t *Transport) refused(what, addr string, err error) {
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
func (t *Transport) serve(conn net.Conn) error {
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	h, err := t.login.admit(conn, t.members.IsHost)
	if err != nil {
		return err
	}
	status := t.members.Check(h)
	if status == HelloWelcome && !t.encryption.permits(conn, t.members.VouchedAddresses(h.From)...) {
		status = helloOtherHost
	}
	if status == HelloWelcome && h.Purpose != PurposeWho && !t.peer(h.From).confirm(h.Incarnation) {
		status = HelloImpostor
	}
	answer := status
	if status == HelloWelcome && h.Status >= helloStarts {
		answer = min(h.Status, HelloMembers)
	}
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	reply := t.hello(h.From, h.Purpose, answer)
	if _, err := conn.Write(reply.Append(nil)); err != nil {
		return err
	}
	if h.To != reply.From { // members can share a port; the sender logs it if it has no other address
		return nil
	}
	if status != HelloWelcome {
		return fmt.Errorf("hello of member %d refused: %s", h.From, status)
	}
	_ = conn.SetDeadline(time.Time{})
	t.gate.Settle(conn)
	switch h.Purpose {
	case PurposeWho:
		return nil
	case PurposeSnapshot:
		return t.serveSnapshot(conn, h.From)
	case PurposeFetch:
		return t.serveFetch(conn, h.From)
	}
	return t.serveStream(conn, h)
}

// isProtected reports whether an accepted connection has the encryption and the login of a dialled one. Only then may
// this member send data on it.
func (t *Transport) isProtected(conn net.Conn) bool {
	return t.encryption.isMutual(conn) && t.login.isMutual()
}

func (t *Transport) serveStream(conn net.Conn, h Hello) error {
	// If the sender gives the stream up during a cut, its end never arrives. It would hide that member's death.
	if tcp, ok := socket.Innermost(conn).(interface {
		SetKeepAliveConfig(net.KeepAliveConfig) error
	}); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: streamSilenceMin, Interval: time.Second})
	}
	in := &accepted{
		conn: conn, hello: h, ended: make(chan struct{}), lends: h.Entries != 0 && t.isProtected(conn),
		begin: sync.OnceValue(func() error { return t.beginBorrowed(conn, h.From) }),
	}
	t.mu.Lock()
	t.mu.streams = append(t.mu.streams, in)
	t.mu.hosts[h.From], _, _ = net.SplitHostPort(conn.RemoteAddr().String())
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		t.mu.streams = slices.DeleteFunc(t.mu.streams, func(other *accepted) bool { return other == in })
		t.mu.Unlock()
		close(in.ended)
	}()
	if p := t.peer(h.From); p != nil {
		select {
		case p.kick <- struct{}{}: // the member is up: connect without waiting
		default:
		}
	}
	return t.readStream(conn, h)
}

// readStream passes the frames of a member to the handler. It returns nil if the connection was closed.
func (t *Transport) readStream(conn io.Reader, h Hello) error {
	t.handler.LinkChanged(LinkEvent{Peer: h.From, Change: LinkInUp, Incarnation: h.Incarnation})
	defer t.handler.LinkChanged(LinkEvent{Peer: h.From, Change: LinkInDown})
	in := bufio.NewReaderSize(conn, 64<<10)
	for {
		kind, payload, err := ReadFrame(in)
		if err != nil {
			if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrUnexpectedEOF) {
				return nil
			}
			return err
		}
		if kind == frameFetch {
			t.wg.Go(func() { t.fetchSnapshot(h.From) })
		} else if err := t.handler.Frame(h.From, kind, payload); err != nil {
			return fmt.Errorf("frame of type %d from member %d: %w", kind, h.From, err)
		}
	}
}
