package controller

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

func TestAnElectionOvertakesTheCreationOfManyTopics(t *testing.T) {
	workUntilElection := func(count int) int {
		w := newLargeWorld(t, 0)
		for i := range count {
			w.addTopic(fmt.Sprint("new", i), ids(7, 8), ids(4, 7), ids(8, 7))
		}
		w.work = 0
		w.step(topicsChanged{})
		if !w.core.Postpones(deletionsAsked{}) {
			t.Error("a deletion can overtake the creation of its topic")
		}
		w.step(brokerRefused{4, w.epochOf(4)})
		if state := w.state("u", 0); state.Leader != 5 {
			t.Errorf("among %d new topics: %+v", count, state)
		}
		work := w.work
		w.finishWork()
		for i := range count {
			if state := w.state(fmt.Sprint("new", i), 1); state.Leader != 7 {
				t.Fatalf("topic %d: %+v", i, state)
			}
		}
		if known := w.heardBy(5).PartitionCount(); known != 3+3*count {
			t.Errorf("in the end, a broker knows %d partitions", known)
		}
		return work
	}
	if few, many := workUntilElection(10), workUntilElection(200); few != many {
		t.Errorf("%d operations and announcements among 10 new topics, and %d among 200", few, many)
	}
}

func TestAnUnreadableTopicIsNotForgottenInAPause(t *testing.T) {
	w := newLargeWorld(t, 0)
	w.create(registry.TopicPath("unreadable"), []byte("{"))
	w.step(topicsChanged{})
	for i := range 10 {
		w.addTopic(fmt.Sprint("new", i), ids(7, 8))
	}
	w.step(topicsChanged{})
	w.register(10)
	w.step(brokersChanged{})
	if image := w.heardBy(10); !w.core.Paused() || !image.Current() || image.Deleted(cluster.TopicPartition{Topic: "unreadable"}) {
		t.Error("a broker that starts takes it for deleted")
	}
}

func TestALargeRequestForReassignmentsIsAnsweredWhole(t *testing.T) {
	s := newStage(t, 1)
	controller := s.awaitController(0).controller
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	names := []string{"a", "b", "c", "d", "e"}
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{
			Topic: name, Partitions: slices.Repeat([]kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1}}}, movesAtOnce/2),
		})
	}
	answered := make(chan *kmsg.AlterPartitionAssignmentsResponse, 1)
	controller.AlterPartitionReassignments(request, func(response *kmsg.AlterPartitionAssignmentsResponse) { answered <- response })
	var got []string
	for _, topic := range (<-answered).Topics {
		if len(topic.Partitions) == movesAtOnce/2 && topic.Partitions[0].ErrorCode == kerr.UnknownTopicOrPartition.Code {
			got = append(got, topic.Topic)
		}
	}
	if !slices.Equal(got, names) {
		t.Errorf("the response has %v", got)
	}
}

func TestAFailureOvertakesLargeISRChanges(t *testing.T) {
	change := func(partitions int) Event {
		return alterPartition{&kmsg.AlterPartitionRequest{Topics: []kmsg.AlterPartitionRequestTopic{
			{Partitions: make([]kmsg.AlterPartitionRequestTopicPartition, partitions)},
		}}}
	}
	large, small, larger, failure := change(largeISRChange), change(1), change(2*largeISRChange), brokerRefused{id: 1}
	q := newInbox()
	for _, event := range []Event{large, small, larger, failure, topicsChanged{}} {
		q.push(item{event: event})
	}
	for i, want := range []Event{small, failure, large, larger, topicsChanged{}} {
		if next, _ := q.pop(func(Event) bool { return false }); next.event != want {
			t.Errorf("event %d is %+v", i, next.event)
		}
	}
}
