package seam

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

func TestFaultsWithOurEnsembleAndOneApacheBroker(t *testing.T) {
	suffer(t, cast{ensemble: ours, brokers: []kind{ours, apache, ours}})
}

func TestFaultsWithApacheZooKeeperAndOneOfOurBrokers(t *testing.T) {
	suffer(t, cast{ensemble: apache, brokers: []kind{apache, ours, apache}})
}

func TestFaultsWithApacheBrokersOnOurEnsemble(t *testing.T) {
	suffer(t, cast{ensemble: ours, brokers: []kind{apache, apache, apache}})
}

func TestFaultsWithOurBrokersOnApacheZooKeeper(t *testing.T) {
	suffer(t, cast{ensemble: apache, brokers: []kind{ours, ours, ours}})
}

// suffer pauses a leader of each kind until it has been replaced, kills the ensemble's leader,
// and then all servers together.
func suffer(t *testing.T, cast cast) {
	s := setUp(t, cast)
	s.open(t, 1)
	s.begin(t, 2)
	probe, err := trial.StartProbe(harness.Limited(t), s.Bootstrap(), "probe", partitions)
	must.NoError(t, err)
	for _, id := range []int{2, 1} {
		s.pause(t, s.broker(id), probe)
		s.settle(t)
	}
	probe.Close()
	s.stutter(t)

	leader, err := s.EnsembleLeader()
	must.NoError(t, err)
	s.strike(t, "kill -9 of the coordinators' leader beside the running "+s.broker(3).Name, s.broker(3), trial.Kill(leader))
	harness.Start(t, leader)
	s.settle(t)

	s.KillAll()
	harness.Start(t, s.Members...)
	for _, node := range s.Brokers {
		s.restart(t, node)
	}
	s.settle(t)
	s.sameDescription(t)
	s.finish(t)
	s.sameLogs(t)
}

// pause stops a leader with SIGSTOP until others lead its partitions, and then lets it continue.
// The probe measures the time without a leader. The load's own figure includes the pauses of its
// client: franz-go waits 7 s for an answer of the paused broker, and 4 s more each time it then
// asks that broker for metadata (7, 11, 15 s …).
func (s *stage) pause(t *testing.T, node *fleet.Node, probe *trial.Probe) {
	t.Helper()
	led, err := s.Load.AwaitLedBy(harness.Limited(t), int32(node.ID))
	must.NoError(t, err)
	probed, err := probe.AwaitLedBy(harness.Limited(t), int32(node.ID))
	must.NoError(t, err)
	var leaderless trial.Outcome
	outcome, err := s.Load.Strike(harness.Limited(t), "SIGSTOP", led, func() (struck, over time.Time, err error) {
		leaderless, err = probe.Strike(harness.Limited(t), "SIGSTOP", probed, trial.Pause(node))
		return leaderless.Struck, leaderless.Struck, err
	})
	if err != nil {
		t.Fatalf("SIGSTOP of %s (%s): %v", node.Name, s.kinds[node.ID], err)
	}
	if err := node.Process().Resume(); err != nil {
		t.Fatal(err)
	}
	t.Logf("SIGSTOP of %s (%s): longest time without an acknowledgement %v, for a client that asks elsewhere after 50 ms %v",
		node.Name, s.kinds[node.ID], outcome.Gap.Round(time.Millisecond), leaderless.Gap.Round(time.Millisecond))
}

// stutter pauses servers of all kinds, one or two at a time, for shorter and longer than it takes
// to replace them. So clients give up on requests that are still executed later, and leaders learn
// late that they were replaced. UNDERSTUDY_SEAM_PAUSES=N prolongs it.
func (s *stage) stutter(t *testing.T) {
	t.Helper()
	count := 4
	if text := os.Getenv("UNDERSTUDY_SEAM_PAUSES"); text != "" {
		var err error
		if count, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	servers := slices.Concat(s.Brokers, s.Brokers, s.Members) // brokers twice as often
	for range count {
		paused := fleet.Nodes{servers[random.IntN(len(servers))]}
		if other := servers[random.IntN(len(servers))]; random.IntN(3) == 0 && other != paused[0] {
			paused = append(paused, other)
		}
		if err := paused.Pause(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Duration(random.IntN(9000)) * time.Millisecond) // the fault itself
		if err := paused.Resume(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
	}
	s.settle(t)
}
