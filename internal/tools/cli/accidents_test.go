package cli

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

// An address that a cluster names, such as localhost:2181, can be that of another cluster on the user's machine.
func TestAddressesOfAnotherCluster(t *testing.T) {
	longtest.Slow(t)
	local := newStage(t, 1)
	ensemble := admin.Ensemble{Config: zkclient.Config{Servers: local.ZooKeeper()}, ClusterID: "remote"}
	if _, err := ensemble.Connect(t.Context()); !errors.Is(err, admin.ErrOtherCluster) {
		t.Errorf("the ensemble of another cluster: %v", err)
	}

	remote := newStage(t, 1)
	// The remote broker is reached by a name. Its advertised address leads to the local one.
	_, err := admin.Connection{Servers: "remote:9092"}.Connect(io.Discard,
		redirected(map[string]string{"remote:9092": remote.Kafka()[0], remote.Kafka()[0]: local.Kafka()[0]}))
	if !errors.Is(err, admin.ErrOtherCluster) {
		t.Errorf("the broker of another cluster: %v", err)
	}
}

func redirected(addresses map[string]string) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addresses[address])
	})
}

func TestMistakesChangeNothing(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.expect("topic create a -p 010", "ok$")
	s.await("topic list", " a 10 ")
	s.expect("topic delete a --dry-run --dry-run=false", "error: .* give it once")
	s.expect("cluster balance a --save --dry-run", "error: .* looks like a flag")
	s.expect("config set brokers log.retention.ms=1000 --dry-run", `to "1000" WARN: In topics without .* may delete the records`)
	s.expect("config set brokers log.retention.ms=99999999999 --dry-run", `to "99999999999" ok$`)
	s.expect("znode ls /config/brokers", `^\[\] ok$`) // a dry run stores nothing
	s.expect("config unset brokers log.retention.mss", "error: brokers has no setting")
	s.expect("config unset broker/1 log.retention.mss", "^error: broker/1 has no setting")
	s.expect("config set brokers log.retention.mss=1", "^error: brokers has no setting")
	s.expect("config set topic/a retention.mss=1 --dry-run", "^error: .*retention.mss")
	s.expect("config set topic/a retention.ms=soon --dry-run", "^error: .*soon")
	s.expect("config set broker/1 log.dirs=/other --dry-run", "^error: .*log.dirs")
	s.expect("znode backup --help", "^understudy znode backup file .*Usage")
	s.expect("znode create /x old", "ok$")
	s.expect("znode deleteall /", "^error: .* nothing was deleted")
	s.expect("znode --dry-run set /x new", `^Data to replace: /x, version 0, 3 bytes: "old" ok$`)
	s.expect("znode --dry-run delete /x", `^Znode to delete: /x, version 0, 3 bytes: "old" ok$`)
	s.expect("znode --dry-run delete /brokers", "^error: Node not empty")
	s.expect("znode --dry-run setAcl /x world:anyone:r", "^ACL to replace: /x, world:anyone:cdrwa ok$")
	s.expect("znode create /config/users/alice secret", "ok$")
	s.expect("znode delete /config/users/alice", "^Znode to delete: .* 6 bytes ok$")
	s.expect("znode delete -v 5 -v 0 /x", "^error: -v has two values")
	s.expect("znode --dry-run setAcl /x nonsense", "^error: nonsense")
	s.expect("config set topic/a min.insync.replicas=2 --dry-run", `to "2" ok$`) // brokers require no more replicas than there are
	s.expect("config set topic/none retention.ms=1", "^error: there is no topic none")
	s.expect("group reset g --to latest --topic none", `^error: topic "none": `)
	s.expect("config show broker/9", "^error: no broker with the id 9 runs")
	s.expect("roll --run true --brokers 1,1", "^error: clients cannot write")
	s.expect("kafka-get-offsets --topic-partitions a:4294967296-", "too large .* error: ")
	notes := s.file("notes")
	s.expect("znode --dry-run backup "+notes, "^File to replace: .* 5 bytes, .* ok$")
	s.expect("znode backup "+notes, "^Saved .* File to replace: .* 5 bytes")
	s.topic("b", 5, []int32{1})
	s.await("group reset g --topic b --to latest --dry-run", "to skip unread: up to 5")
	s.expect("group reset g --topic b --to 2026 --dry-run", "WARN: partitions that do not have offset 2026 get the nearest")
	for want, args := range map[string][]string{
		"-server is empty":           {"-server", "", "version"},
		`"/y" is a word too many`:    {"-server", s.ZooKeeper(), "deleteall", "/x", "/y"},
		`"world" is a word too many`: {"-server", s.ZooKeeper(), "set", "/x", "hello", "world"},
	} {
		var out strings.Builder
		status := tools.Find("zkCli").Run(t.Context(), args, tools.Terminal{Out: io.Discard, Err: &out})
		if status != 1 || !strings.Contains(out.String(), want) {
			t.Errorf("%q: status %d, %s", args, status, out.String())
		}
	}
	s.expect("znode get /x", "^old ok$")
	t.Setenv(clusterVariable, "")
	if err := (&target{format: "text"}).check(); err == nil {
		t.Error("an empty variable selects the default cluster")
	}
}

