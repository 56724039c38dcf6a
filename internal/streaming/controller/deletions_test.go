package controller

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// A topic is deleted while its partition moves to another broker, for an old tool that has written
// the move to a znode. The new replica never gets in sync.
func TestDeletionEndsAReassignment(t *testing.T) {
	w, _ := threeBrokers(t)
	w.register(4)
	w.step(brokersChanged{})
	w.create(registry.PathReassignPartitions, registry.EncodeReassignments(map[cluster.TopicPartition][]cluster.BrokerID{{Topic: "t"}: ids(4)}))
	w.step(reassignAsked{})
	if p := w.core.topics["t"].partitions[0]; !p.assignment.Reassigning() {
		t.Fatalf("the partition does not move: %+v", p.assignment)
	}
	w.create(registry.DeleteTopicPath("t"), nil)
	w.sends = nil
	w.step(deletionsAsked{})
	asked := map[cluster.BrokerID]bool{}
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.StopReplicaRequest); ok && request.Topics[0].PartitionStates[0].Delete {
			asked[send.To] = true
		}
	}
	if len(asked) != 4 {
		t.Errorf("asked to delete their replicas: %v", asked)
	}
	w.answer(func(cluster.BrokerID) bool { return true })
	for _, path := range []string{registry.TopicPath("t"), registry.DeleteTopicPath("t"), registry.PathReassignPartitions} {
		if w.nodes[path] != nil {
			t.Errorf("%s is left", path)
		}
	}
}

func TestElectionOfAllPartitionsLeavesOutADeletedTopic(t *testing.T) {
	w, _ := threeBrokers(t)
	w.create(registry.DeleteTopicPath("t"), nil)
	w.step(deletionsAsked{})
	if response := w.step(electLeaders{kmsg.NewPtrElectLeadersRequest()})[0].(*kmsg.ElectLeadersResponse); len(response.Topics) > 0 {
		t.Errorf("%+v", response.Topics)
	}
}

// The brokers get the deletions in parts, so that an election does not wait for all of them.
func TestElectionsDoNotWaitForDeletions(t *testing.T) {
	longtest.Slow(t)
	w, _ := threeBrokers(t)
	for i := range 3 * replicasAtOnce / 10 {
		name := fmt.Sprint("old", i)
		w.addTopic(name, ids(1), ids(1), ids(1), ids(1), ids(1), ids(1), ids(1), ids(1), ids(1), ids(1))
		w.create(registry.DeleteTopicPath(name), nil)
	}
	w.step(topicsChanged{})
	w.finishWork()
	w.sends = nil
	w.step(deletionsAsked{})
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.StopReplicaRequest); ok && partitionsIn(request) > replicasAtOnce {
			t.Errorf("broker %d gets %d deletions at once", send.To, partitionsIn(request))
		}
	}
	for len(w.sends) > 0 {
		w.answer(func(cluster.BrokerID) bool { return true })
	}
	if left := w.children(registry.PathTopics); len(left) != 1 {
		t.Errorf("left: %v", left)
	}
}

// Brokers answer one after the other. Their next requests must not become ever smaller.
func TestDeletionsStayInBatches(t *testing.T) {
	longtest.Slow(t)
	const topics, replicas = 600, 600 * 4 // of each broker
	w, _ := threeBrokers(t)
	for i := range topics {
		name := fmt.Sprint("old", i)
		w.addTopic(name, ids(1, 2, 3), ids(1, 2, 3), ids(1, 2, 3), ids(1, 2, 3))
		w.create(registry.DeleteTopicPath(name), nil)
	}
	w.step(topicsChanged{})
	w.finishWork()
	w.sends = nil
	w.step(deletionsAsked{})
	requests := 0
	for len(w.sends) > 0 {
		requests += len(w.sends)
		w.answer(func(cluster.BrokerID) bool { return true })
	}
	// Each batch has two requests for each broker.
	if most := 2 * 3 * (replicas/(replicasAtOnce/2) + 1); requests > most || len(w.core.topics) != 1 {
		t.Errorf("%d requests instead of at most %d; %d topics are left", requests, most, len(w.core.topics))
	}
}

// The deletion waits for broker 4. A move that nobody can end or cancel would hold up all tools meanwhile.
func TestAWaitingDeletionEndsAReassignment(t *testing.T) {
	w, _ := threeBrokers(t)
	w.create(registry.PathReassignPartitions, registry.EncodeReassignments(map[cluster.TopicPartition][]cluster.BrokerID{{Topic: "t"}: ids(4)}))
	w.step(reassignAsked{})
	moving := func() int {
		replies := w.step(listReassignments{kmsg.NewPtrListPartitionReassignmentsRequest()})
		return len(replies[0].(*kmsg.ListPartitionReassignmentsResponse).Topics)
	}
	if moving() != 1 {
		t.Fatal("the partition does not move")
	}
	w.create(registry.DeleteTopicPath("t"), nil)
	w.step(deletionsAsked{})
	w.answer(func(cluster.BrokerID) bool { return true })
	if w.nodes[registry.TopicPath("t")] == nil {
		t.Fatal("the deletion does not wait")
	}
	if moving() != 0 {
		t.Error("the move is still listed")
	}
	if w.nodes[registry.PathReassignPartitions] != nil {
		t.Error("old tools cannot begin another move")
	}
}

// A change that was read before must not reach the next topic of this name.
func TestDeletionBeginsANewGenerationOfTopics(t *testing.T) {
	w, _ := threeBrokers(t)
	before := w.nodes[registry.PathConfigTopics].version
	w.create(registry.DeleteTopicPath("t"), nil)
	w.step(deletionsAsked{})
	w.answer(func(cluster.BrokerID) bool { return true })
	if w.nodes[registry.TopicPath("t")] != nil || w.nodes[registry.PathConfigTopics].version == before {
		t.Errorf("the topic is %v, the generation %d", w.nodes[registry.TopicPath("t")], before)
	}
}
