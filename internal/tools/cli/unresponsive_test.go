package cli

import (
	"fmt"
	"strings"
	"testing"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

// The session of the paused broker outlasts the test, and its address comes first.
func TestCommandsKnowAnUnresponsiveBroker(t *testing.T) {
	longtest.Require(t)
	s := newStageWith(t, 4, map[string]string{"zookeeper.session.timeout.ms": "40000"})
	state, err := admin.ReadMetadata(t.Context(), s.client)
	s.must(err)
	controller := state.Controller
	silent, third := controller%4+1, (controller+1)%4+1
	s.topic("a", 1, []int32{silent, controller})
	s.topic("b", 1, []int32{third, controller})
	t.Setenv(clusterVariable, s.Kafka()[silent-1]+","+s.Kafka()[controller-1])
	s.provoke(understudy.Fault{Kind: understudy.Pause, Broker: int(silent)})
	cause := fmt.Sprintf("Broker %d has not answered brokers", silent)
	s.await("broker list", fmt.Sprintf(" %d unresponsive 0 1 .*%s", silent, cause))
	s.expect("cluster balance --dry-run", fmt.Sprintf("error: broker %d is unresponsive, and has a replica of a-0: make it answer.*%s", silent, cause))
	s.expect(fmt.Sprintf("partition move b --to %d,%d --dry-run", silent, controller), "can get no replica. "+cause)
	s.expect(fmt.Sprintf("config show broker/%d", silent), "does not tell its settings. "+cause)
	s.expect(fmt.Sprintf("broker retire %d", silent), "may be stopped")
	s.expect("topic show a", "ok$")
	s.must(s.Heal(t.Context()))
}

func TestPartitionsThatStayWithAnUnresponsiveBrokerAreNamed(t *testing.T) {
	longtest.Require(t)
	s := newStageWith(t, 3, map[string]string{"zookeeper.session.timeout.ms": "40000"})
	state, err := admin.ReadMetadata(t.Context(), s.client)
	s.must(err)
	silent := state.Controller%3 + 1
	s.topic("a", 1, []int32{silent})
	t.Setenv(clusterVariable, s.Kafka()[state.Controller-1])
	s.provoke(understudy.Fault{Kind: understudy.Pause, Broker: int(silent)})
	s.await("doctor", "^CRITICAL Broker . has not answered .* still have an unresponsive leader, which clients may be unable to use: a-0\\.")
	s.must(s.Heal(t.Context()))
}

func TestRepeatedCreationIsNotTakenForAnotherUsersTopic(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	const doubt = "its first attempt may have made this change"
	for request, change := range map[string]func(name string) error{
		"CreateTopics": func(name string) error {
			return admin.CreateTopic(t.Context(), s.client, admin.TopicSpec{Name: name + "-new"})
		},
		"CreatePartitions": func(name string) error { return admin.AddPartitions(t.Context(), s.client, name, 2, nil) },
	} {
		s.topic(request, 1, []int32{1})
		s.provoke(understudy.Fault{Kind: understudy.DropResponse, Request: request})
		for _, repeated := range []bool{true, false} {
			if err := change(request); err == nil || strings.Contains(err.Error(), doubt) != repeated {
				t.Errorf("%s, repeated by the client: %v; the error is %v", request, repeated, err)
			}
		}
	}
}

func TestPlanLeavesOutPartitionsOfAnUnresponsiveLeader(t *testing.T) {
	now := placement{ClusterState: &admin.ClusterState{
		Topics:       []admin.Topic{{Name: "a", Partitions: []admin.Partition{{Leader: 1}, {Leader: 2}, {Leader: 3}}}},
		Unresponsive: journal.Verdict{{Broker: 2}, {Broker: 3, Full: true}},
	}}
	plan, err := now.movable([]balance.Move{{Topic: "a", Partition: 0}, {Topic: "a", Partition: 1}, {Topic: "a", Partition: 2}})
	if len(plan) != 2 || err == nil || !strings.Contains(err.Error(), "unresponsive leader cannot move: a-1;") {
		t.Errorf("%v, %v", plan, err)
	}
}

func TestMoveWhoseSourceIsSilentKeepsItsSize(t *testing.T) {
	move := balance.Move{Topic: "a", From: []int32{3}, To: []int32{1}, Bytes: 1000}
	storage := &admin.Storage{Replicas: map[cluster.TopicPartition]map[int32]admin.Stored{move.Of(): {1: {Directory: "/logs", Bytes: 70}}}}
	if copied, bytes := copiedOf(&move, storage); copied != 70 || bytes != 1000 {
		t.Errorf("%d of %d", copied, bytes)
	}
}
