package zkclient

import (
	"context"
	"sync/atomic"

	"understudy/internal/platform/socket"
)

// A certificate that has expired stops only new connections. A client that then leaves a server because of a short pause
// loses its session. So it tries TLS with the servers just before it would leave.

// tlsTrial is what the handshakes of one such attempt have shown so far.
type tlsTrial struct{ failed, worked atomic.Bool }

// shutsOut reports whether a move is known to fail. A trial without a result delays none.
func (t *tlsTrial) shutsOut() bool { return t != nil && t.failed.Load() && !t.worked.Load() }

// tryTLS does not wait. It returns nil for a client without TLS.
func (c *Client) tryTLS() *tlsTrial {
	if c.cfg.Secure == nil || c.cfg.Dial != nil {
		return nil
	}
	servers, _, _ := parseServers(c.cfg.Servers)
	t := &tlsTrial{}
	for _, server := range servers {
		go func() {
			ctx, cancel := context.WithTimeout(c.ctx, c.cfg.ConnectTimeout)
			defer cancel()
			conn, err := socket.Dial(ctx, "tcp", server)
			if err != nil {
				return
			}
			if conn, err = c.cfg.Secure(ctx, conn, server); err == nil {
				t.worked.Store(true)
				conn.Close()
			} else if ctx.Err() == nil {
				t.failed.Store(true)
			}
		}()
	}
	return t
}
