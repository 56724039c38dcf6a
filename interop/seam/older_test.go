package seam

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

// TestOlderClusterThereAndBack takes over clusters of older releases broker by broker, and gives them back. They have
// the ZooKeeper and the Java clients of their time, SCRAM and ACLs. Each kind of controller leads the other kind.
func TestOlderClusterThereAndBack(t *testing.T) {
	longtest.Require(t)
	for _, release := range []string{"2.8.2", "3.3.2", "3.6.2"} {
		t.Run(release, func(t *testing.T) {
			s := setUp(t, cast{release: release, ensemble: apache, members: 1, brokers: []kind{apache, apache, apache}, listener: "INSIDE", properties: map[string]string{
				"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INSIDE:SASL_PLAINTEXT", "inter.broker.listener.name": "INSIDE",
				"sasl.enabled.mechanisms": "SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-256",
				"listener.name.inside.scram-sha-256.sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="broker" password="secret";`,
				"authorizer.class.name":                               "kafka.security.authorizer.AclAuthorizer", "super.users": "User:broker;User:ANONYMOUS",
				"zookeeper.session.timeout.ms": "18000",
			}})
			jars := foreign.KafkaRelease(release)
			for _, user := range []string{"broker", "app"} {
				harness.CombinedOutput(t, foreign.Java(harness.Limited(t), t, jars, "kafka.admin.ConfigCommand", "--zookeeper", s.ZooKeeperConnect(),
					"--alter", "--entity-type", "users", "--entity-name", user, "--add-config", "SCRAM-SHA-256=[password=secret]"))
			}
			s.open(t, 3)
			s.begin(t, 1)
			finishApplication := s.startApplication(t, jars)
			s.expectDoctor(t, "Apache Kafka "+release[:3]+" runs on brokers 1, 2, 3. understudy can replace one broker at a time")
			output, _ := exec.CommandContext(harness.Limited(t), program, "tool", "kafka-get-offsets", "--bootstrap-server", s.broker(1).Addr, "--time", "-5").CombinedOutput()
			if !strings.Contains(string(output), "does not support --time -5") {
				t.Errorf("a question that only 3.9 understands: %s", output)
			}

			for _, to := range []kind{ours, apache} {
				nodes, controller := slices.Clone(s.Brokers), s.controller(t)-1
				nodes[2], nodes[controller] = nodes[controller], nodes[2] // the controller goes last
				for _, node := range nodes {
					s.replace(t, node, to)
					awaitInSync(t, s.admin, 3)
					s.expectEverydayWork(t, node)
				}
				s.expectController(t, to)
			}
			finishApplication()
			s.finish(t)
			s.sameLogs(t)
			s.deleteTopic(t)
		})
	}
}

