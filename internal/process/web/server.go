// Package web is the HTTP server of a process, with its metrics and health checks. Other packages add their paths with
// Config.Routes and Config.Pages.
package web

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/port"
	"understudy/internal/security/keystore"
)

// Setting is the configuration key of a server's address.
const Setting = "understudy.http.address"

// Config of a Server.
type Config struct {
	Address string // host:port; port 0 takes a free one
	Setting string // the key or flag that has the address, for errors
	// TLS has the key for browsers on other machines. With it, the port speaks both HTTP and HTTPS.
	TLS *keystore.TLS
	// Routes are handlers, by the pattern of http.ServeMux.
	Routes map[string]http.Handler
	// Pages adds handlers that need to know who can reach them. Stop calls the function that it returns. It may be nil.
	Pages  func(mux *http.ServeMux, address *net.TCPAddr, secure bool) (stop func())
	Logger *slog.Logger
}

// Server serves HTTP until Stop.
type Server struct {
	http      *http.Server
	listener  net.Listener
	stopPages func() // nil: there are none
	secure    bool
	done      chan struct{}
}

// Start opens the port and serves.
func Start(config Config) (*Server, error) {
	listener, err := port.Listen(config.Setting, config.Address)
	if err != nil {
		return nil, err
	}
	listener = descriptors.Share(listener)
	s := &Server{listener: listener, done: make(chan struct{})}
	address := listener.Addr().(*net.TCPAddr)
	if config.TLS != nil {
		browsers := *config.TLS
		browsers.ClientAuth = tls.NoClientCert
		endpoint, err := keystore.NewEndpoint(browsers, config.Logger)
		if err != nil {
			return nil, errors.Join(err, listener.Close())
		}
		s.secure = endpoint.HasCertificate()
		if s.secure {
			listener = newDualListener(listener, endpoint)
		}
	}
	mux := http.NewServeMux()
	if config.Pages != nil {
		s.stopPages = config.Pages(mux, address, s.secure)
	}
	for pattern, handler := range config.Routes {
		mux.Handle(pattern, handler)
	}
	s.http = &http.Server{
		Handler: guarded(mux, address.IP), ErrorLog: slog.NewLogLogger(config.Logger.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: time.Minute,
		MaxHeaderBytes: 64 << 10, // the address of the next records has an offset for each partition
	}
	go func() {
		defer close(s.done)
		if err := s.http.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			config.Logger.Error("the HTTP server ended", "error", err)
		}
	}()
	return s, nil
}

// URL returns the address of the first page.
func (s *Server) URL() string {
	scheme := "http"
	if s.secure && !s.listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		scheme = "https"
	}
	return scheme + "://" + s.listener.Addr().String() + "/"
}

// Stop ends the server. ctx limits how long it waits for requests in progress.
func (s *Server) Stop(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	<-s.done
	if s.stopPages != nil {
		s.stopPages()
	}
	return err
}

// guarded adds the security headers to every response. On a loopback address, it refuses requests
// that name another host. Otherwise, a website could read this page through a host name that points
// to the loopback address. It also refuses changes that another website asks for.
func guarded(next http.Handler, address net.IP) http.Handler {
	next = http.NewCrossOriginProtection().Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, err := net.SplitHostPort(r.Host)
		if err != nil {
			host = strings.Trim(r.Host, "[]")
		}
		if ip := net.ParseIP(host); address.IsLoopback() && host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			http.Error(w, "This server answers on 127.0.0.1, [::1] and localhost only.", http.StatusForbidden)
			return
		}
		header := w.Header()
		header.Set("Content-Security-Policy", "default-src 'self'; img-src data:; frame-ancestors 'none'; base-uri 'none'; form-action 'self'")
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Referrer-Policy", "no-referrer")
		header.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}
