package seam

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
	"understudy/interop/gozk"
)

const (
	topic      = "seam"
	partitions = 12
)

// kind is the project that a server is from.
type kind string

const (
	ours   kind = "ours"
	apache kind = "Apache"
)

// cast chooses the servers of a test. Broker i+1 is of kind brokers[i].
type cast struct {
	release    string // of Apache Kafka, whose files then name no protocol; "": 3.9
	ensemble   kind
	members    int // 0 = 3
	brokers    []kind
	properties map[string]string // added to every server.properties
	zooCfg     map[string]string // added to every zoo.cfg
	listener   string            // a second one of each broker; "": none
	replicas   int               // of the load's topic; 0 = 3, or one on each broker if there are fewer
}

// stage is a fleet with both kinds of server, and the clients of the test.
type stage struct {
	*trial.Cluster
	originals *fleet.Program
	kinds     map[int]kind // of each broker, by id
	zk        *zk.Conn
	admin     *kadm.Client
	diary     diary
	group     string
	replicas  int
}

// setUp starts the ensemble and configures the brokers.
func setUp(t *testing.T, cast cast) *stage {
	t.Helper()
	s := &stage{originals: foreign.Apache(t), kinds: map[int]kind{}, replicas: cast.replicas}
	if s.replicas == 0 {
		s.replicas = min(3, len(cast.brokers))
	}
	for i, kind := range cast.brokers {
		s.kinds[i+1] = kind
	}
	properties := map[string]string{
		"inter.broker.protocol.version": "3.9",
		// Apache's brokers notice a death by the session alone: Kafka's 18 s would make the tests
		// long.
		"zookeeper.session.timeout.ms":             "4000",
		"transaction.state.log.replication.factor": fmt.Sprint(min(3, len(cast.brokers))),
		"transaction.state.log.min.isr":            "1",
		"transaction.state.log.num.partitions":     "3",
		"log.cleaner.dedupe.buffer.size":           "4194304", // a reconfigured broker has it twice, and Kafka's 128 MiB would exceed our heap
	}
	if cast.release != "" {
		s.originals = foreign.ApacheRelease(t, cast.release)
		delete(properties, "inter.broker.protocol.version")
	}
	maps.Copy(properties, cast.properties)
	var err error
	s.Cluster, err = trial.NewCluster(fleet.Options{
		Binary: program, Dir: t.TempDir(), Members: cast.members, Brokers: len(cast.brokers), LogLevel: os.Getenv("UNDERSTUDY_SEAM_LOG"),
		StartTimeout:     harness.MaxWait,
		Program:          s.program(cast.ensemble),
		BrokerProgram:    func(id int) *fleet.Program { return s.program(s.kinds[id]) },
		BrokerProperties: properties, MemberProperties: cast.zooCfg,
		SecondListener: cast.listener,
	})
	must.NoError(t, err)
	t.Cleanup(func() {
		s.KillAll()
		keepLogs(t, s.Fleet)
	})
	harness.Start(t, s.Members...)
	s.connect(t)
	return s
}

// program returns the program that runs servers of a kind.
func (s *stage) program(kind kind) *fleet.Program {
	if kind == apache {
		return s.originals
	}
	return fleet.Understudy(program, os.Getenv("UNDERSTUDY_SEAM_LOG"))
}

// keepLogs keeps the servers' logs in the folder that UNDERSTUDY_SEAM_KEEP names. After a failure it shows their ends, and
// the folder has a default.
func keepLogs(t *testing.T, f *fleet.Fleet) {
	keep := os.Getenv("UNDERSTUDY_SEAM_KEEP")
	if t.Failed() {
		keep = cmp.Or(keep, "../../bin/jobs/seam")
		t.Log(f.LogEnds(), "The whole logs are in", keep)
		must.NoError(t, os.MkdirAll(keep, 0o755))
	}
	for _, node := range f.Nodes() {
		if text, err := os.ReadFile(node.LogFile()); err == nil && keep != "" {
			name := fmt.Sprintf("%s-%s-%d.log", strings.ReplaceAll(t.Name(), "/", "-"), node.Name[:1], node.ID)
			if err := os.WriteFile(filepath.Join(keep, name), text, 0o644); err != nil {
				t.Log(err)
			}
		}
	}
}

