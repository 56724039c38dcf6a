package seam

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
)

// Our broker is the controller, and has __remote_log_metadata.
func TestTieredLogsMoveBothWays(t *testing.T) {
	s := setUpTiered(t, ours, apache)
	harness.Start(t, s.broker(1))
	fromOurs := s.newLog(t, "from-ours", 1, keepEnd)
	s.broker(1).Kill()
	harness.Start(t, s.broker(1))
	fromOurs.write(t, kgo.TryAbort)
	if epoch := fromOurs.check(t); epoch < cluster.EpochReserve {
		t.Fatalf("the leader epoch is %d after a crash: this test needs a gap", epoch)
	}
	harness.Start(t, s.broker(2))
	exchangeTiered(t, fromOurs, s.newLog(t, "from-apache", 2, keepEnd))
}

// Apache's broker is the controller, and has __remote_log_metadata.
func TestTieredLogsMoveUnderApachesController(t *testing.T) {
	s := setUpTiered(t, apache, ours)
	harness.Start(t, s.broker(1))
	fromApache := s.newLog(t, "from-apache", 1, keepEnd)
	harness.Start(t, s.broker(2))
	exchangeTiered(t, fromApache, s.newLog(t, "from-ours", 2, keepEnd),
		s.newLog(t, "all-from-apache", 1, keepNothing), s.newLog(t, "all-from-ours", 2, keepNothing))
}

// exchangeTiered gives each log a replica on the other of two brokers, which leads for a while.
func exchangeTiered(t *testing.T, logs ...*tieredLog) {
	for _, l := range logs {
		t.Run(l.topic, func(t *testing.T) {
			t.Parallel()
			first, second := l.leader, 3-l.leader
			end := kgo.TryAbort // its marker stays in the active segment, so only the producer snapshot shows where it began
			if l.kinds[second] == apache {
				// Its new replica deletes the producer snapshot that it has downloaded, whichever broker wrote that. If it
				// begins inside an aborted transaction, it later serves the transaction's first records as committed.
				end = kgo.TryCommit
			}
			l.write(t, end)
			l.assign(t, second, first)
			l.check(t)
			l.write(t, kgo.TryAbort)
			l.expire(t, first, second)
			l.check(t)
			l.assign(t, first, second)
			l.check(t)
			l.delete(t)
		})
	}
}

// Each kind of broker continues with the files of the other, after a shutdown and after a crash.
func TestTieredDataDirectoriesAreTakenOver(t *testing.T) {
	longtest.Require(t)
	s := setUpTiered(t, ours)
	node := s.broker(1)
	harness.Start(t, node)
	var logs []*tieredLog
	for _, name := range []string{"early", "late"} {
		logs = append(logs, s.newLog(t, name, 1, keepEnd), s.newLog(t, "all-"+name, 1, keepNothing))
	}
	for _, turn := range []struct {
		crash    bool
		next     kind
		expiring []*tieredLog
	}{{false, apache, logs[:2]}, {false, ours, logs[2:]}, {true, apache, nil}, {true, ours, nil}} {
		if turn.crash {
			node.Kill()
		} else {
			harness.Stop(t, node)
		}
		s.awaitNode(t, "/brokers/ids/1", false)
		s.kinds[1] = turn.next
		node.Use(s.program(turn.next))
		harness.Start(t, node)
		for _, l := range logs {
			l.check(t)
			l.write(t, kgo.TryAbort)
			l.check(t)
		}
		for _, l := range turn.expiring {
			l.expire(t, 1)
		}
	}
}

// tieredStage has brokers that share a directory of LocalTieredStorage.
type tieredStage struct {
	*stage
	store string
}

func setUpTiered(t *testing.T, brokers ...kind) tieredStage {
	t.Helper()
	store := t.TempDir()
	properties := foreign.LocalTier(t, store)
	properties["transaction.state.log.replication.factor"] = "1"
	properties["replica.fetch.backoff.ms"] = "100"
	return tieredStage{setUp(t, cast{ensemble: ours, members: 1, brokers: brokers, properties: properties}), store}
}
