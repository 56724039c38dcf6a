package wire

import (
	"errors"
	"net"
)

var errDisconnected = errors.New("the server has closed all connections")

// Disconnect resets all connections, also those whose handler hangs, and does not wait. The server continues
// to accept new ones. An orderly close would not reach a client that cannot acknowledge the bytes before it.
func (s *Server) Disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conns {
		socket := c.socket
		if secured, ok := socket.(interface{ NetConn() net.Conn }); ok {
			socket = secured.NetConn()
		}
		if tcp, ok := socket.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // fails if it is closed already
		}
		s.wait.Go(func() { c.close(errDisconnected) })
	}
}
