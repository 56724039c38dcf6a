package ensemble

import (
	"crypto/tls"
	"path/filepath"
	"testing"

	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

// TestTLSBetweenMembers: while an ensemble changes to TLS, one member still connects without it. A
// certificate is accepted only from its host.
func TestTLSBetweenMembers(t *testing.T) {
	ca, keys := testkeys.New(t), filepath.Join(t.TempDir(), "member.pem")
	ca.Issue(keys, "member")
	c := newCluster(t, 3, func(config *Config) {
		config.Security = &Security{
			TLS:       keystore.TLS{Keys: keystore.Files{KeyPath: keys, TrustPath: ca.Path}, ClientAuth: tls.RequireAndVerifyClientCert},
			DialPlain: config.ID == 1, AcceptPlain: true, CheckHost: true,
		}
	})
	c.agree()

	encryption, third := c.members[2].transport.encryption, c.configs[3].Peers[3]
	conn, err := encryption.dial(t.Context(), third)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, ok := conn.(*tls.Conn); !ok || !encryption.permits(conn, third) || encryption.permits(conn, "another.host:2888") {
		t.Errorf("%T is not checked", conn)
	}
}
