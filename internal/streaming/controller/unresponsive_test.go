package controller

import (
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestOnlyTransactionCoordinatorsLeaveABrokenLink(t *testing.T) {
	w := newWorld(t)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.register(id)
	}
	w.addTopic("t", ids(1, 2, 3))
	w.addTopic(cluster.TransactionsTopic, ids(1, 2, 3), ids(2, 1, 3), ids(3, 1, 2), ids(1, 2))
	w.electedCore(3)
	ends := ids(1, 2)
	w.step(linksBroken{&ends})
	w.step(linksBroken{&ends})
	for number, want := range []cluster.PartitionState{{Leader: 3, LeaderEpoch: 1}, {Leader: 3, LeaderEpoch: 1}, {Leader: 3}, {Leader: 1}} {
		if got := w.state(cluster.TransactionsTopic, int32(number)); got.Leader != want.Leader || got.LeaderEpoch != want.LeaderEpoch {
			t.Errorf("partition %d: %+v, want leader %d in epoch %d", number, got, want.Leader, want.LeaderEpoch)
		}
	}
	if got := w.state("t", 0); got.Leader != 1 {
		t.Errorf("another topic's leader has moved: %+v", got)
	}
}

func TestADeadFollowerLeavesTheISRWhenItsLeaderRespondsAgain(t *testing.T) {
	w := newWorld(t)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.register(id)
	}
	w.addTopic("t", ids(2, 3))
	w.electedCore(1)
	w.step(verdictChanged{&journal.Verdict{{Broker: 2, Epoch: w.epochOf(2)}, {Broker: 3, Epoch: w.epochOf(3)}}})
	w.unregister(3)
	w.step(brokersChanged{})
	wantState(t, w, 2, 0, 2, 3)
	w.step(verdictChanged{&journal.Verdict{}})
	wantState(t, w, 2, 1, 2)
}

// Its log may be shorter than before. In the same epoch, it would give offsets that others have to other records.
func TestARestartedLeaderThatIsUnresponsiveDoesNotKeepItsEpoch(t *testing.T) {
	w := newWorld(t)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.returned(id)
	}
	w.addTopic("t", ids(2, 3))
	w.electedCore(1)
	w.unregister(2)
	w.unregister(3)
	w.returned(2)
	w.newVerdict = journal.Verdict{{Broker: 2, Epoch: w.epochOf(2)}}
	w.electedCore(1)
	wantState(t, w, cluster.NoBroker, 1, 2, 3)
	w.step(verdictChanged{&journal.Verdict{}})
	if asked := w.tellLogEnds(nil, nil); len(asked) != 1 || w.state("t", 0).Leader >= 0 {
		t.Errorf("when it responds, %v are asked, and the state is %+v", asked, w.state("t", 0))
	}
}