func TestCommandsWithoutTheEnsemble(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{1, 2})
	s.provoke(understudy.Fault{Kind: understudy.StopEnsemble})
	s.expect("doctor", "No coordinator answers")
	s.expect("topic show a", "PARTITION .* ok$")
	s.expect("cluster", "ok$")
	s.must(s.Heal(t.Context()))
}

func TestRetiringOneAfterTheOtherWarns(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{1})
	s.expect("broker retire 2", "may be stopped")
	s.expect("config set broker/1 leader.replication.throttled.rate=12345678", "ok$")
	s.await("config show broker/1", "12345678")
	s.await("broker retire 1 --dry-run", "No new replicas go to broker 2.* too few brokers take new ones")
	s.expect("config unset broker/2 cordoned.log.dirs", "ok$") // as Apache's brokers are
	s.await("broker retire 1 --dry-run", "ok$")
	s.expect("broker retire 1", "Do not stop broker 2.* WARN: replicas move to broker 2.* limits of replication that are set for broker 1")
}

func TestSettingsThatDeleteRecordsWarn(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	for topic, setting := range map[string]string{"kept": "retention.ms=-1", "keyed": "cleanup.policy=compact"} {
		s.expect("topic create "+topic+" --set "+setting, "ok$")
		old := &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().AddDate(0, 0, -30)}
		s.must(s.client.Requests.ProduceSync(t.Context(), old).FirstErr())
	}
	s.expect("config unset topic/kept retention.ms --dry-run", `to the default, "604800000" WARN: .* delete 1 of 1 records`)
	s.expect("config set topic/kept cleanup.policy=compact --dry-run", `WARN: .* all records but the newest`)
	s.expect("config set topic/keyed cleanup.policy= --dry-run", `WARN: With an empty cleanup policy`)
	s.expect("config set brokers log.cleanup.policy= --dry-run", `WARN: .* With an empty cleanup policy`)
	s.expect("config set topic/keyed cleanup.policy=compact,delete --dry-run", `WARN: .* delete 1 of 1 records`)
	s.expect("config unset topic/keyed cleanup.policy --dry-run", `WARN: .* delete 1 of 1 records`)
	s.expect("config set topic/keyed retention.ms=1 --dry-run", `to "1" ok$`)
	s.expect("config set brokers log.retention.ms=-1", `to "-1" ok$`)
	s.await("config unset brokers log.retention.ms --dry-run", `"604800000" WARN: .* may delete the records`)
}

func TestSettingsThatEndTheKeepingOfRecordsWarn(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.expect("config show brokers --all", "config show broker/ID --all")
	s.expect("topic create kept --set cleanup.policy= --set message.timestamp.type=LogAppendTime", "ok$")
	s.await("config set topic/kept cleanup.policy=delete --dry-run", "WARN: .* may delete 0 of 0 records")
	s.expect("config unset topic/kept cleanup.policy --dry-run", "WARN: .* may delete 0 of 0 records")
	s.expect("config unset topic/kept message.timestamp.type --dry-run", "WARN: The age of new records")
	s.expect("config set topic/kept segment.ms=1000 --dry-run", `to "1000" ok$`)
	s.expect("topic create keyed --set cleanup.policy=compact --set min.compaction.lag.ms=5000", "ok$")
	s.await("config unset topic/keyed min.compaction.lag.ms --dry-run", "WARN: .* older records of each key sooner")
	s.expect("config set topic/keyed min.compaction.lag.ms=6000 --dry-run", `to "6000" ok$`)
	for _, setting := range []string{"max.compaction.lag.ms=9000", "min.cleanable.dirty.ratio=0.1", "delete.retention.ms=1", "segment.ms=1000"} {
		s.expect("config set topic/keyed --dry-run "+setting, "WARN: .* sooner")
	}
	s.expect("config set brokers log.cleaner.delete.retention.ms=1 --dry-run", "WARN: .* tombstones sooner")
	s.expect("config set brokers log.cleanup.policy=", "ok$")
	s.await("config unset brokers log.cleanup.policy --dry-run", "WARN: .* begin to delete")
}

func TestDeletionThatWaitsForABroker(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 3)
	s.topic("waits", 1, []int32{1, 3})
	s.topic("goes", 1, []int32{1, 2})
	s.topic("led", 1, []int32{3, 1})
	s.must(s.KillBroker(3))
	s.await("topic delete waits --dry-run", "down: broker 3 ok$")
	s.await("doctor", "Broker 3 is down")
	s.await("partition elect led", "error: the preferred brokers .* led-0")
	s.expect("topic delete waits goes", `^Deleted: goes\. .* error: topic waits .* waits for the start of broker 3`)
	s.expect("topic delete led", "error: topic led")
	s.await("doctor", "WARNING The deletion of led.* waits for broker 3")
	s.await("broker retire 3", "error: there is nothing to move, but the deletion of led")
	s.must(s.StartBroker(t.Context(), 3))
	s.await("topic create waits", "ok$")
}

