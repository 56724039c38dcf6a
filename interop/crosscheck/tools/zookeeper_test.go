package tools

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
	ours "understudy/internal/tools/cli/tools"
)

// directCalls are made one after the other with kafka-configs --zookeeper. First no broker has ever run.
const directCalls = `
--describe --entity-type users
--describe --user alice
--describe --broker 1
--alter --entity-type users --entity-name alice --add-config SCRAM-SHA-512=[password=one]
--alter --user alice --add-config SCRAM-SHA-256=[iterations=20000,password=a=b,c],SCRAM-SHA-512=[iterations=8192,password=two]
--describe --user alice
--alter --user CN=a*b/c~ä,O=<default> --add-config SCRAM-SHA-256=[password=größe]
--alter --user <default> --add-config SCRAM-SHA-256=[password=x]
--describe --entity-type users
--alter --user alice --delete-config SCRAM-SHA-256
--alter --user alice --delete-config SCRAM-SHA-256
--alter --user alice --add-config SCRAM-SHA-256=[password=x] --delete-config SCRAM-SHA-512
--alter --user alice --delete-config SCRAM-SHA-256
--alter --user alice --add-config SCRAM-SHA-256=[password=]
--alter --user alice --add-config SCRAM-SHA-256=[iterations=4095,password=x]
--alter --user alice --add-config SCRAM-SHA-256=[iterations=,password=x]
--alter --user alice --add-config SCRAM-SHA-256=x
--alter --user alice --add-config SCRAM-SHA-1=[password=x]
--alter --user alice --add-config producer_byte_rate=1
--alter --user alice --delete-config producer_byte_rate
--alter --user alice --client c --add-config producer_byte_rate=1
--alter --user-defaults --add-config SCRAM-SHA-256=[password=x]
--describe --user-defaults
--describe --user alice --all
--describe --user alice --bootstrap-server 127.0.0.1:1
--describe --client c
--describe --ip 127.0.0.1
--describe --broker-logger 1
--alter --topic a --add-config retention.ms=1
--alter --entity-type users --add-config SCRAM-SHA-256=[password=x]
--alter --broker 1 --add-config log.cleaner.threads=2,leader.replication.throttled.rate=7,of.a.plugin=x,log.cleanup.policy=[compact,delete]
--describe --entity-type brokers --entity-name 1
--describe --entity-type brokers
--alter --broker x --add-config log.cleaner.threads=2
--alter --broker 1 --add-config log.cleaner.threads=x
--alter --broker 1 --add-config listener.name.a.max.connections=x
--alter --broker 1 --add-config a/b=1
--alter --broker 1 --add-config a$b=1
--alter --broker 1 --delete-config log.cleaner.threads,num.io.threads
--alter --broker 1 --delete-config log.cleaner.threads,of.a.plugin --add-config num.io.threads=3
--alter --broker 2 --add-config listener.name.a.ssl.key.password=x
--alter --broker 2 --add-config ssl.key.password=x,password.encoder.secret=s
--alter --broker 2 --add-config listener.name.a.ssl.key.password=größe,listener.name.a.ssl.keystore.location=a.jks,password.encoder.secret=s
--alter --broker 2 --add-config listener.name.a.plain.sasl.jaas.config=[a=b;],password.encoder.secret=s,password.encoder.iterations=8192
--alter --broker 3 --add-config listener.name.a.ssl.key.password=x,password.encoder.secret=s,password.encoder.cipher.algorithm=AES/GCM/NoPadding,password.encoder.key.length=256
--alter --broker 3 --add-config listener.name.a.ssl.key.password=x,password.encoder.secret=s,password.encoder.cipher.algorithm=DES/CBC/PKCS5Padding,password.encoder.key.length=64,password.encoder.keyfactory.algorithm=PBKDF2WithHmacSHA1
--alter --broker 3 --add-config listener.name.a.ssl.key.password=x,password.encoder.secret=s,password.encoder.key.length=100
--alter --broker 3 --add-config listener.name.a.ssl.key.password=x,password.encoder.secret=s,password.encoder.iterations=0
--alter --broker 3 --add-config listener.name.a.ssl.key.password=x,password.encoder.secret=s,password.encoder.cipher.algorithm=none
--alter --broker 3 --delete-config listener.name.a.ssl.key.password
--describe --broker 3
--alter --broker-defaults --add-config log.retention.ms=5,listener.name.a.max.connections=9
--alter --broker-defaults --add-config listener.name.a.ssl.keystore.location=a.jks
--describe --entity-type brokers --entity-default
`

// callsNextToBroker follow when broker 1 has registered.
const callsNextToBroker = `
--alter --broker 1 --add-config log.cleaner.threads=2
--alter --broker 1 --delete-config num.io.threads
--describe --broker 1
--alter --broker-defaults --add-config log.cleaner.threads=2
--describe --broker-defaults
--alter --broker 4 --add-config log.cleaner.threads=2
--describe --broker 4
--alter --user bob --add-config SCRAM-SHA-256=[password=x]
`

// chroots has an ensemble with a chroot for each kind of tool.
type chroots struct {
	*side
	t       *testing.T
	apache  *foreign.Tools
	session *zkclient.Client
}

