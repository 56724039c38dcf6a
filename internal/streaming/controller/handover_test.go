package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// sayAhead has the leader name the followers that lag.
func sayAhead(w *world, followers ...cluster.BrokerID) {
	state := w.state("t", 0)
	event := alterRequest(w, state.Leader, state.LeaderEpoch, state.PartitionEpoch, state.ISR...)
	event.request.Topics[0].Partitions[0].UnknownTags.Set(cluster.AheadTag, cluster.AppendIDs(nil, followers))
	w.step(event)
}

func TestALeaderThatIsAheadIsReplacedNoSoonerThanInKafka(t *testing.T) {
	for name, test := range map[string]struct {
		then   func(*world)
		leader cluster.BrokerID
	}{
		"it stays silent":             {func(*world) {}, 2},
		"another controller is there": {func(w *world) { w.electedCore(3) }, 2},
		"its session ends":            {func(w *world) { w.unregister(2); w.step(brokersChanged{}) }, 3},
		"its process dies":            {func(w *world) { w.step(brokerRefused{2, w.epochOf(2)}) }, 3},
		"a follower catches up":       {func(w *world) { sayAhead(w, 3) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := threeOf(t, (*world).returned)
			sayAhead(w, 3, 1)
			w.newVerdict = journal.Verdict{{Broker: 2, Epoch: w.epochOf(2)}}
			w.step(judged(w.newVerdict))
			test.then(w)
			if state := w.state("t", 0); state.Leader != test.leader || (len(state.AheadOf) > 0) != (test.leader == 2) {
				t.Errorf("%+v, want the leader %d", state, test.leader)
			}
		})
	}
}

func TestALeaderThatIsAheadStaysForOneSessionTimeout(t *testing.T) {
	for name, hinder := range map[string]func(*world){
		"it is unresponsive":   func(w *world) { w.silence(1) },
		"its links are broken": func(w *world) { w.step(broken("21 31 12 13")) },
	} {
		w := newFailingWorld(t, nil)
		sayAhead(w, 2, 3)
		hinder(w)
		w.waitForAnswers(w.session - time.Second)
		w.silence()
		hinder(w)
		w.waitForAnswers(w.session - time.Second)
		w.wantLeader(name+" for the second time", 1)
		w.waitForAnswers(time.Second)
		w.wantLeader(name+" for longer", 2)
	}
}

func TestAPartitionThatComesDuringADrainIsDrained(t *testing.T) {
	w := newFailingWorld(t, nil)
	w.addTopic("busy", ids(2, 3))
	w.step(topicsChanged{})
	stop := func(id cluster.BrokerID) Event {
		return controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: int32(id), BrokerEpoch: int64(w.epochOf(id))}}
	}
	slow := w.core.Step(stop(2), w.now).Drains[0]
	w.step(stop(1))
	w.wantLeader("after the first handover", 2)
	again := w.core.Step(slow, w.now).Drains
	if len(again) != 1 || len(again[0].leaders[0].all) != 2 {
		t.Fatalf("got the drains %+v", again)
	}
	if replies := w.step(again[0]); len(replies) != 1 {
		t.Errorf("got the replies %+v", replies)
	}
	w.wantLeader("after the second", 3)
}

