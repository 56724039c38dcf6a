package broker

import (
	"encoding/base64"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/access"
)

// tokenCluster starts a cluster with delegation tokens and access control lists. as returns a
// client that logs in, and allow creates a list.
func tokenCluster(
	t *testing.T,
) (as func(sasl.Mechanism) *kadm.Client, allow func(user string, operation kmsg.ACLOperation, kind kmsg.ACLResourceType, name string)) {
	c := newTestCluster(t, 2, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required
			username="broker" password="x" user_broker="x" user_alice="x" user_bob="x" user_eve="x";`,
		"connection.failed.authentication.delay.ms": "0",
		"authorizer.class.name":                     "kafka.security.authorizer.AclAuthorizer", "super.users": "User:broker",
		"delegation.token.master.key": "secret", "delegation.token.expiry.check.interval.ms": "10",
	})
	as = func(mechanism sasl.Mechanism) *kadm.Client {
		c.dial = kgo.SASL(mechanism)
		return kadm.NewClient(c.client(kgo.RequestRetries(0)))
	}
	return as, func(user string, operation kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) {
		t.Helper()
		c.dial = kgo.SASL(password("broker"))
		request := kmsg.NewPtrCreateACLsRequest()
		request.Creations = []kmsg.CreateACLsRequestCreation{{
			ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:" + user, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}
		if response, err := request.RequestWith(t.Context(), c.client()); err != nil || response.Results[0].ErrorCode != 0 {
			t.Fatalf("%+v %v", response, err)
		}
	}
}

func user(name string) kadm.Principal { return kadm.Principal{Type: "User", Name: name} }

func password(name string) sasl.Mechanism { return plain.Auth{User: name, Pass: "x"}.AsMechanism() }

func tokenAuth(token kadm.DelegationToken) scram.Auth {
	return scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
}

// TestDelegationTokens makes tokens, and logs in with them.
func TestDelegationTokens(t *testing.T) {
	t.Parallel()
	as, allow := tokenCluster(t)
	ctx := t.Context()
	alice, bob, eve := as(password("alice")), as(password("bob")), as(password("eve"))
	token, err := alice.CreateDelegationToken(ctx, kadm.CreateDelegationToken{Renewers: []kadm.Principal{user("bob")}, MaxLifetime: time.Hour})
	if err != nil || token.Owner != user("alice") || token.MaxTimestamp.Sub(token.IssueTimestamp) != time.Hour || token.ExpiryTimestamp != token.MaxTimestamp {
		t.Fatalf("%+v %v", token, err)
	}
	allow("alice", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, access.Cluster.Name)
	for _, mechanism := range []sasl.Mechanism{tokenAuth(token).AsSha256Mechanism(), tokenAuth(token).AsSha512Mechanism()} {
		client := as(mechanism)
		for { // until the broker knows the list
			if _, err = client.DescribeUserSCRAMs(ctx); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
				break
			}
		}
		if err != nil {
			t.Errorf("a client with %s and alice's token may not do what alice may: %v", mechanism.Name(), err)
		}
		if _, err := client.CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
			t.Errorf("a client with a token asks for another one, and gets %v", err)
		}
	}
	wrong := tokenAuth(token)
	wrong.IsToken = false
	if _, err := as(wrong.AsSha256Mechanism()).ListBrokers(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a token's id is accepted as a user: %v", err)
	}

	if _, err := eve.RenewDelegationToken(ctx, token.HMAC, time.Minute); !errors.Is(err, kerr.DelegationTokenOwnerMismatch) {
		t.Errorf("a stranger renews a token, and gets %v", err)
	}
	if _, err := bob.RenewDelegationToken(ctx, []byte("x"), time.Minute); !errors.Is(err, kerr.DelegationTokenNotFound) {
		t.Errorf("an unknown token is renewed: %v", err)
	}
	if expiry, err := bob.RenewDelegationToken(ctx, token.HMAC, time.Minute); err != nil || !expiry.Before(token.ExpiryTimestamp) {
		t.Errorf("renewed until %v, %v", expiry, err)
	}
	if expiry, err := alice.RenewDelegationToken(ctx, token.HMAC, 24*time.Hour); err != nil || !expiry.Equal(token.MaxTimestamp) {
		t.Errorf("renewed until %v, %v; want the latest possible time", expiry, err)
	}
	if _, err := alice.ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond); err != nil {
		t.Error(err)
	}
	if _, err := as(tokenAuth(token).AsSha256Mechanism()).ListBrokers(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a client logs in with a deleted token: %v", err)
	}
}

// TestDelegationTokensOfOthers needs permissions, to make tokens and to see them.
func TestDelegationTokensOfOthers(t *testing.T) {
	t.Parallel()
	as, allow := tokenCluster(t)
	ctx := t.Context()
	alice, eve, broker := as(password("alice")), as(password("eve")), as(password("broker"))
	forBob := kadm.CreateDelegationToken{Owner: &kadm.Principal{Type: "User", Name: "bob"}}
	if _, err := alice.CreateDelegationToken(ctx, forBob); !errors.Is(err, kerr.DelegationTokenAuthorizationFailed) {
		t.Errorf("alice makes a token for bob, and gets %v", err)
	}
	if _, err := alice.CreateDelegationToken(ctx,
		kadm.CreateDelegationToken{Renewers: []kadm.Principal{{Type: "Group", Name: "x"}}}); !errors.Is(err, kerr.InvalidPrincipalType) {
		t.Errorf("a group as a renewer: %v", err)
	}
	token, err := broker.CreateDelegationToken(ctx, forBob)
	if err != nil || token.Owner != user("bob") || token.TokenRequesterPrincipal != user("broker") {
		t.Fatalf("%+v %v", token, err)
	}
	sees := func(client *kadm.Client, owners ...kadm.Principal) int {
		t.Helper()
		tokens, err := client.DescribeDelegationTokens(ctx, owners...)
		must.NoError(t, err)
		return len(tokens)
	}
	if sees(as(password("bob"))) != 1 || sees(broker, user("bob")) != 1 || sees(broker, user("eve")) != 0 || sees(eve) != 0 || sees(alice) != 0 {
		t.Error("the token must be shown to those whom it concerns, and to no others")
	}
	allow("eve", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeDelegationToken, token.TokenID)
	allow("alice", kmsg.ACLOperationDescribeTokens, kmsg.ACLResourceTypeUser, "User:bob")
	for sees(eve) != 1 || sees(alice) != 1 { // until the brokers know the lists
	}
	allow("alice", kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, "User:bob")
	for err := error(kerr.DelegationTokenAuthorizationFailed); err != nil; _, err = alice.CreateDelegationToken(ctx, forBob) {
		if !errors.Is(err, kerr.DelegationTokenAuthorizationFailed) {
			t.Fatal(err)
		}
	}
	if _, err := as(password("bob")).ExpireDelegationToken(ctx, token.HMAC, time.Millisecond); err != nil {
		t.Error(err)
	}
	for sees(broker) != 1 { // until the controller deletes it; alice's is left
	}
}
