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
