package cli

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// atSecondList runs commands while a client's second list of the moves is on its way to it.
type atSecondList struct {
	stage    *stage
	commands []string
	lists    atomic.Int32
}

func (h *atSecondList) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.ListPartitionReassignments.Int16() && h.lists.Add(1) == 2 {
		for _, line := range h.commands {
			h.stage.t.Log(h.stage.run(h.stage.t.Context(), line))
		}
	}
}

func (s *stage) overtakenBy(commands ...string) *session {
	return &session{Client: s.connect(kgo.WithHooks(&atSecondList{stage: s, commands: commands})), err: s.t.Output()}
}

func TestAPlanOutlastsMetadataThatLagBehindTheEndOfAMove(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{2, 1})
	now, err := readPlacement(t.Context(), &session{Client: s.client, err: t.Output()}, nil)
	s.must(err)
	plan := s.file(`{"partitions":[{"topic":"a","partition":0,"replicas":[2]}]}`)
	late := s.overtakenBy("kafka-reassign-partitions --execute --reassignment-json-file "+plan, "partition wait")
	_, err = now.checkUnchanged(t.Context(), late, []balance.Move{{Topic: "a", From: []int32{1}, To: []int32{2}}})
	s.must(err)
}

func TestAMoveThatEndsMeanwhileCountsWhileTheMetadataShowIt(t *testing.T) {
	type moves = map[cluster.TopicPartition]admin.Partition
	earlier := moves{{Topic: "a"}: {Topic: "a", Replicas: []int32{2, 1}, Adding: []int32{2}, Removing: []int32{1}}}
	for want, replicas := range [][]int32{0: {2}, 1: {2, 1}} {
		got := moves{}
		addJustEnded(got, earlier, &admin.ClusterState{Topics: []admin.Topic{{Partitions: []admin.Partition{{Topic: "a", Replicas: replicas}}}}})
		if len(got) != want {
			t.Errorf("with the replicas %v, the moves are %v", replicas, got)
		}
	}
}

func TestCancelNamesAMoveThatEndsMeanwhile(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	result, interrupt := s.background("partition move a --to 2 --limit 1000")
	s.await("topic list", "moving")
	interrupt()
	<-result
	var said strings.Builder
	late := s.overtakenBy("partition move a --to 2 --limit 0")
	late.out, late.err = &said, &said
	s.must(cancelMoves(t.Context(), late, nil))
	if got := strings.Join(strings.Fields(said.String()), " "); got != "The move of a-0 has ended before it could be cancelled. TOPIC PARTITION FROM TO" {
		t.Error(got)
	}
}
