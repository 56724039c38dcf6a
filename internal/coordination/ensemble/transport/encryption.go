package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"

	"understudy/internal/coordination/gate"
	"understudy/internal/platform/socket"
	"understudy/internal/security/keystore"
)

// Security configures TLS between the members.
type Security struct {
	TLS keystore.TLS
	// DialPlain connects to the others without TLS, and AcceptPlain also accepts connections without
	// it. Both are for the time in which the members of a running ensemble change to TLS.
	DialPlain, AcceptPlain bool
	// CheckHost requires that the certificate of a member that connects is for its host in Peers.
	CheckHost bool
}

// encryption is the Security in use. A nil encryption has no TLS.
type encryption struct {
	*Security
	endpoint *keystore.Endpoint
}

func (s *Security) start(logger *slog.Logger) (*encryption, error) {
	if s == nil {
		return nil, nil
	}
	endpoint, err := keystore.NewEndpoint(s.TLS, logger)
	return &encryption{s, endpoint}, err
}

func (e *encryption) dial(ctx context.Context, addr string) (net.Conn, error) {
	dial, timeout := socket.Dial, DialTimeout
	if e != nil && !e.DialPlain {
		dial, timeout = e.endpoint.Dial, DialTimeout+helloTimeout
	}
	conn, err := dialWithin(ctx, timeout, func(ctx context.Context) (net.Conn, error) { return dial(ctx, "tcp", addr) })
	if errors.Is(err, keystore.ErrOtherHost) {
		err = fmt.Errorf("%w; write the certificate's host in server.N, or set ssl.quorum.hostnameVerification=false "+
			"(ZooKeeper 3.9 checks hosts only with fips-mode=false)", err)
	}
	return socket.Quiet(conn), err
}

// accepting is the security of accepted connections.
func (e *encryption) accepting() *gate.Security {
	if e == nil {
		return nil
	}
	return &gate.Security{Endpoint: e.endpoint, Optional: e.AcceptPlain}
}

// permits reports whether the other end may be the member with these addresses, by its certificate.
func (e *encryption) permits(conn net.Conn, addresses ...string) bool {
	secured, ok := conn.(*tls.Conn)
	if !ok || !e.CheckHost {
		return true
	}
	certificates := secured.ConnectionState().PeerCertificates
	return len(certificates) == 0 || slices.ContainsFunc(addresses, func(addr string) bool {
		return keystore.VerifyHost(certificates[0], HostOf(addr)) == nil
	})
}

// isMutual reports whether an accepted connection has TLS, if this member dials with TLS. Whether a member needs a
// certificate is up to ssl.quorum.clientAuth, as in ZooKeeper.
func (e *encryption) isMutual(conn net.Conn) bool {
	_, secured := conn.(*tls.Conn)
	return e == nil || e.DialPlain || secured
}
