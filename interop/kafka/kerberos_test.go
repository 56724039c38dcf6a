package kafka

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/tools/fleet"
)

// TestKerberos makes Java's tools, kcat and franz-go log in with tickets of a real KDC. The access
// control lists know them by the names that the rules make of their principals.
func TestKerberos(t *testing.T) {
	realm := foreign.NewRealm(t)
	admin, alice, bob := realm.Module(t, "admin"), realm.Keytab(t, "alice"), realm.Keytab(t, "bob")
	f := harness.StartFleet(t, fleet.Options{Binary: program, Members: 1, Brokers: 2,
		BrokerHost: func(int) string { return "localhost" },
		BrokerProperties: map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT", "sasl.kerberos.service.name": "kafka", "java.security.krb5.conf": realm.Config,
			"listener.name.plaintext.gssapi.sasl.jaas.config": realm.Module(t, "kafka/localhost"),
			"sasl.kerberos.principal.to.local.rules":          "RULE:[1:$1@$0](alice@.*)s/@.*/-the-admin/,DEFAULT",
			"authorizer.class.name":                           "kafka.security.authorizer.AclAuthorizer", "super.users": "User:kafka;User:admin;User:alice-the-admin",
		}})
	server, topic := strings.Join(f.Bootstrap(), ","), topicName(t)

	settings := harness.WriteFile(t, t.TempDir(), "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\nsasl.jaas.config="+admin+"\n")
	t.Setenv("JDK_JAVA_OPTIONS", "-Djava.security.krb5.conf="+realm.Config)
	tool := func(name string, arguments ...string) *exec.Cmd {
		return foreign.KafkaTool(harness.Limited(t), t, foreign.Kafka39, name, append([]string{"--bootstrap-server", server, "--topic", topic}, arguments...)...)
	}
	harness.Output(t, tool("kafka-topics", "--command-config", settings, "--create", "--partitions", "2", "--replication-factor", "2", "--config", "min.insync.replicas=2"))
	pipe(t, tool("kafka-console-producer", "--producer.config", settings), []byte("from Java\n"))
	if text := harness.Output(t, tool("kafka-console-consumer", "--consumer.config", settings, "--from-beginning", "--max-messages", "1")); text != "from Java\n" {
		t.Errorf("%q", text)
	}

	ours := exec.CommandContext(harness.Limited(t), program, "tool", "kafka-topics", "--bootstrap-server", server, "--command-config", settings, "--list", "--exclude-internal")
	if text := harness.Output(t, ours); text != topic+"\n" {
		t.Errorf("understudy's own tool lists %q", text)
	}

	kcat := func(user, keytab string, arguments ...string) *exec.Cmd {
		return exec.CommandContext(harness.Limited(t), foreign.Kcat(t), append([]string{"-b", server, "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=GSSAPI",
			"-X", "sasl.kerberos.keytab=" + keytab, "-X", "sasl.kerberos.principal=" + user, "-t", topic}, arguments...)...)
	}
	pipe(t, kcat("alice", alice, "-P", "-p", "1"), []byte("from kcat\n"))
	if text := harness.Output(t, kcat("alice", alice, "-C", "-p", "1", "-o", "-1", "-e", "-q")); text != "from kcat\n" {
		t.Errorf("%q", text)
	}

	// sarama sends bare tokens, without a handshake.
	bare := sarama.NewConfig()
	bare.Net.SASL.Enable, bare.Net.SASL.Mechanism, bare.Net.SASL.Version = true, sarama.SASLTypeGSSAPI, sarama.SASLHandshakeV0
	bare.ApiVersionsRequest, bare.Net.SASL.GSSAPI = false, sarama.GSSAPIConfig{
		AuthType: sarama.KRB5_KEYTAB_AUTH, KeyTabPath: alice, KerberosConfigPath: realm.Config, ServiceName: "kafka", Username: "alice", Realm: "EXAMPLE.COM",
	}
	if client, err := sarama.NewClient(f.Bootstrap(), bare); err != nil {
		t.Errorf("sarama: %v", err)
	} else {
		client.Close()
	}

	as := func(user, path string) *kgo.Client {
		realms, err := config.Load(realm.Config)
		keys, notRead := keytab.Load(path)
		if err = errors.Join(err, notRead); err != nil {
			t.Fatal(err)
		}
		login := kerberos.Auth{Client: client.NewWithKeytab(user, "EXAMPLE.COM", keys, realms), Service: "kafka"}
		return harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...), kgo.SASL(login.AsMechanismWithClose()), kgo.DefaultProduceTopic(topic))
	}
	if err := as("alice", alice).ProduceSync(harness.Limited(t), kgo.StringRecord("from franz-go")).FirstErr(); err != nil {
		t.Error(err)
	}
	if err := as("bob", bob).ProduceSync(harness.Limited(t), kgo.StringRecord("")).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("bob, whom no list allows anything: %v", err)
	}
}
