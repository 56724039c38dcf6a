package cli

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// restrictedLines are commands of a user who may see one topic, but no settings.
const restrictedLines = `
$ topic list
WARN: there may be topics that this user may not describe
TOPIC  PARTITIONS  REPLICAS  STATE  SETTINGS
seen            1         1  ok     (hidden from this user)
$ cluster
WARN: this user may not see the settings of topic seen, the settings of the brokers, their log directories
WARN: replicas can be missing here, because there may be topics that this user may not describe
Cluster (id), coordinators: unknown

BROKER  ADDRESS   STATE       LEADS  REPLICAS  DATA  PROTOCOL  RACK  VERSION
     1  (broker)  controller      1         1     -                  unknown
$ doctor
NOTE      The checks may be incomplete, because there may be topics that this user may not describe.
          → Use a user with the right Describe on the cluster and on all topics.

NOTE      The checks are incomplete, because this user may not see the settings of topic seen, the
          settings of the brokers, their log directories.
          → Use a user with the rights Describe and DescribeConfigs on the cluster and all topics.

NOTE      It is not known whether brokers answer each other, or whether elections have lost records.
          The coordinators have that, and it could not be read: no broker has said where they are.
          → Run doctor where it reaches the coordinators. A profile can have their zookeeper.connect,
          TLS and a login.
$ group list
WARN: there may be groups that this user may not describe
GROUP  STATE
$ consume hidden
error: topic hidden: Not authorized to access topics: [Topic authorization failed.]
`