func (s *stage) connect(t *testing.T) {
	t.Helper()
	s.zk = gozk.Connect(t, 10*time.Second, s.Members.Addrs()...)
	s.admin = kadm.NewClient(harness.Client(t, kgo.SeedBrokers(s.Bootstrap()...), kgo.MetadataMinAge(10*time.Millisecond)))
}

// open starts the brokers. The broker with the id first becomes the controller.
func (s *stage) open(t *testing.T, first int) {
	t.Helper()
	director := s.broker(first)
	harness.Start(t, director)
	harness.Start(t, slices.DeleteFunc(slices.Clone(s.Brokers), func(node *fleet.Node) bool { return node == director })...)
	s.expectController(t, s.kinds[first])
}

func (s *stage) broker(id int) *fleet.Node { return s.Brokers[id-1] }

// restart starts a broker until it stays up, as an operator would. An Apache broker exits if the
// znode of its previous session still exists.
func (s *stage) restart(t *testing.T, node *fleet.Node) {
	t.Helper()
	ctx := harness.Limited(t)
	for {
		err := node.Start(ctx)
		if err == nil {
			return
		}
		if node.Program() != s.originals || ctx.Err() != nil || !strings.Contains(err.Error(), "NodeExists") {
			t.Fatal(err)
		}
	}
}

// metadata returns the partitions of the load's topic.
func (s *stage) metadata(t *testing.T) kadm.TopicDetail {
	t.Helper()
	metadata, err := s.admin.Metadata(harness.Limited(t), topic)
	must.NoError(t, err)
	return metadata.Topics[topic]
}

// ends returns the end offsets of the load's topic.
func (s *stage) ends(t *testing.T) kadm.ListedOffsets {
	t.Helper()
	ends, err := s.admin.ListEndOffsets(harness.Limited(t), topic)
	must.NoError(t, err)
	return ends
}

// controller returns the id of the broker that holds /controller, or 0 if none does.
func (s *stage) controller(t *testing.T) int {
	t.Helper()
	data, _, err := s.zk.Get("/controller")
	if errors.Is(err, zk.ErrNoNode) {
		return 0
	}
	if err != nil {
		t.Fatalf("read /controller: %v", err)
	}
	var content struct{ BrokerID int }
	if err := json.Unmarshal(data, &content); err != nil {
		t.Fatalf("/controller holds %q: %v", data, err)
	}
	return content.BrokerID
}

// expectController waits until there is a controller, and checks its kind.
func (s *stage) expectController(t *testing.T, want kind) int {
	t.Helper()
	id := 0
	harness.Until(t, "a controller", func() error {
		if id = s.controller(t); id == 0 {
			return errors.New("there is none")
		}
		return nil
	})
	if s.kinds[id] != want {
		t.Fatalf("broker %d is the controller and is %s: this test needs %s", id, s.kinds[id], want)
	}
	t.Logf("broker %d (%s) is the controller", id, want)
	return id
}

// coordinatorOf finds a group's coordinator.
func (s *stage) coordinatorOf(t *testing.T, group string) int {
	t.Helper()
	id := 0
	harness.Until(t, "the coordinator of group "+group, func() error {
		found := s.admin.FindGroupCoordinators(harness.Limited(t), group)
		if err := found.Error(); err != nil {
			return err
		}
		id = int(found[group].NodeID)
		return nil
	})
	return id
}

// groupOn returns the name of a group that a broker coordinates.
func (s *stage) groupOn(t *testing.T, broker int) string {
	t.Helper()
	groups, err := s.GroupsAt(harness.Limited(t), int32(broker), "audience", 1)
	must.NoError(t, err)
	return groups[0]
}

// begin starts the load. The given broker coordinates its consumer group.
func (s *stage) begin(t *testing.T, coordinator int) {
	t.Helper()
	s.group = s.groupOn(t, coordinator)
	err := s.StartLoad(harness.Limited(t), trial.LoadConfig{
		Topic: topic, Partitions: partitions, Replicas: int16(s.replicas), MinInsync: s.replicas - 1,
		Every: 20 * time.Millisecond, Group: s.group, ProducerLogger: &s.diary,
	})
	must.NoError(t, err)
	s.settle(t)
}

