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

// newFailingWorld has "t"-0 on understudy's brokers 1, 2 and 3, and broker 9 for a controller.
func newFailingWorld(t *testing.T, config map[string]string) *world {
	w := newWorld(t)
	w.session = 18 * time.Second
	for _, id := range ids(9, 1, 2, 3) {
		w.returned(id)
	}
	w.addTopic("t", ids(1, 2, 3))
	w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(config))
	w.electedCore(9)
	w.confirmRoles(1)
	return w
}

// silence makes these brokers the unresponsive ones.
func (w *world) silence(brokers ...cluster.BrokerID) {
	w.newVerdict = nil
	for _, id := range brokers {
		w.newVerdict = append(w.newVerdict, journal.UnresponsiveBroker{Broker: id, Epoch: w.epochOf(id)})
	}
	w.step(judged(w.newVerdict))
}

func (w *world) expire(brokers ...cluster.BrokerID) {
	for _, id := range brokers {
		w.unregister(id)
	}
	w.step(brokersChanged{})
}

func (w *world) restart(brokers ...cluster.BrokerID) {
	w.expire(brokers...)
	for _, id := range brokers {
		w.returned(id)
	}
	w.step(brokersChanged{})
}

// review is the leader's request for another list.
func (w *world) review(wanted cluster.Eligible) {
	p := w.core.topics["t"].partitions[0]
	event := alterRequestFor(w, p, p.state.ISR)
	event.request.Topics[0].Partitions[0].UnknownTags.Set(cluster.EligibleTag, wanted.Encode())
	w.step(event)
}

func (w *world) wantLeader(when string, want cluster.BrokerID) {
	w.t.Helper()
	if state := w.state("t", 0); state.Leader != want {
		w.t.Fatalf("%s: %+v, want the leader %d", when, state, want)
	}
}

func TestWhichReplicasStayEligible(t *testing.T) {
	w := newFailingWorld(t, map[string]string{minISRKey: "2"})
	want := func(when string, replicas ...cluster.BrokerID) {
		t.Helper()
		if state := w.state("t", 0); !slices.Equal(state.Eligible.Replicas, replicas) {
			t.Fatalf("%s: %+v, want %v", when, state, replicas)
		}
	}
	w.silence(3)
	want("two replicas commit")
	w.sends = nil
	w.silence(3, 2)
	want("before the leader has answered")
	w.confirmRoles(1)
	want("one is left", 2)
	roles := w.takeSends(func(send Send) bool { return send.To == 1 && send.Request.Key() == kmsg.LeaderAndISR.Int16() })
	told, _ := cluster.EligibleIn(&roles[0].Request.(*kmsg.LeaderAndISRRequest).TopicStates[0].PartitionStates[0].UnknownTags)
	if !slices.Equal(told.Replicas, ids(2)) || !told.Silent || told.MinEnd != 80 {
		t.Errorf("the leader is told %+v", told)
	}
	w.silence(2)
	w.step(alterRequestFor(w, w.core.topics["t"].partitions[0], ids(1, 3)))
	want("another one has caught up")

	w.set(registry.TopicConfigPath("t"), registry.EncodeConfig(nil), registry.AnyVersion)
	w.step(topicConfigured{"t"})
	w.silence(2, 3)
	want("one replica commits alone")
}

func TestNoListNextToBrokersThatWouldIgnoreIt(t *testing.T) {
	for name, join := range map[string]func(*world){
		"Apache's":           func(w *world) { w.register(7) },
		"an earlier version": func(w *world) { w.core.brokers[1].IgnoresEligible = true },
	} {
		w := newFailingWorld(t, map[string]string{minISRKey: "2"})
		join(w)
		w.step(brokersChanged{})
		w.silence(2, 3)
		if state := w.state("t", 0); len(state.ISR) != 1 || state.Eligible.Any() {
			t.Errorf("next to %s: %+v", name, state)
		}
	}
}

// Broker 3 fails, then 2, and then the leader, which does not return. It had committed 80 records.
func TestEligibleReplicaLeads(t *testing.T) {
	const none = cluster.NoBroker
	proof := func(w *world) { w.review(cluster.Eligible{Replicas: ids(2), MinEnd: 80}) }
	for name, test := range map[string]struct {
		stops       bool // broker 2 leaves by a controlled shutdown
		meanwhile   func(*world)
		restarts    bool
		end         cluster.Offset // of broker 2
		first, then cluster.BrokerID
	}{
		"it was frozen":                           {end: 80, first: 2, then: 2},
		"it has restarted":                        {restarts: true, end: 80, first: none, then: 2},
		"it has lost its last second":             {restarts: true, end: 75, first: none, then: none},
		"it has stopped":                          {stops: true, meanwhile: proof, restarts: true, end: 80, first: none, then: 2},
		"it has stopped together with the leader": {stops: true, restarts: true, end: 80, first: none, then: none},
		"the leader has ended the list":           {meanwhile: func(w *world) { w.review(cluster.Eligible{}) }, end: 80, first: none, then: none},
	} {
		for _, failover := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				w := newFailingWorld(t, map[string]string{minISRKey: "2"})
				w.silence(3)
				if test.stops {
					w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: 2, BrokerEpoch: int64(w.epochOf(2))}})
				} else {
					w.silence(3, 2)
					w.confirmRoles(1)
				}
				if test.meanwhile != nil {
					test.meanwhile(w)
				}
				w.silence(1)
				if test.restarts {
					w.restart(2, 3)
				}
				w.wantLeader("while its session lasts", 1)
				w.expire(1)
				if failover {
					w.electedCore(9)
				}
				w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: test.end}, 3: {offset: 50}}, nil)
				w.wantLeader("immediately", test.first)
				if test.first != none && !failover && w.core.Elections()[0].Rule != journal.Furthest {
					t.Errorf("the journal has %+v", w.core.Elections())
				}
				w.waitForAnswers(defaultReplicaWait + time.Second)
				w.wantLeader("after the wait", test.then)
				if test.first != test.then && w.core.Elections()[0].Rule == journal.Partial {
					t.Errorf("the journal has %+v", w.core.Elections())
				}
				w.waitForAnswers(longWait * defaultReplicaWait)
				w.wantLeader("in the end", test.then)
			})
		}
	}
}

