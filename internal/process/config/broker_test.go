package config

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/security/kerberos"
	"understudy/internal/streaming/cluster"
)

// minimal returns the settings that every broker needs, and those in more.
func minimal(more ...string) map[string]string {
	values := map[string]string{"zookeeper.connect": "127.0.0.1:2181", "broker.id": "1"}
	for _, line := range more {
		name, value, _ := strings.Cut(line, "=")
		values[name] = value
	}
	return values
}

func TestDefaultsAreKafkas(t *testing.T) {
	b, warnings, err := ParseBroker(minimal(), true)
	if err != nil || len(warnings) > 0 {
		t.Fatal(err, warnings)
	}
	for _, check := range []struct {
		name      string
		got, want any
	}{
		{"listeners", b.Listeners, []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Port: 9092}}},
		{"log dirs", b.LogDirs, []string{"/tmp/kafka-logs"}},
		{"inter-broker listener", b.InterBrokerListener, "PLAINTEXT"},
		{"lag", b.Replication.ReplicaLagTimeMax, 30 * time.Second},
		{"session", b.ZooKeeperSessionTimeout, 18 * time.Second},
		{"connection timeout outlasts Kafka's 18 s", b.ZooKeeperConnectionTimeout, 30 * time.Second},
		{"offsets partitions", b.OffsetsTopicPartitions, int32(50)},
		{"offsets retention", b.OffsetsRetention, 7 * 24 * time.Hour},
		{"rebalance delay", b.GroupInitialRebalanceDelay, 3 * time.Second},
		{"controlled shutdown", b.ControlledShutdown, true},
		{"largest request", b.SocketRequestMaxBytes, int32(104857600)},
	} {
		if !reflect.DeepEqual(check.got, check.want) {
			t.Errorf("%s: got %v, want %v", check.name, check.got, check.want)
		}
	}
}