func TestRetiredBrokerThatWasDownReturnsClosed(t *testing.T) {
	longtest.Slow(t)
	s := newStageWith(t, 3, map[string]string{"offsets.topic.replication.factor": "3"})
	s.topic("a", 1, []int32{1, 3})
	s.must(s.KillBroker(3))
	s.await("doctor", "Broker 3 is down") // an earlier retirement would still find it, and cannot be repeated
	s.await("broker retire 3", "may be stopped.* Broker 3 takes no new replicas")
	s.must(s.StartBroker(t.Context(), 3))
	s.await("doctor", "No consumer group can work: .* no new replicas go to broker 3")
	s.expect("topic create b -r 3", "error: .*cordoned")
	if said := s.run(t.Context(), "doctor"); strings.Contains(said, "different values") {
		t.Error(said)
	}
}

func TestSettingsAreJudgedByTheWorstBroker(t *testing.T) {
	longtest.Slow(t)
	s := newStageWith(t, 2, map[string]string{"log.cleanup.policy": "compact"})
	s.expect("topic create a --set retention.ms=-1 --set cleanup.policy=delete", "ok$")
	old := &kgo.Record{Topic: "a", Value: []byte("v"), Timestamp: time.Now().AddDate(0, 0, -2)}
	s.must(s.client.Requests.ProduceSync(t.Context(), old).FirstErr())
	s.expect("config set brokers log.retention.ms=3600000 --dry-run", "WARN: .* may delete the records")
	s.expect("config set brokers log.cleanup.policy=delete --dry-run", "WARN: .* begin to delete")
	s.expect("config set broker/2 log.retention.ms=3600000", "WARN: .* may delete the records")
	s.await("config unset topic/a retention.ms --dry-run", "to the default WARN: .* delete 1 of 1 records")
	s.expect("config unset broker/2 log.retention.ms", "ok$")
	s.expect("config set broker/1 log.retention.ms=-1", "ok$")
	s.expect("config set brokers log.retention.ms=-1", "ok$")
	s.await("config show broker/2 --all", "log.retention.ms dynamic default broker -1")
	s.expect("config unset brokers log.retention.ms --dry-run",
		`on broker 2: from "-1" to the default, "604800000" log.retention.ms on broker 1: stays "-1".* WARN: .* may delete the records`)
}

func TestInheritedSettingsAreShownAsSuch(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.expect("config set brokers log.retention.ms=-1", "ok$")
	s.topic("ledger", 1, []int32{2, 1})
	s.expect("topic create audit --set retention.ms=-1", "ok$")
	s.await("topic list", `retention.ms is the brokers' value in ledger\.`)
	s.expect("config set brokers log.retention.ms=1000 --dry-run", `no value of their own: ledger\. ok$`)
	s.expect("config set broker/2 log.retention.ms=3600000", "ok$")
	const unequal = `WARN: retention.ms depends on the broker: "-1" on broker 1; "3600000" on broker 2`
	s.await("topic show ledger", unequal)
	s.expect("config show topic/ledger --all", unequal)
	s.must(s.KillBroker(2))
	s.await("config unset topic/ledger retention.ms --dry-run", "WARN: there is no answer from broker 2")
	s.await("config set topic/ledger min.insync.replicas=2 --dry-run", "WARN: Producers with acks=all can no longer write to ledger-0")
}

// Brokers describe understudy's own keys only once they are set.
func TestOurOwnKeysCanBeSet(t *testing.T) {
	s := newStage(t, 1)
	s.expect("config set brokers understudy.auto.balance.dead.broker.ms=5000", "ok$")
	s.expect("config set broker/1 understudy.disk.reserve.bytes=1000", "ok$")
	s.await("config show broker/1 --all", "understudy.auto.balance.dead.broker.ms [a-z ]+ 5000 .*understudy.disk.reserve.bytes [a-z ]+ 1000 ")
	s.expect("config set broker/1 understudy.auto.balance.enable=maybe", "^error: .*maybe")
	s.expect("config set broker/1 understudy.cluster.id=x", "^error: .*dynamically")
	s.expect("config set broker/1 understudy.nothing=1", "^error: broker/1 has no setting")
	apache := admin.SettingsPreview{Before: map[string]string{"zookeeper.connect": "host"}}
	if apache.Knows(admin.Resource{Kind: "broker", Name: "1"}, "understudy.auto.balance.enable") {
		t.Error("Apache's broker knows a key of ours")
	}
}
