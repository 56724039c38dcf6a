package controller

import (
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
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