// startSecured starts brokers with access control lists. as returns the client properties of a user.
func startSecured(t *testing.T, brokers int, settings ...string) (cluster *understudy.Cluster, as func(user string) string) {
	t.Helper()
	properties, err := parsePairs(settings, false)
	must.NoError(t, err)
	maps.Copy(properties, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="broker" password="x" user_broker="x" user_alice="x";`,
		"authorizer.class.name":                               "kafka.security.authorizer.AclAuthorizer", "super.users": "User:broker",
	})
	cluster, err = understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Brokers: brokers, Properties: properties})
	must.NoError(t, err)
	t.Cleanup(func() { _ = cluster.Stop(context.Background()) })
	return cluster, func(user string) string {
		path := filepath.Join(t.TempDir(), user)
		text := "bootstrap.servers=" + cluster.Kafka()[0] + "\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
			`sasl.jaas.config=PlainLoginModule required username="` + user + `" password="x";` + "\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
}

func (s *stage) connectBy(properties string, options ...kgo.Opt) *admin.Client {
	to, err := admin.ConnectionTo(properties)
	s.must(err)
	client, err := to.Connect(s.t.Output(), options...)
	s.must(err)
	s.t.Cleanup(client.Close)
	return client
}

// TestHiddenTopic has a user who may do everything, except with the topic whose only replica is on broker 2.
func TestHiddenTopic(t *testing.T) {
	longtest.Slow(t)
	cluster, as := startSecured(t, 2)
	s := &stage{Cluster: cluster, t: t}
	t.Setenv(clusterVariable, as("broker"))
	s.client = s.connectBy(as("broker"))
	s.topic("secret.orders", 1, []int32{2})
	for _, rights := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("secret.").ResourcePatternType(kadm.ACLPatternPrefixed).Deny("User:alice"),
		kadm.NewACLs().Topics("*").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice"),
	} {
		_, err := s.client.CreateACLs(t.Context(), rights.Operations(kadm.OpAll))
		s.must(err)
	}
	t.Setenv(clusterVariable, as("alice"))
	const hidden = "this user may not describe the topic secret.orders"
	s.await("broker show 2", "Log directory .*"+hidden)
	s.await("broker show 1", "Log directory .*"+hidden)
	s.expect("roll --run false", "^error: it is not known which restarts are safe, because "+hidden)
	s.expect("broker retire 2", "^error: it is not known which replicas the brokers have, because "+hidden)
	s.expect("cluster balance --dry-run", hidden)
	s.expect("cluster", hidden)
	s.expect("topic list", "topics that this user may not describe")
	if got := s.run(t.Context(), "doctor"); !strings.Contains(got, "WARNING Not all partitions are checked, because "+hidden) ||
		strings.Contains(got, "not assigned") {
		t.Errorf("doctor: %s", got)
	}

	s.must(cluster.KillBroker(2)) // no running broker has a folder of the topic
	s.await("doctor", "Not all partitions are checked, because "+hidden)
	s.await("broker retire 2", hidden)
	state, err := admin.ReadBrokers(t.Context(), s.connectBy(as("alice")))
	s.must(err)
	if state.Sight.Whole() {
		t.Error("without the ensemble, the user is taken to see all topics")
	}

	s.must(cluster.StartBroker(t.Context(), 2))
	s.must(admin.DeleteTopics(t.Context(), s.client, []string{"secret.orders"}))
	s.await("broker retire 2", "No replicas are left on broker 2") // a rule alone hides nothing
}

// TestHiddenOffsets has a group that reads two topics, and a user who may describe one of them.
func TestHiddenOffsets(t *testing.T) {
	longtest.Slow(t)
	cluster, as := startSecured(t, 1)
	s := &stage{Cluster: cluster, t: t}
	t.Setenv(clusterVariable, as("broker"))
	s.client = s.connectBy(as("broker"))
	s.topic("seen", 1, []int32{1})
	s.topic("secret", 1, []int32{1})
	s.await("group reset readers --to earliest --topic seen --topic secret", "ok$")
	s.expect("group delete readers --dry-run", "secret-0 at 0, seen-0 at 0 ok$")
	rights := kadm.NewACLs().Topics("seen").Groups("readers").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice")
	_, err := s.client.CreateACLs(t.Context(), rights.Operations(kadm.OpAll))
	s.must(err)
	t.Setenv(clusterVariable, as("alice"))
	for _, line := range []string{"group show readers", "group reset readers --to latest", "group delete readers --dry-run"} {
		s.await(line, "WARN: .*topics that this user may not describe.* ok$")
	}
}

// TestHiddenMove has a move that cannot end, of a topic that the user may not describe.
func TestHiddenMove(t *testing.T) {
	longtest.Slow(t)
	cluster, as := startSecured(t, 2)
	s := &stage{Cluster: cluster, t: t}
	t.Setenv(clusterVariable, as("broker"))
	s.client = s.connectBy(as("broker"))
	s.topic("secret", 1, []int32{2})
	_, err := s.client.CreateACLs(t.Context(),
		kadm.NewACLs().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").Operations(kadm.OpAll))
	s.must(err)
	s.must(cluster.KillBroker(2))
	s.await("cluster", "2 down")
	_, err = s.client.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"secret": {0: {1}}})
	s.must(err)
	t.Setenv(clusterVariable, as("alice"))
	for _, command := range []string{"partition wait", "partition cancel"} {
		s.await(command, "error: these moves are left out, .*: secret-0")
	}
}

// wrongPassword changes alice's password on its way to a broker.
type wrongPassword struct{ net.Conn }

func (c wrongPassword) Write(data []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(data, []byte("alice\x00x"), []byte("alice\x00y")))
}

// TestUnusableBroker has a user without any rights, who cannot use broker 2.
func TestUnusableBroker(t *testing.T) {
	longtest.Slow(t)
	cluster, as := startSecured(t, 2)
	s := &stage{Cluster: cluster, t: t}
	t.Setenv(clusterVariable, as("broker"))
	s.await("broker list", cluster.Kafka()[1])
	for want, spoil := range map[string]func(net.Conn) (net.Conn, error){
		"Broker 2 does not answer this machine": func(c net.Conn) (net.Conn, error) {
			return nil, errors.Join(c.Close(), &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)})
		},
		"Broker 2 at " + cluster.Kafka()[1] + " refuses the login": func(c net.Conn) (net.Conn, error) { return wrongPassword{c}, nil },
	} {
		client := s.connectBy(as("alice"), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil || address != cluster.Kafka()[1] {
				return conn, err
			}
			return spoil(conn)
		}))
		state, err := admin.Examine(t.Context(), client, admin.Connection{})
		s.must(err)
		if found := doctor.Diagnose(state); found[0].Severity != doctor.Critical || !strings.HasPrefix(found[0].Problem, want) {
			t.Errorf("want %q, got %+v", want, found)
		}
	}
}

// TestRestrictedUser shows what the user may see, and says what is missing.
func TestRestrictedUser(t *testing.T) {
	longtest.Slow(t)
	cluster, as := startSecured(t, 1)
	t.Setenv(clusterVariable, as("broker"))
	for _, topic := range []string{"seen", "hidden"} {
		if got := runCommand(t, "topic create "+topic, ""); got != "Created topic "+topic+".\n" {
			t.Fatal(got)
		}
	}
	to, err := admin.ConnectionTo(as("broker"))
	must.NoError(t, err)
	client, err := to.Connect(os.Stderr)
	must.NoError(t, err)
	defer client.Close()
	rights := kadm.NewACLs().Topics("seen").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe).Allow("User:alice")
	if created, err := client.CreateACLs(t.Context(), rights); err != nil || created[0].Err != nil {
		t.Fatal(created, err)
	}
	t.Setenv(clusterVariable, as("alice"))
	metadata, err := client.BrokerMetadata(t.Context())
	must.NoError(t, err)
	varying := strings.NewReplacer(cluster.Kafka()[0], "(broker)", metadata.Cluster, "(id)")
	for step := range strings.SplitSeq(strings.TrimPrefix(restrictedLines, "\n$ "), "\n$ ") {
		command, want, _ := strings.Cut(step, "\n")
		if got := varying.Replace(runCommand(t, command, "")); !slices.Equal(strings.Fields(got), strings.Fields(want)) {
			t.Errorf("understudy %s\ngot:\n%s\nwant:\n%s", command, got, want)
		}
	}
	t.Setenv(clusterVariable, as("stranger"))
	if got := runCommand(t, "topic list", ""); !strings.Contains(got, "refuses the login") {
		t.Errorf("a wrong user gets %s", got)
	}
}

// "Deleted" means that the name is free, also for a user from whom the brokers hide their replicas.
func TestDeletionByAUserWhoMayNotDescribeTheCluster(t *testing.T) {
	longtest.Require(t)
	cluster, as := startSecured(t, 2)
	s := &stage{Cluster: cluster, t: t}
	t.Setenv(clusterVariable, as("broker"))
	s.client = s.connectBy(as("broker"))
	s.topic("a", 1, []int32{1, 2})
	rights := kadm.NewACLs().Topics("*").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice")
	_, err := s.client.CreateACLs(t.Context(), rights.Operations(kadm.OpAll))
	s.must(err)
	t.Setenv(clusterVariable, as("alice"))
	s.await("topic list", " a ")
	s.expect("topic delete a", "^Deleted: a")
	s.expect("topic create a", "^Created")
}