// TestBadBrokerValues has one row for each kind of problem, with its full message.
func TestBadBrokerValues(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"num.partitions=0", "num.partitions=0: must be at least 1; give 1 or more"},
		{"num.partitions=1k", "num.partitions=1k: not a whole number; give digits only, without a unit"},
		{"num.partitions=99999999999", "num.partitions=99999999999: outside the range of 32 bits; give a whole number of at most 2147483647"},
		{"delete.topic.enable=yes", "delete.topic.enable=yes: neither true nor false; give true or false"},
		{"log.cleaner.min.cleanable.ratio=2", "log.cleaner.min.cleanable.ratio=2: must be at most 1; give a value from 0 to 1"},
		{"log.cleaner.min.cleanable.ratio=half", "log.cleaner.min.cleanable.ratio=half: not a number; give a number such as 0.5"},
		{"log.cleanup.policy=delete,squash", `log.cleanup.policy=delete,squash: "squash" is not known; give compact or delete`},
		{"compression.type=brotli", `compression.type=brotli: "brotli" is not known; give uncompressed, zstd, lz4, snappy, gzip or producer`},
		{"compression.gzip.level=0", "compression.gzip.level=0: no gzip level; give 1 to 9, or -1 for the usual level"},
		{"inter.broker.protocol.version=new", "inter.broker.protocol.version=new: no version of Kafka; give a Kafka version such as 3.9"},
		{"log.retention.ms=0", "log.retention.ms=0: must not be 0; give how long records are kept, or -1 for no limit"},
		{"log.dirs=/a,/a/", `log.dirs=/a,/a/: names "/a/" twice; name each directory once`},
		{"log.dirs=", "log.dirs: names no directory; give the directory for the data"},
		{"zookeeper.connect=", "zookeeper.connect: is not set: a broker needs its ensemble; write host:port, or host:port,host:port/chroot"},
		{"zookeeper.connect=zk:port", `zookeeper.connect=zk:port: "zk:port" has no port from 0 to 65535; write host:port, or host:port,host:port/chroot`},
		{"zookeeper.connect=zk:1/a//b", "zookeeper.connect=zk:1/a//b: has an invalid chroot /a//b; write host:port, or host:port,host:port/chroot"},
		{"broker.id=-2", "broker.id=-2: must be 0 or more, or -1 to ask the cluster for one; set broker.id to this broker's number"},
		{"broker.id=2000", "broker.id=2000: is above reserved.broker.max.id, where generated numbers begin; give at most 1000, or raise reserved.broker.max.id, or set broker.id.generation.enable=false"},
		{"node.id=7", "node.id=7: differs from broker.id=1; remove node.id"},
		{"process.roles=broker", "process.roles=broker: this is a KRaft configuration, and understudy runs in ZooKeeper mode; remove process.roles and set zookeeper.connect"},
		{"listeners=localhost:9092", "listeners=localhost:9092: not an address with a listener name; write NAME://host:port, for example PLAINTEXT://127.0.0.1:9092"},
		{"listeners=PLAINTEXT://localhost", "listeners=PLAINTEXT://localhost: has no port; write NAME://host:port, for example PLAINTEXT://127.0.0.1:9092"},
		{"listeners=PLAINTEXT://h:99999", "listeners=PLAINTEXT://h:99999: has no port from 0 to 65535; write NAME://host:port, for example PLAINTEXT://127.0.0.1:9092"},
		{"listeners=INSIDE://h:9092", "listeners=INSIDE://h:9092: listener name INSIDE has no security protocol; add INSIDE:PLAINTEXT to listener.security.protocol.map"},
		{"listeners=PLAINTEXT://h:1,PLAINTEXT://h:2", "listeners=PLAINTEXT://h:2: listener name PLAINTEXT is used twice; give each listener a name of its own"},
		{"advertised.listeners=PLAINTEXT://0.0.0.0:9092", "advertised.listeners=PLAINTEXT://0.0.0.0:9092: nobody can connect to 0.0.0.0; set advertised.listeners to an address that clients and brokers reach"},
		{"listeners=PLAINTEXT://0.0.0.0:9092", "listeners=PLAINTEXT://0.0.0.0:9092: nobody can connect to 0.0.0.0; set advertised.listeners to an address that clients and brokers reach"},
		{"advertised.listeners=PLAINTEXT://[::]:9092", "advertised.listeners=PLAINTEXT://[::]:9092: nobody can connect to ::; set advertised.listeners to an address that clients and brokers reach"},
		{"listeners=PLAINTEXT://[::]:9092", ""},
		{"listeners=PLAINTEXT://::1:9092", ""},
		{"inter.broker.listener.name=INSIDE", "inter.broker.listener.name=INSIDE: no advertised listener has this name; add it to advertised.listeners, or name one of them in inter.broker.listener.name"},
		{"replica.fetch.wait.max.ms=40000", "replica.fetch.wait.max.ms=40000: is above replica.lag.time.max.ms, so that idle followers would leave the ISR; give at most 30000"},
		{"offsets.commit.required.acks=4", "offsets.commit.required.acks=4: must be from -1 to offsets.topic.replication.factor; leave it at -1"},
		{"log.cleaner.min.compaction.lag.ms=10", ""},
		{"listener.name.plaintext.max.connection.creation.rate=-1", "listener.name.plaintext.max.connection.creation.rate=-1: must be at least 0; give 0 or more"},
		{"listener.name.plaintext.max.connection.creation.rate=5", ""},
		{"queued.max.request.bytes=10", "queued.max.request.bytes=10: is below socket.request.max.bytes, so that one request might never fit; give -1, or at least 104857600"},

		{"authorizer.class.name=com.example.Mine", "authorizer.class.name=com.example.Mine: "},
		{"super.users=User:admin", ""},
		{"listeners=PLAINTEXT://:9092,", ""},
		{"log.dirs=/a, /b ,", ""},
		{"log.cleaner.min.cleanable.ratio=0.5f", ""},
		{"authorizer.class.name=kafka.security.auth.SimpleAclAuthorizer", ""},
		{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", ""},
		{"log.dirs=~/kafka", "log.dirs=~/kafka: has ~, which only a shell replaces; write the whole path"},
		{"log.dirs=$HOME/kafka", "log.dirs=$HOME/kafka: has $, which only a shell replaces; write the whole path"},
		{`log.dirs="/a,/b"`, `log.dirs="/a,/b": has quotes, which belong to the value in a properties file; remove them`},
		{"log.dirs='/a'", "log.dirs='/a': has quotes, which belong to the value in a properties file; remove them"},
		{"log.dirs=C:\tkafka", "log.dirs=C:\tkafka: lacks its backslashes, because a properties file needs two for one; write C:/folder or C:\\\\folder"},
		{"num.partitions=\"3\"", `num.partitions="3": has quotes, which belong to the value in a properties file; remove them`},
		{"log.dirs=/a # fast", "log.dirs=/a # fast: has a comment, which belongs to the value in a properties file; write it on a line of its own"},
		{`broker.rack="a" # b`, ""},
		{"zookeeper.connect=z1:2181;z2:2181", `zookeeper.connect=z1:2181;z2:2181: "z1:2181;z2:2181" has no valid host; write host:port, or host:port,host:port/chroot`},
		{"zookeeper.connect=http://z1:2181", "zookeeper.connect=http://z1:2181: has a protocol, and needs only hosts; write host:port, or host:port,host:port/chroot"},
		{"log.dirs=,", "log.dirs=,: names no directory"},
		{"zookeeper.connect=z1:2181/k,z2:2181/k", "zookeeper.connect=z1:2181/k,z2:2181/k: has the path /k before the last host; only the last host may have a path, which then counts for all; write host:port, or host:port,host:port/chroot"},
		{"listeners=SSL://h:9093", "ssl.keystore.location: listener SSL has the protocol SSL and no certificate; name a file with its key and certificate (JKS, PKCS#12 or PEM)"},
		{"listeners=SASL_PLAINTEXT://h:9093", "listener.name.sasl_plaintext.gssapi.sasl.jaas.config: is not set, so that nobody can log in; " +
			"set it as in docs/security.md, add Krb5LoginModule to the section KafkaServer of a JAAS file, or take GSSAPI out of sasl.enabled.mechanisms"},
		{"ssl.engine.factory.class=x.Y", "ssl.engine.factory.class=x.Y: a security setting that is not enforced yet (it encrypts and authenticates connections); remove it to run without this protection"},
		{"sasl.login.class=x.Y", "sasl.login.class=x.Y: a security setting that is not enforced yet (it authenticates clients)"},
		{"zookeeper.set.acl=true", "zookeeper.set.acl=true: is set, and the broker has no identity that an ACL could name; set java.security.auth.login.config or zookeeper.ssl.keystore.location"},
		{"security.inter.broker.protocol=SASL_SSL", "security.inter.broker.protocol=SASL_SSL: no advertised listener has this name"},
		{"listener.name.plaintext.sasl.login.class=k", "listener.name.plaintext.sasl.login.class=[hidden]: a security setting that is not enforced yet"},
		{"zookeeper.set.acl=false", ""},
		{"authorizer.class.name=", ""},
	} {
		_, _, err := ParseBroker(minimal(c.line), false)
		if got := textOf(err); !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s\n got  %s\n want %s", c.line, got, c.want)
		}
	}
}

