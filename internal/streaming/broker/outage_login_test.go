package broker

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/registry"
)

// deaf is a session that answers nothing.
type deaf struct{ registration.Client }

func (d deaf) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	return d.DoAll(ctx, []zkclient.Op{op})[0]
}

func (deaf) DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	<-ctx.Done()
	results := make([]zkclient.Result, len(ops))
	for i := range results {
		results[i].Err = ctx.Err()
	}
	return results
}

// TestLoginsWithoutTheEnsemble: a broker knows the credentials that existed at its start, and their changes since,
// although no client has used them.
func TestLoginsWithoutTheEnsemble(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required
			username="broker" password="x" user_broker="x";`,
		"connection.failed.authentication.delay.ms": "0", "delegation.token.secret.key": "secret",
	})
	ctx := t.Context()
	as := func(mechanism sasl.Mechanism) *kgo.Client {
		c.dial = kgo.SASL(mechanism)
		return c.client(kgo.RequestRetries(0))
	}
	admin := kadm.NewClient(as(password("broker")))
	setUser := func(name, password string) sasl.Mechanism {
		altered, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
		if err = errors.Join(err, altered.Error()); err != nil {
			t.Fatal(err)
		}
		return scram.Auth{User: name, Pass: password}.AsSha256Mechanism()
	}
	newToken := func() kadm.DelegationToken {
		token, err := admin.CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
		must.NoError(t, err)
		return token
	}
	oldUser, oldPassword, deletedUser := setUser("old user", "x"), setUser("changed", "x"), setUser("deleted", "x")
	oldToken, deletedToken := newToken(), newToken()
	for _, parent := range []string{registry.PathConfigChanges, "/delegation_token/token_changes"} { // as after 15 minutes
		session := c.brokers[1].session.Client()
		for _, name := range session.Do(ctx, zkclient.Children(parent, false)).Children {
			session.Do(ctx, zkclient.Delete(parent+"/"+name, registry.AnyVersion))
		}
	}
	c.shutdown(1)
	b := c.start(1)
	admin = kadm.NewClient(as(password("broker")))
	deleted, err := admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: "deleted", Mechanism: kadm.ScramSha256}}, nil)
	_, expired := admin.ExpireDelegationToken(ctx, deletedToken.HMAC, -1e6)
	if err = errors.Join(err, deleted.Error(), expired); err != nil {
		t.Fatal(err)
	}
	newPassword, newUser, lastToken := setUser("changed", "y"), setUser("new", "x"), newToken()
	c.until("the broker has read the last changes", func() bool { return b.users.Has("new") && b.tokens.Has(lastToken.TokenID) })

	b.registry.Attach(deaf{b.session.Client()})
	defer b.registry.Attach(b.session.Client())
	for name, test := range map[string]struct {
		mechanism sasl.Mechanism
		err       error
	}{
		"an old user":     {oldUser, nil},
		"a new user":      {newUser, nil},
		"a new password":  {newPassword, nil},
		"an old token":    {tokenAuth(oldToken).AsSha256Mechanism(), nil},
		"a new token":     {tokenAuth(lastToken).AsSha256Mechanism(), nil},
		"an old password": {oldPassword, kerr.SaslAuthenticationFailed},
		"a deleted user":  {deletedUser, kerr.SaslAuthenticationFailed},
		"a deleted token": {tokenAuth(deletedToken).AsSha256Mechanism(), kerr.SaslAuthenticationFailed},
	} {
		if err := as(test.mechanism).Ping(ctx); !errors.Is(err, test.err) {
			t.Errorf("%s: %v, want %v", name, err, test.err)
		}
	}
}
