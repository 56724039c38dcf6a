package zkserver

import (
	"errors"
	"io"
	"net"
	"time"

	"understudy/internal/coordination/jute"
)

// Stepped is a server without goroutines and sockets. Its connections do their work when their
// methods are called, from one goroutine. Frames, replies, events and their order are the same as
// with a Server.
type Stepped struct{ *Server }

// NewStepped makes a server for an ensemble.Stepped. now is the wall clock, which session ids
// contain. random makes the rest of the ids, and the passwords.
func NewStepped(config Config, now func() time.Time, random io.Reader) (*Stepped, error) {
	config.MaxClientConnections, config.LocalSessions = -1, LocalSessions{}
	s, err := New(config)
	if err != nil {
		return nil, err
	}
	s.now, s.random = now, random
	s.send = func(conns []*conn) {
		for _, c := range conns {
			c.woken = true
		}
	}
	return &Stepped{s}, nil
}

// SteppedConn is one client connection of a Stepped.
type SteppedConn struct {
	c         *conn
	reading   func() (waits bool, err error) // the next step of the reader
	arrived   [][]byte                       // frames that were not read from the socket yet
	frames    [][]byte                       // frames that were read with one call, and not handled yet
	peerEnd   error                          // how the client ended the connection after them
	handshake *handshake
	since     time.Time
	maxWait   time.Duration // how long the present wait may take; 0: forever
	waitsFor  waitsFor
	over      bool
}

// Connect opens a connection. write receives the output, and may return an error. closed is called
// once when the server closes the connection.
func (s *Stepped) Connect(write func([]byte) error, closed func()) *SteppedConn {
	c := newConn(s.Server, &steppedSocket{write: write, closed: closed}, func() {})
	c.stepped = true
	sc := &SteppedConn{c: c}
	sc.reading = sc.meet
	sc.over = !s.register(c, 0)
	return sc
}

// Input adds a frame that has arrived, without its length.
func (sc *SteppedConn) Input(frame []byte) { sc.arrived = append(sc.arrived, frame) }

// PeerEnds reports that the client has ended the connection after the frames so far, with io.EOF or
// syscall.ECONNRESET.
func (sc *SteppedConn) PeerEnds(err error) { sc.peerEnd = err }

// Closed reports whether the server has closed the connection.
func (sc *SteppedConn) Closed() bool {
	select {
	case <-sc.c.done:
		return true
	default:
		return false
	}
}

// Session is the session of the connection, 0 before the handshake has succeeded.
func (sc *SteppedConn) Session() jute.SessionID {
	sc.c.mu.Lock()
	defer sc.c.mu.Unlock()
	return sc.c.mu.session
}

// Read does the work of the reader, until that must wait for input, for the ensemble or for time to
// pass.
func (sc *SteppedConn) Read(now time.Time) {
	for !sc.over {
		if sc.Closed() {
			sc.end(net.ErrClosed)
			return
		}
		waits, err := sc.reading()
		switch {
		case err != nil:
			sc.end(err)
		case !waits:
			sc.since, sc.maxWait = time.Time{}, 0
		default:
			sc.wait(now)
			return
		}
	}
}

// wait ends the connection if the present wait has taken too long.
func (sc *SteppedConn) wait(now time.Time) {
	if sc.since.IsZero() {
		sc.since = now
	}
	if sc.maxWait > 0 && now.Sub(sc.since) >= sc.maxWait {
		sc.end(errNoOutcome)
	}
}

func (sc *SteppedConn) end(err error) {
	sc.over = true
	sc.c.ended(err)
}

// next returns the next frame, as jute.FrameReader does. When the frames of the last read are
// handled, it reads again, and sends the replies before that.
func (sc *SteppedConn) next() (frame []byte, err error) {
	if len(sc.frames) == 0 {
		sc.c.idle()
		sc.frames, sc.arrived = sc.arrived, nil
	}
	if len(sc.frames) == 0 {
		return nil, sc.peerEnd
	}
	frame = sc.frames[0]
	sc.frames = sc.frames[1:]
	return frame, nil
}