// Passwords may cross private networks unencrypted, but not public ones.
func TestPasswordsInPublic(t *testing.T) {
	for host, refused := range map[string]bool{"8.8.8.8": true, "[2001:4860::1]": true, "10.0.0.1": false, "127.0.0.1": false, "kafka.example.com": false} {
		_, _, err := ParseBroker(minimal("listeners=SASL_PLAINTEXT://"+host+":9093", "security.inter.broker.protocol=SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
			"sasl.mechanism.inter.broker.protocol=PLAIN", `listener.name.sasl_plaintext.plain.sasl.jaas.config=Login required username=a password=b user_a=b;`), false)
		if text := textOf(err); strings.Contains(text, "unencrypted over a public network") != refused || !refused && err != nil {
			t.Errorf("%s: %q", host, text)
		}
	}
}

// TestLogins reads who a broker is, and who its clients are, from a JAAS file.
func TestLogins(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(path, []byte(`
KafkaServer {
    com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="/keytab" principal="kafka/h@R";
    org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";
};
other.KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_bob="secret"; };
Client { com.sun.security.auth.module.Krb5LoginModule required keyTab="/keytab" principal="kafka/h@R"; };
`), 0o600); err != nil {
		t.Fatal(err)
	}
	b, _, err := ParseBroker(minimal("listeners=SASL_SSL://h:1,OTHER://h:2", "listener.security.protocol.map=SASL_SSL:SASL_PLAINTEXT,OTHER:SASL_PLAINTEXT",
		"inter.broker.listener.name=SASL_SSL", "sasl.enabled.mechanisms=GSSAPI,PLAIN", "listener.name.other.sasl.enabled.mechanisms=PLAIN",
		"java.security.krb5.conf=/krb5.conf", jaasFile+"="+path), true)
	must.NoError(t, err)
	own := kerberos.Config{Path: "/krb5.conf", Keytab: "/keytab", Principal: "kafka/h@R"}
	if !reflect.DeepEqual(b.ZooKeeperKerberos, &own) || b.ZooKeeperUser != own.Principal {
		t.Errorf("for ZooKeeper: %+v", b.ZooKeeperKerberos)
	}
	own.Rules, _ = kerberos.ParseRules("DEFAULT")
	if first := b.SASL["SASL_SSL"]; !reflect.DeepEqual(first.Kerberos, own) || first.Service != "kafka" || first.Passwords["alice"] != "secret" {
		t.Errorf("%+v", first)
	}
	if other := b.SASL["OTHER"]; !reflect.DeepEqual(other.Passwords, map[string]string{"bob": "secret"}) {
		t.Errorf("%+v", other)
	}
	_, _, err = ParseBroker(minimal("listeners=SASL_SSL://h:1", "listener.security.protocol.map=SASL_SSL:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN"), true)
	if text := textOf(err); !strings.HasPrefix(text, "listener.name.sasl_ssl.plain.sasl.jaas.config: is not set, so that nobody can log in") {
		t.Error(text)
	}
}

