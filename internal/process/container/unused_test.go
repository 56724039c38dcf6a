package container

import (
	"fmt"
	"strings"
	"testing"
)

func TestNothingMountedIsOverlooked(t *testing.T) {
	const (
		broker, member = "KAFKA_ZOOKEEPER_CONNECT=z:1\n", "ZOO_MY_ID=1\n"
		other          = "/opt/kafka/config/server.properties"
		authorizer     = "KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer"
		cp, zoo        = "ZOOKEEPER_CLIENT_PORT=1\n", "/opt/zookeeper-3.4.13/conf/"
		logins         = "sessionRequireClientSASLAuth=true"
		bitnamis       = "KAFKA_CFG_AUTHORIZER_CLASS_NAME=a"
		silent         = "[] <nil>"
	)
	for name, c := range map[string]struct{ environment, paths, file, want string }{
		"no volume":                {broker, "", "", silent},
		"only settings":            {broker, "/etc/kafka/secrets/ /start.sh/ /start.sh", "", silent},
		"a second volume":          {broker, kafkaDataDir + "/ /kafka/ /kafka/logs/meta.properties", "", silent},
		"a new volume elsewhere":   {broker, "/kafka/", "", "none of your volumes (/kafka)"},
		"a new volume at /tmp":     {broker, "/tmp/", "", "none of your volumes (/tmp)"},
		"a relative folder":        {broker + "KAFKA_LOG_DIRS=./k", "/k/", "", "/home/appuser/k: is on none"},
		"a hidden volume":          {broker, "/var/lib/kafka/", "", "none of your volumes (/var/lib/kafka)"},
		"records elsewhere":        {broker, "/kafka/ /kafka/logs/meta.properties", "", "data in /kafka/logs, but"},
		"records in both":          {broker, "/k/ /k/meta.properties " + kafkaDataDir + "/meta.properties", "", "none of your volumes"},
		"a folder that is named":   {broker + "KAFKA_LOG_DIRS=/new", "/k/ /k/meta.properties", "", "none of your volumes"},
		"znodes elsewhere":         {member, "/opt/zk/data/ /opt/zk/data/version-2/snapshot.0", "", "data in /opt/zk/data, but"},
		"the wrong variant":        {variant + "ZOOKEEPER_CLIENT_PORT=1", confluentData + "/", "", "none of your volumes"},
		"an unread file":           {broker, "", other + " num.partitions=3", other + ": is not read"},
		"an unread login":          {broker, "", other + " listeners=SASL_PLAINTEXT://:1", "sets listeners with TLS or a login, and is not read"},
		"an unread authorizer":     {broker, "", other + " authorizer.class.name=a", "sets authorizer.class.name, and is not read"},
		"a command":                {broker + "BROKER_ID_COMMAND=echo 7", "", "", "BROKER_ID_COMMAND: is not run"},
		"Bitnami's by mount alone": {broker + authorizer, "/bitnami/kafka/", "", "write KAFKA_CFG_AUTHORIZER_CLASS_NAME, or mount"},
		"the same for a member":    {"ZOOKEEPER_CLIENT_PORT=1", "/bitnami/", "", "ZOOKEEPER_CLIENT_PORT: no effect"},

		"a folder with a version":             {broker, "", "/opt/kafka_2.13-2.8.1/config/server.properties ssl.client.auth=required", "sets ssl.client.auth, and"},
		"Bitnami's file in the plain image":   {broker, "", bitnamiConfig + "/server.properties listeners=SSL://:1", "sets listeners with TLS"},
		"a Secret's file with another name":   {broker, "", "/mnt/shared/config/kafka.properties authorizer.class.name=a", "and is not read"},
		"a script":                            {broker + "CUSTOM_INIT_SCRIPT=true", "", "", "CUSTOM_INIT_SCRIPT: is not run"},
		"an unread zoo.cfg":                   {member, "", zoo + "zoo.cfg tickTime=1", "zoo.cfg: is not read; set ZOOCFGDIR="},
		"the remedy":                          {"ZOOCFGDIR=" + zoo, "", zoo + "zoo.cfg " + logins, silent},
		"a zoo.cfg that is read":              {member, "", "/conf/zoo.cfg " + logins, silent},
		"unread logins":                       {cp, "", zoo + "zoo.cfg " + logins, "sets sessionRequireClientSASLAuth, and is not read"},
		"the same logins twice":               {cp + "KAFKA_OPTS=-Dzookeeper." + logins, "", zoo + "zoo.cfg " + logins, "zoo.cfg: is not read"},
		"unread members":                      {"", "", zoo + "zoo.cfg server.1=a:1:2\nserver.2=b:1:2", "sets the members of an ensemble"},
		"unread options":                      {member, "", zoo + "java.env JVMFLAGS=-Dzookeeper." + logins, "is not read: write its options"},
		"znodes, and no variable":             {"", "/zk/ /zk/version-2/snapshot.0", "", "data in /zk, but the server would begin empty in /data"},
		"a new volume, and no variable":       {"", "/opt/zookeeper/data/", "", "dataDir=/data: is on none"},
		"ZooKeeper's options alone":           {"SERVER_JVMFLAGS=-Xmx1g", "/v/", "", "dataDir=/data: is on none"},
		"a broker's own member":               {"", "/tmp/kafka-logs/ /tmp/kafka-logs/meta.properties /tmp/kafka-logs/m/understudy-coordinator.json", "", silent},
		"Bitnami's logins, and a guess":       {cp + "ZOO_ENABLE_AUTH=yes", "", "", "ZOO_ENABLE_AUTH would protect"},
		"the same with cp-zookeeper's volume": {cp + "ZOO_ENABLE_AUTH=yes", confluentData + "/", "", "ZOO_ENABLE_AUTH: no effect"},
		"no logins, and a guess":              {cp + "ZOO_ENABLE_AUTH=no", "", "", silent},
		"extra keys, and a guess":             {cp + "ZOO_CFG_EXTRA=" + logins, "", "", "ZOO_CFG_EXTRA would protect"},
		"Bitnami's authorizer, and a guess":   {broker + bitnamis, "", "", "KAFKA_CFG_ set authorizer.class.name"},
		"the same with cp-kafka's volume":     {broker + bitnamis, kafkaDataDir + "/", "", silent},
	} {
		files := container(c.paths)
		if path, content, found := strings.Cut(c.file, " "); found {
			files[path[1:]] = content
		}
		plan, err := Read("", variables(strings.TrimSpace(c.environment)), filesOf(files))
		if got := fmt.Sprint(plan.Warnings, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
