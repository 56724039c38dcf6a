package controller

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// remembers registers a broker whose logs have leader epochs that the ensemble has forgotten.
func (w *world) remembers(id cluster.BrokerID, below cluster.LeaderEpoch, topics ...cluster.TopicID) {
	w.registerOurs(cluster.Broker{ID: id, EpochFloor: below, OrphanedTopics: topics})
}

func (w *world) addState(topic string, state *cluster.PartitionState) {
	tp := cluster.TopicPartition{Topic: topic}
	w.create(registry.PartitionsPath(topic), nil)
	w.create(registry.PartitionPath(tp), nil)
	w.create(registry.StatePath(tp), registry.EncodePartitionState(state))
}

// The ensemble was restored from a backup, in which broker 1 leads in epoch 4. Since then, the others
// have written more, up to epoch 8.
func TestRestoredEnsemble(t *testing.T) {
	ends := map[cluster.BrokerID]logEnd{1: {epoch: 4, offset: 300}, 2: {epoch: 8, offset: 900}, 3: {epoch: 8, offset: 900}}
	begins := map[cluster.BrokerID]epochBegin{3: {epoch: 8, before: 6, start: 600}}
	for _, test := range []struct {
		name     string
		replicas []cluster.BrokerID
		before   cluster.PartitionState
		first    []cluster.BrokerID // start before the controller; the others later, one by one
		leader   cluster.BrokerID
		isr      []cluster.BrokerID
	}{
		{
			name: "three replicas", replicas: ids(1, 2, 3), before: cluster.PartitionState{Leader: 1, LeaderEpoch: 4, ISR: ids(1)},
			first: ids(1, 2, 3), leader: 2, isr: ids(2, 3),
		},
		{
			name: "three replicas, one by one", replicas: ids(1, 2, 3),
			before: cluster.PartitionState{Leader: 1, LeaderEpoch: 4, ISR: ids(1, 2, 3)}, leader: 2, isr: ids(2, 3),
		},
		{
			name: "three replicas, without a leader", replicas: ids(1, 2, 3),
			before: cluster.PartitionState{Leader: -1, LeaderEpoch: 5, ISR: ids(1)}, first: ids(1, 2), leader: 2, isr: ids(2, 3),
		},
		{name: "one replica", replicas: ids(3), before: cluster.PartitionState{Leader: 3, LeaderEpoch: 4, ISR: ids(3)}, leader: 3, isr: ids(3)},
		{
			name: "one replica, which is there first", replicas: ids(3),
			before: cluster.PartitionState{Leader: 3, LeaderEpoch: 4, ISR: ids(3)}, first: ids(3), leader: 3, isr: ids(3),
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			w.register(9)
			w.addTopic("t", test.replicas)
			w.addState("t", &test.before)
			for _, id := range test.first {
				w.remembers(id, 9)
			}
			w.electedCore(9)
			for id := cluster.BrokerID(1); id <= 3; id++ {
				if !slices.Contains(test.first, id) {
					w.remembers(id, 9)
					w.step(brokersChanged{})
				}
			}
			for asked := []cluster.BrokerID{0}; len(asked) > 0; {
				asked = w.tellLogEnds(ends, begins)
			}
			got := w.state("t", 0)
			if got.Leader != test.leader || !slices.Equal(got.ISR, test.isr) || got.LeaderEpoch <= 8 {
				t.Errorf("leader %d, epoch %d, isr %v", got.Leader, got.LeaderEpoch, got.ISR)
			}
		})
	}
}

// The brokers and the controller of a restored ensemble restart before a leader has been found. Nobody
// remembers later epochs than the ensemble any more, but the ISR still says nothing about the logs.
func TestRestartBeforeTheLogsAreCompared(t *testing.T) {
	w := newWorld(t)
	w.register(9)
	w.addTopic("t", ids(1, 2, 3))
	w.addState("t", &cluster.PartitionState{Leader: 1, LeaderEpoch: 4, ISR: ids(1)})
	w.remembers(1, 9)
	w.electedCore(9)
	for _, id := range ids(1, 2, 3) {
		w.unregister(id)
		w.returned(id)
	}
	w.electedCore(9)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 4, offset: 300}, 2: {epoch: 8, offset: 900}, 3: {epoch: 8, offset: 900}}, nil)
	if got := w.state("t", 0); got.Leader != 2 || !slices.Equal(got.ISR, ids(2, 3)) || got.Recovery != cluster.Recovered {
		t.Errorf("%+v", got)
	}
}

