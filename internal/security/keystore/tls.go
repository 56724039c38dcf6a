package keystore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime"
	"slices"
	"time"

	"understudy/internal/platform/socket"
)

// TLS configures one end of encrypted connections.
type TLS struct {
	Keys       Files
	ClientAuth tls.ClientAuthType // of a server
	// MinVersion and MaxVersion bound the version; 0: Go's defaults. Suites are for TLS 1.2; nil:
	// all secure ones.
	MinVersion, MaxVersion uint16
	Suites                 []uint16
	// SkipHostname turns off the check that a certificate is for the host of the other end.
	SkipHostname bool
	// AmongEquals says that other servers of this program check this end's certificate.
	AmongEquals bool
	// ToItself says that this server is one of those, so that its own trust store must accept its certificate.
	ToItself bool
	// Renewal limits how the certificate in an overwritten file may differ from the present one; nil: no limit.
	Renewal *Changes
}

// Endpoint encrypts connections. Each new one uses the current certificates.
type Endpoint struct {
	config TLS
	keys   *Watched
}

// NewEndpoint reads the keys. Later it logs a failure to read changed files, and continues with the
// previous ones.
func NewEndpoint(config TLS, logger *slog.Logger) (*Endpoint, error) {
	keys, err := Watch(config.Keys, config.acceptsOverwritten, func(err error) {
		logger.Error("cannot read new certificates; the old ones stay in use", "error", err)
	})
	if err != nil {
		return nil, err
	}
	store := keys.Store()
	if config.AmongEquals {
		switch flawed, err := store.checkOwn(config.ClientAuth); {
		case err == nil:
		case flawed || config.ToItself:
			return nil, fmt.Errorf("key store %s: servers cannot connect to each other: %w", source(config.Keys.KeyPath, config.Keys.KeyPEM), err)
		default: // each member can have a trust store with only the others
			logger.Warn("this server's trust store does not accept its own certificate; the trust stores of the others must", "file", config.Keys.KeyPath, "error", err)
		}
	}
	if store.outOfDate() {
		logger.Warn("the certificate has expired or is not valid yet; renew it", "file", config.Keys.KeyPath)
	}
	if store.LeftOut != nil {
		logger.Warn("a certificate of the trust store cannot be read, and is not trusted", "file", config.Keys.TrustPath, "error", store.LeftOut)
	}
	if store.Unsent != nil {
		logger.Warn("a certificate of the key store cannot be read, and is not sent", "file", config.Keys.KeyPath, "error", store.Unsent)
	}
	if path := config.Keys.KeyPath; path != "" && readableByAll(path) {
		logger.Warn("every user of this machine can read the private key; change that with chmod o-rwx", "file", path)
	}
	return &Endpoint{config: config, keys: keys}, nil
}

// acceptsOverwritten checks the new content of the files that are in use.
func (t TLS) acceptsOverwritten(present, next *Store) error {
	if err := t.keepsServersConnected(present, next); err != nil || t.Renewal == nil {
		return err
	}
	if next.outOfDate() && !present.outOfDate() {
		return errOutOfDate
	}
	for _, c := range present.Certificates {
		if time.Now().After(c.Leaf.NotAfter) {
			continue // any successor is better
		}
		if err := keeps(next, c.Leaf, *t.Renewal); err != nil {
			return ChangeError(err.Error() + ", or restart with the new file")
		}
	}
	return nil
}

// keepsServersConnected refuses to replace stores that work by those with which a start would fail. Such files
// are half renewed, or wrong.
func (t TLS) keepsServersConnected(present, next *Store) error {
	if !t.AmongEquals {
		return nil
	}
	flawed, err := next.checkOwn(t.ClientAuth)
	if err == nil || !flawed && !t.ToItself {
		return nil
	}
	if flawed, broken := present.checkOwn(t.ClientAuth); broken != nil && (flawed || t.ToItself) {
		return nil // nothing gets worse, and a new trust store must count
	}
	return fmt.Errorf("servers could not connect to each other: %w", err)
}

