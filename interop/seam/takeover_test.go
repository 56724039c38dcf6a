package seam

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/tools/fleet"
)

// TestSecureClusterMovesOver replaces each server of a cluster of Apache's that uses TLS, SCRAM,
// Kerberos, access control lists, quotas and delegation tokens. All files and the environment stay as
// they are, and Java's clients continue.
func TestSecureClusterMovesOver(t *testing.T) {
	realm, dir := foreign.NewRealm(t), t.TempDir()
	file := func(name, text string) string { return harness.WriteFile(t, dir, name, text) }
	keys, trusted, certificate := filepath.Join(dir, "keystore.jks"), filepath.Join(dir, "truststore.jks"), filepath.Join(dir, "broker.pem")
	for _, arguments := range [][]string{
		// Today's keytool writes PKCS#12 into a file of any name.
		{"-genkeypair", "-keystore", keys, "-alias", "localhost", "-keyalg", "RSA", "-dname", "CN=localhost, OU=Kafka, C=DE", "-ext", "SAN=DNS:localhost", "-validity", "2"},
		{"-exportcert", "-keystore", keys, "-alias", "localhost", "-rfc", "-file", certificate},
		{"-importcert", "-noprompt", "-keystore", trusted, "-storetype", "JKS", "-alias", "CARoot", "-file", certificate},
	} {
		harness.Output(t, exec.CommandContext(harness.Limited(t), "keytool", append(arguments, "-storepass", "changeit")...))
	}
	broker := realm.Module(t, "kafka/localhost")
	logins := file("kafka_server_jaas.conf", fmt.Sprintf(`// The logins of all servers
KafkaServer {
    %[1]s

    org.apache.kafka.common.security.scram.ScramLoginModule required;
};
Client { %[1]s }; /* to ZooKeeper */
Server { %[2]s };
KafkaClient { %[3]s };
`, broker, realm.Module(t, "zookeeper/localhost"), realm.Module(t, "carol")))
	t.Setenv("KAFKA_OPTS", fmt.Sprintf("-Djava.security.auth.login.config=file:%s -Djava.security.krb5.conf=%s", logins, realm.Config))
	// asScript adds the options to a command that starts Java, as kafka-run-class does.
	asScript := func(command []string) []string {
		return slices.Insert(command, 1, strings.Fields(os.Getenv("KAFKA_OPTS"))...)
	}
	originals := foreign.Apache(t)
	start := originals.Command
	originals.Command = func(role, config string) []string { return asScript(start(role, config)) }

	localhost := func(int) string { return "localhost" }
	f, err := fleet.New(fleet.Options{
		Binary: program, Dir: dir, Members: 1, Brokers: 2, StartTimeout: harness.MaxWait, SecondListener: "CLIENTS",
		MemberHost: localhost, BrokerHost: localhost,
		OnLog: func(line fleet.LogLine) {
			if line.Level == "ERROR" || strings.Contains(line.Message, "damaged") {
				t.Errorf("%s finds fault with what Apache's server left: %s %v", line.Process, line.Message, line.Fields)
			}
		},
		Program: originals,
		MemberProperties: map[string]string{
			"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider", "requireClientAuthScheme": "sasl", "jaasLoginRenew": "3600000",
			"kerberos.removeHostFromPrincipal": "true", "kerberos.removeRealmFromPrincipal": "true",
		},
		BrokerProperties: map[string]string{
			"inter.broker.protocol.version": "3.9", "zookeeper.set.acl": "true", "zookeeper.session.timeout.ms": "30000",
			"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CLIENTS:SASL_SSL", "inter.broker.listener.name": "PLAINTEXT",
			"sasl.kerberos.service.name": "kafka",
			"sasl.enabled.mechanisms":    "GSSAPI,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "GSSAPI",
			"ssl.keystore.location": keys, "ssl.keystore.password": "changeit", "ssl.key.password": "changeit",
			"ssl.truststore.location": trusted, "ssl.truststore.password": "changeit", "ssl.client.auth": "none", "ssl.enabled.protocols": "TLSv1.2,TLSv1.1,TLSv1",
			"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:kafka;User:admin", "allow.everyone.if.no.acl.found": "false",
			"delegation.token.master.key": "secret", "log.cleaner.dedupe.buffer.size": "4194304",
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		f.KillAll()
		keepLogs(t, f)
	})
	if err := f.Start(harness.Limited(t)); err != nil {
		t.Fatal(err)
	}

	// The first password comes from Kafka's tool and a broker's ticket, as no other user exists yet.
	tickets := file("tickets.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\nsasl.jaas.config="+broker+"\n")
	java := func(name string, arguments ...string) *exec.Cmd {
		command := foreign.KafkaTool(t.Context(), t, foreign.Kafka39, name, arguments...)
		command.Args = asScript(command.Args)
		return command
	}
	harness.Output(t, java("kafka-configs", "--bootstrap-server", f.Brokers[0].Addr, "--command-config", tickets,
		"--alter", "--entity-type", "users", "--entity-name", "admin", "--add-config", "SCRAM-SHA-512=[password=changeit]"))

	roots := x509.NewCertPool()
	if pem, err := os.ReadFile(certificate); err != nil || !roots.AppendCertsFromPEM(pem) {
		t.Fatal(err)
	}
	client := func(node *fleet.Node, login sasl.Mechanism) *kgo.Client {
		t.Helper()
		return harness.Client(t, kgo.SeedBrokers(node.Second), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(login), kgo.MetadataMinAge(10*time.Millisecond))
	}
	password := func(user string) sasl.Mechanism { return scram.Auth{User: user, Pass: "changeit"}.AsSha512Mechanism() }
	admin := kadm.NewClient(client(f.Brokers[0], password("admin")))
	token := prepare(t, admin)

	// may describes what a broker lets a user do.
	may := func(node *fleet.Node, login sasl.Mechanism) string {
		client := client(node, login)
		defer client.Close()
		request := kmsg.NewPtrMetadataRequest()
		request.IncludeTopicAuthorizedOperations = true
		for _, name := range []string{"orders", "orders-closed"} {
			topic := kmsg.NewMetadataRequestTopic()
			topic.Topic = &name
			request.Topics = append(request.Topics, topic)
		}
		response, err := client.SeedBrokers()[0].Request(harness.Limited(t), request)
		if err != nil {
			return err.Error()
		}
		answer := response.(*kmsg.MetadataResponse)
		text := fmt.Sprintf("throttled: %t", answer.ThrottleMillis > 0)
		for _, topic := range answer.Topics {
			text += fmt.Sprintf("; %s:", *topic.Topic)
			if err := kerr.TypedErrorForCode(topic.ErrorCode); err != nil {
				text += " " + err.Message
				continue
			}
			for operation := range kadm.OpIdempotentWrite {
				if topic.AuthorizedOperations>>operation&1 == 1 {
					text += " " + operation.String()
				}
			}
		}
		return text
	}
	check := func() {
		t.Helper()
		const alices = "throttled: false; orders: READ WRITE DESCRIBE DESCRIBE_CONFIGS; orders-closed: READ DESCRIBE DESCRIBE_CONFIGS"
		for _, node := range f.Brokers {
			for name, expected := range map[string]struct {
				login sasl.Mechanism
				want  string
			}{
				"alice":         {password("alice"), alices},
				"alice's token": {token, alices},
				"bob":           {password("bob"), "throttled: true; orders: TOPIC_AUTHORIZATION_FAILED; orders-closed: TOPIC_AUTHORIZATION_FAILED"},
			} {
				harness.Until(t, fmt.Sprintf("what %s (%s) lets %s do", node.Name, node.Program().Name, name), func() error {
					if got := may(node, expected.login); got != expected.want {
						return fmt.Errorf("%q, want %q", got, expected.want)
					}
					return nil
				})
			}
		}
	}
	check()

	addresses := f.Brokers[0].Second + "," + f.Brokers[1].Second
	encrypted := fmt.Sprintf("security.protocol=SASL_SSL\nssl.truststore.location=%s\nssl.truststore.password=changeit\n", trusted)
	producer := file("producer.properties", encrypted+`sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
  username="alice" \
  password="changeit";
retries=2147483647
`)
	consumer := file("consumer.properties", encrypted+"sasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\n")
	written := follow(t, java("kafka-verifiable-producer", "--bootstrap-server", addresses, "--topic", "orders", "--throughput", "50", "--producer.config", producer))
	read := follow(t, java("kafka-console-consumer", "--bootstrap-server", addresses, "--topic", "orders", "--group", "billing-1", "--from-beginning", "--consumer.config", consumer))
	// proceed waits until more records are acknowledged, and the consumer has all of them.
	proceed := func() {
		t.Helper()
		before := len(acknowledged(t, written.all()))
		harness.Until(t, "the clients", func() error {
			sent, received := acknowledged(t, written.all()), map[string]bool{}
			for _, value := range read.all() {
				received[value] = true
			}
			missing := slices.DeleteFunc(slices.Clone(sent), func(value string) bool { return received[value] })
			if len(sent) < before+50 || len(missing) > 0 {
				return fmt.Errorf("%d records were acknowledged, %d before; the consumer lacks %.10q", len(sent), before, missing)
			}
			return nil
		})
	}
	proceed()

	for _, node := range slices.Concat(f.Brokers, f.Members) {
		awaitInSync(t, admin, len(f.Brokers))
		harness.Stop(t, node)
		node.Use(fleet.Understudy(program, os.Getenv("UNDERSTUDY_SEAM_LOG")))
		harness.Start(t, node)
		check()
		proceed()
	}
}

// prepare creates topics, users, their rights and a quota. It returns the login with a token of alice.
func prepare(t *testing.T, admin *kadm.Client) sasl.Mechanism {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	harness.CreateTopics(t, admin, 2, 2, nil, "orders", "orders-closed")
	var users []kadm.UpsertSCRAM
	for _, name := range []string{"alice", "bob"} {
		users = append(users, kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "changeit"})
	}
	altered, err := admin.AlterUserSCRAMs(harness.Limited(t), nil, users)
	must(err)
	must(altered.Error())
	for _, rule := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:alice").AllowHosts("127.0.0.1").Topics("ord").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead, kadm.OpWrite),
		kadm.NewACLs().Deny("User:alice").DenyHosts("127.0.0.1").Topics("orders-c").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpWrite),
		kadm.NewACLs().Allow("User:bob").AllowHosts("192.0.2.1").Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll),
		kadm.NewACLs().Allow("User:*").AllowHosts("*").Topics("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribeConfigs),
		kadm.NewACLs().Allow("User:carol").AllowHosts("127.0.0.1").Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead),
		kadm.NewACLs().Allow("User:carol").AllowHosts("127.0.0.1").Groups("billing-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead),
	} {
		added, err := admin.CreateACLs(harness.Limited(t), rule)
		must(err)
		for _, result := range added {
			must(result.Err)
		}
	}
	bob := "bob"
	quotas, err := admin.AlterClientQuotas(harness.Limited(t), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &bob}}, Ops: []kadm.AlterClientQuotaOp{{Key: "request_percentage"}},
	}})
	must(err)
	must(quotas[0].Err)
	token, err := admin.CreateDelegationToken(harness.Limited(t), kadm.CreateDelegationToken{Owner: &kadm.Principal{Type: "User", Name: "alice"}, MaxLifetime: time.Hour})
	must(err)
	return scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha512Mechanism()
}

// acknowledged returns the values of the records that kafka-verifiable-producer wrote. All must succeed.
func acknowledged(t *testing.T, lines []string) (values []string) {
	t.Helper()
	for _, line := range lines {
		var event struct{ Name, Value string }
		if err := json.Unmarshal([]byte(line), &event); err != nil || event.Name == "producer_send_error" {
			t.Fatalf("the producer prints %s", line)
		}
		if event.Name == "producer_send_success" {
			values = append(values, event.Value)
		}
	}
	return values
}

// printed has the lines that a running program printed.
type printed struct {
	mu    sync.Mutex
	lines []string
}

func (p *printed) all() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.lines)
}

// follow runs a program until the test ends.
func follow(t *testing.T, command *exec.Cmd) *printed {
	t.Helper()
	var errors strings.Builder
	command.Stderr = &errors
	stdout, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	p, done := &printed{}, make(chan struct{})
	go func() {
		defer close(done)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			p.mu.Lock()
			p.lines = append(p.lines, lines.Text())
			p.mu.Unlock()
		}
	}()
	t.Cleanup(func() {
		_ = command.Process.Kill()
		<-done
		_ = command.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", command.Args[len(command.Args)-1], harness.Clip(errors.String()))
		}
	})
	return p
}
