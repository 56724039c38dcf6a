package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// newOutlastedWorld has lost broker 3. Then one of brokers 1 and 2 has gone silent without a verdict, and the other has
// kept running. Broker 1 leads.
func newOutlastedWorld(t *testing.T, minISR string, silent, survivor cluster.BrokerID) *world {
	w := newFailingWorld(t, map[string]string{minISRKey: minISR})
	w.confirmRoles(2)
	w.silence(3)
	w.newOrder = health.Order{{Silent: silent, Survivor: survivor, SurvivorEpoch: w.epochOf(survivor)}}
	w.step(healthChanged{&health.Summary{Verdict: w.newVerdict, Order: w.newOrder}})
	return w
}

func (w *world) kill(id cluster.BrokerID) {
	w.step(brokerRefused{id, w.epochOf(id)})
	w.expire(id)
}

func TestAReplicaThatLostPowerWaitsForOneThatOutlastedIt(t *testing.T) {
	failures := map[string]func(*world, cluster.BrokerID){
		"is killed": (*world).kill,
		"stops": func(w *world, id cluster.BrokerID) {
			w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: int32(id), BrokerEpoch: int64(w.epochOf(id))}})
			w.expire(id)
		},
		"goes silent": func(w *world, id cluster.BrokerID) {
			w.step(healthChanged{&health.Summary{Verdict: w.newVerdict, Order: w.newOrder, RecentLinks: health.NewLinks(health.Link{Witness: 9, Broker: id})}})
		},
		"fails while there is no controller": func(w *world, id cluster.BrokerID) {
			w.unregister(id)
			w.electedCore(9)
		},
	}
	for name, fail := range failures {
		for _, minISR := range []string{"1", "2"} {
			for _, pair := range [][2]cluster.BrokerID{{1, 2}, {2, 1}} {
				t.Run("the survivor "+name, func(t *testing.T) {
					silent, survivor := pair[0], pair[1]
					w := newOutlastedWorld(t, minISR, silent, survivor)
					fail(w, survivor)
					w.newVerdict, w.newOrder = nil, nil
					w.electedCore(9) // one that has not seen the order
					w.restart(silent, 3)
					w.expire(survivor)
					ends := map[cluster.BrokerID]logEnd{silent: {offset: 75}, 3: {offset: 50}, survivor: {offset: 80}}
					w.tellLogEnds(ends, nil)
					w.waitForAnswers(time.Hour)
					w.wantLeader("while the survivor is missing", cluster.NoBroker)

					w.restart(survivor)
					w.tellLogEnds(ends, nil)
					w.wantLeader("when it is back", survivor)
				})
			}
		}
	}
}

func TestWhenAnOutlastedReplicaLeads(t *testing.T) {
	t.Run("it was only cut off", func(t *testing.T) {
		w := newOutlastedWorld(t, "2", 2, 1)
		first := w.epochOf(2)
		w.kill(1)
		w.expire(2)
		w.registerOurs(cluster.Broker{ID: 2, FirstEpoch: first})
		w.step(brokersChanged{})
		w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 80}}, nil)
		w.wantLeader("immediately", 2)
	})
	t.Run("it answers within its session", func(t *testing.T) {
		w := newOutlastedWorld(t, "1", 2, 1)
		w.kill(1)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 80}}, nil)
		w.wantLeader("immediately", 2)
	})
	t.Run("all lose power while the survivor answers", func(t *testing.T) {
		w := newOutlastedWorld(t, "2", 2, 1)
		for _, id := range ids(9, 1, 2, 3) {
			w.unregister(id)
		}
		w.newVerdict, w.newOrder = nil, nil
		for _, id := range ids(9, 2, 3) {
			w.returned(id)
		}
		w.electedCore(9)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 75}, 3: {offset: 50}}, nil)
		w.waitForAnswers(defaultReplicaWait)
		w.wantLeader("after the wait", 2)
	})
	t.Run("the survivor has lost its disk", func(t *testing.T) {
		w := newOutlastedWorld(t, "1", 2, 1)
		w.kill(1)
		w.restart(1, 2, 3)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {lost: true}, 2: {offset: 75}, 3: {offset: 50}}, nil)
		w.waitForAnswers(defaultReplicaWait)
		w.wantLeader("after the wait", 2)
	})
	t.Run("nobody knows the order", func(t *testing.T) {
		w := newFailingWorld(t, map[string]string{minISRKey: "2"})
		w.silence(3)
		w.kill(1)
		w.restart(2, 3)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 75}, 3: {offset: 50}}, nil)
		w.waitForAnswers(defaultReplicaWait)
		w.wantLeader("after the wait", 2)
		if elections := w.core.Elections(); elections[0].Rule != journal.Partial {
			t.Errorf("the journal does not say that records may be lost: %+v", elections)
		}
	})
}

// With min.insync.replicas=1 no replica is eligible, so the ISR itself has to keep the one that Kafka would elect.
func TestTheISRDoesNotShrinkEarlyToASilentMember(t *testing.T) {
	for name, fail := range map[string]func(*world){
		"it is reported": func(w *world) {
			w.confirmRoles(2)
			w.step(healthChanged{&health.Summary{Verdict: w.newVerdict, RecentLinks: health.NewLinks(health.Link{Witness: 1, Broker: 2})}})
			w.kill(1)
		},
		"a new controller has not heard from it": func(w *world) {
			w.startCore(9, elected{deposed: w.epochOf(1)})
		},
	} {
		w := newFailingWorld(t, nil)
		w.silence(3)
		fail(w)
		w.expire(2)
		w.restart(1)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 80}}, nil)
		w.waitForAnswers(defaultReplicaWait)
		w.wantLeader(name, 1)
	}
}
