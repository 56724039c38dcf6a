package seam

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/trial"
)

// TestGrowAndShrink balances and retires under load, with brokers of either kind. A third broker joins, with two
// disks. A slow balance is interrupted and cancelled, and another one continued. Then a running broker is retired, and
// with ours also a dead one.
func TestGrowAndShrink(t *testing.T) {
	longtest.Require(t)
	for _, of := range []kind{ours, apache} {
		t.Run(string(of), func(t *testing.T) {
			s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{of, of, of}, properties: map[string]string{
				"zookeeper.session.timeout.ms": "18000", "offsets.topic.replication.factor": "2",
			}})
			harness.Start(t, s.Brokers[:2]...)
			s.loadTwoBrokers(t)
			joining := s.broker(3)
			first, second := addDisk(t, joining)
			harness.Start(t, s.Brokers[2:]...)
			s.awaitReplicas(t, "map[1:6 2:6 3:0]")

			s.interrupt(t, "cluster balance --limit 1000")
			s.understudy(t, "partition cancel")
			s.expectNoLimits(t)
			s.interrupt(t, "cluster balance --limit 1000")
			s.understudy(t, "cluster balance")
			s.awaitReplicas(t, "map[1:4 2:4 3:4]")
			s.expectNoLimits(t)
			for _, disk := range []string{first, second} {
				if logs, _ := filepath.Glob(filepath.Join(disk, topic+"-?")); len(logs) == 0 {
					t.Errorf("broker 3 has no replica in %s", disk)
				}
			}

			s.understudy(t, "broker retire 1")
			s.awaitReplicas(t, "map[1:0 2:6 3:6]")
			s.expectNoLimits(t)
			if of == ours {
				s.understudy(t, "config unset broker/1 cordoned.log.dirs")
				joining.Kill()
				s.awaitReplicas(t, "map[1:0 2:6]")
				s.understudy(t, "broker retire 3")
				s.awaitReplicas(t, "map[1:6 2:6]")
			}
			s.finishAndReadAgain(t)
		})
	}
}

// TestTheControllerBalancesUnderLoad lets a third broker fill. Then the controller dies, and the next one makes its
// replicas again. It returns with an empty disk, and fills like a new broker.
func TestTheControllerBalancesUnderLoad(t *testing.T) {
	longtest.Require(t)
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, ours, ours}, properties: map[string]string{
		"zookeeper.session.timeout.ms": "18000", "offsets.topic.replication.factor": "2", "leader.imbalance.check.interval.seconds": "1",
		"understudy.auto.balance.enable": "true", "understudy.auto.balance.dead.broker.ms": "2000",
		"understudy.auto.balance.bytes.per.second": "3000000",
	}})
	harness.Start(t, s.Brokers[:2]...)
	s.loadTwoBrokers(t)
	harness.Start(t, s.Brokers[2:]...)
	s.awaitReplicas(t, "map[1:4 2:4 3:4]")

	lost := s.broker(s.controller(t))
	lost.Kill()
	left := map[int]int{1: 6, 2: 6, 3: 6}
	delete(left, lost.ID)
	s.awaitReplicas(t, fmt.Sprint(left))
	awaitInSync(t, s.admin, 0, topic)
	if err := os.RemoveAll(lost.DataDir()); err != nil {
		t.Fatal(err)
	}
	s.restart(t, lost)
	s.awaitReplicas(t, "map[1:4 2:4 3:4]")
	harness.Until(t, "the end of the limits", s.noLimits)
	s.finishAndReadAgain(t)
}

// finishAndReadAgain is finish after moves: the consumer has read most records before they moved.
func (s *stage) finishAndReadAgain(t *testing.T) {
	t.Helper()
	s.finish(t)
	s.Load.Ledger().Forget()
	if _, err := s.Load.ReadBack(harness.Limited(t)); err != nil || !s.Load.Ledger().Account().Clean() {
		t.Errorf("read again: %v, %+v", err, s.Load.Ledger().Account())
	}
}

// loadTwoBrokers starts a load on six partitions, and waits until each has more than a follower fetches at a time.
func (s *stage) loadTwoBrokers(t *testing.T) {
	const large = 6 * 30
	noise, sent := rand.NewChaCha8([32]byte{}), 0
	err := s.StartLoad(harness.Limited(t), trial.LoadConfig{
		Topic: topic, Partitions: 6, Replicas: 2, MinInsync: 1, Every: 50 * time.Millisecond, ProducerLogger: &s.diary,
		Next: func() ([]byte, error) {
			value := make([]byte, 100)
			if sent++; sent <= large {
				value = make([]byte, 100_000)
			}
			_, err := noise.Read(value)
			return value, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	harness.Until(t, "the large records", func() error {
		if account := s.Load.Ledger().Account(); account.Acknowledged < 2*large {
			return fmt.Errorf("%+v", account)
		}
		return nil
	})
}

func (s *stage) command(t *testing.T, line string) *exec.Cmd {
	return exec.CommandContext(harness.Limited(t), program, append(strings.Fields(line), "-c", s.broker(2).Addr)...)
}

func (s *stage) understudy(t *testing.T, line string) string {
	t.Helper()
	return harness.Output(t, s.command(t, line))
}

// interrupt presses Ctrl-C when a command has begun to move partitions.
func (s *stage) interrupt(t *testing.T, line string) {
	t.Helper()
	command, said := s.command(t, line), &bytes.Buffer{}
	command.Stderr = said
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	harness.Until(t, "a move", func() error {
		if listed := s.understudy(t, "topic list"); !strings.Contains(listed, "moving") {
			return errors.New(listed)
		}
		return nil
	})
	if err := command.Process.Signal(os.Interrupt); err != nil || command.Wait() == nil || !strings.Contains(said.String(), "interrupted") {
		t.Fatalf("%s: %v, %s", line, err, said)
	}
}

// awaitReplicas waits until the running brokers have these numbers of replicas of the load's topic.
func (s *stage) awaitReplicas(t *testing.T, want string) {
	t.Helper()
	harness.Until(t, "the replicas "+want, func() error {
		metadata, err := s.admin.Metadata(harness.Limited(t), topic)
		counts := map[int32]int{}
		for _, id := range metadata.Brokers.NodeIDs() {
			counts[id] = 0
			for p := range maps.Values(metadata.Topics[topic].Partitions) {
				counts[id] += min(slices.Index(p.Replicas, id)+1, 1)
			}
		}
		if got := fmt.Sprint(counts); got != want {
			return fmt.Errorf("%s, %w", got, err)
		}
		return nil
	})
}

func (s *stage) expectNoLimits(t *testing.T) {
	t.Helper()
	if err := s.noLimits(); err != nil {
		t.Error(err)
	}
}

// noLimits returns an error for each limit of replication that is set.
func (s *stage) noLimits() (found error) {
	for _, entity := range []string{"topics/" + topic, "topics/__consumer_offsets", "brokers/1", "brokers/2", "brokers/3"} {
		data, _, _ := s.zk.Get("/config/" + entity) // a broker may have no znode
		if bytes.Contains(data, []byte("throttled")) || bytes.Contains(data, []byte("per.second")) {
			found = errors.Join(found, fmt.Errorf("%s has %s", entity, data))
		}
	}
	return found
}