// A broker with later epochs returns to a partition that has a leader. The leader stays, and its epoch
// rises, so that the logs do not have different records of the same epoch.
func TestBrokerRemembersMoreThanTheLeader(t *testing.T) {
	w := newWorld(t)
	w.register(9)
	w.returned(1)
	w.addTopic("t", ids(1, 2))
	w.electedCore(9)
	w.remembers(2, 9)
	w.step(brokersChanged{})
	first := w.state("t", 0)
	if first.Leader != 1 || !slices.Equal(first.ISR, ids(1)) || first.LeaderEpoch < 9 {
		t.Fatalf("leader %d, epoch %d, isr %v", first.Leader, first.LeaderEpoch, first.ISR)
	}
	w.electedCore(9)
	if got := w.state("t", 0); got.LeaderEpoch != first.LeaderEpoch {
		t.Errorf("the epoch rose again, from %d to %d", first.LeaderEpoch, got.LeaderEpoch)
	}
}

// The ensemble was lost, and a topic is created again over its old logs.
func TestTopicCreatedOverForgottenLogs(t *testing.T) {
	w := newWorld(t)
	w.register(9)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.remembers(id, 9, cluster.TopicID{2, 0, 1})
	}
	w.electedCore(9)
	w.addTopic("t", ids(1, 2, 3))
	w.addTopic("new", ids(4, 2, 1))
	w.step(topicsChanged{})
	if got := w.state("new", 0); got.Leader != 2 {
		t.Errorf("a topic with a new id waits: %+v", got)
	}
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: -1}, 2: {epoch: 7, offset: 40}, 3: {epoch: 8, offset: 30}}, nil)
	if got := w.state("t", 0); got.Leader != 3 || !slices.Equal(got.ISR, ids(3)) || got.LeaderEpoch < 9 {
		t.Errorf("leader %d, epoch %d, isr %v", got.Leader, got.LeaderEpoch, got.ISR)
	}
}

// A tool from the time before topic ids replaces a topic's document.
func TestLostTopicIDComesBack(t *testing.T) {
	w := newWorld(t)
	w.register(1)
	id := w.addTopic("t", ids(1))
	w.electedCore(1)
	path := registry.TopicPath("t")
	old := []byte(`{"version":2,"partitions":{"0":[1],"1":[1]},"adding_replicas":{},"removing_replicas":{}}`)
	check := func(when string) {
		t.Helper()
		if document, err := registry.DecodeTopic("t", w.nodes[path].data); err != nil || document.ID != id || len(document.Partitions) != 2 {
			t.Errorf("%s: %s, %v", when, w.nodes[path].data, err)
		}
	}
	w.set(path, old, registry.AnyVersion)
	w.step(topicModified{"t"})
	w.step(topicModified{"t"}) // the watch
	check("while there is a controller")
	if got := w.state("t", 1); got.Leader != 1 {
		t.Errorf("the new partition's leader is %d", got.Leader)
	}

	w.set(path, old, registry.AnyVersion)
	w.known = id
	w.electedCore(1)
	check("by a new controller whose broker knows the id")
}

// A broker reports an older ensemble, rightly or not. A partition still waits for its only replica in sync.
func TestReportOfAnOlderEnsembleElectsNoOtherReplica(t *testing.T) {
	w := newWorld(t)
	w.remembers(9, 3)
	w.addTopic("t", ids(1, 2))
	w.addState("t", &cluster.PartitionState{Leader: cluster.NoBroker, LeaderEpoch: 6, ISR: ids(2)})
	w.returned(1)
	w.electedCore(9)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 4, offset: 100}}, nil)
	w.waitForAnswers(time.Hour)
	if got := w.state("t", 0); got.Leader >= 0 || !slices.Equal(got.ISR, ids(2)) || got.LeaderEpoch < cluster.EpochReserve {
		t.Errorf("%+v", got)
	}
}

// The backup has the registration of the leader of that time. It does not make the old ISR true.
func TestRegistrationFromTheBackup(t *testing.T) {
	w := newWorld(t)
	w.returned(1)
	w.addTopic("t", ids(1, 2))
	w.addState("t", &cluster.PartitionState{Leader: 1, LeaderEpoch: 4, ISR: ids(1)})
	w.returned(2)
	w.electedCore(2)
	w.unregister(1)
	w.returned(1)
	w.step(brokersChanged{})
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 4, offset: 300}, 2: {epoch: 8, offset: 900}}, nil)
	if got := w.state("t", 0); got.Leader != 2 || got.LeaderEpoch <= 8 {
		t.Errorf("%+v", got)
	}
}

