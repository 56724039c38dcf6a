package wire

import (
	"errors"
	"net"
)

// A broker sends requests to itself, above all as the controller. They do not use its port. Otherwise a firewall, a
// name server or an expired certificate could keep a healthy broker from learning its roles.

var errNotAccepting = errors.New("this broker accepts no more connections")

// ConnectOwn returns a connection in memory, for the requests of this process. They carry the listener's name. The
// connection needs no login, has all rights, and no limit on connections refuses it.
func (s *Server) ConnectOwn(listenerName string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.accepting.Err() != nil {
		return nil, errNotAccepting
	}
	client, server := net.Pipe()
	c := newConn(s, server, listenerName, hostOf(server.RemoteAddr()))
	c.own, c.essential = true, true
	s.startLocked(c)
	return client, nil
}
