package member

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"understudy/internal/coordination/gate"
	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/port"
	"understudy/internal/security/keystore"
)

const (
	adminConnectionsMax  = 256
	adminDescriptorShare = 16 // they take at most this part of the process's file descriptors
	adminTimeout         = 30 * time.Second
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
	c.admin = &http.Server{
		Addr: listener.Addr().String(), Handler: handler, MaxHeaderBytes: 16 << 10,
		ReadHeaderTimeout: adminTimeout, ReadTimeout: adminTimeout, WriteTimeout: adminTimeout,
		ErrorLog:  slog.NewLogLogger(config.Logger.Handler(), slog.LevelDebug),
		ConnState: listener.follow,
	}
	c.admin.SetKeepAlivesEnabled(false) // an idle connection would keep its place
	config.Logger.Info("admin server started", "address", c.admin.Addr)
	c.serving.Go(func() { _ = c.admin.Serve(listener) }) // until Stop
}

func (c *Server) listenAdmin(config Config) (*gatedListener, error) {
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
	if err != nil {
		return nil, err
	}
	total := int64(adminConnectionsMax)
	if limit := descriptors.Limit(); limit >= 0 {
		total = min(total, limit/adminDescriptorShare)
	}
	gated := &gatedListener{Listener: listener, conns: make(chan net.Conn), gate: gate.New(gate.Config{
		CannotAccept: "cannot accept a client of the admin server; retrying", Total: int(total), Displace: true, Essential: true, Logger: config.Logger,
	})}
	gated.open, gated.end = context.WithCancel(context.Background())
	c.serving.Go(func() { gated.gate.Serve(listener, security, gated.pass) })
	return gated, nil
}

// gatedListener gives the HTTP server the connections of a gate. Those without a request make room for new ones, so that
// they keep no probe out.
type gatedListener struct {
	net.Listener
	gate   *gate.Gate
	conns  chan net.Conn
	leaves sync.Map // by connection: the function that tells the gate of its end
	open   context.Context
	end    context.CancelFunc
}

func (l *gatedListener) follow(conn net.Conn, state http.ConnState) {
	switch state {
	case http.StateActive:
		l.gate.Settle(conn)
	case http.StateClosed:
		stored, _ := l.leaves.LoadAndDelete(conn)
		if leave, ok := stored.(func()); ok {
			leave()
		}
	}
}

func (l *gatedListener) pass(conn net.Conn, leave func()) {
	l.leaves.Store(conn, leave)
	select {
	case l.conns <- conn:
	case <-l.open.Done():
		conn.Close()
	}
}

func (l *gatedListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *gatedListener) Close() error {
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
