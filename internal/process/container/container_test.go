package container

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"understudy/internal/process/config"
)

// The variables are those of Apache Kafka's and Confluent's compose files, and of Testcontainers.
var plans = map[string]struct {
	role        string
	environment string // one variable a line
	files       map[string]string
	broker      string // the keys in order, separated by spaces; "" for no broker
	member      string // the same
	replaced    string // the keys that warnings name
}{
	"nothing": {
		broker: "advertised.listeners=PLAINTEXT://localhost:9092 broker.id=1 listeners=PLAINTEXT://:9092 log.dirs=/var/lib/kafka/data " +
			"offsets.topic.replication.factor=1 transaction.state.log.min.isr=1 transaction.state.log.replication.factor=1 " +
			"zookeeper.connect=localhost:2181 zookeeper.connection.timeout.ms=40000",
		member: alone,
	},
	"Kafka with ZooKeeper": {
		environment: "KAFKA_BROKER_ID=3\nKAFKA_ZOOKEEPER_CONNECT=zookeeper:2181\nKAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092,HOST://localhost:9092\n" +
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT\nKAFKA_HEAP_OPTS=-Xmx1g\nKAFKA_LISTENER_NAME_MY___HOST_MAX__X=1",
		broker: "advertised.listeners=PLAINTEXT://kafka:29092,HOST://localhost:9092 broker.id=3 listener.name.my-host.max_x=1 " +
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT listeners=PLAINTEXT://0.0.0.0:29092,HOST://0.0.0.0:9092 " +
			"log.dirs=/var/lib/kafka/data zookeeper.connect=zookeeper:2181 zookeeper.connection.timeout.ms=40000",
	},
	"mounted file and variables": {
		environment: "KAFKA_BROKER_ID=3\nCLUSTER_ID=mine\nKAFKA_SSL_KEYSTORE_FILENAME=a.jks\nKAFKA_SSL_KEYSTORE_CREDENTIALS=password",
		files: map[string]string{
			"mnt/shared/config/server.properties": "broker.id=1\nlog.dirs=/elsewhere\nzookeeper.connect=z:2181\nzookeeper.connection.timeout.ms=5\n",
			"etc/kafka/secrets/password":          "secret\n",
			"etc/kafka/secrets/a.jks":             "",
		},
		broker: "broker.id=3 log.dirs=/elsewhere ssl.keystore.location=/etc/kafka/secrets/a.jks ssl.keystore.password=secret understudy.cluster.id=mine " +
			"zookeeper.connect=z:2181 zookeeper.connection.timeout.ms=5",
		replaced: "broker.id",
	},
	"KRaft, one container": {
		environment: "KAFKA_NODE_ID=1\nKAFKA_PROCESS_ROLES=broker,controller\nKAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094\n" +
			"KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9094\nKAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092",
		broker: "advertised.listeners=PLAINTEXT://localhost:9092 listeners=PLAINTEXT://:9092 log.dirs=/var/lib/kafka/data node.id=1 " +
			"zookeeper.connect=localhost:2181 zookeeper.connection.timeout.ms=40000",
		member:   alone,
		replaced: "controller.listener.names controller.quorum.voters process.roles offsets.topic.replication.factor",
	},
	"KRaft, one of three controllers": {
		environment: "KAFKA_NODE_ID=2\nKAFKA_PROCESS_ROLES=controller\nKAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER\nKAFKA_LISTENERS=CONTROLLER://:9093\n" +
			"KAFKA_LOG_DIRS=/tmp/logs\nKAFKA_CONTROLLER_QUORUM_VOTERS=0@c0:9093,1@c1:9093,2@c2:9093",
		member: "4lw.commands.whitelist=* clientPort=2181 dataDir=/tmp/logs/__cluster_metadata-0 initLimit=20 maxClientCnxns=0 maxSessionTimeout=60000 myid=3 " +
			"quorumListenOnAllIPs=true server.1=c0:9093:9093 server.2=c1:9093:9093 server.3=c2:9093:9093 syncLimit=10 tickTime=500",
		replaced: "controller.listener.names controller.quorum.voters process.roles",
	},
	"KRaft, a broker": {
		environment: "KAFKA_NODE_ID=4\nKAFKA_PROCESS_ROLES=broker\nKAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=c1:9093,c2:9093",
		broker:      "log.dirs=/var/lib/kafka/data node.id=4 zookeeper.connect=c1:2181,c2:2181 zookeeper.connection.timeout.ms=40000",
		replaced:    "controller.quorum.bootstrap.servers process.roles",
	},
	"ZooKeeper": {
		role:   ZooKeeper,
		member: "dataDir=/data dataLogDir=/datalog initLimit=5 myid=1 server.1=localhost:2888:3888;2181 syncLimit=2 tickTime=2000",
	},
	"ZooKeeper of three": {
		environment: "ZOO_MY_ID=2\nZOO_TICK_TIME=500\nZOO_SERVERS=server.1=z1:2888:3888;2181 server.2=z2:2888:3888;2181\nZOO_CFG_EXTRA=maxSessionTimeout=60000",
		member: "dataDir=/data dataLogDir=/datalog initLimit=5 maxSessionTimeout=60000 myid=2 server.1=z1:2888:3888;2181 server.2=z2:2888:3888;2181 " +
			"syncLimit=2 tickTime=500",
	},
	"ZooKeeper with files": {
		environment: "ZOO_MY_ID=2\nZOO_TICK_TIME=500",
		files: map[string]string{
			"conf/zoo.cfg": "dataDir=/d\nclientPort=2182\n", "d/myid": "1",
			"conf/java.env": "#!/bin/sh\nexport SERVER_JVMFLAGS=\"-Xmx1g -Dzookeeper.sessionRequireClientSASLAuth=true \\\n -Djava.security.auth.login.config=/conf/jaas.conf\"\n",
		},
		member: "clientPort=2182 dataDir=/d java.security.auth.login.config=/conf/jaas.conf zookeeper.sessionRequireClientSASLAuth=true",
	},
	"Confluent's ZooKeeper with TLS": {
		environment: "ZOOKEEPER_SECURE_CLIENT_PORT=2182\nZOOKEEPER_SSL_KEYSTORE_LOCATION=/k\nZOOKEEPER_SSL_TRUSTSTORE_LOCATION=/t\nZOOKEEPER_SSL_CLIENT_AUTH=need\n" +
			"ZOOKEEPER_SERVER_CNXN_FACTORY=org.apache.zookeeper.server.NettyServerCnxnFactory\nZOOKEEPER_SSL_QUORUM=true\nZOOKEEPER_SSL_QUORUM_KEYSTORE_LOCATION=/k\nZOOKEEPER_SSL_OCPS=false\n" +
			"ZOOKEEPER_AUTH_PROVIDER_X509=org.apache.zookeeper.server.auth.X509AuthenticationProvider",
		member: "authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider dataDir=/var/lib/zookeeper/data dataLogDir=/var/lib/zookeeper/log initLimit=10 myid=1 " +
			"secureClientPort=2182 serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory ssl.clientAuth=need ssl.keyStore.location=/k ssl.ocsp=false " +
			"ssl.quorum.keyStore.location=/k ssl.trustStore.location=/t sslQuorum=true syncLimit=5",
	},
	"a value with backslashes": {
		environment: `KAFKA_ZOOKEEPER_CONNECT=z:2181` + "\n" + `KAFKA_SUPER_USERS=User:\"a\";User:b\\c`,
		broker:      `log.dirs=/var/lib/kafka/data super.users=User:"a";User:b\c zookeeper.connect=z:2181 zookeeper.connection.timeout.ms=40000`,
	},
	"Bitnami's Kafka with ZooKeeper": {
		environment: "ALLOW_PLAINTEXT_LISTENER=yes\nKAFKA_BROKER_ID=7\nKAFKA_CFG_BROKER_ID=8\nKAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181\nKAFKA_HOSTNAME=x\n" +
			"KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092\nKAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=none",
		broker: "advertised.listeners=PLAINTEXT://kafka:9092 broker.id=7 listener.name.sasl_ssl.ssl.client.auth=none listeners=PLAINTEXT://0.0.0.0:9092 log.dirs=/bitnami/kafka/data " +
			"num.partitions=1 offsets.topic.replication.factor=1 transaction.state.log.min.isr=1 transaction.state.log.replication.factor=1 " +
			"zookeeper.connect=zookeeper:2181 zookeeper.connection.timeout.ms=40000",
	},
	"a volume of Bitnami's Kafka": {
		environment: "KAFKA_ZOOKEEPER_CONNECT=z:2181",
		files:       map[string]string{"proc/self/mountinfo": "22 1 0:1 / / rw\n23 22 0:2 / /bitnami rw\n"},
		broker: "log.dirs=/bitnami/kafka/data num.partitions=1 offsets.topic.replication.factor=1 transaction.state.log.min.isr=1 " +
			"transaction.state.log.replication.factor=1 zookeeper.connect=z:2181 zookeeper.connection.timeout.ms=40000",
	},
	"Bitnami's Kafka with passwords": {
		environment: "KAFKA_CFG_ZOOKEEPER_CONNECT=z:2181\nKAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:9092\nKAFKA_CFG_SECURITY_INTER_BROKER_PROTOCOL=SASL_PLAINTEXT\n" +
			"KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN\nKAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN\n" +
			"KAFKA_CLIENT_USERS=ann,bob\nKAFKA_CLIENT_PASSWORDS=A;B\nKAFKA_INTER_BROKER_USER=broker\nKAFKA_INTER_BROKER_PASSWORD_FILE=/run/secrets/broker",
		files: map[string]string{"run/secrets/broker": "S\n"},
		broker: `listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_broker="S" user_ann="A" user_bob="B" username="broker" password="S"; ` +
			"listeners=SASL_PLAINTEXT://:9092 log.dirs=/bitnami/kafka/data num.partitions=1 offsets.topic.replication.factor=1 sasl.enabled.mechanisms=PLAIN " +
			"sasl.mechanism.inter.broker.protocol=PLAIN security.inter.broker.protocol=SASL_PLAINTEXT transaction.state.log.min.isr=1 " +
			"transaction.state.log.replication.factor=1 zookeeper.connect=z:2181 zookeeper.connection.timeout.ms=40000",
	},
	"Bitnami's ZooKeeper": {
		environment: variant + "ALLOW_ANONYMOUS_LOGIN=yes",
		member:      strings.Replace(bitnamiAlone, " ", " admin.enableServer=true ", 1),
	},
	"a volume of Bitnami's ZooKeeper": {
		role:   ZooKeeper,
		files:  map[string]string{"proc/self/mountinfo": "23 22 0:2 / /bitnami/zookeeper/data rw\n"},
		member: bitnamiAlone,
	},
	"Bitnami's ZooKeeper of three": {
		environment: "ZOO_SERVER_ID=5\nZOO_PORT_NUMBER=2182\nZOO_SERVERS=z1:2888:3888::4 z2:2888:3888::5 z3:2888:3888::6\nZOO_CFG_snapCount=7",
		member: "4lw.commands.whitelist=srvr,mntr,ruok clientPort=2182 dataDir=/bitnami/zookeeper/data initLimit=10 maxSessionTimeout=40000 myid=5 " +
			"server.4=z1:2888:3888;2182 server.5=z2:2888:3888;2182 server.6=z3:2888:3888;2182 snapCount=7 syncLimit=5 tickTime=2000",
	},
	"Bitnami's ZooKeeper with passwords": {
		environment: "ZOO_ENABLE_AUTH=yes\nZOO_SERVER_USERS=kafka\nZOO_SERVER_PASSWORDS=S",
		member: config.JAASText + `=Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_kafka="S"; }; ` + bitnamiAlone[:len(bitnamiAlone)-len("syncLimit=5 tickTime=2000")] +
			"sessionRequireClientSASLAuth=true syncLimit=5 tickTime=2000",
	},
	"Confluent's ZooKeeper": {
		environment: "KAFKA_OPTS=-Dx=y\nZOOKEEPER_CLIENT_PORT=2182\nZOOKEEPER_SERVER_ID=2\nZOOKEEPER_SERVERS=z1:2888:3888;z2:2888:3888\nZOOKEEPER_JUTE_MAX_BUFFER=2000000",
		member: "clientPort=2182 dataDir=/var/lib/zookeeper/data dataLogDir=/var/lib/zookeeper/log initLimit=10 jute.maxbuffer=2000000 myid=2 " +
			"server.1=z1:2888:3888 server.2=z2:2888:3888 syncLimit=5",
	},
}

