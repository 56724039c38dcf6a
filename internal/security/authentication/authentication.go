// Package authentication authenticates the clients of listeners, and encrypts their connections.
// Each listener has its own security protocol, as in Kafka: PLAINTEXT, SSL, SASL_PLAINTEXT or
// SASL_SSL. Package wire calls Authenticator for each connection. With SASL, the client then sends
// requests, whose handlers use a Conversation. For connections to other brokers, there are Dial and
// Login.
package authentication

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/access"
)

// handshakeBound is how long a client may take for the TLS handshake.
const handshakeBound = 10 * time.Second

// TLS configures a listener with the protocol SSL or SASL_SSL.
type TLS struct {
	keystore.TLS
	Principals PrincipalRules // ssl.principal.mapping.rules
}

// Authenticator authenticates the clients of all listeners. It is a wire.Authenticator.
type Authenticator struct {
	encrypted map[string]*encrypted // the listeners with TLS
	sasl      map[string]SASL       // the listeners with SASL
	tokens    map[string]*tokens    // the listeners with OAUTHBEARER
	kerberos  map[string]*kerberos.Service
	failures  failures

	// Keys returns a user's stored credentials for a SCRAM mechanism. It is set before the first
	// connection.
	Keys func(user, mechanism string) (SCRAMKeys, error)
	// DelegationToken returns the token with an id, and its credentials for a SCRAM mechanism. It
	// is set like Keys.
	DelegationToken func(id, mechanism string) (DelegationToken, error)
}

type encrypted struct {
	*keystore.Endpoint
	principals PrincipalRules
}

// New returns an Authenticator. It reads the keys of the listeners with TLS.
func New(listeners map[string]TLS, sasl map[string]SASL, logger *slog.Logger) (*Authenticator, error) {
	a := &Authenticator{encrypted: map[string]*encrypted{}, sasl: sasl, tokens: map[string]*tokens{}, kerberos: map[string]*kerberos.Service{}}
	a.failures = failures{logger: logger, last: map[string]failure{}}
	for name, config := range sasl {
		if config.Mechanism == OAuthBearer || slices.Contains(config.Enabled, OAuthBearer) {
			tokens, err := newTokens(config.OAuth, logger.With("listener", name))
			if err != nil {
				return nil, fmt.Errorf("listener %s: authorization server: %w", name, err)
			}
			a.tokens[name] = tokens
		}
		if slices.Contains(config.Enabled, GSSAPI) {
			service, err := kerberos.New(config.Kerberos)
			if err != nil {
				return nil, fmt.Errorf("listener %s: %w", name, err)
			}
			a.kerberos[name] = service
		}
	}
	for name, config := range listeners {
		endpoint, err := keystore.NewEndpoint(config.TLS, logger.With("listener", name))
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", name, err)
		}
		if !endpoint.HasCertificate() {
			return nil, fmt.Errorf("listener %s: it has no certificate; set ssl.keystore.location", name)
		}
		a.encrypted[name] = &encrypted{endpoint, config.Principals}
	}
	return a, nil
}

// Keystore returns the keys of a listener; nil if it has no TLS.
func (a *Authenticator) Keystore(listener string) *keystore.Endpoint {
	if a == nil || a.encrypted[listener] == nil {
		return nil
	}
	return a.encrypted[listener].Endpoint
}

// Wrap implements wire.Authenticator.
func (a *Authenticator) Wrap(socket net.Conn, listener string) net.Conn {
	if e := a.encrypted[listener]; e != nil {
		return e.Server(socket)
	}
	return socket
}

// Authenticate implements wire.Authenticator. If a client has a certificate, the principal comes
// from its subject. On listeners with SASL, the principal is still zero.
func (a *Authenticator) Authenticate(socket net.Conn, listener string) (access.Principal, error) {
	anonymous := access.Anonymous
	if _, later := a.sasl[listener]; later {
		anonymous = access.Principal{}
	}
	connection, ok := socket.(*tls.Conn)
	if !ok {
		return anonymous, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeBound)
	defer cancel()
	if err := keystore.Handshake(ctx, connection); err != nil {
		return access.Principal{}, fmt.Errorf("TLS handshake: %w", err)
	}
	certificates := connection.ConnectionState().PeerCertificates
	if len(certificates) == 0 || anonymous == (access.Principal{}) {
		return anonymous, nil
	}
	name, err := a.encrypted[listener].principals.Apply(keystore.Subject(certificates[0]))
	return access.Principal{Type: "User", Name: name}, err
}

// Dial returns a function that connects to the listener of the same name on another broker.
func (a *Authenticator) Dial(listener string) func(ctx context.Context, network, address string) (net.Conn, error) {
	e := a.encrypted[listener]
	if e == nil {
		return nil // TCP
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		connection, err := e.Dial(ctx, network, address)
		if errors.Is(err, keystore.ErrHandshake) {
			a.failures.report(ctx, address, err)
		}
		return connection, err
	}
}