// The partition has moved to broker 4 since the backup. Its former replicas have no folder.
func TestOperatorDecidesAfterARestoreWithoutFolders(t *testing.T) {
	w := newStoppedWorld(t, ids(1, 2, 3))
	w.remembers(4, 9)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.returned(id)
	}
	w.electedCore(9)
	missing := logEnd{epoch: cluster.NoLeaderEpoch, lost: true}
	for asked := []cluster.BrokerID{0}; len(asked) > 0; {
		asked = w.tellLogEnds(map[cluster.BrokerID]logEnd{1: missing, 2: missing, 3: missing}, nil)
	}
	w.waitForAnswers(time.Hour)
	if got := w.state("t", 0); got.Leader != cluster.NoBroker {
		t.Errorf("%d leads", got.Leader)
	}
}

// The only replica has no folder. It leads after the wait, unless another broker has records of the topic. Then
// the operator repeats the reassignment, and the election waits for the answer of that broker.
func TestSingleReplicaWithoutAFolder(t *testing.T) {
	for _, moved := range []bool{false, true} {
		w := newWorld(t)
		id := w.addTopic("t", ids(1))
		w.addState("t", &cluster.PartitionState{Leader: 1, ISR: ids(1)})
		w.registerOurs(cluster.Broker{ID: 1, LacksRecords: true})
		w.electedCore(1)
		ends := map[cluster.BrokerID]logEnd{1: {epoch: cluster.NoLeaderEpoch, lost: true}, 2: {epoch: 1, offset: 100}}
		w.tellLogEnds(ends, nil)
		want := cluster.BrokerID(1)
		if moved {
			want = 2
			w.registerOurs(cluster.Broker{ID: 2, UnassignedLogs: []cluster.UnassignedLog{{Topic: id, Epoch: 1, End: 100}}})
			w.step(brokersChanged{})
		}
		w.waitForAnswers(time.Hour)
		if moved {
			unclean := kmsg.NewPtrElectLeadersRequest()
			unclean.Version, unclean.ElectionType = 2, electionUnclean
			w.move(2)
			w.step(electLeaders{unclean})
			w.tellLogEnds(ends, nil)
			w.step(electLeaders{unclean})
		}
		if got := w.state("t", 0); got.Leader != want {
			t.Errorf("moved: %v: %+v", moved, got)
		}
	}
}

// Broker 4 is no replica, and reports a log of the topic. It registers
// after the replicas have answered. Broker 2 was away during the move, and has kept its folder.
func TestPartitionMovedSinceTheBackup(t *testing.T) {
	for _, test := range []struct {
		name  string
		log   cluster.UnassignedLog
		floor cluster.LeaderEpoch
		held  bool
	}{
		{"a further log", cluster.UnassignedLog{Epoch: 8, End: 200}, 9, true},
		{"no restore", cluster.UnassignedLog{Epoch: 8, End: 200}, 0, false},
		{"another partition", cluster.UnassignedLog{Partition: 1, Epoch: 8, End: 200}, 9, false},
		{"no further log", cluster.UnassignedLog{Epoch: 4, End: 100}, 9, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			test.log.Topic = w.addTopic("t", ids(1, 2))
			w.addState("t", &cluster.PartitionState{Leader: 1, LeaderEpoch: 4, ISR: ids(1, 2)})
			w.returned(1)
			w.returned(2)
			w.electedCore(1)
			ends := map[cluster.BrokerID]logEnd{1: {epoch: cluster.NoLeaderEpoch, lost: true}, 2: {epoch: 4, offset: 100}, 4: {epoch: 8, offset: 200}}
			w.tellLogEnds(ends, nil)
			w.registerOurs(cluster.Broker{ID: 4, EpochFloor: test.floor, UnassignedLogs: []cluster.UnassignedLog{test.log}})
			w.step(brokersChanged{})
			w.waitForAnswers(time.Hour)
			want := cluster.BrokerID(2)
			if test.held {
				want = 4
				w.move(4)
				w.tellLogEnds(ends, nil)
				w.waitForAnswers(defaultReplicaWait)
			}
			if got := w.state("t", 0); got.Leader != want {
				t.Errorf("%+v", got)
			}
		})
	}
}

// A replica that has refused a topic is not offline for the next topic of that name.
func TestOfflineReplicaEndsWithItsTopic(t *testing.T) {
	m, tp := newModel(), cluster.TopicPartition{Topic: "t"}
	m.addBroker(cluster.Broker{ID: 1}, time.Time{})
	m.topics["t"] = &topic{name: "t", partitions: []*partition{{tp: tp}}}
	m.brokers[1].offline[tp] = struct{}{}
	m.removeTopic("t")
	if m.logFailed(1, tp) {
		t.Error("the replica is still offline")
	}
}