func validNow(c tls.Certificate) bool {
	now := time.Now()
	return !now.Before(c.Leaf.NotBefore) && !now.After(c.Leaf.NotAfter)
}

// outOfDate reports whether there are own certificates, and none is valid now.
func (s *Store) outOfDate() bool {
	return len(s.Certificates) > 0 && !slices.ContainsFunc(s.Certificates, validNow)
}

func readableByAll(path string) bool {
	info, err := os.Stat(path)
	return err == nil && runtime.GOOS != "windows" && info.Mode().Perm()&0o004 != 0
}

// HasCertificate reports whether there is a key, which servers need.
func (e *Endpoint) HasCertificate() bool { return len(e.keys.Store().Certificates) > 0 }

// preferred returns the own certificates, with those last that the other end would refuse. crypto/tls takes the first
// one whose algorithm and name fit, whereas Java's key manager PKIX also looks at dates and usages.
func (e *Endpoint) preferred(store *Store, usage x509.ExtKeyUsage) []tls.Certificate {
	var good, distrusted, invalid []tls.Certificate
	for _, c := range store.Certificates {
		switch {
		case !validNow(c) || !allows(c.Leaf, usage):
			invalid = append(invalid, c)
		case e.config.AmongEquals && slices.Contains(store.distrusted, c.Leaf):
			distrusted = append(distrusted, c)
		default:
			good = append(good, c)
		}
	}
	return slices.Concat(good, distrusted, invalid)
}

func (e *Endpoint) settings(store *Store, usage x509.ExtKeyUsage) *tls.Config {
	return &tls.Config{
		Certificates: e.preferred(store, usage), ClientCAs: store.Trusted, RootCAs: store.Trusted, ClientAuth: e.config.ClientAuth,
		MinVersion: e.config.MinVersion, MaxVersion: e.config.MaxVersion, CipherSuites: e.config.Suites,
	}
}

// Server wraps an accepted connection. The caller then calls Handshake.
func (e *Endpoint) Server(socket net.Conn) *tls.Conn {
	store := e.keys.Store()
	return tls.Server(&handshaking{Conn: socket, store: store}, e.settings(store, x509.ExtKeyUsageServerAuth))
}

// ErrHandshake says that a server was there, but did not agree with this end about the encryption.
var ErrHandshake = errors.New("TLS handshake")

// ErrOtherHost says that a server has a trusted certificate, but not for the host that was dialled.
var ErrOtherHost = errors.New("wrong host")

// Dial connects to an address and makes the handshake.
func (e *Endpoint) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := socket.Dial(ctx, network, address)
	if err != nil {
		return nil, err // unchanged: it may prove that the process has died
	}
	return e.Secure(ctx, conn, address)
}

// Secure makes the handshake on a connection to an address. It closes the connection after a failure.
func (e *Endpoint) Secure(ctx context.Context, socket net.Conn, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	store := e.keys.Store()
	settings := e.settings(store, x509.ExtKeyUsageClientAuth)
	settings.ServerName = host
	settings.InsecureSkipVerify = true // VerifyConnection checks the same, and names as Java does
	settings.VerifyConnection = func(state tls.ConnectionState) error {
		if err := store.verify(state.PeerCertificates, x509.ExtKeyUsageServerAuth); err != nil || e.config.SkipHostname {
			return err
		}
		if err := VerifyHost(state.PeerCertificates[0], host); err != nil {
			return fmt.Errorf("%w: %w", ErrOtherHost, err)
		}
		return nil
	}
	connection := tls.Client(socket, settings)
	if err := connection.HandshakeContext(ctx); err != nil {
		_ = socket.Close()
		return nil, fmt.Errorf("%w with %s: %w", ErrHandshake, address, store.Explain(err))
	}
	return connection, nil
}
