package cli

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy"
)

// restrictedLines are commands of a user who may see one topic, but no settings.
const restrictedLines = `
$ topic list
TOPIC  PARTITIONS  REPLICAS  STATE  SETTINGS
seen            1         1  ok     (hidden from this user)
$ cluster
WARN: this user may not see the settings of topic seen, the settings of the brokers, their log directories
Cluster (id), coordinators: unknown

BROKER  ADDRESS   STATE       LEADS  REPLICAS  DATA  PROTOCOL  RACK
     1  (broker)  controller      1         1     -
$ doctor
NOTE      The checks are incomplete, because this user may not see the settings of topic seen, the
          settings of the brokers, their log directories. There may also be topics that this user
          may not see.
          → Use a user with the rights Describe and DescribeConfigs on the cluster and all topics.
$ consume hidden
error: topic hidden: Not authorized to access topics: [Topic authorization failed.]
`

// TestRestrictedUser shows what the user may see, and says what is missing.
func TestRestrictedUser(t *testing.T) {
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Properties: map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="broker" password="x" user_broker="x" user_alice="x";`,
		"authorizer.class.name":                               "kafka.security.authorizer.AclAuthorizer", "super.users": "User:broker",
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cluster.Stop(context.Background()) })
	as := func(user string) string {
		path := filepath.Join(t.TempDir(), user)
		text := "bootstrap.servers=" + cluster.Kafka()[0] + "\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
			`sasl.jaas.config=PlainLoginModule required username="` + user + `" password="x";` + "\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	t.Setenv(clusterVariable, as("broker"))
	for _, topic := range []string{"seen", "hidden"} {
		if got := runCommand(t, "topic create "+topic, ""); got != "Created topic "+topic+".\n" {
			t.Fatal(got)
		}
	}
	to, err := admin.ConnectionTo(as("broker"))
	if err != nil {
		t.Fatal(err)
	}
	client, err := to.Connect(os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	rights := kadm.NewACLs().Topics("seen").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe).Allow("User:alice")
	if created, err := client.CreateACLs(t.Context(), rights); err != nil || created[0].Err != nil {
		t.Fatal(created, err)
	}
	t.Setenv(clusterVariable, as("alice"))
	metadata, err := client.BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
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