// A partition was added after the backup, and is added again while the broker that has it is away.
// No broker has noticed the restore.
func TestAddedPartitionRepeatsNoEpoch(t *testing.T) {
	added := func(state cluster.PartitionState, later time.Duration) cluster.LeaderEpoch {
		w := newWorld(t)
		w.now = w.now.Add(later)
		w.register(1)
		w.addTopic("t", state.ISR)
		w.addState("t", &state)
		w.electedCore(1)
		document := fmt.Sprintf(`{"version":2,"partitions":{"0":%d,"1":[1]},"adding_replicas":{},"removing_replicas":{}}`, state.ISR)
		w.set(registry.TopicPath("t"), []byte(document), registry.AnyVersion)
		w.step(topicModified{"t"})
		w.step(topicModified{"t"}) // the watch
		if got := w.state("t", 1); got.Leader != 1 {
			t.Fatalf("%+v", got)
		}
		return w.state("t", 1).LeaderEpoch
	}
	if epoch := added(cluster.PartitionState{Leader: 1, LeaderEpoch: 4, ISR: ids(1)}, 0); epoch != 0 {
		t.Errorf("a topic that has never lost its ISR gets a partition in epoch %d", epoch)
	}
	for _, state := range []cluster.PartitionState{{Leader: 1, LeaderEpoch: 3000, ISR: ids(1)}, {Leader: -1, LeaderEpoch: 4, ISR: ids(2)}} {
		if one, other := added(state, 0), added(state, 1234*time.Millisecond); one == other || min(one, other) <= state.LeaderEpoch {
			t.Errorf("next to %+v: leader epochs %d and %d", state, one, other)
		}
	}
}

// Broker 1 was frozen from the backup until after the restore. It is the process that the state names.
func TestFrozenBrokerReturnsAfterARestore(t *testing.T) {
	w := newWorld(t)
	for _, id := range ids(9, 1, 2, 3) {
		w.returned(id)
	}
	w.addTopic("t", ids(1, 2, 3))
	w.electedCore(9)
	first := w.epochOf(1)
	for _, id := range ids(1, 2, 3) {
		w.unregister(id)
	}
	w.remembers(2, 2)
	w.remembers(3, 2)
	w.electedCore(9)
	w.registerOurs(cluster.Broker{ID: 1, FirstEpoch: first})
	w.step(brokersChanged{})
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 20}, 2: {epoch: 1, offset: 40}, 3: {epoch: 1, offset: 40}}, nil)
	if got := w.state("t", 0); got.Leader != 2 || !slices.Equal(got.ISR, ids(2, 3)) {
		t.Errorf("%+v", got)
	}
}

// A forgotten topic is created again, but not on broker 4, which has its furthest log.
func TestTopicCreatedOnOtherBrokers(t *testing.T) {
	for _, replicas := range [][]cluster.BrokerID{ids(1), ids(1, 2)} {
		w := newWorld(t)
		id := w.addTopic("t", replicas)
		w.returned(1)
		w.returned(2)
		w.registerOurs(cluster.Broker{
			ID: 4, EpochFloor: 9, OrphanedTopics: []cluster.TopicID{id}, UnassignedLogs: []cluster.UnassignedLog{{Topic: id, Epoch: 8, End: 200}},
		})
		w.electedCore(1)
		ends := map[cluster.BrokerID]logEnd{1: {epoch: 4, offset: 100}, 2: {epoch: 4, offset: 100}, 4: {epoch: 8, offset: 200}}
		w.tellLogEnds(ends, nil)
		w.waitForAnswers(time.Hour)
		if got := w.state("t", 0); got.Leader >= 0 {
			t.Errorf("replicas %v: %+v", replicas, got)
		}
		w.move(4)
		w.tellLogEnds(ends, nil)
		if got := w.state("t", 0); got.Leader != 4 {
			t.Errorf("replicas %v, after the move: %+v", replicas, got)
		}
	}
}

func TestEpochsRiseAboveTheFloorOfAStandby(t *testing.T) {
	const floor = 1 << 20
	w, _ := threeBrokers(t)
	for range 2 {
		w.step(floorRaised{floor})
		wantState(t, w, 2, floor+cluster.EpochReserve, 2, 3, 1)
	}
	w.addTopic("new", ids(1, 2))
	if w.step(topicsChanged{}); w.state("new", 0).LeaderEpoch.Behind(floor) {
		t.Errorf("a new partition has %+v", w.state("new", 0))
	}
}