const alone = "4lw.commands.whitelist=* clientPort=2181 clientPortAddress=localhost dataDir=/var/lib/kafka/data/__cluster_metadata-0 initLimit=20 maxClientCnxns=0 maxSessionTimeout=60000 " +
	"syncLimit=10 tickTime=500"

const bitnamiAlone = "4lw.commands.whitelist=srvr,mntr,ruok clientPort=2181 dataDir=/bitnami/zookeeper/data initLimit=10 maxSessionTimeout=40000 myid=1 syncLimit=5 tickTime=2000"

func TestRead(t *testing.T) {
	for name, c := range plans {
		t.Run(name, func(t *testing.T) {
			plan, err := Read(c.role, variables(c.environment), filesOf(c.files))
			if err != nil {
				t.Fatal(err)
			}
			if got := lines(plan.Broker); got != c.broker {
				t.Errorf("broker\n%s, want\n%s", got, c.broker)
			}
			if got := lines(plan.Member); got != c.member {
				t.Errorf("coordinator\n%s, want\n%s", got, c.member)
			}
			var replaced []string
			for _, warning := range plan.Warnings {
				replaced = append(replaced, warning.Key)
			}
			if got := strings.Join(replaced, " "); got != c.replaced {
				t.Errorf("warnings name %q, want %q", got, c.replaced)
			}
			if plan.Broker != nil {
				_, _, err = config.ParseBroker(plan.Broker, false)
			}
			if err == nil && plan.Member != nil && c.files == nil {
				_, _, err = config.ParseZoo(plan.Member, false)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

func TestReadRefuses(t *testing.T) {
	three := "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093,3@c:9093\n"
	for _, c := range []struct {
		environment string
		files       map[string]string
		want        string
	}{
		{"KAFKA_CONTROLLER_QUORUM_VOTERS=a@b:1", nil, "write 1@host:port"},
		{"KAFKA_CONTROLLER_QUORUM_VOTERS=1@b", nil, "has no host and port"},
		{three + "KAFKA_NODE_ID=4", nil, `node.id "4" is not among the controllers 1@a`},
		{"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:9093,b:9093", nil, "set KAFKA_CONTROLLER_QUORUM_VOTERS"},
		{`KAFKA_LOG_DIRS=C:\users`, nil, `KAFKA_LOG_DIRS: \u needs four`},
		{"KAFKA_CFG_ZOOKEEPER_CONNECT=z:1\nALLOW_PLAINTEXT_LISTENER=no", nil, "the listener PLAINTEXT has neither TLS nor a login"},
		{"ALLOW_ANONYMOUS_LOGIN=no", nil, "no client can log in"},
		{"ZOO_ENABLE_AUTH=yes\nZOO_SERVER_USERS=a,b\nZOO_SERVER_PASSWORDS=S", nil, "different numbers of items"},
		{"ZOO_ENABLE_AUTH=yes", nil, "set ZOO_SERVER_USERS"},
		{"ZOO_ENABLE_AUTH=yes\nZOO_SERVER_USERS=a\nZOO_SERVER_PASSWORDS_FILE=/missing", nil, "ZOO_SERVER_PASSWORDS_FILE names a file that cannot be read"},
		{"ZOO_ENABLE_QUORUM_AUTH=yes", nil, "set ZOO_QUORUM_LEARNER_USER"},
		{"ZOO_SERVERS=a:1:2::1,b:1:2::1", nil, "the number 1 twice"},
		{variant + "KAFKA_ZOOKEEPER_PROTOCOL=TLS", nil, "write PLAINTEXT, SASL, SSL or SASL_SSL"},
		{variant + "KAFKA_ZOOKEEPER_PROTOCOL=SASL", nil, "set KAFKA_ZOOKEEPER_USER"},
		{variant + "BROKER_ID_COMMAND=hostname", nil, "set KAFKA_CFG_BROKER_ID"},
		{variant + "ALLOW_PLAINTEXT_LISTENER=no", map[string]string{"bitnami/kafka/config/server.properties": "broker.id=1"}, "neither TLS nor a login"},
		{withSCRAM, nil, "KAFKA_INTER_BROKER_PASSWORD"},
		{"KAFKA_PROCESS_ROLES=leader", nil, "write broker, controller, or both"},
		{"KAFKA_LISTENERS=SSL://:1\nKAFKA_SSL_KEY_CREDENTIALS=missing", nil, "KAFKA_SSL_KEY_CREDENTIALS names /etc/kafka/secrets/missing"},
		{"", map[string]string{"var/lib/kafka/data/__cluster_metadata-0/quorum-state": "{}"}, "use an empty volume"},
	} {
		if _, err := Read("", variables(c.environment), filesOf(c.files)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.environment, err, c.want)
		}
	}
}

func variables(text string) map[string]string {
	environment := map[string]string{"HOME": "/home/appuser"}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		environment[name] = value
	}
	return environment
}

func filesOf(contents map[string]string) fstest.MapFS {
	files := fstest.MapFS{}
	for name, content := range contents {
		files[name] = &fstest.MapFile{Data: []byte(content)}
	}
	return files
}

func lines(values map[string]string) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		all = append(all, key+"="+values[key])
	}
	return strings.Join(all, " ")
}

func TestBitnamiMembersLogIn(t *testing.T) {
	const members = "ZOO_SERVERS=a:2888:3888,b:2888:3888,c:2888:3888\nZOO_ENABLE_QUORUM_AUTH=yes\n" +
		"ZOO_QUORUM_LEARNER_USER=m\nZOO_QUORUM_LEARNER_PASSWORD=M\nZOO_QUORUM_SERVER_USERS=m,n\nZOO_QUORUM_SERVER_PASSWORDS=M,N"
	for clients, environment := range []string{members, members + "\nZOO_ENABLE_AUTH=yes\nZOO_SERVER_USERS=kafka\nZOO_SERVER_PASSWORDS=S"} {
		plan, err := Read("", variables(environment), filesOf(nil))
		if err != nil {
			t.Fatal(err)
		}
		zoo, _, err := config.ParseZoo(plan.Member, false)
		if err != nil {
			t.Fatal(err)
		}
		login := zoo.MemberLogin
		if login == nil || !login.Required || login.User != "m" || login.Password != "M" ||
			!maps.Equal(login.Passwords, map[string]string{"m": "M", "n": "N"}) || len(zoo.Passwords) != clients {
			t.Errorf("members: %+v; clients: %v", login, zoo.Passwords)
		}
	}
}
