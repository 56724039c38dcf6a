package kafka

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// show is a cluster under load for one test.
type show struct{ *trial.Cluster }

const showTopic = "show"

func startShow(t *testing.T) *show {
	t.Helper()
	longtest.Require(t)
	s := &show{}
	var err error
	s.Cluster, err = trial.NewCluster(fleet.Options{Binary: program, Dir: t.TempDir(), LogLevel: "debug"})
	must.NoError(t, err)
	t.Cleanup(func() {
		s.KillAll()
		if t.Failed() {
			t.Log(s.LogEnds())
		}
	})
	ctx := harness.Limited(t)
	if err := s.Start(ctx); err != nil {
		t.Fatal(err)
	}
	err = s.StartLoad(ctx, trial.LoadConfig{
		Topic: showTopic, Partitions: 12, Replicas: 3, MinInsync: 2, Every: 5 * time.Millisecond,
	})
	must.NoError(t, err)
	s.settle(t)
	return s
}

// settle waits until all replicas are in sync and the preferred replicas lead.
func (s *show) settle(t *testing.T) {
	t.Helper()
	if err := s.Load.Settle(harness.Limited(t)); err != nil {
		t.Fatal(err)
	}
}

// finish ends the load and checks that no record was lost, duplicated or reordered.
func (s *show) finish(t *testing.T) {
	t.Helper()
	account, err := s.Load.Finish(harness.Limited(t))
	must.NoError(t, err)
	if !account.Clean() {
		t.Fatalf("the account is not clean: %+v", account)
	}
	t.Logf("%d records acknowledged, %d read", account.Acknowledged, account.Read)
}

func (s *show) victim(t *testing.T) (*fleet.Node, []int32) {
	t.Helper()
	node := s.Brokers[0]
	partitions, err := s.Load.AwaitLedBy(harness.Limited(t), int32(node.ID))
	must.NoError(t, err)
	return node, partitions
}

// strike applies a fault, and waits until the partitions acknowledge again.
func (s *show) strike(t *testing.T, name string, partitions []int32, fault trial.Fault) {
	t.Helper()
	outcome, err := s.Load.Strike(harness.Limited(t), name, partitions, fault)
	must.NoError(t, err)
	t.Logf("%s: longest time without an acknowledgement %v", name, outcome.Gap)
}

func TestKilledLeader(t *testing.T) {
	s := startShow(t)
	for range 3 {
		node, partitions := s.victim(t)
		s.strike(t, "kill -9", partitions, trial.Kill(node))
		harness.Start(t, node)
		s.settle(t)
	}
	s.finish(t)
}

func TestKilledLeaderAndEnsembleLeader(t *testing.T) {
	s := startShow(t)
	node, partitions := s.victim(t)
	member, err := s.EnsembleLeader()
	must.NoError(t, err)
	s.strike(t, "kill -9 of both", partitions, trial.Kill(member, node))
	harness.Start(t, member, node)
	s.settle(t)
	s.finish(t)
}

func TestPausedLeaderIsReplacedAndFenced(t *testing.T) {
	s := startShow(t)
	node, partitions := s.victim(t)
	s.strike(t, "SIGSTOP", partitions, trial.Pause(node))
	if err := node.Process().Resume(); err != nil {
		t.Fatal(err)
	}
	s.settle(t)
	s.finish(t)
}

func TestControlledShutdown(t *testing.T) {
	s := startShow(t)
	for _, node := range s.Brokers {
		partitions, err := s.Load.LedBy(harness.Limited(t), int32(node.ID))
		must.NoError(t, err)
		s.strike(t, "SIGTERM", partitions, trial.Sudden(func() error { return node.Stop(harness.Limited(t)) }))
		harness.Start(t, node)
		s.settle(t)
	}
	s.finish(t)
}

func TestEverythingKilledAtOnce(t *testing.T) {
	s := startShow(t)
	for range 3 {
		// Strike waits for acknowledgements first. This matters for two reasons: a producer gives
		// its records up if its first connection closes before it has its id, and killing an idle
		// cluster shows little.
		s.strike(t, "kill -9 of everything", s.Load.Partitions(), trial.Sudden(func() error {
			s.KillAll()
			return s.Start(harness.Limited(t))
		}))
		s.settle(t)
	}
	s.finish(t)
}

func TestDemo(t *testing.T) {
	longtest.Require(t)
	input := harness.WriteFile(t, t.TempDir(), "input", string(lines("a line of the play", 20000)))
	text := harness.Output(t, exec.CommandContext(harness.Limited(t), program, "demo", "--kills", "3", "--input", input, "-o", "json"))
	var report struct {
		Kills []struct {
			Gap         int64  `json:"gap_ns"`
			Detection   *int64 `json:"detection_ns"`
			Election    *int64 `json:"election_ns"`
			Propagation *int64 `json:"propagation_ns"`
		}
		Records struct {
			Acknowledged, Lost, Doubled int
			OutOfOrder                  int `json:"out_of_order"`
		}
	}
	if err := json.Unmarshal([]byte(text), &report); err != nil {
		t.Fatal(err)
	}
	if len(report.Kills) != 3 || report.Records.Acknowledged < 20000 || report.Records.Lost+report.Records.Doubled+report.Records.OutOfOrder != 0 {
		t.Fatalf("unexpected report: %s", text)
	}
	for i, kill := range report.Kills {
		if kill.Gap <= 0 || kill.Detection == nil || kill.Election == nil || kill.Propagation == nil {
			t.Errorf("kill %d is not measured in all its phases: %s", i, text)
		}
	}
}

// TestSecondStartFindsItsData runs the README's own sequence: start, write, stop, start, read.
func TestSecondStartFindsItsData(t *testing.T) {
	longtest.Require(t)
	dir := filepath.Join(t.TempDir(), "data")
	ctx := harness.Limited(t)
	want := lines("kept", 1000)
	var topic = topicName(t)
	for round := range 3 {
		process := startIn(t, dir)
		if round == 0 {
			produceLines(t, process.Field("kafka"), topic, want)
		}
		sameLines(t, consumeLines(t, process.Field("kafka"), topic, 1000), want)
		if round == 1 {
			process.Kill() // the third start comes after kill -9
		} else if err := process.Stop(ctx); err != nil {
			t.Fatal(err)
		}
	}
}
