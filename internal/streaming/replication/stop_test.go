package replication

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// The broker has not restarted, so it still hosts the partition. Its last record was acknowledged without the follower.
func TestLeftoverKeepsWhatTheLeaderLacks(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	tp := cluster.TopicPartition{Topic: "t"}
	c.elect(tp, 1, []cluster.BrokerID{1, 2})
	c.mustProduce(1, tp, "shared")
	c.kill(2)
	c.await(c.produce(1, tp, 1, "only here"))
	b := c.brokers[1]
	l := b.logs.Get(tp)
	if err := b.manager.DeleteLeftover(l, 0, 1); err != nil || b.logs.Get(tp) == nil {
		t.Fatalf("deleted for an epoch in which it is a replica: %v", err)
	}
	if err := b.manager.DeleteLeftover(l, 1, 1); err != nil || b.logs.Get(tp) != nil {
		t.Fatalf("not deleted: %v", err)
	}
	kept, _ := filepath.Glob(filepath.Join(b.dir, "*-stray", "*", "*.log"))
	if len(kept) != 1 {
		t.Fatalf("kept: %v", kept)
	}
	data, err := os.ReadFile(kept[0])
	if values := valuesOf(t, data); err != nil || len(values) != 1 || values[0] != "only here" {
		t.Errorf("kept: %v, %v", values, err)
	}
}

// A move under load has just ended, and the metadata have arrived before the StopReplica.
func TestLeftoverKeepsNoRecordThatItsProducerRepeats(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	tp := cluster.TopicPartition{Topic: "t"}
	c.elect(tp, 1, []cluster.BrokerID{1, 2})
	c.mustProduce(1, tp, "shared")
	c.kill(2)
	waiting := c.produce(1, tp, AcksAll, "not acknowledged")
	b := c.brokers[1]
	l := b.logs.Get(tp)
	if l.EndOffset() != 2 {
		t.Fatalf("the log ends at %d, want 2", l.EndOffset())
	}
	if err := b.manager.DeleteLeftover(l, 1, 1); err != nil || b.logs.Get(tp) != nil {
		t.Fatalf("not deleted: %v", err)
	}
	if result := c.await(waiting); !errors.Is(result.Err, kerr.NotLeaderForPartition) {
		t.Errorf("the producer gets %v", result.Err)
	}
	if kept, _ := filepath.Glob(filepath.Join(b.dir, "*-stray")); len(kept) > 0 {
		t.Errorf("kept: %v", kept)
	}
}

// The broker was paused while its replica moved away and the topic was created again. Now a move brings the new one.
func TestAMoveSetsAHostedNamesakeAside(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	tp := cluster.TopicPartition{Topic: "t"}
	c.elect(tp, 1, []cluster.BrokerID{1, 2})
	c.mustProduce(1, tp, "old")
	c.kill(2)
	b := c.brokers[1]
	move := func(epoch cluster.BrokerEpoch) (code int16, kept []string) {
		request := c.leaderAndISR(epoch, tp)
		request.TopicStates[0].TopicID[0]++
		state := &request.TopicStates[0].PartitionStates[0]
		state.Leader, state.ISR, state.AddingReplicas = 2, []int32{2}, []int32{1}
		code = b.manager.LeaderAndISR(request).Topics[0].Partitions[0].ErrorCode
		kept, _ = filepath.Glob(filepath.Join(b.dir, "*-stray", "*.log"))
		return code, kept
	}
	if code, kept := move(b.epoch); code == 0 || len(kept) != 0 {
		t.Fatalf("within one registration: code %d, kept %v", code, kept)
	}
	code, kept := move(b.epoch + 1)
	if code != 0 || len(kept) != 1 || b.logs.Get(tp).TopicID() == testTopicID {
		t.Fatalf("code %d, kept %v", code, kept)
	}
	data, err := os.ReadFile(kept[0])
	if values := valuesOf(t, data); err != nil || len(values) != 1 || values[0] != "old" {
		t.Errorf("kept: %v, %v", values, err)
	}
}

// Broker 1 is elected after a restart, so it may lack records of broker 2, whose replica is then removed.
func TestStopReplicaSparesALogThatNoLeaderHasCompared(t *testing.T) {
	for name, kept := range map[string]bool{"hosted": true, "not hosted": true, "compared": false, "topic deleted": false} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t, 2, nil)
			c.elect(t0, 2, ids(2, 1))
			c.mustProduce(2, t0, "x")
			c.mu.Lock()
			c.states[t0].LeaderEpoch += cluster.EpochReserve
			epoch := c.states[t0].LeaderEpoch + 2
			c.mu.Unlock()
			switch name {
			case "hosted":
				c.kill(1)
				c.elect(t0, 1, ids(1))
			case "not hosted":
				c.stopCleanly(2)
				c.restart(2)
			case "compared":
				c.elect(t0, 1, ids(1))
				h := c.brokers[2].manager.partitions.get(t0)
				c.eventually("the leader has answered", func() bool {
					h.mu.Lock()
					defer h.mu.Unlock()
					return h.comparedIn > 0
				})
			case "topic deleted":
				epoch = cluster.EpochDuringDelete
			}
			b := c.brokers[2]
			response := b.manager.StopReplica(&kmsg.StopReplicaRequest{
				Version: 3, BrokerEpoch: int64(b.epoch), ControllerEpoch: c.leaderAndISR(b.epoch, t0).ControllerEpoch,
				Topics: []kmsg.StopReplicaRequestTopic{{Topic: t0.Topic, PartitionStates: []kmsg.StopReplicaRequestTopicPartitionState{
					{LeaderEpoch: int32(epoch), Delete: true},
				}}},
			})
			if got := b.logs.Get(t0) != nil; got != kept || response.Partitions[0].ErrorCode != 0 || b.manager.partitions.get(t0) != nil {
				t.Errorf("kept: %v; response: %+v", got, response)
			}
		})
	}
}

func TestALeaderThatHasMissedItsRemovalResigns(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	m, epoch := c.brokers[1].manager, c.describe(1, t0).LeaderEpoch
	m.ResignLeftover(t0, epoch)                      // the metadata are behind
	c.brokers[2].manager.ResignLeftover(t0, epoch+1) // a follower holds no client up
	c.mustProduce(1, t0, "b")
	c.kill(2)
	results := make(chan []AppendResult, 1)
	request := AppendRequest{Parts: []AppendPart{{TP: t0, Records: batchOf("c")}}, Acks: AcksAll, Timeout: time.Minute, Origin: commitlog.Coordinator}
	m.Append(request, func(got []AppendResult) { results <- slices.Clone(got) })
	m.ResignLeftover(t0, epoch+1)
	if err := (<-results)[0].Err; !errors.Is(err, kerr.NotLeaderForPartition) || c.brokers[1].logs.Get(t0).EndOffset() != 3 {
		t.Errorf("the waiting append: %v; the log ends at %d", err, c.brokers[1].logs.Get(t0).EndOffset())
	}
}

func TestAnOvertakenLeaderWaitsForItsNextElection(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, ids(1))
	m, epoch := c.brokers[1].manager, c.describe(1, t0).LeaderEpoch
	if m.Overtaken(t0, epoch) || len(m.Served()) != 1 {
		t.Error("an old state has ended the leadership")
	}
	if !m.Overtaken(t0, epoch+1) || len(m.Served()) != 0 {
		t.Error("a later state has not ended the leadership")
	}
	c.elect(t0, 1, ids(1))
	c.elect(t0, 1, ids(1))
	c.mustProduce(1, t0, "a")
}
