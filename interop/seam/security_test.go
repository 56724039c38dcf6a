package seam

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/security/keystore/testkeys"
	"understudy/internal/tools/cli/tools"
)

// TestSecurityBetweenBrokers makes both kinds of broker log in to each other and replicate over
// TLS, with the files that Java's keytool makes.
func TestSecurityBetweenBrokers(t *testing.T) {
	dir := t.TempDir()
	keys, trusted := filepath.Join(dir, "keys.jks"), filepath.Join(dir, "trusted.p12")
	keytool := func(arguments ...string) {
		t.Helper()
		harness.Output(t, exec.CommandContext(t.Context(), "keytool", arguments...))
	}
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, apache, ours}, listener: "INSIDE", properties: map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INSIDE:SASL_SSL", "inter.broker.listener.name": "INSIDE",
		"listener.name.inside.ssl.keystore.location": keys, "listener.name.inside.ssl.keystore.password": "secret", "listener.name.inside.ssl.keystore.type": "JKS",
		"listener.name.inside.ssl.truststore.location": trusted, "listener.name.inside.ssl.truststore.password": "secret", "listener.name.inside.ssl.truststore.type": "PKCS12",
		"listener.name.inside.sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.inside.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="broker" password="secret" user_broker="secret";`,
	}})
	keytool("-genkeypair", "-keystore", keys, "-storetype", "JKS", "-storepass", "secret", "-keypass", "secret", "-alias", "broker",
		"-keyalg", "RSA", "-dname", "CN=broker", "-ext", "san=ip:127.0.0.1", "-validity", "2")
	certificate := filepath.Join(dir, "broker.cer")
	keytool("-exportcert", "-keystore", keys, "-storepass", "secret", "-alias", "broker", "-file", certificate)
	keytool("-importcert", "-noprompt", "-keystore", trusted, "-storetype", "PKCS12", "-storepass", "secret", "-alias", "broker", "-file", certificate)

	s.replicateAmongAll(t)
}

// TestSecretsBeforeTheFirstStart gives each kind of broker its SCRAM keys and the password of its key store with the
// other kind's kafka-configs --zookeeper.
func TestSecretsBeforeTheFirstStart(t *testing.T) {
	dir := t.TempDir()
	keys := filepath.Join(dir, "keys.p12")
	const inside, login = "listener.name.inside.", `org.apache.kafka.common.security.scram.ScramLoginModule required username="broker" password="password";`
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, apache, ours}, listener: "INSIDE", properties: map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INSIDE:SASL_SSL", "inter.broker.listener.name": "INSIDE",
		inside + "sasl.enabled.mechanisms": "SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
		inside + "scram-sha-512.sasl.jaas.config": login,
		"password.encoder.secret":                 "encoder", "password.encoder.cipher.algorithm": "AES/GCM/NoPadding",
	}})
	harness.Output(t, exec.CommandContext(t.Context(), "keytool", "-genkeypair", "-keystore", keys, "-storetype", "PKCS12", "-storepass", "secret",
		"-keyalg", "RSA", "-dname", "CN=broker", "-ext", "san=ip:127.0.0.1", "-validity", "2"))
	stores := func(broker, cipher string) []string {
		settings := "password.encoder.secret=encoder,password.encoder.iterations=8192,password.encoder.cipher.algorithm=" + cipher
		for _, store := range []string{"ssl.keystore", "ssl.truststore"} {
			settings += fmt.Sprintf(",%s.location=%s,%[1]s.type=PKCS12,%[1]s.password=secret", inside+store, keys)
		}
		return []string{"--zookeeper", s.ZooKeeperConnect(), "--alter", "--broker", broker, "--add-config", settings}
	}
	apacheConfigs := func(arguments ...string) {
		harness.Output(t, foreign.KafkaTool(harness.Limited(t), t, foreign.Kafka39, "kafka-configs", arguments...))
	}
	ourConfigs(t, "--zookeeper", s.ZooKeeperConnect(), "--alter", "--user", "broker", "--add-config", "SCRAM-SHA-512=[password=password]")
	apacheConfigs(stores("1", "AES/GCM/NoPadding")...)
	ourConfigs(t, stores("2", "AES/GCM/NoPadding")...)
	apacheConfigs(stores("3", "DESede/CBC/PKCS5Padding,password.encoder.key.length=192")...)
	s.replicateAmongAll(t)
}

// ourConfigs runs understudy's kafka-configs, which must succeed.
func ourConfigs(t *testing.T, arguments ...string) {
	t.Helper()
	var output strings.Builder
	status := tools.Find("kafka-configs").Run(harness.Limited(t), arguments, tools.Terminal{Out: &output, Err: &output})
	if status != 0 {
		t.Fatalf("kafka-configs %s: status %d\n%s", arguments, status, &output)
	}
}

