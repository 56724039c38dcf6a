package zkserver

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"

	"understudy/internal/coordination/digestmd5"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
)

// Authentication configures who the clients are.
type Authentication struct {
	// SuperDigest is DigestAuthenticationProvider.superDigest: the user:hash that may do
	// everything; "" is no user.
	SuperDigest string
	// SuperX509 is X509AuthenticationProvider.superUser: the owner of a certificate who may do
	// everything; "" is no user.
	SuperX509 string
	// Passwords has the users who can log in by SASL; nil if there are none. With Kerberos, the users of
	// its realm can log in instead.
	Passwords map[string]string
	Kerberos  *kerberos.Config
	// SuperUsers are the users of SASL who may do everything.
	SuperUsers []string
	// KeepFailed serves clients whose login failed, without an identity.
	KeepFailed bool
	// Required refuses the requests of a client without an identity of one of these schemes; nil
	// requires none.
	Required []string
}

// certified returns the identities that a client has by its certificate.
func (s *Server) certified(conn net.Conn) []jute.ID {
	secured, ok := conn.(*tls.Conn)
	if !ok {
		return nil
	}
	return s.ownerOf(secured.ConnectionState().PeerCertificates)
}

// ownerOf returns the identities that a chain of checked certificates proves.
func (s *Server) ownerOf(certificates []*x509.Certificate) []jute.ID {
	if len(certificates) == 0 {
		return nil
	}
	id := jute.ID{Scheme: znode.SchemeX509, ID: keystore.Subject(certificates[0])}
	if id.ID == "" || id.ID != s.config.SuperX509 { // a certificate can be without a subject
		return []jute.ID{id}
	}
	return []jute.ID{{Scheme: znode.SchemeSuper, ID: id.ID}, id}
}

// known reports whether the connection has an identity of one of the schemes.
func (c *conn) known(schemes ...string) bool {
	return slices.ContainsFunc(c.mu.auth, func(id jute.ID) bool { return slices.Contains(schemes, id.Scheme) })
}

// authenticated reports whether the connection has an identity that the server requires. One in
// memory comes from this process, and needs none.
func (c *conn) authenticated() bool {
	required := c.server.config.Required
	if required == nil || c.known(required...) {
		return true
	}
	_, inside := c.net.(*pipeEnd)
	return inside
}

// limitFrames allows large frames only to clients that may send requests.
func (c *conn) limitFrames() {
	limit := c.server.config.MaxFrameBytes
	if !c.authenticated() {
		limit = min(limit, greetingBytesMax)
	}
	c.in.SetLimit(limit)
}

// authenticate adds the identity of an auth packet. It is valid for all later requests.
func (c *conn) authenticate(body []byte) jute.Code {
	var packet jute.AuthPacket
	d := jute.NewDecoder(body)
	packet.Decode(&d)
	if d.Err() != nil {
		return jute.MarshallingError
	}
	if packet.Scheme != znode.SchemeDigest {
		if (packet.Scheme == znode.SchemeIP || packet.Scheme == znode.SchemeX509) && c.known(packet.Scheme) {
			return jute.OK
		}
		c.server.stats.authFailed.Add(1)
		c.server.warn("zookeeper client asks for an unknown authentication scheme", "client", c.remote, "scheme", packet.Scheme)
		return jute.AuthFailed
	}
	id := znode.DigestID(string(packet.Auth))
	if id.ID == c.server.config.SuperDigest {
		c.addIdentity(jute.ID{Scheme: znode.SchemeSuper})
	}
	if !c.addIdentity(id) {
		c.server.stats.authFailed.Add(1)
		c.server.warn("zookeeper client claims too many identities", "client", c.remote, "limit", identitiesMax, "bytes", identityBytesMax)
		return jute.AuthFailed
	}
	return jute.OK
}

// Limits of a connection's identities, because every write adds them to the log.
const (
	identitiesMax    = 100
	identityBytesMax = 16 << 10 // of all of them
)

// addIdentity reports false if the connection has too many identities.
func (c *conn) addIdentity(id jute.ID) bool {
	bytes := len(id.ID)
	for _, have := range c.mu.auth { // only this goroutine changes it
		if have == id {
			return true
		}
		bytes += len(have.ID)
	}
	if len(c.mu.auth) >= identitiesMax || bytes > identityBytesMax {
		return false
	}
	auth := append(append(make([]jute.ID, 0, len(c.mu.auth)+1), c.mu.auth...), id)
	c.mu.Lock()
	c.mu.auth = auth
	c.mu.Unlock()
	c.limitFrames()
	return true
}

// login is the server's side of a login by SASL. The user is "" until the client has logged in.
type login interface {
	Next(token []byte) (answer []byte, user string, err error)
}

// logIn answers a token of a SASL login, which is the current request
// (ZooKeeperServer.processSasl). The answer replaces the request's body.
func (c *conn) logIn() error {
	r, config := &c.current, &c.server.config
	d := jute.NewDecoder(r.body)
	token := d.BufferView()
	if token == nil {
		return errors.New("sasl request without a token")
	}
	r.body = jute.AppendBuffer(nil, nil)
	switch {
	case c.login != nil:
	case c.server.kerberos != nil:
		c.login = c.server.kerberos.Accept()
	case config.Passwords != nil:
		c.login = digestmd5.NewServer(config.Passwords)
	default: // the client continues without an identity
		return nil
	}
	answer, user, err := c.login.Next(token)
	if err == nil && user != "" {
		err = c.loggedIn(user)
	}
	switch required := slices.Contains(config.Required, znode.SchemeSASL); {
	case err == nil:
		r.body = jute.AppendBuffer(nil, answer)
		return nil
	case required:
		r.code = jute.SessionClosedRequireSASLAuth
	case !config.KeepFailed:
		r.code = jute.AuthFailed
	}
	r.final = r.code != jute.OK
	c.server.stats.authFailed.Add(1)
	c.server.warn("login of a zookeeper client failed", "client", c.remote, "err", err)
	return nil
}

func (c *conn) loggedIn(user string) error {
	if slices.Contains(c.server.config.SuperUsers, user) {
		c.addIdentity(jute.ID{Scheme: znode.SchemeSuper})
	}
	if !c.addIdentity(jute.ID{Scheme: znode.SchemeSASL, ID: user}) {
		return errors.New("the client has too many identities")
	}
	return nil
}