// expectEverydayWork checks that a broker gives out producer ids and enforces ACLs, and that topics come and go.
func (s *stage) expectEverydayWork(t *testing.T, node *fleet.Node) {
	t.Helper()
	app := harness.Client(t, kgo.SeedBrokers(node.Second), kgo.SASL(scram.Auth{User: "app", Pass: "secret"}.AsSha256Mechanism()))
	defer app.Close()
	harness.Until(t, "a producer id", func() error {
		response, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(harness.Limited(t), app.SeedBrokers()[0])
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
	if err := app.ProduceSync(harness.Limited(t), &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a write without an ACL through %s: %v", node.Name, err)
	}
	name := fmt.Sprintf("brief-%d-%s", node.ID, s.kinds[node.ID])
	harness.CreateTopics(t, s.admin, 3, 3, map[string]*string{"min.insync.replicas": new("3")}, name)
	writer := harness.Client(t, kgo.SeedBrokers(node.Addr), kgo.DefaultProduceTopic(name), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer writer.Close()
	harness.Produce(t, writer, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"))
	s.deleteTopicNamed(t, name)
}

// startApplication runs testdata/Application.java. finish ends it, and checks that it has copied each number once.
func (s *stage) startApplication(t *testing.T, jars foreign.Set) (finish func()) {
	t.Helper()
	const partitions = 3
	harness.CreateTopics(t, s.admin, partitions, 3, map[string]*string{"min.insync.replicas": new("2")}, "in", "out")
	_, err := s.admin.CreateACLs(harness.Limited(t), kadm.NewACLs().Allow("User:app").ResourcePatternType(kadm.ACLPatternLiteral).
		Topics("in", "out").Groups("app").TransactionalIDs("app").Operations(kadm.OpAll))
	must.NoError(t, err)
	t.Setenv("CLASSPATH", foreign.CompileJava(t, jars, "testdata/Application.java"))
	command := foreign.Java(t.Context(), t, jars, "Application", s.broker(1).Second)
	var output, warnings strings.Builder
	command.Stdout, command.Stderr = &output, &warnings
	input, err := command.StdinPipe()
	must.NoError(t, err)
	must.NoError(t, command.Start())
	s.readCommitted(t, "out", 1)
	return func() {
		fmt.Fprintln(input)
		if err := command.Wait(); err != nil {
			t.Fatalf("the application: %v\n%s", err, &warnings)
		}
		total, err := strconv.Atoi(strings.TrimSpace(output.String()))
		must.NoError(t, err)
		writer := harness.Client(t, kgo.SeedBrokers(s.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for number := total; number < total+partitions; number++ { // these show a duplicate at the end, and an open transaction
			harness.Produce(t, writer, &kgo.Record{Topic: "out", Partition: int32(number % partitions), Value: []byte(strconv.Itoa(number))})
		}
		next := []int{0, 1, 2}
		for _, r := range s.readCommitted(t, "out", total+partitions) {
			if string(r.Value) != strconv.Itoa(next[r.Partition]) {
				t.Fatalf("out-%d has %s at offset %d, want %d", r.Partition, r.Value, r.Offset, next[r.Partition])
			}
			next[r.Partition] += partitions
		}
		t.Logf("the application has copied %d numbers, each once", total)
	}
}

func (s *stage) readCommitted(t *testing.T, topic string, count int) []*kgo.Record {
	t.Helper()
	reader := harness.Client(t, kgo.SeedBrokers(s.Bootstrap()...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	return harness.Consume(t, reader, count)
}

func (s *stage) expectDoctor(t *testing.T, want string) (said string) {
	t.Helper()
	harness.Until(t, "doctor's words "+strconv.Quote(want), func() error {
		output, _ := exec.CommandContext(harness.Limited(t), program, "doctor", "-o", "json", s.broker(1).Addr).CombinedOutput() // a warning sets the status
		if said = string(output); !strings.Contains(said, want) {
			return errors.New(said)
		}
		return nil
	})
	return said
}

// TestAncientClusterMovesWithOneStop first tries to replace a single broker, which is refused without a change of its
// files. That broker also misses records, some of them in an old message format.
func TestAncientClusterMovesWithOneStop(t *testing.T) {
	longtest.Require(t)
	for _, release := range []string{"1.1.1", "2.4.1", "2.7.2"} {
		t.Run(release, func(t *testing.T) {
			s := setUp(t, cast{release: release, ensemble: apache, members: 1, brokers: []kind{apache, apache},
				properties: map[string]string{"zookeeper.session.timeout.ms": "18000",
					"authorizer.class.name": "kafka.security.auth.SimpleAclAuthorizer", "super.users": "User:ANONYMOUS"}})
			s.open(t, 1)
			harness.CreateTopics(t, s.admin, 1, 2, nil, "batches")
			harness.CreateTopics(t, s.admin, 1, 2, map[string]*string{"message.format.version": new("0.10.2")}, "messages")
			var want []string
			write := func() {
				value := strconv.Itoa(len(want))
				want = append(want, value)
				plain := harness.Client(t, kgo.SeedBrokers(s.broker(1).Addr), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
				defer plain.Close()
				harness.Produce(t, plain, &kgo.Record{Topic: "messages", Value: []byte(value)})
				transactional := harness.Client(t, kgo.SeedBrokers(s.broker(1).Addr), kgo.TransactionalID("app"))
				defer transactional.Close()
				for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
					must.NoError(t, transactional.BeginTransaction())
					harness.Produce(t, transactional, &kgo.Record{Topic: "batches", Value: []byte(value)})
					must.NoError(t, transactional.EndTransaction(harness.Limited(t), end))
				}
			}
			write()
			var offsets kadm.Offsets
			offsets.AddOffset("messages", 0, 1, -1)
			harness.Until(t, "the commit", func() error { return s.admin.CommitAllOffsets(harness.Limited(t), "app", offsets) })
			const way = "stop all of Apache's brokers"
			if said := s.expectDoctor(t, way); strings.Contains(said, "the reassignments, which") {
				t.Errorf("doctor takes a request that the release lacks for a fault: %s", said)
			}

			first, second := s.broker(1), s.broker(2)
			harness.Stop(t, second)
			write()
			before := contents(t, second.DataDir())
			second.Use(s.program(ours))
			if err := second.Start(harness.Limited(t)); err == nil || !strings.Contains(err.Error(), way) {
				t.Fatalf("the start next to Apache's broker: %v", err)
			}
			if !maps.Equal(before, contents(t, second.DataDir())) {
				t.Error("the refused start has changed files")
			}

			harness.Stop(t, first)
			first.Use(s.program(ours))
			harness.Start(t, first, second)
			write()
			awaitInSync(t, s.admin, 2)
			harness.Stop(t, first)
			for _, topic := range []string{"batches", "messages"} {
				records := s.readCommitted(t, topic, len(want))
				if !slices.EqualFunc(records, want, func(r *kgo.Record, value string) bool { return string(r.Value) == value }) {
					t.Errorf("%s has other records than %q", topic, want)
				}
			}
			admin := kadm.NewClient(harness.Client(t, kgo.SeedBrokers(second.Addr))) // the stage's remembers the stopped coordinator
			if stored, err := admin.FetchOffsets(harness.Limited(t), "app"); err != nil || stored["messages"][0].At != 1 {
				t.Errorf("the group's offsets: %v, %v", stored, err)
			}

			// The tools of that time write to ZooKeeper themselves.
			harness.CombinedOutput(t, foreign.Java(harness.Limited(t), t, foreign.KafkaRelease(release), "kafka.admin.AclCommand",
				"--authorizer-properties", "zookeeper.connect="+s.ZooKeeperConnect(),
				"--add", "--allow-principal", "User:app", "--operation", "Read", "--topic", "batches"))
		})
	}
}

// contents returns all files below a folder, by path.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[path] = harness.ReadFile(t, filepath.Join(dir, path))
		}
		return err
	}))
	return files
}
