package member

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/gate"
	"understudy/internal/platform/port"
	"understudy/internal/security/keystore"
)

const (
	adminConnectionsMax = 256
	adminTimeout        = 30 * time.Second
)

// serveAdmin opens the admin server. Clients do not need it, so a port that is taken, or a key that
// cannot be read, only causes a warning.
func (c *Server) serveAdmin(config Config) {
	listener, err := c.listenAdmin(config)
	if err != nil {
		config.Logger.Warn("continuing without the admin server", "error", err)
		return
	}
	handler := c.server.AdminHandler(config.Admin)
	if at, ok := listener.Addr().(*net.TCPAddr); ok && at.IP.IsLoopback() {
		handler = onlyLocalNames(handler)
	}
	var open atomic.Int32
	c.admin = &http.Server{
		Addr: listener.Addr().String(), Handler: handler, MaxHeaderBytes: 16 << 10,
		ReadHeaderTimeout: adminTimeout, ReadTimeout: adminTimeout, WriteTimeout: adminTimeout,
		ErrorLog: slog.NewLogLogger(config.Logger.Handler(), slog.LevelDebug),
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				open.Add(-1)
			} else if state == http.StateNew && open.Add(1) > adminConnectionsMax {
				conn.Close()
			}
		},
	}
	config.Logger.Info("admin server started", "address", c.admin.Addr)
	c.serving.Go(func() { _ = c.admin.Serve(listener) }) // until Stop
}

func (c *Server) listenAdmin(config Config) (net.Listener, error) {
	var security *gate.Security
	if config.AdminTLS != nil {
		endpoint, err := keystore.NewEndpoint(*config.AdminTLS, config.Logger)
		switch {
		case err == nil:
			security = &gate.Security{Endpoint: endpoint, Optional: config.AdminUnified}
		case config.AdminUnified:
			config.Logger.Warn("continuing without TLS for the admin server", "error", err)
		default:
			return nil, err
		}
	}
	listener, err := port.Listen("admin.serverPort", config.AdminAddr)
	if err != nil || security == nil {
		return listener, err
	}
	secured := &securedListener{Listener: listener, conns: make(chan net.Conn), gate: gate.New(gate.Config{
		CannotAccept: "cannot accept a client of the admin server; retrying", Total: adminConnectionsMax, Logger: config.Logger,
	})}
	secured.open, secured.end = context.WithCancel(context.Background())
	c.serving.Go(func() { secured.gate.Serve(listener, security, secured.pass) })
	return secured, nil
}

// securedListener gives the HTTP server the connections of a gate after their handshakes. The gate limits
// the handshakes, and the HTTP server the connections after them.
type securedListener struct {
	net.Listener
	gate  *gate.Gate
	conns chan net.Conn
	open  context.Context
	end   context.CancelFunc
}

func (l *securedListener) pass(conn net.Conn, leave func()) {
	defer leave()
	select {
	case l.conns <- conn:
	case <-l.open.Done():
		conn.Close()
	}
}

func (l *securedListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *securedListener) Close() error {
	l.end()
	l.gate.Close()
	return nil
}

// onlyLocalNames refuses the requests of web pages whose name was made to lead to this machine (DNS
// rebinding). With TLS the browser has checked the name.
func onlyLocalNames(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if host := (&url.URL{Host: r.Host}).Hostname(); r.TLS == nil && host != "" && host != "localhost" && net.ParseIP(host) == nil {
			http.Error(w, "use the name localhost, or set admin.serverAddress", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
