package broker

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"understudy/internal/security/authentication/testtokens"
)

// TestOAuth: clients and brokers log in with tokens of an authorization server.
func TestOAuth(t *testing.T) {
	t.Parallel()
	us, stranger := testtokens.NewIssuer(t), testtokens.NewIssuer(t)
	c := newTestCluster(t, 2, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url": us.URL + "/keys", "sasl.oauthbearer.token.endpoint.url": us.URL + "/token",
		"sasl.oauthbearer.expected.issuer": "us", "sasl.oauthbearer.expected.audience": "kafka,connect",
		"listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config": `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required
			clientId="broker" clientSecret="between us";`,
		"connection.failed.authentication.delay.ms": "0",
	})
	as := func(auth oauth.Auth) *kgo.Client {
		c.dial = kgo.SASL(auth.AsMechanism())
		return c.client(kgo.RequestRetries(0))
	}
	valid := us.Token("alice", nil)
	client := as(oauth.Auth{Token: valid})
	c.createTopic("songs", 1, 2, nil)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "songs"}).FirstErr(); err != nil { // both brokers have it
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		auth    oauth.Auth
		refused bool
	}{
		"as herself":        {oauth.Auth{Token: valid, Zid: "alice"}, false},
		"with extensions":   {oauth.Auth{Token: valid, Extensions: map[string]string{"a": "b"}}, false},
		"as somebody else":  {oauth.Auth{Token: valid, Zid: "bob"}, true},
		"of another issuer": {oauth.Auth{Token: stranger.Token("alice", nil)}, true},
		"expired": {
			oauth.Auth{Token: us.Token("alice", func(c *jwt.Claims) { c.Expiry = jwt.NewNumericDate(time.Now().Add(-time.Minute)) })}, true,
		},
		"for ever":            {oauth.Auth{Token: us.Token("alice", func(c *jwt.Claims) { c.Expiry = nil })}, true},
		"for other servers":   {oauth.Auth{Token: us.Token("alice", func(c *jwt.Claims) { c.Audience = jwt.Audience{"mail"} })}, true},
		"without a date":      {oauth.Auth{Token: us.Token("alice", func(c *jwt.Claims) { c.IssuedAt = nil })}, true},
		"without a user":      {oauth.Auth{Token: us.Token("", nil)}, true},
		"without signature":   {oauth.Auth{Token: valid[:len(valid)-20]}, true},
		"that is not a token": {oauth.Auth{Token: "x"}, true},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := as(test.auth).Ping(ctx)
		cancel()
		if (err != nil) != test.refused || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a token %s: %v", name, err)
		}
	}
}