// textOf returns the text of the first problem, without the error's prefix.
// TestSectionForZooKeeper: a JVM option can name another section than Client.
func TestSectionForZooKeeper(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(path, []byte(`Client { DigestLoginModule required username=a password=b; }; Ensemble { DigestLoginModule required username=c password=d; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"":                                      "a b ",
		"zookeeper.sasl.clientconfig=Ensemble":  "c d ",
		"zookeeper.sasl.clientconfig=Ensembles": "has no section Ensembles",
	} {
		b, _, err := ParseBroker(minimal(jaasFile+"="+path, line), false)
		got := textOf(err)
		if err == nil {
			got = b.ZooKeeperUser + " " + b.ZooKeeperPassword + " "
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func textOf(err error) string {
	if problems, ok := errors.AsType[Problems](err); ok {
		return problems[0].String()
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

func TestAllProblemsAtOnceInOneLine(t *testing.T) {
	_, _, err := ParseBroker(minimal("num.partitions=x", "ssl.key.password=s", "replica.lag.time.max.ms=-3", "log.dirs=/a,/a"), false)
	var problems Problems
	if !errors.As(err, &problems) || len(problems) < 4 {
		t.Fatalf("got %v", err)
	}
	if strings.ContainsAny(err.Error(), "\n") || strings.Contains(err.Error(), "=s:") {
		t.Errorf("the message must be one line without secrets: %s", err)
	}
}

func TestWarnings(t *testing.T) {
	values := minimal("num.io.threads=8", "num.partition=3", "confluent.support.metrics.enable=true", "controller.quorum.voters=1@h:1",
		"replica.selector.class=com.example.Nearest", "advertised.host.name=h", "super.users=User:admin")
	_, warnings, err := ParseBroker(values, false)
	must.NoError(t, err)
	want := map[string]string{
		"num.partition":                    "no such key; did you mean num.partitions?",
		"advertised.host.name":             "a key of Kafka 2, which Kafka 3 ignores; here it means advertised.listeners=PLAINTEXT://h:9092",
		"super.users":                      "has no effect without access control lists; to use them, set authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
		"confluent.support.metrics.enable": "no such key",
		"num.io.threads":                   "known to Kafka, no effect here: it sizes a pool of threads; goroutines need none",
		"replica.selector.class":           "names a Java class that is not here: consumers read from the leader; org.apache.kafka.common.replica.RackAwareReplicaSelector is there",
		"controller.quorum.voters":         "known to Kafka, no effect here: it sets up the KRaft quorum; this is ZooKeeper mode",
	}
	for _, w := range warnings {
		if want[w.Key] != w.Message {
			t.Errorf("%s: %q", w.Key, w.Message)
		}
		delete(want, w.Key)
	}
	if len(want) > 0 {
		t.Errorf("no warning for %v", want)
	}
	_, _, err = ParseBroker(values, true)
	if got := textOf(err); got != "confluent.support.metrics.enable: no such key; correct or remove it, or start without --strict" {
		t.Error(got)
	}
}

func TestLoadBroker(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.properties")
	text := "# a comment\nbroker.id = 3 \nzookeeper.connect:zk1:2181,\\\n   zk2:2181/kafka\nlog.dirs= /a , /b \nbroker.rack=${not.expanded}\n" +
		"listeners=PLAINTEXT://:9092,INSIDE://[::1]:9093\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT\ninter.broker.listener.name=inside\nlog.retention.hours=1\nlog.retention.hours=2\n"
	must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	b, _, err := LoadBroker(path, []string{"broker.id=4", "num.partitions = 7"}, true)
	must.NoError(t, err)
	want := []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Port: 9092}, {Listener: "INSIDE", Protocol: "PLAINTEXT", Host: "::1", Port: 9093}}
	if b.ID != 4 || b.NumPartitions != 7 || b.ZooKeeperConnect != "zk1:2181,zk2:2181/kafka" || !reflect.DeepEqual(b.LogDirs, []string{"/a", "/b"}) ||
		b.Rack != "${not.expanded}" || !reflect.DeepEqual(b.Listeners, want) || b.InterBrokerListener != "INSIDE" || b.Values["log.retention.hours"] != "2" {
		t.Errorf("got %+v", b)
	}
	for _, c := range []struct{ path, override, want string }{
		{path + "x", "", "no such file; check the path after --config"},
		{filepath.Dir(path), "", "a directory; name the file in it"},
		{path, "novalue", "--override: is not of the form key=value; write --override key=value"},
	} {
		var overrides []string
		if c.override != "" {
			overrides = []string{c.override}
		}
		if _, _, err := LoadBroker(c.path, overrides, false); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

func FuzzParseProperties(f *testing.F) {
	f.Add([]byte("a=b\n# c\nd : e\\\n f\nbroker.id=\\u0031\n"))
	f.Add([]byte("listeners=PLAINTEXT://[::1]:9092\nzookeeper.connect=h:1/x\nserver.1=h:1:2;3\ndataDir=/nowhere"))
	f.Fuzz(func(t *testing.T, data []byte) {
		values, err := ParseProperties(data)
		if err != nil {
			return
		}
		b, _, err := ParseBroker(values, false)
		if err == nil && (len(b.Listeners) == 0 || len(b.LogDirs) == 0 || b.ZooKeeperConnect == "") {
			t.Fatalf("accepted without listeners, log directories or ensemble: %q", data)
		}
		values["myid"] = "1"
		if c, _, err := ParseZoo(values, true); err == nil && c.MinSessionTimeout > c.MaxSessionTimeout {
			t.Fatalf("accepted crossed session limits: %q", data)
		}
		_ = ValidateTopic(values)
	})
}
