package service

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"understudy/internal/schemas/catalog"
	"understudy/internal/schemas/rest"
	"understudy/internal/security/keystore"
)

// The reasons for which Start refuses a Config. A host adds how to change it.
var (
	ErrOpensCluster   = errors.New("the cluster requires a login, so the schema registry needs passwords, too")
	ErrClearPasswords = errors.New("other machines can reach the schema registry, so its passwords need TLS")
)

func (c *Config) checkAccess(address netip.Addr) error {
	for user, password := range c.Passwords {
		if user == "" || password == "" || strings.Contains(user, ":") {
			return fmt.Errorf("the user %q of the schema registry needs a name without a colon, and a password", user)
		}
	}
	certificates := c.TLS != nil && c.TLS.ClientAuth == tls.RequireAndVerifyClientCert
	switch {
	case c.Secured && len(c.Passwords) == 0 && !certificates:
		return ErrOpensCluster
	case len(c.Passwords) > 0 && c.TLS == nil && !address.IsLoopback() && !c.ClearPasswords:
		return ErrClearPasswords
	}
	return nil
}

// encryptedListener leaves the handshake to the HTTP server, which limits its time.
type encryptedListener struct {
	net.Listener
	endpoint *keystore.Endpoint
}

func encrypted(listener net.Listener, config keystore.TLS, logger *slog.Logger) (net.Listener, error) {
	endpoint, err := keystore.NewEndpoint(config, logger)
	if err != nil {
		return nil, fmt.Errorf("the schema registry's TLS: %w", err)
	}
	if !endpoint.HasCertificate() {
		return nil, errors.New("the schema registry's TLS needs a key store with a private key")
	}
	return encryptedListener{listener, endpoint}, nil
}

func (l encryptedListener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.endpoint.Server(socket), nil
}

// gate refuses requests without a password, and those that a website makes a browser send.
type gate struct {
	next      http.Handler
	digests   map[string][sha256.Size]byte // of the passwords, which makes all comparisons equally long
	onlyLocal bool                         // only the address protects the registry
	origins   http.CrossOriginProtection
}

func newGate(config *Config, address netip.Addr, next http.Handler) *gate {
	g := &gate{next: next, digests: map[string][sha256.Size]byte{}}
	g.onlyLocal = address.IsLoopback() && len(config.Passwords) == 0 && config.TLS == nil
	for user, password := range config.Passwords {
		g.digests[user] = sha256.Sum256([]byte(password))
	}
	return g
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case g.onlyLocal && !isLocalName(r.Host):
		rest.Refuse(w, catalog.Errorf(http.StatusForbidden, "This registry answers only to localhost and to IP addresses."))
	case g.origins.Check(r) != nil:
		rest.Refuse(w, catalog.Errorf(http.StatusForbidden, "This registry takes no changes from the pages of other sites."))
	case len(g.digests) > 0 && !g.knows(r):
		w.Header().Set("WWW-Authenticate", `Basic realm="schema registry"`)
		rest.Refuse(w, catalog.Errorf(http.StatusUnauthorized, "Unauthorized"))
	default:
		g.next.ServeHTTP(w, r)
	}
}

func (g *gate) knows(r *http.Request) bool {
	user, password, _ := r.BasicAuth()
	want, known := g.digests[user]
	got := sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(want[:], got[:]) == 1 && known
}

// isLocalName reports whether no website can have a host name. One that can may resolve to a loopback address, and its
// pages could then use the registry. Containers call their machine host.docker.internal.
func isLocalName(host string) bool {
	name := strings.ToLower((&url.URL{Host: host}).Hostname())
	_, err := netip.ParseAddr(name)
	return err == nil || !strings.Contains(name, ".") || strings.HasSuffix(name, ".localhost") || strings.HasSuffix(name, ".internal")
}