// settle waits until all replicas are in sync and the preferred replicas lead. Then every broker
// leads some partitions and follows others.
func (s *stage) settle(t *testing.T) {
	t.Helper()
	if err := s.Load.Settle(harness.Limited(t)); err != nil {
		t.Fatal(err)
	}
	for _, node := range s.Brokers {
		if _, err := s.Load.AwaitLedBy(harness.Limited(t), int32(node.ID)); err != nil {
			t.Fatal(err)
		}
	}
}

// strike applies a fault to a broker that leads partitions, and waits until these partitions
// acknowledge again.
func (s *stage) strike(t *testing.T, what string, node *fleet.Node, fault trial.Fault) {
	t.Helper()
	led, err := s.Load.AwaitLedBy(harness.Limited(t), int32(node.ID))
	must.NoError(t, err)
	controller := s.controller(t)
	outcome, err := s.Load.Strike(harness.Limited(t), what, led, fault)
	if err != nil {
		t.Fatalf("%s of %s (%s): %v", what, node.Name, s.kinds[node.ID], err)
	}
	t.Logf("%s of %s (%s), controller %d (%s): longest time without an acknowledgement %v",
		what, node.Name, s.kinds[node.ID], controller, s.kinds[controller], outcome.Gap.Round(time.Millisecond))
}

func (s *stage) kill(t *testing.T, node *fleet.Node) {
	t.Helper()
	s.strike(t, "kill -9", node, trial.Kill(node))
}

func (s *stage) shutDown(t *testing.T, node *fleet.Node) {
	t.Helper()
	s.strike(t, "SIGTERM", node, trial.Sudden(func() error { return node.Stop(harness.Limited(t)) }))
}

// finish ends the load and checks that no record was lost, duplicated or reordered.
func (s *stage) finish(t *testing.T) {
	t.Helper()
	account, err := s.Load.Finish(harness.Limited(t))
	must.NoError(t, err)
	if lines := s.diary.renumberings(); lines != "" {
		t.Logf("the producer began new sequences:\n%s", lines)
	}
	if !account.Clean() {
		t.Fatalf("the account is not clean: %+v\n%s", account, s.evidence(account))
	}
	t.Logf("%d records acknowledged, %d read", account.Acknowledged, account.Read)
}

// sameDescription waits until Kafka's own tool describes the topic in the same way through every
// broker.
func (s *stage) sameDescription(t *testing.T) {
	t.Helper()
	describe := func(node *fleet.Node) string {
		return harness.Output(t, foreign.KafkaTool(harness.Limited(t), t, foreign.Kafka39, "kafka-topics", "--bootstrap-server", node.Addr, "--describe", "--topic", topic))
	}
	harness.Until(t, "kafka-topics --describe through every broker", func() error {
		want := describe(s.Brokers[0])
		if strings.Count(want, "Partition: ") != partitions {
			return fmt.Errorf("through %s: %q", s.Brokers[0].Name, want)
		}
		for _, node := range s.Brokers[1:] {
			if got := describe(node); got != want {
				return fmt.Errorf("through %s:\n%s\nthrough %s:\n%s", s.Brokers[0].Name, want, node.Name, got)
			}
		}
		return nil
	})
}

func (s *stage) deleteTopic(t *testing.T) {
	t.Helper()
	s.deleteTopicNamed(t, topic)
}

// deleteTopicNamed deletes a topic and waits until no trace of it is left, in the ensemble or
// in any broker's directory.
func (s *stage) deleteTopicNamed(t *testing.T, topic string) {
	t.Helper()
	if deleted, err := s.admin.DeleteTopics(harness.Limited(t), topic); err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted.Error())
	}
	harness.Until(t, "the deletion", func() error {
		for _, path := range []string{"/brokers/topics/" + topic, "/admin/delete_topics/" + topic, "/config/topics/" + topic} {
			if exists, _, err := s.zk.Exists(path); err != nil || exists {
				return fmt.Errorf("%s exists: %v, %w", path, exists, err)
			}
		}
		for _, node := range s.Brokers {
			entries, err := os.ReadDir(node.DataDir())
			if err != nil {
				return err
			}
			for _, entry := range entries {
				if strings.HasPrefix(entry.Name(), topic+"-") && !strings.HasSuffix(entry.Name(), "-delete") {
					return fmt.Errorf("%s still has %s", node.Name, entry.Name())
				}
			}
		}
		return nil
	})
}
