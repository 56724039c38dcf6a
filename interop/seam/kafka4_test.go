package seam

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// These tests follow docs/migration.md with three brokers under load. Every record and transaction is accounted for, and
// no partition is without a leader.

// TestOnToKafka4 goes through Apache's migration (KIP-866) to its end, and upgrades to Kafka 4.
func TestOnToKafka4(t *testing.T) {
	m := newMigration(t)
	// One step, because a transaction may not end while Kafka 4.2.0 runs next to older brokers (KAFKA-20322).
	upgradeBrokers := func() {
		for _, step := range m.roll(m.kafka4, onKRaft) {
			step()
		}
	}
	m.run(m.toDualWrite(), []func(){m.leaveZooKeeper, func() { m.restartController(m.kafka4, false) }, upgradeBrokers, m.upgradeFeatures})
}

// TestBackFromDualWrite returns to understudy at the last moment.
func TestBackFromDualWrite(t *testing.T) {
	m := newMigration(t)
	m.run(m.toDualWrite(), m.back())
}

// run does the steps while transactions copy records, and checks the accounts.
func (m *migration) run(steps ...[]func()) {
	t, faults := m.t, slices.Concat(steps...)
	m.takeTurn("classic")
	m.takeTurn("consumer") // Kafka 4 loads the records of this change only in one order
	ctx, cancel := context.WithTimeout(t.Context(), 8*harness.MaxWait)
	defer cancel()
	leaderless := m.watchLeaders(ctx)
	m.copying = &trial.ExactlyOnce{Bootstrap: m.Bootstrap(), ID: "copier", In: "in", Out: "out", Total: 300 * len(faults)}
	if err := m.copying.Run(ctx, faults...); err != nil {
		t.Fatal(err)
	}
	if seen := leaderless(); len(seen) > 0 {
		t.Errorf("partitions had no leader: %v", seen)
	}
	m.finish(t)
}

// mode is how a broker takes part in the migration.
type mode string

const (
	onZooKeeper mode = "ZooKeeper mode"
	migrating   mode = "ZooKeeper mode with the keys of the migration"
	onKRaft     mode = "KRaft mode"
)

// migration is a stage with one KRaft controller.
type migration struct {
	*stage
	t          *testing.T
	kafka4     *fleet.Program
	properties map[int]string // of each broker, before the migration
	quorum     string         // the controller's address
	quorumDir  string
	kraft      *fleet.Process // the controller, or nil
	copying    *trial.ExactlyOnce
	turns      int // how many records the group "turns" has read
}

func newMigration(t *testing.T) *migration {
	longtest.Require(t)
	s := setUp(t, cast{ensemble: ours, brokers: []kind{ours, ours, ours}, properties: map[string]string{
		"zookeeper.session.timeout.ms": "18000",
	}})
	m := &migration{stage: s, t: t, properties: map[int]string{}, quorum: porttest.Address(t)}
	m.kafka4 = &fleet.Program{Name: "Kafka 4", Await: fleet.AwaitServing, Terminated: s.originals.Terminated, Command: func(_, config string) []string {
		return foreign.Java(t.Context(), t, foreign.Kafka4, "kafka.Kafka", config).Args
	}}
	for _, node := range s.Brokers {
		m.properties[node.ID] = harness.ReadFile(t, filepath.Join(node.Dir(), "server.properties"))
	}
	t.Cleanup(func() {
		if m.kraft != nil {
			m.kraft.Kill()
		}
		if text, err := os.ReadFile(filepath.Join(m.quorumDir, "log")); err == nil && t.Failed() {
			t.Logf("the log of the KRaft controller:\n%s", harness.Clip(string(text)))
		}
	})
	s.open(t, 1)
	m.must(s.StartLoad(harness.Limited(t), trial.LoadConfig{
		Topic: topic, Partitions: partitions, Replicas: 3, MinInsync: 2, Every: 500 * time.Millisecond, ProducerLogger: &s.diary,
	}))
	for name, partitions := range map[string]int32{"in": 3, "out": 3, "turns": 1} {
		harness.CreateTopics(t, s.admin, partitions, 3, nil, name)
	}
	return m
}

func (m *migration) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *migration) quorumProperties() string {
	return "controller.quorum.voters=3000@" + m.quorum + `
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=PLAINTEXT
`
}

const migrationKey = "zookeeper.metadata.migration.enable=true\n"