func startChroots(t *testing.T) *chroots {
	c := &chroots{t: t, apache: foreign.StartTools(t), side: startSide(t)}
	var err error
	c.session, err = zkclient.Connect(harness.Limited(t), zkclient.Config{Servers: c.servers.ZooKeeper()})
	must(t, err)
	t.Cleanup(func() { must(t, c.session.Close()) })
	return c
}

// create makes a znode in both chroots.
func (c *chroots) create(path, data string) {
	for _, root := range []string{"/apache", "/ours"} {
		must(c.t, c.session.Do(c.t.Context(), zkclient.Create(root+path, []byte(data), zkclient.Persistent)).Err)
	}
}

// run makes a call with both tools.
func (c *chroots) run(words ...string) (want, got *result) {
	in := func(root string) []string {
		return append([]string{"--zookeeper", c.servers.ZooKeeper() + root}, words...)
	}
	want = &result{}
	want.status, want.stdout, want.stderr = c.apache.Run(c.t, foreign.ToolCall{Tool: "kafka-configs", Args: in("/apache")})
	var stdout, stderr strings.Builder
	status := ours.Find("kafka-configs").Run(harness.Limited(c.t), in("/ours"), ours.Terminal{Out: &stdout, Err: &stderr})
	return want, &result{status: status, stdout: stdout.String(), stderr: stderr.String()}
}

// random matches the fields of a stored password that differ each time.
var random = regexp.MustCompile(`((?:salt|_key|Vector|Password)[=:])[^,\n]+`)

// znodes returns a line for each setting and each notification in a chroot.
func (c *chroots) znodes(root string) (lines []string) {
	paths, err := admin.ZnodeTree(c.t.Context(), c.session, root)
	must(c.t, err)
	for _, path := range paths {
		read := c.session.Do(c.t.Context(), zkclient.GetData(path, false))
		var document struct {
			Version int
			Config  map[string]string
			Entity  string `json:"entity_path"`
		}
		must(c.t, read.Err)
		if len(read.Data) > 0 {
			must(c.t, json.Unmarshal(read.Data, &document))
		}
		path = strings.TrimPrefix(path, root)
		lines = append(lines, fmt.Sprint(path, " ", document.Version, " ", document.Entity))
		for name, value := range document.Config {
			fields := strings.Split(random.ReplaceAllString(value, "$1"), ",")
			lines = append(lines, fmt.Sprint(path, " ", name, slices.Sorted(slices.Values(fields))))
		}
	}
	slices.Sort(lines)
	return lines
}

func (c *chroots) compare(calls string) {
	lines := func(text string) []string {
		return slices.Sorted(strings.Lines(random.ReplaceAllString(text, "$1")))
	}
	for call := range strings.Lines(strings.TrimSpace(calls)) {
		want, got := c.run(strings.Fields(call)...)
		sameOutput := want.status != 0 || slices.Equal(lines(want.stdout), lines(got.stdout))
		if want.status != got.status || !sameOutput {
			c.t.Errorf("%s\nApache's: status %d, %q, %.300q\nours:     status %d, %q, %.300q",
				call, want.status, want.stdout, want.stderr, got.status, got.stdout, got.stderr)
		}
		if differs := difference(c.znodes("/apache"), c.znodes("/ours")); differs != "" {
			c.t.Fatalf("%s\nthe znodes differ: %s", call, differs)
		}
	}
}

func TestConfigsInZooKeeper(t *testing.T) {
	c := startChroots(t)
	if want, got := c.run("--alter", "--user", "alice", "--add-config", "SCRAM-SHA-256=[password=x]"); want.status != got.status {
		t.Fatalf("without the chroot: Apache's: %+v\nours: %+v", want, got)
	}
	c.create("", "")
	c.compare(directCalls)
	c.create(registry.PathBrokers, "")
	c.create(registry.PathBrokerIDs, "")
	c.create(registry.BrokerPath(1), string(c.session.Do(t.Context(), zkclient.GetData(registry.BrokerPath(1), false)).Data))
	c.compare(callsNextToBroker)
}

// keysThatDiffer are not compared, like understudy's own, which Apache's tool takes for keys of a plugin.
var keysThatDiffer = []string{
	"cordoned.log.dirs",                // of Kafka 4
	"max.connections.per.ip.overrides", // Apache's tool stores a value that its broker cannot use
	"ssl.engine.factory.class",         // Apache's tool loads the class
}

// TestKeysInZooKeeper offers each key of a broker to both tools.
func TestKeysInZooKeeper(t *testing.T) {
	c := startChroots(t)
	c.create("", "")
	settings, err := admin.DescribeSettings(t.Context(), c.client, admin.Resource{Kind: "broker", Name: "1"}, true)
	must(t, err)
	accepted := func(setting string, entity ...string) bool {
		want, got := c.run(append(entity, "--alter", "--add-config", setting+",password.encoder.secret=s")...)
		if want.status != got.status {
			t.Errorf("%s for %s\nApache's: %.200s\nours: %s", setting, entity, want.stderr, got.stderr)
		}
		return want.status == 0
	}
	for _, s := range settings {
		if strings.HasPrefix(s.Key, "understudy.") || slices.Contains(keysThatDiffer, s.Key) {
			continue
		}
		setting := s.Key + "=[" + cmp.Or(s.MaybeValue(), "1") + "]"
		if accepted(setting, "--broker", "1") {
			accepted(setting, "--broker-defaults")
		}
	}
}
