package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// Broker 3 has led epoch 3, and handed over to broker 2 with 8 records in flight. Then all brokers have restarted.
func TestRecordsInFlightAtAStopAreNoLoss(t *testing.T) {
	type restart struct {
		state   cluster.PartitionState
		brokers []cluster.Broker
		ends    map[cluster.BrokerID]logEnd
	}
	// log is committed up to 100, in epoch 2. Later records have the given epoch.
	log := func(epoch cluster.LeaderEpoch, end cluster.Offset) logEnd {
		tail := cluster.LogTail{Committed: 100, Epochs: []cluster.EpochStart{{Epoch: 2}}}
		if epoch > 2 {
			tail.Epochs = append(tail.Epochs, cluster.EpochStart{Epoch: epoch, Start: 100})
		}
		return logEnd{epoch: epoch, offset: end, tail: tail, cleanStop: true}
	}
	for name, test := range map[string]struct {
		change  func(*restart)
		cleared []cluster.BrokerID
	}{
		"in order":                    {func(*restart) {}, ids(3)},
		"the successor has written":   {func(r *restart) { r.ends[2] = log(4, 103) }, ids(1, 3)},
		"the member has crashed":      {func(r *restart) { r.ends[2] = logEnd{epoch: 2, offset: 100, tail: r.ends[2].tail} }, nil},
		"the member has lost records": {func(r *restart) { r.ends[2] = logEnd{epoch: 2, offset: 100, lost: true, cleanStop: true} }, nil},
		"the member is an older copy": {func(r *restart) { r.ends[2] = logEnd{epoch: 2, offset: 90, cleanStop: true} }, nil},
		"the member has other records": {func(r *restart) {
			r.state.Leader, r.state.ISR, r.ends[2] = 3, ids(3), log(4, 110)
		}, nil},
		"a replica is absent":      {func(r *restart) { r.brokers = r.brokers[1:] }, nil},
		"an earlier gap":           {func(r *restart) { r.state.LeaderEpoch += cluster.EpochReserve }, nil},
		"the ensemble is restored": {func(r *restart) { r.brokers[0].EpochFloor = 9 }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := restart{
				state:   cluster.PartitionState{Leader: 2, LeaderEpoch: 4, ISR: ids(2)},
				brokers: []cluster.Broker{{ID: 1}, {ID: 2}, {ID: 3}},
				ends:    map[cluster.BrokerID]logEnd{1: log(2, 100), 2: log(2, 100), 3: log(3, 108)},
			}
			test.change(&r)
			w := newWorld(t)
			w.register(9)
			w.addTopic("t", ids(1, 2, 3))
			w.addState("t", &r.state)
			for _, b := range r.brokers {
				w.registerOurs(b)
			}
			w.electedCore(9)
			w.tellLogEnds(r.ends, map[cluster.BrokerID]epochBegin{2: {epoch: 4, before: 2, start: 100}})
			w.now = w.now.Add(time.Hour)
			w.step(inquiryTicked{})
			if state := w.state("t", 0); state.Leader < 0 || !state.LeaderEpoch.FollowsGap(r.state.LeaderEpoch) {
				t.Fatalf("no election with a gap: %+v", state)
			}
			var cleared []cluster.BrokerID
			for _, send := range w.sends {
				if request, ok := send.Request.(*kmsg.LeaderAndISRRequest); ok {
					if _, found := cluster.Tagged(&request.TopicStates[0].PartitionStates[0].UnknownTags, cluster.UncommittedTag); found {
						cleared = append(cleared, send.To)
					}
				}
			}
			if slices.Sort(cleared); !slices.Equal(cleared, test.cleared) {
				t.Errorf("cleared %v, want %v", cleared, test.cleared)
			}
		})
	}
}
