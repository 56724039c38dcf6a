package keystore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime"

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
}

// Endpoint encrypts connections. Each new one uses the current certificates.
type Endpoint struct {
	config TLS
	keys   *Watched
}

// NewEndpoint reads the keys. Later it logs a failure to read changed files, and continues with the
// previous ones.
func NewEndpoint(config TLS, logger *slog.Logger) (*Endpoint, error) {
	keys, err := Watch(config.Keys, func(err error) {
		logger.Error("cannot read new certificates; the old ones stay in use", "error", err)
	})
	if err != nil {
		return nil, err
	}
	if err := keys.Store().checkAcceptable(); err != nil && config.AmongEquals {
		return nil, fmt.Errorf("key store %s: %w", config.Keys.KeyPath, err)
	}
	if err := keys.Store().LeftOut; err != nil {
		logger.Warn("a certificate of the trust store cannot be read, and is not trusted", "file", config.Keys.TrustPath, "error", err)
	}
	if path := config.Keys.KeyPath; path != "" && readableByAll(path) {
		logger.Warn("every user of this machine can read the private key; change that with chmod o-rwx", "file", path)
	}
	return &Endpoint{config: config, keys: keys}, nil
}

func readableByAll(path string) bool {
	info, err := os.Stat(path)
	return err == nil && runtime.GOOS != "windows" && info.Mode().Perm()&0o004 != 0
}

// HasCertificate reports whether there is a key, which servers need.
func (e *Endpoint) HasCertificate() bool { return len(e.keys.Store().Certificates) > 0 }

func (e *Endpoint) settings() *tls.Config {
	store := e.keys.Store()
	return &tls.Config{
		Certificates: store.Certificates, ClientCAs: store.Trusted, RootCAs: store.Trusted, ClientAuth: e.config.ClientAuth,
		MinVersion: e.config.MinVersion, MaxVersion: e.config.MaxVersion, CipherSuites: e.config.Suites,
	}
}

// Server wraps an accepted connection. The caller then calls Handshake.
func (e *Endpoint) Server(socket net.Conn) *tls.Conn {
	return tls.Server(&handshaking{Conn: socket}, e.settings())
}

// ErrHandshake says that a server was there, but did not agree with this end about the encryption.
var ErrHandshake = errors.New("TLS handshake")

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
	settings := e.settings()
	settings.ServerName = host
	settings.InsecureSkipVerify = true // VerifyConnection checks the same, and names as Java does
	settings.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verifyChain(state.PeerCertificates, settings.RootCAs); err != nil || e.config.SkipHostname {
			return err
		}
		return VerifyHost(state.PeerCertificates[0], host)
	}
	connection := tls.Client(socket, settings)
	if err := connection.HandshakeContext(ctx); err != nil {
		_ = socket.Close()
		return nil, fmt.Errorf("%w with %s: %w", ErrHandshake, address, err)
	}
	return connection, nil
}
