package txn

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/txn/lifecycle"
)

// lateLeader leads partition 0 at once, and partition 1 when it is back. The coordinator's broker may be paused.
type lateLeader struct {
	markerLeader
	*slowLog
	back, paused atomic.Bool
}

func (l *lateLeader) LeaderOf(tp cluster.TopicPartition) (cluster.BrokerID, bool) {
	if tp.Partition == 1 && !l.back.Load() {
		return cluster.NoBroker, true
	}
	return 1, true
}

func (l *lateLeader) MayLead(cluster.TopicPartition) bool { return !l.paused.Load() }

// A transaction is complete with its last marker and no earlier, also if that is written while the
// coordinator may not answer clients.
func TestTheLastMarkerCompletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		world, logger := &lateLeader{slowLog: &slowLog{damaged: -1}}, slog.New(slog.DiscardHandler)
		markers := NewMarkerWriter(world, background.New(), logger)
		t.Cleanup(markers.Close)
		s := &stage{Coordinator: New(Config{
			Markers: markers, Log: world, Partitions: func() int32 { return 1 }, MaxTimeout: time.Hour, Expiration: time.Hour,
			ExpirationInterval: time.Hour, LoadBufferBytes: 1 << 20, WriteTimeout: time.Second, MessageMaxBytes: 1 << 20, Logger: logger,
		})}
		t.Cleanup(s.Close)
		s.OnElection(0, 1)
		synctest.Wait()
		producer := s.mustInitialise(t)
		s.AddPartitions("tx", producer, []cluster.TopicPartition{{Topic: "t"}, {Topic: "t", Partition: 1}}, func(*kerr.Error) {})
		s.End("tx", producer, true, false, nil, func(lifecycle.Producer, error) {})
		check := func(want lifecycle.Status, markers int32) {
			t.Helper()
			time.Sleep(5 * time.Second)
			world.paused.Store(false)
			if state, _, _ := s.Describe("tx"); state.Status != want || world.written.Load() != markers {
				t.Fatalf("the transaction is %v, after %d markers", state.Status, world.written.Load())
			}
		}
		check(lifecycle.PrepareCommit, 1)
		world.paused.Store(true)
		world.back.Store(true)
		check(lifecycle.CompleteCommit, 2)
	})
}
