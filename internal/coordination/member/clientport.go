package member

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/gate"
	"understudy/internal/platform/port"
	"understudy/internal/security/keystore"
)

// listener is a client port.
type listener struct {
	net.Listener        // nil: there is none
	asked        string // the address, perhaps with port 0
	security     *gate.Security
}

func (l *listener) open(key, address string) (err error) {
	if l.asked = address; address != "" {
		l.Listener, err = port.Listen(key, address)
	}
	return err
}

// await is open for a member of an ensemble, whose name may be known only some time after its start.
func (l *listener) await(ctx context.Context, key, address string, logger *slog.Logger) error {
	for attempt := 0; ; attempt++ {
		err := l.open(key, address)
		if !ensemble.IsLate(address, err) {
			return err
		}
		if attempt%10 == 0 {
			logger.Warn("this member cannot listen on its own name yet", "error", err)
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return err
		}
	}
}

func (l *listener) address() string {
	if l.Listener == nil {
		return ""
	}
	return l.Addr().String()
}

func (l *listener) close() {
	if l.Listener != nil {
		_ = l.Close()
	}
}

// listen opens the client ports.
func (c *Server) listen(ctx context.Context, config Config) error {
	if config.TLS != nil {
		endpoint, err := keystore.NewEndpoint(*config.TLS, config.Logger)
		if err != nil {
			return fmt.Errorf("client port with TLS: %w", err)
		}
		c.secure.security = &gate.Security{Endpoint: endpoint}
		if config.Unified {
			c.plain.security = &gate.Security{Endpoint: endpoint, Optional: true}
		}
	}
	open := func(l *listener, key, address string) error {
		if len(config.Members) == 0 {
			return l.open(key, address)
		}
		return l.await(ctx, key, address, config.Logger)
	}
	if err := open(&c.plain, "clientPort", config.ClientAddr); err != nil {
		return err
	}
	return open(&c.secure, "secureClientPort", config.SecureClientAddr)
}

func (c *Server) serve(l listener) {
	if l.Listener != nil {
		c.serving.Go(func() { c.server.Serve(l.Listener, l.security) })
	}
}

// moveClientPort replaces the client port, if a reconfig has given this member another one. Clients that
// are connected stay.
func (c *Server) moveClientPort(config *Config) error {
	c.plainMu.Lock()
	defer c.plainMu.Unlock()
	next, address := listener{security: c.plain.security}, c.member.ClientAddress(config.ClientAddr)
	if address == c.plain.asked || config.ClientAddr == "" { // a reconfig opens no way around TLS
		return nil
	}
	c.plain.close() // first, because another member may get this port
	c.plain = next
	if err := next.open("this member's line in /zookeeper/config", address); err != nil {
		return err
	}
	c.server.SetClientAddr(next.address())
	c.serve(next)
	c.plain = next
	config.Logger.Info("listening for clients, as the list says", "address", next.address(), "configured", config.ClientAddr)
	return nil
}

// Addr is the actual address of the client port, or of the one with TLS if there is no other; ""
// without one.
func (c *Server) Addr() string {
	c.plainMu.Lock()
	defer c.plainMu.Unlock()
	return cmp.Or(c.plain.address(), c.secure.address())
}
