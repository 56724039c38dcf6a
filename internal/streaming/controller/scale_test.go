package controller

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

func partitionsIn(request kmsg.Request) (count int) {
	switch request := request.(type) {
	case *kmsg.LeaderAndISRRequest:
		for i := range request.TopicStates {
			count += len(request.TopicStates[i].PartitionStates)
		}
	case *kmsg.UpdateMetadataRequest:
		for i := range request.TopicStates {
			count += len(request.TopicStates[i].PartitionStates)
		}
	case *kmsg.StopReplicaRequest:
		for i := range request.Topics {
			count += len(request.Topics[i].PartitionStates)
		}
	}
	return count
}

// The work of the controller grows with what has changed, not with the square of it, nor with the
// size of the cluster.
func TestWorkGrowsWithTheChange(t *testing.T) {
	longtest.Slow(t)
	const small, large, partitions = 15, 150, 10
	everybody := func(cluster.BrokerID) bool { return true }
	measure := func(topics int) (names []string, work map[string]int) {
		w := newWorld(t)
		for id := cluster.BrokerID(1); id <= 3; id++ {
			w.register(id)
		}
		w.electedCore(1)
		work = map[string]int{}
		step := func(name string, run func()) {
			names = append(names, name)
			before := w.work
			run()
			work[name] = w.work - before
		}
		create := func(name string) {
			var replicas [partitions][]cluster.BrokerID
			for i := range replicas {
				replicas[i] = ids(cluster.BrokerID(1+i%3), cluster.BrokerID(1+(i+1)%3))
			}
			w.addTopic(name, replicas[:]...)
		}
		remove := func(name string) { w.create(registry.DeleteTopicPath(name), nil) }
		settle := func() {
			w.finishWork()
			for len(w.sends) > 0 {
				w.answer(everybody)
			}
		}
		step("create all topics", func() {
			for i := range topics {
				create(fmt.Sprint("t", i))
			}
			w.step(topicsChanged{})
			settle()
		})
		step("create one topic", func() { create("one"); w.step(topicsChanged{}); settle() })
		step("lose a broker", func() { w.unregister(3); w.step(brokersChanged{}); settle() })
		step("get it back", func() { w.register(3); w.step(brokersChanged{}); settle() })
		step("replace the controller", func() { w.electedCore(2); settle() })
		step("delete one topic", func() { remove("one"); w.step(deletionsAsked{}); settle() })
		step("delete all topics", func() {
			for i := range topics {
				remove(fmt.Sprint("t", i))
			}
			w.step(deletionsAsked{})
			settle()
		})
		if left := w.children(registry.PathTopics); len(left) > 0 {
			t.Errorf("%d topics are left", len(left))
		}
		return names, work
	}
	names, few := measure(small)
	_, many := measure(large)
	for _, name := range names {
		limit := 15 * few[name]
		if name == "create one topic" || name == "delete one topic" {
			limit = few[name] * 3 / 2
		}
		t.Logf("%-25s %6d %6d", name, few[name], many[name])
		if many[name] > limit {
			t.Errorf("%s: %d operations with %d topics, and %d with %d", name, few[name], small, many[name], large)
		}
	}
}

// TestEventsVisitOnlyTheirPartitions replaces the other topics' partitions with nil, so that a visit panics.
func TestEventsVisitOnlyTheirPartitions(t *testing.T) {
	stop := func(w *world) {
		w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{Version: 3, BrokerID: 4, BrokerEpoch: int64(w.epochOf(4))}})
	}
	for name, event := range map[string]func(*world){
		"death": func(w *world) {
			w.step(brokerRefused{4, w.epochOf(4)})
			w.step(brokerDied{4, w.epochOf(4)})
			w.expire(4)
		},
		"shutdown":       stop,
		"verdict":        func(w *world) { w.silence(4); w.step(inquiryTicked{}) },
		"broken links":   func(w *world) { w.step(broken("54 64")); w.step(inquiryTicked{}) },
		"full disk":      func(w *world) { w.fill(4) },
		"AlterPartition": func(w *world) { w.step(alterRequestFor(w, w.core.topics["u"].partitions[0], ids(4, 5))) },
		"new topic":      func(w *world) { w.addTopic("new", ids(2, 3)); w.step(topicsChanged{}) },
		"deletion": func(w *world) {
			w.create(registry.DeleteTopicPath("u"), nil)
			w.step(deletionsAsked{})
			w.answer(func(cluster.BrokerID) bool { return true })
			w.step(topicsChanged{})
		},
		"reassignment": func(w *world) {
			w.move(2, 3, 4)
			w.step(listReassignments{kmsg.NewPtrListPartitionReassignmentsRequest()})
			w.step(alterRequestFor(w, w.core.topics["t"].partitions[0], ids(1, 2, 3, 4)))
		},
		"plan in a znode": func(w *world) {
			w.create(registry.PathReassignPartitions, registry.EncodeReassignments(map[cluster.TopicPartition][]cluster.BrokerID{{Topic: "u"}: {2}}))
			w.step(reassignAsked{})
		},
		"preferred leaders": func(w *world) { w.step(rebalanceTicked{}); stop(w); w.step(rebalanceTicked{}) },
	} {
		t.Run(name, func(t *testing.T) {
			work := func(others int) int {
				w := newLargeWorld(t, others)
				for i := range others {
					clear(w.core.topics[fmt.Sprint("other", i)].partitions)
				}
				w.work = 0
				event(w)
				return w.work
			}
			if few, many := work(2), work(50); few != many || few == 0 {
				t.Errorf("%d operations and announcements among 2 other topics, and %d among 50", few, many)
			}
		})
	}
}

// A broker that starts has to learn of all partitions. The others hear only of its own, also while many have no leader.
func TestAStartIsAnnouncedWithItsOwnPartitions(t *testing.T) {
	work := func(others int) int {
		w := newLargeWorld(t, others)
		w.expire(4, 7)
		w.step(brokerRefused{8, w.epochOf(8)})
		w.work = 0
		w.restart(4)
		return w.work - 2*others
	}
	if few, many := work(2), work(50); few != many {
		t.Errorf("%d operations and announcements among 2 other topics, and %d among 50", few, many)
	}
}

func TestAStartRetriesAFailedElection(t *testing.T) {
	w := newLargeWorld(t, 0)
	w.largest = 1
	w.expire(4)
	w.largest = 0
	w.restart(9)
	if state := w.state("u", 0); state.Leader != 5 {
		t.Errorf("%+v", state)
	}
}
