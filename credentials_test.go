package understudy

import (
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/security/keystore/testkeys"
)

func ping(t *testing.T, endpoint Endpoint) error {
	t.Helper()
	return client(t, endpoint.FranzGo(kgo.RequestRetries(0))...).Ping(t.Context())
}

func TestEveryProtocolOutlivesFaults(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{
		Data: filepath.Join(t.TempDir(), "my data, too"), Brokers: 3, Faults: true,
		Listeners:  []Listener{{Protocol: "SASL_SSL"}, {Protocol: "SASL_PLAINTEXT"}, {Protocol: "SSL"}, {}},
		Properties: map[string]string{"listener.name.sasl_ssl.sasl.enabled.mechanisms": "SCRAM-SHA-512", "ssl.client.auth": "required"},
	})
	must.NoError(t, cluster.CreateTopic(t.Context(), Topic{Name: "orders", Replicas: 3}))
	before := cluster.Endpoints()
	if len(before) != 4 || before[0].Mechanism != "SCRAM-SHA-512" || before[1].Mechanism != "PLAIN" || before[3].TLS != nil {
		t.Fatalf("the endpoints are %+v", before)
	}
	for _, id := range cluster.BrokerIDs() {
		provoke(t, cluster, Fault{Kind: Kill, Broker: id})
	}
	provoke(t, cluster, Fault{Kind: StopEnsemble})
	heal(t, cluster)
	provoke(t, cluster, Fault{Kind: MoveLeader, Topic: "orders"})
	for i, endpoint := range before {
		produce(t, client(t, endpoint.FranzGo(kgo.DefaultProduceTopic("orders"))...), endpoint.Name)
		if now := cluster.Endpoints()[i]; !maps.Equal(now.Java(), endpoint.Java()) {
			t.Errorf("%v has become %v", endpoint.Java(), now.Java())
		}
	}
	anonymous := before[2]
	anonymous.TLS.Certificates = nil
	if ping(t, anonymous) == nil {
		t.Error("a client without a certificate was admitted")
	}
}

func TestUsersLogInByEveryMechanism(t *testing.T) {
	longtest.Slow(t)
	const user, password = "alice@example.org", `a "b" \c; ${d}`
	warnings, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must.NoError(t, err)
	t.Cleanup(func() { warnings.Close() })
	cluster := start(t, Config{
		Data: t.TempDir(), Listeners: []Listener{{Protocol: "SASL_SSL"}}, Users: map[string]string{user: password},
		Logger: slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if log, err := os.ReadFile(warnings.Name()); err != nil || strings.Contains(string(log), "msg=configuration") {
		t.Errorf("the generated settings cause warnings: %s %v", log, err)
	}
	endpoint := cluster.Endpoints()[0]
	endpoint.Username = user
	for _, endpoint.Mechanism = range passwordMechanisms {
		endpoint.Password = password
		must.NoError(t, ping(t, endpoint))
		endpoint.Password = "wrong"
		if err := ping(t, endpoint); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s with a wrong password: %v", endpoint.Mechanism, err)
		}
	}

	// A restart does not bring back a user that the test has deleted.
	admin := kadm.NewClient(client(t, cluster.Endpoints()[0].FranzGo()...))
	altered, err := admin.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha512}}, nil)
	must.NoError(t, errors.Join(err, altered.Error()))
	must.NoError(t, cluster.KillBroker(1))
	must.NoError(t, cluster.StartBroker(t.Context(), 1))
	endpoint.Password = password
	if err := ping(t, endpoint); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Error("a deleted user:", err)
	}
}

func TestOnlyAdminIsASuperUser(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{
		Data: t.TempDir(), Brokers: 2, Users: map[string]string{"alice": "secret"},
		Listeners:  []Listener{{Protocol: "SASL_PLAINTEXT"}, {Protocol: "SSL"}, {}},
		Properties: map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "ssl.client.auth": "requested"},
	})
	must.NoError(t, cluster.CreateTopic(t.Context(), Topic{Name: "orders", Replicas: 2}))
	endpoints := cluster.Endpoints()
	alice := endpoints[0]
	alice.Username = "alice"
	alice.Password = "secret"
	for i, endpoint := range append(endpoints, alice) {
		writer := client(t, endpoint.FranzGo(kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))...)
		err := writer.ProduceSync(t.Context(), kgo.StringRecord("tea")).FirstErr()
		if isAdmin := i < 2; isAdmin && err != nil || !isAdmin && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("%q at %s: %v", endpoint.Username, endpoint.Name, err)
		}
	}
}

func TestOwnCertificatesReplaceTheGeneratedOnes(t *testing.T) {
	longtest.Slow(t)
	authority := testkeys.New(t)
	keyStore := filepath.Join(t.TempDir(), "broker.pem")
	authority.Issue(keyStore, "broker")
	endpoint := start(t, Config{
		Data: t.TempDir(), Listeners: []Listener{{Protocol: "SASL_SSL"}},
		Properties: map[string]string{"ssl.keystore.type": "PEM", "ssl.keystore.location": keyStore},
	}).Endpoints()[0]
	endpoint.TLS = authority.Client("alice")
	must.NoError(t, ping(t, endpoint))
}
