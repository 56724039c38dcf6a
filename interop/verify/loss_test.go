package verify

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
	"understudy/internal/tools/fleet"
)

// TestLastReplicaComesBackWithLess repeats the outage in which Apache Kafka's ZooKeeper mode loses
// acknowledged records.
//
// All three replicas have the records when they are acknowledged. Then two brokers are shut down
// cleanly, and only the third remains in sync. It loses power, and with it the end of its log,
// which was not synced. When all brokers start again, the state in ZooKeeper says that only the
// third is in sync. Apache's controller makes it the leader, and the other two truncate the records
// that it lacks.
//
// A broker that stopped uncleanly must not be preferred to one that has the records. min.insync.replicas=2
// proves that the third has committed nothing alone. With 1, the operator would have to elect another.
//
//	go test ./interop/verify -run TestLastReplicaComesBackWithLess -v
func TestLastReplicaComesBackWithLess(t *testing.T) {
	t.Parallel()
	t.Run("Apache loses", func(t *testing.T) {
		t.Parallel()
		if report := lastReplicaComesBackWithLess(t, apache, 1); !strings.Contains(report, "lost-write: ") {
			t.Fatal("no lost write was reported")
		}
	})
	t.Run("understudy does not", func(t *testing.T) {
		t.Parallel()
		lastReplicaComesBackWithLess(t, ours, 0)
	})
}

const (
	lossPartitions = 2
	last           = 1 // the broker that is the last in sync
)

// lastReplicaComesBackWithLess causes the outage and returns the report of verify.
func lastReplicaComesBackWithLess(t *testing.T, kind kind, status int) string {
	f := servers(t, kind, 1, brokerProperties, nil)
	start(t, f.Members...)
	start(t, f.Brokers...)
	history := filepath.Join(t.TempDir(), "history.jsonl")
	phase := func(phase string, duration time.Duration) *run {
		return launch(t, "kafka", strings.Join(f.Bootstrap(), ","), "--phase", phase, "--history", history, "--duration", duration.String(),
			"--settle", "30s", "--topics", "1", "--partitions", fmt.Sprint(lossPartitions), "--replication-factor", "3", "--min-insync-replicas", "2",
			"--consumers", "1", "--group-members", "0")
	}
	phase("write", 1500*time.Millisecond).expect(t, 0)
	admin := kadm.NewClient(harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...), kgo.MetadataMinAge(10*time.Millisecond)))
	topic := onlyTopic(t, admin)
	awaitState(t, admin, topic, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 })

	for _, node := range f.Brokers {
		if node.ID != last {
			harness.Stop(t, node)
		}
	}
	awaitState(t, admin, topic, func(p kadm.PartitionDetail) bool {
		return p.Leader == last && slices.Equal(p.ISR, []int32{last})
	})
	victim, _ := f.Broker(last)
	victim.Kill()
	loseTail(t, victim, topic)

	// Start the victim last: an Apache broker exits if the znode of its previous session still
	// exists.
	start(t, slices.DeleteFunc(slices.Clone(f.Brokers), func(node *fleet.Node) bool { return node == victim })...)
	start(t, victim)
	awaitState(t, admin, topic, func(p kadm.PartitionDetail) bool { return p.Leader >= 0 && len(p.ISR) == 3 })
	phase("write", 500*time.Millisecond).expect(t, 0)
	return phase("check", time.Second).expect(t, status)
}

func onlyTopic(t *testing.T, admin *kadm.Client) string {
	t.Helper()
	topics, err := admin.ListTopics(harness.Limited(t))
	if err != nil || len(topics.Names()) != 1 {
		t.Fatalf("topics %v, %v", topics.Names(), err)
	}
	return topics.Names()[0]
}

// awaitState waits until the metadata of any broker shows the expected state of all partitions.
func awaitState(t *testing.T, admin *kadm.Client, topic string, fits func(kadm.PartitionDetail) bool) {
	t.Helper()
	harness.Until(t, "the state of the partitions", func() error {
		metadata, err := admin.Metadata(harness.Limited(t), topic)
		partitions := metadata.Topics[topic].Partitions.Sorted()
		if err == nil && (len(partitions) != lossPartitions || slices.ContainsFunc(partitions, func(p kadm.PartitionDetail) bool { return !fits(p) })) {
			err = fmt.Errorf("%+v", partitions)
		}
		return err
	})
}

// loseTail changes the files of a stopped broker like a power loss that destroys unsynced records.
// It removes the newer half of each partition's newest segment.
func loseTail(t *testing.T, node *fleet.Node, topic string) {
	t.Helper()
	for partition := range lossPartitions {
		segments, err := filepath.Glob(filepath.Join(node.DataDir(), fmt.Sprintf("%s-%d", topic, partition), "*.log"))
		if err != nil || len(segments) == 0 {
			t.Fatalf("segments of partition %d: %v, %v", partition, segments, err)
		}
		newest := slices.Max(segments)
		info, err := os.Stat(newest)
		if err == nil {
			err = os.Truncate(newest, info.Size()/2)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: %s cut from %d bytes to %d", node.Name, filepath.Base(newest), info.Size(), info.Size()/2)
	}
}
