package faults

import (
	"errors"
	"net"
	"testing"
)

// recordedConn records what reaches the other end.
type recordedConn struct {
	net.Conn
	written chan string
	closed  bool
}

func (s *recordedConn) Write(p []byte) (int, error) {
	s.written <- string(p)
	return len(p), nil
}

func (s *recordedConn) Close() error {
	s.closed = true
	return nil
}

// While a broker is paused, the other end sees neither what it writes nor that it closes a
// connection. That would prove its end, and a stopped process proves nothing.
func TestPausedNetworkIsSilent(t *testing.T) {
	var network Network
	writing, closing := &recordedConn{written: make(chan string, 1)}, &recordedConn{}
	first, _ := network.adopt(writing, nil)
	second, _ := network.adopt(closing, nil)
	if !network.Pause() || network.Pause() || !network.Paused() {
		t.Error("it was not paused once")
	}
	wrote := make(chan error, 1)
	go func() {
		_, err := first.Write([]byte("late"))
		wrote <- err
	}()
	_ = second.Close()
	if closing.closed || len(writing.written) > 0 {
		t.Error("the pause was noticed")
	}
	if !network.Resume() || network.Resume() || network.Paused() {
		t.Error("it was not resumed once")
	}
	if err := <-wrote; err != nil || <-writing.written != "late" || !closing.closed {
		t.Errorf("after the pause: %v", err)
	}
}

// What a killed broker still writes never arrives, also if it was paused.
func TestCutNetwork(t *testing.T) {
	var network Network
	connection, _ := network.adopt(&recordedConn{written: make(chan string, 1)}, nil)
	network.Pause()
	wrote := make(chan error, 1)
	go func() {
		_, err := connection.Write([]byte("never"))
		wrote <- err
	}()
	network.Cut()
	if err := <-wrote; !errors.Is(err, net.ErrClosed) {
		t.Errorf("a killed broker wrote: %v", err)
	}
}