func (sc *SteppedConn) meet() (waits bool, err error) {
	frame, err := sc.next()
	if frame == nil || err != nil {
		return err == nil, err
	}
	if sc.handshake, err = sc.c.meet(frame); err != nil {
		return false, err
	}
	sc.reading, sc.waitsFor = sc.serving, forServing
	return false, nil
}

func (sc *SteppedConn) serving() (waits bool, err error) {
	s := sc.c.server
	sc.maxWait = s.holdServing
	s.mu.Lock()
	serving := s.mu.serving
	s.mu.Unlock()
	if serving {
		sc.reading = sc.caughtUp
	}
	return !serving, nil
}

func (sc *SteppedConn) caughtUp() (waits bool, err error) {
	sc.maxWait = sc.c.server.holdZxid
	if _, yes := sc.c.caughtUp(sc.handshake.request.LastZxidSeen); !yes {
		return true, nil
	}
	timeout, err := sc.c.attachBegins(sc.handshake)
	if err != nil {
		return false, err
	}
	sc.waitsFor = forOutcome
	sc.reading = func() (bool, error) {
		sc.maxWait = sc.c.outcomeWait(timeout)
		return sc.attaching()
	}
	return false, nil
}

func (sc *SteppedConn) attaching() (waits bool, err error) {
	select {
	case <-sc.c.ready:
	default:
		return true, nil
	}
	if err := sc.c.attachEnds(); err != nil {
		return false, err
	}
	sc.reading, sc.waitsFor = sc.request, forInput
	return false, nil
}

func (sc *SteppedConn) request() (waits bool, err error) {
	frame, err := sc.next()
	if frame == nil || err != nil {
		return err == nil, err
	}
	err = sc.c.take(frame)
	if errors.Is(err, errSyncing) {
		sc.reading, sc.waitsFor = sc.syncing, forSync
		return false, nil
	}
	return false, err
}

func (sc *SteppedConn) syncing() (waits bool, err error) {
	select {
	case ok := <-sc.c.synced:
		sc.reading, sc.waitsFor = sc.request, forInput
		return false, sc.c.syncEnds(ok)
	default:
		return true, nil
	}
}

// Woken reports whether Read could continue now.
func (sc *SteppedConn) Woken() bool {
	switch {
	case sc.over:
		return false
	case sc.Closed():
		return true
	case sc.waitsFor == forInput:
		return len(sc.frames) > 0 || len(sc.arrived) > 0 || sc.peerEnd != nil
	case sc.waitsFor == forOutcome:
		select {
		case <-sc.c.ready:
			return true
		default:
			return false
		}
	case sc.waitsFor == forSync:
		return len(sc.c.synced) > 0
	}
	return false
}

// Polls reports whether Read must be called again after some milliseconds. That is so while the
// handshake waits, because its waits end by time.
func (sc *SteppedConn) Polls() bool {
	return !sc.over && (sc.waitsFor == forServing || sc.waitsFor == forOutcome)
}

// waitsFor is the reason why a connection's reader waits.
type waitsFor uint8

const (
	forInput   waitsFor = iota
	forServing          // a leader, or the state that the client has seen
	forOutcome          // the result of the handshake
	forSync
)

// WriterWoken reports whether the writer has something to do.
func (sc *SteppedConn) WriterWoken() bool { return sc.c.woken && !sc.Closed() }

// Write does the work of the writer: it sends the output of the apply loop.
func (sc *SteppedConn) Write() {
	if sc.c.woken {
		sc.c.woken = false
		sc.c.flush()
	}
}

// steppedSocket is the server's end of a connection whose bytes the owner transports.
type steppedSocket struct {
	write  func([]byte) error
	closed func()
}

func (s *steppedSocket) Read([]byte) (int, error) { return 0, net.ErrClosed }

func (s *steppedSocket) Write(b []byte) (int, error) {
	if err := s.write(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

func (s *steppedSocket) Close() error {
	s.closed()
	return nil
}

func (s *steppedSocket) LocalAddr() net.Addr              { return pipeAddr{} }
func (s *steppedSocket) RemoteAddr() net.Addr             { return pipeAddr{} }
func (s *steppedSocket) SetDeadline(time.Time) error      { return nil }
func (s *steppedSocket) SetReadDeadline(time.Time) error  { return nil }
func (s *steppedSocket) SetWriteDeadline(time.Time) error { return nil }
