package ensemble

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

// TestTLSBetweenMembers: while an ensemble changes to TLS, one member still connects without it. A
// certificate is accepted only from its host.
func TestTLSBetweenMembers(t *testing.T) {
	ca, keys := testkeys.New(t), filepath.Join(t.TempDir(), "member.pem")
	ca.Issue(keys, "member")
	c := newCluster(t, 3, func(config *Config) {
		config.Security = &transport.Security{
			TLS:       keystore.TLS{Keys: keystore.Files{KeyPath: keys, TrustPath: ca.Path}, ClientAuth: tls.RequireAndVerifyClientCert},
			DialPlain: config.ID == 1, AcceptPlain: true, CheckHost: true,
		}
	})
	c.agree()

	third := c.members[3]
	ninth := &greeter{membership: newMembership(&Config{ID: 9, Peers: map[znode.MemberID]string{9: ""}}), m: c.members[2].Member}
	from := dialer(t, transport.Options{Ensemble: ninth, Security: c.configs[2].Security})
	for address, accepted := range map[string]bool{"another.host:2888": false, "127.0.0.1:2888": true} {
		third.members.invited.Store(&roster.Roster{Peers: []roster.Peer{{ID: 9, Address: address}}})
		conn, _, err := from.Dial(3, third.Addr(), transport.PurposeWho)
		if _, secured := conn.(*tls.Conn); secured != accepted || !accepted && !strings.Contains(fmt.Sprint(err), "for another host") {
			t.Errorf("a member at %s gets %T, %v", address, conn, err)
		}
		if err == nil {
			conn.Close()
		}
	}
}
