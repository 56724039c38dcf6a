package descriptors

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
)

// sharedMax bounds the memory of a port whose process has many descriptors.
const sharedMax = 256

// Share limits a TCP port for HTTP to a small share of the descriptors. It never refuses a connection: that could be a
// probe whose failure ends the process. Instead it closes the quietest one of the address that has most.
func Share(listener net.Listener) net.Listener {
	room := int64(sharedMax)
	if limit := Limit(); limit >= 0 {
		room = min(room, max(limit/32, 8))
	}
	return &share{Listener: listener, room: int(room)}
}

type share struct {
	net.Listener
	room int
	uses atomic.Int64 // orders the reads and writes of all connections
	mu   struct {
		sync.Mutex
		open []*sharedConn
	}
}

func (s *share) Accept() (net.Conn, error) {
	accepted, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &sharedConn{TCPConn: accepted.(*net.TCPConn), of: s, from: accepted.RemoteAddr().(*net.TCPAddr).AddrPort().Addr()}
	c.use()
	if surplus := s.add(c); surplus != nil {
		_ = surplus.Close()
	}
	return c, nil
}

// add returns the connection that has to make room, or nil.
func (s *share) add(c *sharedConn) (surplus *sharedConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.open) >= s.room {
		counts := map[netip.Addr]int{}
		for _, open := range s.mu.open {
			counts[open.from]++
		}
		surplus = slices.MinFunc(s.mu.open, func(a, b *sharedConn) int {
			return cmp.Or(counts[b.from]-counts[a.from], cmp.Compare(a.lastUse.Load(), b.lastUse.Load()))
		})
	}
	s.mu.open = append(s.mu.open, c)
	return surplus
}

type sharedConn struct {
	*net.TCPConn
	of      *share
	from    netip.Addr
	lastUse atomic.Int64
}

func (c *sharedConn) use() { c.lastUse.Store(c.of.uses.Add(1)) }

func (c *sharedConn) Read(data []byte) (int, error) {
	defer c.use()
	return c.TCPConn.Read(data)
}

func (c *sharedConn) Write(data []byte) (int, error) {
	defer c.use()
	return c.TCPConn.Write(data)
}

func (c *sharedConn) Close() error {
	c.of.mu.Lock()
	c.of.mu.open = slices.DeleteFunc(c.of.mu.open, func(open *sharedConn) bool { return open == c })
	c.of.mu.Unlock()
	return c.TCPConn.Close()
}
