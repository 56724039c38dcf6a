package wire

import (
	"net"
	"net/netip"
)

// ClientsAt returns the far ends of the TCP connections to an address of this server.
func (s *Server) ClientsAt(address netip.AddrPort) (clients []netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conns {
		local, _ := c.socket.LocalAddr().(*net.TCPAddr)
		if remote, ok := c.socket.RemoteAddr().(*net.TCPAddr); ok && local.AddrPort() == address {
			clients = append(clients, remote.AddrPort())
		}
	}
	return clients
}
