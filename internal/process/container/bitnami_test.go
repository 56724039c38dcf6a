package container

import (
	"fmt"
	"strings"
	"testing"

	"understudy/internal/process/config"
)

const (
	variant   = "UNDERSTUDY_IMAGE=bitnami\n"
	withSCRAM = variant + "KAFKA_CFG_LISTENERS=CLIENT://:9092\nKAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT\n" +
		"KAFKA_CFG_INTER_BROKER_LISTENER_NAME=CLIENT\nKAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256\n"
	withZooUser = variant + "ZOO_ENABLE_AUTH=yes\nZOO_SERVER_USERS=ann\nZOO_SERVER_PASSWORDS=A\n"
)

var bitnamiCases = map[string]struct {
	environment string
	files       map[string]string
	want        string // some keys of the broker, or else of the member; key= is not set
}{
	"leftovers in a file for cp-kafka": {
		environment: "KAFKA_ZOOKEEPER_CONNECT=z:2181\nALLOW_PLAINTEXT_LISTENER=yes\nKAFKA_CFG_LISTENERS=PLAINTEXT://:1",
		want:        "log.dirs=/var/lib/kafka/data listeners=",
	},
	"a leftover in a file for zookeeper": {
		environment: "ZOO_TICK_TIME=500\nALLOW_ANONYMOUS_LOGIN=yes",
		want:        "dataDir=/data",
	},
	"services of Kubernetes next to ZooKeeper": {
		environment: withZooUser + "ZOOKEEPER_PORT=tcp://10.0.0.1:2181\nKAFKA_PORT=tcp://10.0.0.2:9092",
		want:        "dataDir=/bitnami/zookeeper/data sessionRequireClientSASLAuth=true",
	},
	"services of Kubernetes next to Kafka": {
		environment: variant + "KAFKA_CFG_ZOOKEEPER_CONNECT=z:2181\nZOO_PORT=tcp://10.0.0.1:2181\nKAFKA_PORT=tcp://10.0.0.2:9092",
		want:        "log.dirs=/bitnami/kafka/data port=",
	},
	"logins with a mounted zoo.cfg and anonymous clients": {
		environment: withZooUser + "ALLOW_ANONYMOUS_LOGIN=yes",
		files:       map[string]string{"opt/bitnami/zookeeper/conf/zoo.cfg": "dataDir=/d"},
		want:        "dataDir=/d sessionRequireClientSASLAuth=true",
	},
	"ports of ZooKeeper": {
		environment: variant + "ZOO_ENABLE_ADMIN_SERVER=no\nZOO_TLS_CLIENT_ENABLE=true\nZOO_TLS_CLIENT_KEYSTORE_FILE=/k\nZOO_TLS_QUORUM_ENABLE=true",
		want:        "admin.enableServer=false secureClientPort=3181 ssl.keyStore.location=/k sslQuorum=true ssl.quorum.clientAuth=need",
	},
	"only a mounted server.properties": {
		environment: variant + "KAFKA_MOUNTED_CONF_DIR=/mine",
		files:       map[string]string{"mine/server.properties": "broker.id=4"},
		want:        "broker.id=4 log.dirs=/bitnami/kafka/data",
	},
	"arguments for Kafka": {
		environment: variant + "KAFKA_CFG_BROKER_ID=1\nKAFKA_EXTRA_FLAGS=--override=super.users=User:CN=a --override broker.id=2",
		want:        "super.users=User:CN=a broker.id=2",
	},
	"a mounted JAAS file": {
		environment: withSCRAM,
		files:       map[string]string{"bitnami/kafka/config/kafka_jaas.conf": ""},
		want:        jaasFileKey + "=/bitnami/kafka/config/kafka_jaas.conf listener.name.client.plain.sasl.jaas.config=",
	},
	"keys have priority over the variables for TLS": {
		environment: variant + "KAFKA_CFG_LISTENERS=SSL://:9092\nKAFKA_TLS_CLIENT_AUTH=none\nKAFKA_CFG_SSL_CLIENT_AUTH=required\n" +
			"KAFKA_CERTIFICATE_PASSWORD=A\nKAFKA_CFG_SSL_TRUSTSTORE_PASSWORD=B",
		files: map[string]string{"bitnami/kafka/config/certs/kafka.keystore.jks": ""},
		want:  "ssl.client.auth=required ssl.keystore.password=A ssl.truststore.password=B ssl.keystore.location=/bitnami/kafka/config/certs/kafka.keystore.jks",
	},
	"TLS to ZooKeeper": {
		environment: variant + "KAFKA_CFG_ZOOKEEPER_CONNECT=z:3181\nKAFKA_ZOOKEEPER_PROTOCOL=SSL\nKAFKA_ZOOKEEPER_TLS_TRUSTSTORE_FILE=/t",
		want:        "zookeeper.ssl.client.enable=true zookeeper.ssl.truststore.location=/t zookeeper.ssl.keystore.location=",
	},
	"initial controllers": {
		environment: variant + "KAFKA_CFG_NODE_ID=0\nKAFKA_CFG_PROCESS_ROLES=broker,controller\nKAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093\n" +
			"KAFKA_INITIAL_CONTROLLERS=0@a:9093:x,1@b:9093:y",
		want: "zookeeper.connect=a:2181,b:2181 listeners=PLAINTEXT://:9092",
	},
}

