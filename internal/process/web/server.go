// Package web is the HTTP server of a process, and the console of a cluster: pages about its brokers, topics,
// records, groups, ACLs, elections and znodes. It asks the brokers and the ensemble like any client, so it works with any
// cluster, and keeps nothing but the samples of its charts. The pages are made here and work without JavaScript; with
// it, they follow every change. Their files are part of the program, so they load nothing from the network.
//
// A viewer asks the cluster as one user. Its pages share caches. The larger the cluster, the longer their ttl:
// see pace.
//
// Other packages add their own paths with Config.Routes.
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

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port"
	"understudy/internal/security/keystore"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/schemaregistry"
)

// Setting is the configuration key of Config.Address.
const Setting = "understudy.http.address"

// Config of a Server.
type Config struct {
	Address string // host:port; port 0 takes a free one
	// Ensemble connects to the ensemble of the cluster that the console shows. Without Servers, Cluster
	// leads to them.
	Ensemble zkclient.Config
	// Cluster says how to reach the brokers. Without Servers, the ensemble knows them, and only the properties
	// for TLS count. Without either, there is no console.
	Cluster admin.Connection
	// TLS has the key for browsers on other machines; without it, they cannot log in. It also has the authorities
	// that the brokers' certificates are from.
	TLS *keystore.TLS
	// Name is on every page. Without it, pages have the beginning of the cluster's id.
	Name string
	// SchemaRegistry decodes records. It may be nil.
	SchemaRegistry *schemaregistry.Client
	// Changes lets users change the cluster, as far as its access control lists allow that.
	Changes bool
	// Routes are further handlers, by the pattern of http.ServeMux.
	Routes map[string]http.Handler
	Logger *slog.Logger
}

// Server serves HTTP until Stop.
type Server struct {
	http     *http.Server
	listener net.Listener
	console  *console // nil: there is none
	secure   bool
	done     chan struct{}
}

// Start opens the port and serves.
func Start(config Config) (*Server, error) {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	setting := Setting
	if config.Cluster.Servers != "" { // the console is a program of its own
		setting = "--listen"
	}
	listener, err := port.Listen(setting, config.Address)
	if err != nil {
		return nil, err
	}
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
			listener = unify(listener, endpoint)
		}
	}
	mux := http.NewServeMux()
	if config.Ensemble.Servers != "" || config.Cluster.Servers != "" {
		if s.console, err = newConsole(config, address, s.secure); err != nil {
			return nil, errors.Join(err, listener.Close())
		}
		s.console.routes(mux)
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

// URL returns the address of the console.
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
	if s.console != nil {
		s.console.close()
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
