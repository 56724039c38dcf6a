package ensemble

import (
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble/transport"
)

// dialer is a transport that is only used to dial.
func dialer(t *testing.T, options transport.Options) *transport.Transport {
	t.Helper()
	options.Logger = testLogger(t, 0)
	made, err := transport.New(options)
	must.NoError(t, err)
	t.Cleanup(made.Stop)
	return made
}

// TestLoginBetweenMembers: while an ensemble introduces logins, its members are one step apart.
func TestLoginBetweenMembers(t *testing.T) {
	c := newCluster(t, 3, func(config *Config) {
		config.Login = &transport.Login{
			Passwords: map[string]string{"member": "secret"}, User: "member", Password: "secret", Required: config.ID == 1,
		}
	})
	c.agree()

	without := dialer(t, transport.Options{Ensemble: c.members[2].greeter})
	if _, _, err := without.Dial(1, c.configs[1].Peers[1], transport.PurposeWho); err == nil {
		t.Error("a member that requires a login answers without one")
	}
	conn, _, err := without.Dial(3, c.configs[3].Peers[3], transport.PurposeWho)
	must.NoError(t, err)
	conn.Close()
}