func TestBitnamiKeys(t *testing.T) {
	for name, c := range bitnamiCases {
		t.Run(name, func(t *testing.T) {
			plan, err := Read("", variables(c.environment), filesOf(c.files))
			if err != nil {
				t.Fatal(err)
			}
			values := plan.Broker
			if values == nil {
				values = plan.Member
			}
			for setting := range strings.FieldsSeq(c.want) {
				if key, want, _ := strings.Cut(setting, "="); values[key] != want {
					t.Errorf("%s is %q, want %q", key, values[key], want)
				}
			}
		})
	}
}

func TestBitnamiSCRAMUsers(t *testing.T) {
	plan, err := Read("", variables(withSCRAM+"KAFKA_INTER_BROKER_PASSWORD=S\nKAFKA_CLIENT_USERS=ann,bob\n"+`KAFKA_CLIENT_PASSWORDS=A"\,B`), filesOf(nil))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := lines(plan.Users), `ann=A"\ bob=B user=S`; got != want {
		t.Errorf("users %s, want %s", got, want)
	}
	if _, _, err := config.ParseBroker(plan.Broker, false); err != nil {
		t.Error(err)
	}
	client, err := config.ParseProperties([]byte(plan.ClientFiles["/opt/bitnami/kafka/config/producer.properties"]))
	want := `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="A\"\\"; ` +
		"sasl.mechanism=SCRAM-SHA-512 security.protocol=SASL_PLAINTEXT"
	if got := lines(client); err != nil || got != want {
		t.Errorf("producer.properties\n%s (%v), want\n%s", got, err, want)
	}
}

func TestBitnamiFileReplacesVariables(t *testing.T) {
	const inImage, onVolume = "opt/bitnami/kafka/config/server.properties", "bitnami/kafka/config/server.properties"
	const authorizer = "KAFKA_CFG_AUTHORIZER_CLASS_NAME=A"
	for _, c := range []struct{ file, line, variables, want string }{
		{inImage, "", authorizer, "variables set authorizer.class.name"},
		{inImage, "", "KAFKA_CFG_LISTENERS=SASL_SSL://:1", "variables set listeners with TLS or a login"},
		{inImage, "listeners=SSL://:1", "KAFKA_CFG_LISTENERS=SSL://:1", "variables set ssl.client.auth"},
		{inImage, "", "KAFKA_ZOOKEEPER_PROTOCOL=SSL", "variables set zookeeper.ssl.client.enable"},
		{inImage, "authorizer.class.name=A", authorizer + "\nKAFKA_CFG_NUM_PARTITIONS=3", "other values for num.partitions"},
		{onVolume, "", authorizer, "other values for authorizer.class.name"},
	} {
		plan, err := Read("", variables(variant+c.variables), filesOf(map[string]string{c.file: "zookeeper.connect=z:1\n" + c.line}))
		if got := fmt.Sprint(plan.Warnings, err); !strings.Contains(got, c.want) || (err != nil) != strings.HasPrefix(c.want, "variables") {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