func TestAMoveThatDropsAnAddedLeaderDrainsIt(t *testing.T) {
	for name, change := range map[string]func(*world){
		"cancelled": func(w *world) { w.move() },
		"replaced":  func(w *world) { w.move(1, 2, 5) },
		"replaced by an old tool": func(w *world) {
			w.create(registry.PathReassignPartitions, registry.EncodeReassignments(map[cluster.TopicPartition][]cluster.BrokerID{{Topic: "t"}: ids(1, 2, 5)}))
			w.step(reassignAsked{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFailingWorld(t, nil)
			w.returned(4)
			w.returned(5)
			w.step(brokersChanged{})
			w.move(4, 5)
			state := w.state("t", 0)
			w.step(alterRequest(w, 1, state.LeaderEpoch, state.PartitionEpoch, 1, 2, 3, 4))
			w.step(electLeaders{kmsg.NewPtrElectLeadersRequest()})
			w.wantLeader("during the move", 4)
			w.drains = nil
			change(w)
			w.wantLeader("afterwards", 1)
			if len(w.drains) != 1 || w.drains[0].leaders[0].broker.ID != 4 || len(w.callOffs) > 0 {
				t.Errorf("got the drains %+v, and the call-offs %+v", w.drains, w.callOffs)
			}
		})
	}
}

func TestADrainWithoutAnElectionIsCalledOff(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(*world)
		leader    cluster.BrokerID
		callOffs  int
	}{
		"nothing happens":             {func(*world) {}, 1, 0},
		"the preferred replica fails": {func(w *world) { w.silence(1) }, 2, 1},
		"a member cannot be told":     {func(w *world) { w.step(broken("93")) }, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFailingWorld(t, nil)
			w.silence(1)
			w.confirmRoles(2)
			w.silence()
			state := w.state("t", 0)
			w.step(alterRequest(w, 2, state.LeaderEpoch, state.PartitionEpoch, 2, 3, 1))
			drain := w.core.Step(electLeaders{kmsg.NewPtrElectLeadersRequest()}, w.now).Drains[0]
			test.meanwhile(w)
			w.step(drain)
			w.wantLeader("after the drain", test.leader)
			if len(w.callOffs) != test.callOffs {
				t.Errorf("got the call-offs %+v", w.callOffs)
			}
		})
	}
}

// Broker 4 has just copied the partition. Each step is that of a drain, so the test decides which brokers have flushed.
func TestAReplicaIsDeletedOnlyWhenTheOthersHaveFlushed(t *testing.T) {
	joined := func(t *testing.T, target ...int32) (*world, Event) {
		w := newFailingWorld(t, nil)
		w.returned(4)
		w.returned(5)
		w.step(brokersChanged{})
		w.move(target...)
		state := w.state("t", 0)
		return w, alterRequest(w, 1, state.LeaderEpoch, state.PartitionEpoch, 1, 2, 3, 4)
	}
	t.Run("the move ends", func(t *testing.T) {
		w, joins := joined(t, 1, 2, 4)
		w.unflushed = map[cluster.BrokerID]int{4: 3}
		w.step(joins)
		var asked []cluster.BrokerID
		for _, drain := range w.drains {
			for _, request := range drain.flushes {
				asked = append(asked, request.broker.ID)
			}
		}
		if want := ids(1, 2, 4, 1, 2, 4, 1, 2, 4, 1, 2, 4); !slices.Equal(asked, want) {
			t.Errorf("asked %v, want %v", asked, want)
		}
		if isr := w.state("t", 0).ISR; !slices.Equal(isr, ids(1, 2, 4)) {
			t.Errorf("the ISR is %v", isr)
		}
	})
	t.Run("the added replica joins while the cancellation waits", func(t *testing.T) {
		w, joins := joined(t, 4, 5)
		p := w.core.partition(cluster.TopicPartition{Topic: "t"})
		drain := &Drain{proof: proofForStart([]move{{p: p, target: p.assignment.Origin()}})}
		before := w.core.missesAFlush(drain)
		if w.step(joins); before || !w.core.missesAFlush(drain) {
			t.Error("the cancellation would be refused, and not ask for the fsyncs")
		}
	})
	t.Run("the move is cancelled", func(t *testing.T) {
		w, joins := joined(t, 4, 5)
		w.step(joins)
		w.unflushed = map[cluster.BrokerID]int{2: 1}
		for _, want := range []int{4, 3} {
			w.step(alterReassignments{&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
				{Topic: "t", Partitions: make([]kmsg.AlterPartitionAssignmentsRequestTopicPartition, 1)},
			}}})
			if isr := w.state("t", 0).ISR; len(isr) != want {
				t.Errorf("the ISR is %v, want %d members", isr, want)
			}
		}
	})
}