// replicateAmongAll starts the brokers and writes records that every broker has to fetch from every
// other one: each leads partitions, and acks=all needs all replicas.
func (s *stage) replicateAmongAll(t *testing.T) {
	t.Helper()
	harness.Start(t, s.Brokers...)
	client := harness.Client(t, kgo.SeedBrokers(s.Bootstrap()...), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer client.Close()
	harness.CreateTopics(t, kadm.NewClient(client), 6, 3, map[string]*string{"min.insync.replicas": new("3")}, "secrets")
	for range 30 {
		harness.Produce(t, client, &kgo.Record{Topic: "secrets", Value: make([]byte, 100_000)})
	}
}

// TestSecureEnsemble makes both kinds of broker connect to our ensemble with a certificate and a
// password, and protect their znodes. Kafka's zookeeper-security-migration removes the protection,
// and zookeeper-shell sees that. Our tool of that name restores it.
func TestSecureEnsemble(t *testing.T) {
	ca, dir := testkeys.New(t), t.TempDir()
	keys := filepath.Join(dir, "keys.pem")
	ca.Issue(keys, "kafka")
	toEnsemble := map[string]string{
		"zookeeper.ssl.client.enable": "true", "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty",
		"zookeeper.ssl.keystore.location": keys, "zookeeper.ssl.keystore.type": "PEM",
		"zookeeper.ssl.truststore.location": ca.Path, "zookeeper.ssl.truststore.type": "PEM",
	}
	const login = "org.apache.zookeeper.server.auth.DigestLoginModule required"
	var config strings.Builder
	for key, value := range toEnsemble {
		fmt.Fprintf(&config, "%s=%s\n", key, value)
	}
	jaas := harness.WriteFile(t, dir, "jaas.conf", "Server { "+login+` user_kafka="secret"; }; Client { `+login+` username="kafka" password="secret"; };`)
	toolsFile := harness.WriteFile(t, dir, "tools.properties", config.String())
	t.Setenv("JDK_JAVA_OPTIONS", "-Dzookeeper.fips-mode=false -Djava.security.auth.login.config="+jaas)
	properties := map[string]string{
		"zookeeper.set.acl": "true", "java.security.auth.login.config": jaas,
		"zookeeper.session.timeout.ms": "30000", "zookeeper.connection.timeout.ms": "120000", // a JVM's first handshake can take seconds
	}
	maps.Copy(properties, toEnsemble)
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, apache}, properties: properties, zooCfg: map[string]string{
		"client.portUnification": "true", "ssl.keyStore.location": keys, "ssl.trustStore.location": ca.Path, "java.security.auth.login.config": jaas,
	}})
	harness.Start(t, s.Brokers...)
	harness.CreateTopics(t, s.admin, 6, 2, nil, "secrets")
	protected := func(path string) bool {
		acl, _, err := s.zk.GetACL(path)
		if err != nil {
			t.Fatal(path, err)
		}
		return slices.Contains(acl, zk.ACL{Perms: zk.PermAll, Scheme: "sasl", ID: "kafka"}) && !slices.Contains(acl, zk.WorldACL(zk.PermAll)[0])
	}
	for _, path := range []string{"/brokers/ids/1", "/brokers/ids/2", "/controller", "/brokers/topics/secrets"} {
		if !protected(path) {
			t.Errorf("everybody can change %s", path)
		}
	}
	run := func(class string, arguments ...string) string {
		t.Helper()
		return harness.CombinedOutput(t, foreign.Java(harness.Limited(t), t, foreign.Kafka39, class, arguments...))
	}
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config="+jaas)
	addUser := func(name string) []string {
		return []string{"--zookeeper", s.ZooKeeperConnect(), "--zk-tls-config-file", toolsFile, "--alter", "--user", name, "--add-config", "SCRAM-SHA-256=[password=secret]"}
	}
	run("kafka.admin.ConfigCommand", addUser("first")...)
	ourConfigs(t, addUser("second")...)
	aclOf := func(user string) string {
		var output strings.Builder
		tools.Find("zookeeper-shell").Run(harness.Limited(t), []string{s.ZooKeeperConnect(), "getAcl", "/config/users/" + user}, tools.Terminal{Out: &output, Err: &output})
		return output.String()
	}
	if want, got := aclOf("first"), aclOf("second"); got != want || !strings.Contains(got, "'sasl,'kafka") {
		t.Errorf("the ACL of a user from Apache's tool:\n%s\nfrom ours:\n%s", want, got)
	}
	run("kafka.admin.ZkSecurityMigrator", "--zookeeper.acl", "unsecure", "--zookeeper.connect", s.ZooKeeperConnect(), "--zk-tls-config-file", toolsFile)
	shell := run("org.apache.zookeeper.ZooKeeperMainWithTlsSupportForKafka", "-server", s.ZooKeeperConnect(), "-zk-tls-config-file", toolsFile, "getAcl", "/brokers/ids/1")
	if protected("/brokers/ids/1") || !strings.Contains(shell, "'world,'anyone\n: cdrwa") {
		t.Errorf("the tool did not remove the protection:\n%s", shell)
	}
	for _, step := range []struct {
		acl, chroot string
		status      int
		protected   bool
	}{{"secure", "/brokers", 1, false}, {"secure", "", 0, true}, {"unsecure", "", 0, false}} {
		var output strings.Builder
		status := tools.Find("zookeeper-security-migration.sh").Run(harness.Limited(t), []string{
			"--zookeeper.acl=" + step.acl, "--zookeeper.connect", s.ZooKeeperConnect() + step.chroot, "--zk-tls-config-file", toolsFile, "--enable.path.check",
		}, tools.Terminal{Out: &output, Err: &output})
		_, _, hidden := s.zk.Children("/config/users")
		if status != step.status || protected("/brokers") != step.protected || protected("/brokers/ids/2") != step.protected || (hidden != nil) != step.protected {
			t.Errorf("%+v: status %d, passwords: %v\n%s", step, status, hidden, &output)
		}
	}
}