// Broker 3 has left the ISR and is back, but has not caught up.
func TestNoUncleanElectionBeforeKafkas(t *testing.T) {
	lagging := func(t *testing.T) *world {
		w := newFailingWorld(t, map[string]string{uncleanKey: "true"})
		w.silence(3)
		return w
	}
	t.Run("the leader restarts", func(t *testing.T) {
		w := lagging(t)
		w.expire(2)
		w.silence(1)
		w.restart(1)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 80}, 3: {offset: 50}}, nil)
		w.waitForAnswers(defaultReplicaWait + time.Second)
		w.wantLeader("after its restart", 1)
	})
	t.Run("its session ends early", func(t *testing.T) {
		w := lagging(t)
		w.expire(2)
		w.silence(1)
		w.expire(1)
		w.waitForAnswers(w.session - time.Second)
		w.wantLeader("before the timeout", cluster.NoBroker)
		w.waitForAnswers(time.Second)
		w.wantLeader("after it", 3)
	})
	t.Run("the leader stops", func(t *testing.T) {
		for ago, want := range map[time.Duration]cluster.BrokerID{time.Second: cluster.NoBroker, time.Minute: 3} {
			w := lagging(t)
			w.expire(2)
			w.now = w.now.Add(ago)
			w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: 1, BrokerEpoch: int64(w.epochOf(1))}})
			w.expire(1)
			w.silence()
			w.wantLeader(ago.String()+" after broker 3 went silent", want)
		}
	})
	t.Run("the leader was the controller", func(t *testing.T) {
		w := lagging(t)
		w.expire(2)
		w.silence()
		w.unregister(1)
		w.electedCore(9)
		w.wantLeader("after the takeover", cluster.NoBroker)
		w.waitForAnswers(w.session + time.Second)
		w.wantLeader("a session later", 3)
	})
	t.Run("a member is silent, and has its session", func(t *testing.T) {
		w := lagging(t)
		w.silence(1, 2)
		w.now = w.now.Add(w.session)
		w.expire(1)
		w.wantLeader("while it lasts", cluster.NoBroker)
		w.expire(2)
		w.wantLeader("after its end", 3)
	})
}

func TestAReplicaStaysInSyncIfItsLeaderHasFailedWithIt(t *testing.T) {
	w := newFailingWorld(t, map[string]string{minISRKey: "2"})
	w.silence(3)
	w.step(brokerRefused{2, w.epochOf(2)})
	w.restart(2, 3)
	w.expire(1)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 80}, 3: {offset: 50}}, nil)
	w.waitForAnswers(defaultReplicaWait + time.Second)
	w.wantLeader("without broker 1", 2)
}

func TestTwoNewDisksWaitForTheThirdReplica(t *testing.T) {
	w := newFailingWorld(t, map[string]string{minISRKey: "2"})
	w.expire(1, 2, 3)
	w.returned(1)
	w.returned(2)
	w.step(brokersChanged{})
	w.core.brokers[1].LacksRecords, w.core.brokers[2].LacksRecords = true, true
	empty := logEnd{epoch: cluster.NoLeaderEpoch, lost: true}
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: empty, 2: empty}, nil)
	w.waitForAnswers(2 * longWait * defaultReplicaWait)
	w.wantLeader("without broker 3", cluster.NoBroker)
}

// Under Apache's controller, the leader may have acknowledged records that broker 2 lacks. Then it fails.
func TestAListDoesNotOutlastAControllerThatHasNotWrittenIt(t *testing.T) {
	proof := cluster.Eligible{Replicas: ids(2), MinEnd: 80}
	apache := func(w *world) { w.nodes[registry.PathControllerEpoch].version++ }
	for name, test := range map[string]struct {
		between func(*world)
		want    cluster.BrokerID
	}{
		"none":                           {func(*world) {}, 2},
		"Apache's":                       {apache, cluster.NoBroker},
		"Apache's, and then one of ours": {func(w *world) { apache(w); w.electedCore(9); w.confirmRoles(1) }, cluster.NoBroker},
		"two of ours":                    {func(w *world) { w.electedCore(9); w.electedCore(9) }, 2},
		"one that the leader has told":   {func(w *world) { apache(w); w.electedCore(9); w.review(proof) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFailingWorld(t, map[string]string{minISRKey: "2"})
			w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: 3, BrokerEpoch: int64(w.epochOf(3))}})
			w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: 2, BrokerEpoch: int64(w.epochOf(2))}})
			w.restart(2, 3)
			w.review(proof)
			test.between(w)
			w.unregister(1)
			w.electedCore(9)
			w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 80}, 3: {offset: 50}}, nil)
			w.waitForAnswers(longWait * defaultReplicaWait)
			w.wantLeader("in the end", test.want)
		})
	}
}