var zooKeeperKeys = regexp.MustCompile(`(?m)^(zookeeper\.|broker\.id|inter\.broker\.protocol).*\n`)

// roll returns the steps that restart one broker after the other, and a check.
func (m *migration) roll(program *fleet.Program, to mode) (steps []func()) {
	for _, node := range m.Brokers {
		steps = append(steps, func() {
			text := m.properties[node.ID]
			switch to {
			case onZooKeeper:
			case migrating:
				text += m.quorumProperties() + migrationKey
			case onKRaft:
				text = zooKeeperKeys.ReplaceAllString(text, "") + m.quorumProperties() + fmt.Sprintf("process.roles=broker\nnode.id=%d\n", node.ID)
			}
			m.must(node.Stop(harness.Limited(m.t)))
			m.must(os.WriteFile(filepath.Join(node.Dir(), "server.properties"), []byte(text), 0o644))
			node.Use(program)
			m.must(node.Start(harness.Limited(m.t)))
			harness.Until(m.t, "all replicas in sync", func() error { return m.Unsettled(m.t.Context()) })
			m.t.Logf("%s: %s runs %s in %s", time.Now().Format(time.TimeOnly), node.Name, program.Name, to)
		})
	}
	return append(steps, func() { m.takeTurn("classic") })
}

func (m *migration) toDualWrite() (steps []func()) {
	replace := m.roll(m.originals, migrating)
	steps = append(steps, m.newQuorum, func() {
		replace[0]()
		m.copying.Restart() // franz-go does not give up Kafka 4's transactions by itself
	})
	steps = append(steps, replace[1:]...)
	steps = append(steps, m.awaitCopiedMetadata)
	return append(steps, m.roll(m.originals, onKRaft)...)
}

func (m *migration) back() (steps []func()) {
	steps = append(steps, m.roll(m.originals, migrating)...)
	steps = append(steps, m.dropQuorum)
	steps = append(steps, m.roll(m.program(ours), onZooKeeper)...)
	return append(steps, func() {
		m.settle(m.t) // our controller elects leaders in states that KRaft has written
		m.takeTurn("consumer")
	})
}

// newQuorum starts a controller that has had many elections. So its epoch is above ZooKeeper's, which a rollback
// has to cure (KAFKA-20488).
func (m *migration) newQuorum() {
	m.quorumDir = m.t.TempDir()
	metadata, err := m.admin.BrokerMetadata(harness.Limited(m.t))
	m.must(err)
	harness.Output(m.t, foreign.Java(harness.Limited(m.t), m.t, foreign.Kafka39, "kafka.tools.StorageTool",
		"format", "--cluster-id="+metadata.Cluster, "--release-version", "3.9", "-c", m.configureController(true)))
	harness.WriteFile(m.t, m.quorumDir, "data/__cluster_metadata-0/quorum-state",
		`{"leaderId":-1,"leaderEpoch":100,"votedId":-1,"currentVoters":[{"voterId":3000}],"data_version":0,"clusterId":"","appliedOffset":0}`)
	m.restartController(m.originals, true)
}

func (m *migration) configureController(withZooKeeper bool) (file string) {
	text := m.quorumProperties() + fmt.Sprintf("process.roles=controller\nnode.id=3000\nlisteners=CONTROLLER://%s\nlog.dirs=%s/data\n", m.quorum, m.quorumDir)
	text += "broker.session.timeout.ms=30000\n" // so that a busy machine gets no broker fenced
	if withZooKeeper {
		text += migrationKey + "zookeeper.connect=" + m.ZooKeeperConnect() + "\n"
	}
	return harness.WriteFile(m.t, m.quorumDir, "controller.properties", text)
}

func (m *migration) stopController() {
	if m.kraft != nil {
		m.must(m.kraft.Stop(harness.Limited(m.t)))
		m.kraft = nil
	}
}

func (m *migration) restartController(program *fleet.Program, withZooKeeper bool) {
	m.stopController()
	var err error
	m.kraft, err = fleet.Start(harness.Limited(m.t), fleet.ProcessSpec{
		Name: "KRaft controller", Command: program.Command("broker", m.configureController(withZooKeeper)),
		Dir: m.quorumDir, LogFile: filepath.Join(m.quorumDir, "log"), Terminated: program.Terminated,
		Await: func(ctx context.Context) error { return fleet.AwaitServing(ctx, "broker", m.quorum) },
	})
	m.must(err)
	m.t.Logf("the KRaft controller runs %s", program.Name)
}

