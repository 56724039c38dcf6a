package tools

import (
	"context"
	"crypto/tls"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/member/membertest"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/process/config"
	"understudy/internal/security/keystore/testkeys"
	"understudy/internal/streaming/broker"
)

// expectConfigs runs kafka-configs --zookeeper. Its status and output must match, and must not show the password.
func expectConfigs(t *testing.T, servers, line string, status int, pattern string) {
	t.Helper()
	var output strings.Builder
	got := Find("kafka-configs").Run(t.Context(), strings.Fields("--zookeeper "+servers+" "+line), Terminal{Out: &output, Err: &output})
	text := strings.TrimPrefix(output.String(), deprecation)
	if got != status || !regexp.MustCompile(pattern).MatchString(text) || strings.Contains(text, "hunter2") {
		t.Fatalf("%s\nstatus %d: %s\nwant %d: %s", line, got, text, status, pattern)
	}
}

func startBrokerOn(t *testing.T, servers string, more map[string]string) *broker.Broker {
	t.Helper()
	values := map[string]string{"broker.id": "1", "listeners": "PLAINTEXT://127.0.0.1:0", "zookeeper.connect": servers, "log.dirs": t.TempDir()}
	maps.Copy(values, more)
	settings, _, err := config.ParseBroker(values, false)
	must.NoError(t, err)
	running := broker.New(broker.Config{Broker: settings})
	must.NoError(t, running.Start(t.Context()))
	t.Cleanup(func() { must.NoError(t, running.Shutdown(context.Background())) })
	return running
}

// A cluster whose only listener needs SCRAM gets its user and its key store before its first broker starts.
func TestFirstUserOfACluster(t *testing.T) {
	servers := membertest.Start(t, member.Config{}).Addr()
	ca, keys := testkeys.New(t), filepath.Join(t.TempDir(), "keys.pem")
	ca.Issue(keys, "broker")
	const listener = "listener.name.sasl_ssl."
	expectConfigs(t, servers, "--alter --entity-type users --entity-name broker --add-config SCRAM-SHA-512=[password=hunter2]", 0,
		"^Completed updating config for entity: user-principal 'broker'.\n$")
	expectConfigs(t, servers, "--alter --broker 1 --add-config "+listener+"ssl.keystore.location="+keys, 0,
		"^Completed updating config for entity: brokers '1'.\n$")
	running := startBrokerOn(t, servers, map[string]string{
		"listeners": "SASL_SSL://127.0.0.1:0", "security.inter.broker.protocol": "SASL_SSL",
		"ssl.truststore.location": ca.Path, "password.encoder.secret": "secret",
		"sasl.enabled.mechanisms": "SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
		listener + "scram-sha-512.sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="broker" password="hunter2";`,
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(running.Endpoints()[0].Address()), kgo.DialTLSConfig(&tls.Config{RootCAs: ca.Client("client").RootCAs}),
		kgo.SASL(scram.Auth{User: "broker", Pass: "hunter2"}.AsSha512Mechanism()))
	must.NoError(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders")
	must.NoError(t, err)
	must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
}

func TestConfigsInZooKeeper(t *testing.T) {
	servers := membertest.Start(t, member.Config{}).Addr() + "/kafka"
	const addAlice = "--alter --user alice --add-config SCRAM-SHA-256=[iterations=5000,password=hunter2]"
	expectConfigs(t, servers, addAlice, 1, "chroot in --zookeeper does not exist")
	startBrokerOn(t, servers, nil)
	for _, step := range []struct {
		line    string
		status  int
		pattern string
	}{
		{addAlice, 0, "user-principal 'alice'"},
		{"--describe --entity-type users", 0, `^Configs for user-principal 'alice' are SCRAM-SHA-256=salt=\S+,iterations=5000\n$`},
		{"--alter --user alice --delete-config SCRAM-SHA-512", 1, `^Invalid config\(s\): SCRAM-SHA-512\n`},
		{"--alter --user alice --delete-config SCRAM-SHA-256", 0, "^Completed"},
		{"--describe --entity-type users", 0, "^$"},
		{"--alter --user alice --add-config SCRAM-SHA-256=[pasword=hunter2]", 1, "Invalid credential"},
		{"--alter --user alice --add-config producer_byte_rate=1,SCRAM-SHA-256=[password=hunter2]", 1, "For producer_byte_rate, use --bootstrap-server"},
		{"--alter --user-defaults --add-config SCRAM-SHA-256=[password=hunter2]", 1, "name a user"},
		{"--describe --topic orders", 1, "Invalid entity type topics"},
		{"--describe --broker 1", 1, "broker 1 is running"},
		{"--alter --broker 01 --add-config log.retention.ms=1", 1, "broker 1 is running"},
		{"--alter --broker-defaults --add-config log.retention.ms=1", 1, "broker 1 is running"},
		{"--alter --broker 2 --add-config log.retention.ms=1,ssl.client.auth=none", 0, "^WARN: .* takes ssl.client.auth only from its server.properties"},
		{"--alter --broker 2 --delete-config ssl.client.auth", 0, "^Completed"},
		{"--describe --broker 2", 0, "^Configs for brokers '2' are log.retention.ms=1\n$"},
	} {
		expectConfigs(t, servers, step.line, step.status, step.pattern)
	}
}

func TestLoginProtectsAUser(t *testing.T) {
	servers := membertest.Start(t, member.Config{Authentication: zkserver.Authentication{Passwords: map[string]string{"kafka": "secret"}}}).Addr()
	jaas := filepath.Join(t.TempDir(), "jaas.conf")
	must.NoError(t, os.WriteFile(jaas, []byte(`Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="kafka" password="secret"; };`), 0o600))
	t.Chdir(filepath.Dir(jaas)) // KAFKA_OPTS cannot have a path with a space
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config=jaas.conf")
	const addAlice = "--alter --user alice --add-config=SCRAM-SHA-256=[password=hunter2]"
	expectConfigs(t, servers, addAlice, 0, "^Completed")
	t.Setenv("KAFKA_OPTS", "")
	expectConfigs(t, servers, "--describe --user alice", 1, "Log in as the brokers do")
	expectConfigs(t, servers, addAlice, 1, `--add-config=\[hidden\]'\n.*Log in as the brokers do`)
}
