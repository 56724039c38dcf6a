package seam

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// smallDisks starts a cluster under load in which each server has a volume of 48 MiB.
func smallDisks(t *testing.T) *stage {
	t.Helper()
	longtest.Require(t)
	root := t.TempDir()
	for _, server := range []string{"coordinator-1", "coordinator-2", "coordinator-3", "broker-1", "broker-2", "broker-3"} {
		dir := filepath.Join(root, server, "data")
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if text, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=48m", "tmpfs", dir).CombinedOutput(); err != nil {
			t.Skipf("needs root, to mount a tmpfs: %v: %s", err, text)
		}
		t.Cleanup(func() { _ = exec.Command("umount", "-l", dir).Run() })
	}
	c, err := trial.NewCluster(fleet.Options{Binary: program, Dir: root, StartTimeout: harness.MaxWait})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.KillAll()
		keepLogs(t, c.Fleet)
	})
	s := &stage{Cluster: c, replicas: 3, kinds: map[int]kind{1: ours, 2: ours, 3: ours}}
	harness.Start(t, s.Members...)
	s.connect(t)
	s.open(t, 1)
	s.begin(t, 1)
	return s
}

// fill takes the last byte of a server's volume, as another program would. It returns how to undo that.
func fill(t *testing.T, node *fleet.Node) (empty func()) {
	t.Helper()
	path := filepath.Join(node.DataDir(), "filler")
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.Write(make([]byte, 48<<20)); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

func (s *stage) awaitProgress(t *testing.T, what string) {
	t.Helper()
	if _, err := s.Load.Strike(harness.Limited(t), what, s.Load.Partitions(), trial.Sudden(func() error { return nil })); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func awaitLine(t *testing.T, node *fleet.Node, line string) {
	t.Helper()
	harness.Until(t, node.Name+" logs "+line, func() error {
		if text, _ := os.ReadFile(node.LogFile()); !strings.Contains(string(text), line) {
			return errors.New("it has not")
		}
		return nil
	})
}

// A topic fills the disks of all brokers. They refuse producers, serve readers, and restart. A lower retention.bytes
// ends it. Then another program fills one broker's disk.
func TestFullDisksOfBrokers(t *testing.T) {
	s := smallDisks(t)
	admin := s.Load.Admin()
	harness.CreateTopics(t, admin, 3, 3, map[string]*string{"segment.bytes": new("1048576")}, "large")
	hog := harness.Client(t, kgo.SeedBrokers(s.Bootstrap()...), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite(),
		kgo.RecordRetries(1), kgo.MetadataMinAge(10*time.Millisecond), kgo.ConsumeTopics("large"), kgo.ConsumerGroup("late"))
	hog.PauseFetchTopics("large")
	written := 0
	harness.Until(t, "full disks", func() error {
		err := hog.ProduceSync(harness.Limited(t), &kgo.Record{Topic: "large", Value: make([]byte, 300<<10)}).FirstErr()
		if err == nil {
			written++
		}
		if !errors.Is(err, kerr.NotEnoughReplicas) {
			return fmt.Errorf("%d records: %w", written, err)
		}
		return nil
	})
	for _, node := range s.Brokers {
		// Two full brokers stop all producers, so the third can lack a record or two to be full.
		if err := os.WriteFile(filepath.Join(node.DataDir(), "rest"), make([]byte, 1<<20), 0o600); err != nil {
			t.Fatal(err)
		}
		awaitLine(t, node, "disk is full")
	}
	s.broker(2).Kill()
	s.restart(t, s.broker(2))
	hog.ResumeFetchTopics("large")
	for read := 0; read < written; {
		ctx := harness.Limited(t)
		if read += hog.PollFetches(ctx).NumRecords(); ctx.Err() != nil {
			t.Fatalf("read %d of %d records", read, written)
		}
	}
	harness.Until(t, "a commit", func() error {
		return hog.CommitUncommittedOffsets(harness.Limited(t))
	})
	report, _ := exec.CommandContext(harness.Limited(t), program, "doctor", s.broker(1).Addr).CombinedOutput()
	if strings.Count(strings.Join(strings.Fields(string(report)), " "), "has been full since") != len(s.Brokers) {
		t.Errorf("doctor:\n%s", report)
	}
	t.Logf("%d records of 300 KiB fill the disks", written)
	harness.ConfigureTopics(t, admin, map[string]string{"retention.bytes": "1"}, "large")
	s.awaitProgress(t, "after retention")
	s.settle(t)

	var empty func()
	s.strike(t, "a full disk", s.broker(3), trial.Sudden(func() error {
		empty = fill(t, s.broker(3))
		return nil
	}))
	harness.Until(t, "other leaders", func() error {
		fill(t, s.broker(3)) // a full broker makes room by removing the segments that retention has deleted
		if led, err := s.Load.LedBy(harness.Limited(t), 3); err != nil || len(led) > 0 {
			return fmt.Errorf("%v, %w", led, err)
		}
		return nil
	})
	s.awaitProgress(t, "without broker 3")
	s.broker(3).Kill()
	s.restart(t, s.broker(3))
	empty()
	s.settle(t)
	s.finish(t)
}

// All coordinators continue on their reserves, and restart. One that has used its reserve up gives way, and returns.
func TestFullDisksOfCoordinators(t *testing.T) {
	s := smallDisks(t)
	leader, err := s.EnsembleLeader()
	if err != nil {
		t.Fatal(err)
	}
	writes := 0
	write := func(bytes int) error {
		if _, err := s.zk.Create(fmt.Sprint("/n", writes), make([]byte, bytes), 0, zk.WorldACL(zk.PermAll)); err != nil && !errors.Is(err, zk.ErrNodeExists) {
			return err
		}
		writes++
		return nil
	}
	empty := map[*fleet.Node]func(){}
	for _, node := range s.Members {
		empty[node] = fill(t, node)
	}
	for _, node := range s.Members {
		harness.Until(t, "a write", func() error { return write(10_000) })
		awaitLine(t, node, "disk is full")
		if node != leader {
			node.Kill()
			s.restart(t, node)
			empty[node]()
		}
	}
	if leader, err = s.EnsembleLeader(); err != nil {
		t.Fatal(err)
	}
	process := leader.Process()
	for writes < 20 {
		harness.Until(t, "a large write", func() error { return write(500_000) })
	}
	awaitLine(t, leader, "this member will not lead")
	harness.Until(t, "another leader", func() error {
		write(10)
		if now, err := s.EnsembleLeader(); err != nil || now == leader {
			return fmt.Errorf("the same, or %w", err)
		}
		return nil
	})
	empty[leader]()
	awaitLine(t, leader, "the log's disk answers again")
	for number := range writes {
		harness.Until(t, "an acknowledged znode", func() error {
			if exists, _, err := s.zk.Exists(fmt.Sprint("/n", number)); !exists {
				return fmt.Errorf("%d is missing: %w", number, err)
			}
			return nil
		})
	}
	if leader.Process() != process {
		t.Error("the coordinator has ended")
	}
	s.awaitProgress(t, "afterwards")
	s.finish(t)
}

// All coordinators' disks are full. Large writes get an error before the reserves are gone, and the cluster goes on.
func TestFullCoordinatorsRefuseWrites(t *testing.T) {
	s := smallDisks(t)
	var empty []func()
	for _, node := range s.Members {
		empty = append(empty, fill(t, node))
		awaitLine(t, node, "disk is full")
	}
	create := func(bytes int) (string, error) {
		return s.zk.Create("/n", make([]byte, bytes), zk.FlagSequence, zk.WorldACL(zk.PermAll))
	}
	var last string
	harness.Until(t, "a refusal", func() error {
		path, err := create(100_000)
		if err == nil {
			last = path
		}
		if strings.Contains(fmt.Sprint(err), "-119") {
			return nil
		}
		return fmt.Errorf("the write ends with %w", err)
	})
	if err := s.zk.Delete(last, -1); err != nil {
		t.Errorf("a deletion: %v", err)
	}
	s.Brokers[0].Kill()
	s.restart(t, s.Brokers[0])
	s.awaitProgress(t, "after the restart of a broker")
	empty[0]()
	empty[1]()
	harness.Until(t, "a write", func() error {
		_, err := create(10)
		return err
	})
	s.finish(t)
}