func (m *migration) awaitCopiedMetadata() {
	harness.Until(m.t, "the end of the migration of metadata", func() error {
		if text, err := os.ReadFile(filepath.Join(m.quorumDir, "log")); err != nil || !strings.Contains(string(text), "to DUAL_WRITE") {
			return fmt.Errorf("the controller has not logged it: %w", err)
		}
		return nil
	})
	m.takeTurn("classic")
}

// dropQuorum stops the KRaft controller, and runs the commands that doctor prints for what it has left.
func (m *migration) dropQuorum() {
	m.stopController()
	for _, problem := range []string{"/controller shows", "/migration shows", "KRaft has left a later controller epoch"} {
		command := ""
		harness.Until(m.t, "doctor's finding "+problem, func() error {
			text, _ := exec.CommandContext(harness.Limited(m.t), program, "doctor", "--kafka4", "-o", "json", m.Brokers[0].Addr).Output() // findings make it fail
			var found []struct{ Problem, Command string }
			if err := json.Unmarshal(text, &found); err != nil {
				return fmt.Errorf("%w: %s", err, text)
			}
			for _, one := range found {
				if strings.Contains(one.Problem, problem) {
					command = one.Command
					return nil
				}
			}
			return errors.New(string(text))
		})
		for one := range strings.SplitSeq(command, " && ") {
			harness.Output(m.t, exec.CommandContext(harness.Limited(m.t), program, strings.Fields(one)[1:]...))
		}
		m.t.Log(command)
	}
}

func (m *migration) leaveZooKeeper() {
	m.restartController(m.originals, false)
	m.must(m.Members.Stop(harness.Limited(m.t)))
	m.Members = nil
	m.takeTurn("classic")
}

func (m *migration) upgradeFeatures() {
	harness.Output(m.t, foreign.Java(harness.Limited(m.t), m.t, foreign.Kafka4, "org.apache.kafka.tools.FeatureCommand",
		"--bootstrap-server", m.Brokers[0].Addr, "upgrade", "--release-version", "4.2"))
	m.takeTurn("consumer")
}

// takeTurn writes a record, and lets a new member of a group read and commit it. If the group has lost its offset, it
// reads an earlier one.
func (m *migration) takeTurn(protocol string) {
	m.t.Helper()
	options := []kgo.Opt{
		kgo.SeedBrokers(m.Bootstrap()...), kgo.MetadataMinAge(10 * time.Millisecond), kgo.DefaultProduceTopic("turns"),
		kgo.ConsumerGroup("turns"), kgo.ConsumeTopics("turns"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(),
	}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	}
	client, err := kgo.NewClient(options...)
	m.must(err)
	defer client.Close()
	ctx, want := harness.Limited(m.t), strconv.Itoa(m.turns)
	m.must(client.ProduceSync(ctx, kgo.StringRecord(want)).FirstErr())
	var read []*kgo.Record
	for len(read) == 0 {
		fetches := client.PollFetches(ctx)
		if read = fetches.Records(); ctx.Err() != nil {
			m.t.Fatalf("a member with the protocol %s reads nothing: %v", protocol, fetches.Errors())
		}
	}
	if got := string(read[0].Value); got != want {
		m.t.Fatalf("a member with the protocol %s reads record %s instead of %s", protocol, got, want)
	}
	m.must(client.CommitRecords(ctx, read[0]))
	if groups, err := kadm.NewClient(client).ListGroupsByType(ctx, []string{"consumer"}); protocol == "consumer" && groups["turns"].Group == "" {
		m.t.Fatalf("the group does not use the consumer protocol: %v, %v", groups, err)
	}
	m.turns++
}

// watchLeaders asks for the leaders of the load's partitions five times a second. The result ends that, and returns
// when each partition was first seen without one.
func (s *stage) watchLeaders(ctx context.Context) (stop func() map[int32]string) {
	ctx, cancel := context.WithCancel(ctx)
	seen := map[int32]string{}
	var watching sync.WaitGroup
	watching.Go(func() {
		for ticks := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-ticks {
			metadata, _ := s.admin.Metadata(ctx, topic) // a broker that stops answers nothing
			for _, p := range metadata.Topics[topic].Partitions {
				if p.Leader < 0 && seen[p.Partition] == "" {
					seen[p.Partition] = time.Now().Format("15:04:05.000")
				}
			}
		}
	})
	return func() map[int32]string {
		cancel()
		watching.Wait()
		return seen
	}
}
