package seam

import (
	"fmt"
	"os"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
)

// TestKerberosBetweenServers makes both kinds of broker log in with tickets, to each other and to
// Apache ZooKeeper, where they protect their znodes.
func TestKerberosBetweenServers(t *testing.T) {
	realm := foreign.NewRealm(t)
	broker := realm.Module(t, "kafka/localhost")
	jaas := harness.WriteFile(t, t.TempDir(), "jaas.conf", fmt.Sprintf("Server { %s }; Client { %s }; KafkaServer { %[2]s };", realm.Module(t, "zookeeper/localhost"), broker))
	t.Setenv("JDK_JAVA_OPTIONS", "-Djava.security.krb5.conf="+realm.Config+" -Djava.security.auth.login.config="+jaas)
	s := setUp(t, cast{ensemble: apache, members: 1, brokers: []kind{ours, apache, ours}, listener: "INSIDE", properties: map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INSIDE:SASL_PLAINTEXT", "inter.broker.listener.name": "INSIDE",
		"sasl.enabled.mechanisms": "GSSAPI", "sasl.mechanism.inter.broker.protocol": "GSSAPI", "sasl.kerberos.service.name": "kafka",
		"java.security.krb5.conf": realm.Config, "java.security.auth.login.config": jaas, "zookeeper.set.acl": "true",
	}, zooCfg: map[string]string{"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}})
	s.replicateAmongAll(t)

	t.Setenv("KAFKA_OPTS", os.Getenv("JDK_JAVA_OPTIONS")) // only the brokers' principal may write a user
	ourConfigs(t, "--zookeeper", s.ZooKeeperConnect(), "--alter", "--user", "alice", "--add-config", "SCRAM-SHA-256=[password=secret]")
}
