package console

import (
	"context"
	"crypto/tls"
	"net/http"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/longtest"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/console/consoletest"
)

const everywhere = "0.0.0.0:0"

// securedStage has the users root and alice. alice may read the topic plays, and must not learn of anything that is
// called secret.
func securedStage(t *testing.T, brokers int) (*stage, *keystore.TLS, *tls.Config) {
	t.Helper()
	authority, key := testkeys.New(t), filepath.Join(t.TempDir(), "broker.pem")
	authority.Issue(key, "broker")
	trusting := &tls.Config{RootCAs: authority.Client("nobody").RootCAs}
	s := newStage(t, brokers, map[string]string{
		"listeners": "SASL_SSL://localhost:0", "security.inter.broker.protocol": "SASL_SSL",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol": "PLAIN", "connection.failed.authentication.delay.ms": "0",
		"listener.name.sasl_ssl.plain.sasl.jaas.config": plainLogin + ` user_root="crown";`,
		"ssl.keystore.type":                             "PEM", "ssl.keystore.location": key, "ssl.truststore.type": "PEM", "ssl.truststore.location": authority.Path,
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:root",
	}, kgo.DialTLSConfig(trusting.Clone()), kgo.SASL(plain.Auth{User: "root", Pass: "crown"}.AsMechanism()))
	user, err := s.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "rabbit"}})
	must(t, err, user.Error())
	_, err = s.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:alice").Topics("plays").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	must(t, err)
	for _, topic := range []string{"plays", "secrets"} {
		s.topic(topic, []int32{2, 1}[2-brokers:])
		s.write(&kgo.Record{Topic: topic, Value: []byte("one of the " + topic)})
	}
	s.commit("secret-service", "plays", 0)
	awaitAlice(t, s, trusting)
	return s, &keystore.TLS{Keys: keystore.Files{KeyPath: key, TrustPath: authority.Path}}, trusting
}

// awaitAlice waits until every broker has learned of her password and her topic.
func awaitAlice(t *testing.T, s *stage, trusting *tls.Config) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()...), kgo.DialTLSConfig(trusting.Clone()), kgo.SASL(scram.Auth{User: "alice", Pass: "rabbit"}.AsSha256Mechanism()))
	must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, broker := range client.SeedBrokers() {
		for {
			if response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker); err == nil && len(response.Topics) == 1 {
				break
			}
			must(t, ctx.Err())
		}
	}
}

const plainLogin = `org.apache.kafka.common.security.plain.PlainLoginModule required username="root" password="crown"`

func TestUserWhoMaySeeOneTopic(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	s, keys, trusting := securedStage(t, 1)
	profile := admin.Connection{Servers: s.Kafka()[0], Properties: map[string]string{
		"security.protocol": "SASL_SSL", "ssl.truststore.location": keys.Keys.TrustPath, "sasl.mechanism": "PLAIN", "sasl.jaas.config": plainLogin + ";",
	}}
	paths := []string{"/", "/topics", "/topics/plays", "/groups", "/brokers", "/brokers/1", "/elections", "/znodes/brokers/topics"}
	for name, cluster := range map[string]admin.Connection{"on a server": {}, "with the profile of root": profile} {
		t.Run(name, func(t *testing.T) {
			address := local(s.console(Config{Address: everywhere, TLS: keys, Cluster: cluster, Changes: true, SchemaRegistry: registryOfOne(t)}))
			r := consoletest.NewReader(t, "http://"+address, trusting.Clone())
			for _, path := range paths {
				r.Sees(path, "Name Password").Lacks("secret")
			}
			r.Posts("/login", "user", "alice", "password", "rabbit").Is(http.StatusForbidden, "only accepted over TLS")
			r.URL = "https://" + address
			r.Posts("/topics", "name", "operas").Is(http.StatusOK, "Name Password")
			r.Posts("/login", "user", "alice", "password", "hare").Is(http.StatusUnauthorized, "does not accept")
			r.Posts("/login", "user", "alice", "password", "rabbit", "next", "//"+address+"/groups").Is(http.StatusOK, "Overview ·")

			r.Sees("/topics/plays/records", "alice Log out", "one of the plays")
			for _, path := range paths {
				r.Sees(path, "alice").Lacks("secret")
			}
			r.Sees("/topics/secrets/records").Is(http.StatusNotFound, "you may not see it")
			r.Sees("/group?id=secret-service").Is(http.StatusForbidden, "do not allow")
			r.Sees("/znodes/").Is(http.StatusForbidden, "may alter the cluster")
			r.Sees("/schemas").Is(http.StatusForbidden, "may alter the cluster")
			r.Posts("/topics/plays/delete", "name", "plays").Is(http.StatusForbidden, "do not allow")
			r.Posts("/topics/plays/records", "value", "mine").Is(http.StatusForbidden, "do not allow")
			r.Posts("/logout").Is(http.StatusOK, "Name Password")

			r.Posts("/login", "user", "root", "password", "crown", "next", "/znodes/brokers/topics").Is(http.StatusOK, "secrets")
			r.Sees("/znodes/config/users/alice", "they have credentials").Lacks("stored_key")
		})
	}
	nearby := s.reader(Config{TLS: keys})
	nearby.Sees("/", "All 3 partitions have a leader", "Log in")
	nearby.Sees("/topics/plays/records", "Name Password")
	nearby.Sees("/znodes/", "Name Password")

	must(t, s.KillBroker(1))
	nearby.Sees("/", "No broker runs")
	s.reader(Config{Address: everywhere}).Sees("/").Is(http.StatusServiceUnavailable, "No broker runs").Lacks("secret")
}

func TestClusterWithoutUsersShowsOthersOnlyItsPartitions(t *testing.T) {
	t.Parallel()
	s := newStage(t, 1, nil)
	s.topic("plays", []int32{1})
	r := s.reader(Config{Address: everywhere, Changes: true})
	r.Sees("/", "all replicas are in sync", "plays")
	for _, path := range []string{"/znodes/", "/groups", "/topics/plays/records"} {
		r.Sees(path).Is(http.StatusForbidden, "use a loopback address")
	}
	r.Posts("/topics", "name", "operas").Is(http.StatusForbidden, "use a loopback address")
}

func TestSecretsBelowAChroot(t *testing.T) {
	if !admin.IsSecretZnode("/kafka/config/users/alice") || admin.IsSecretZnode("/kafka/config/topics/plays") {
		t.Error("only the znodes with credentials are secret")
	}
}

func TestSessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := sessions{open: map[string]*session{}}
		defer all.close()
		alice := all.begin(newViewer("alice", &ensemble{}, nil))
		time.Sleep(time.Second)
		for range 2 * sessionsMax {
			all.begin(newViewer("bob", &ensemble{}, nil))
		}
		if len(all.open) != sessionsMax || all.find(alice) == nil {
			t.Errorf("after the logins of bob, there are %d sessions, and alice has %v", len(all.open), all.find(alice))
		}
		time.Sleep(sessionIdleMax + time.Second)
		if all.find(alice) != nil {
			t.Error("an idle session has not ended")
		}
	})
}
