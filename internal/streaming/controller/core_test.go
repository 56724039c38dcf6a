package controller

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// threeBrokers returns a world with the brokers 1 to 3, the controller on 1, and the topic t. Its
// only partition has the replicas 2, 3, 1.
func threeBrokers(t *testing.T) (*world, cluster.TopicID) { return threeOf(t, (*world).register) }

// threeOf is threeBrokers with one kind of broker.
func threeOf(t *testing.T, register func(*world, cluster.BrokerID)) (*world, cluster.TopicID) {
	w := newWorld(t)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		register(w, id)
	}
	w.electedCore(1)
	id := w.addTopic("t", ids(2, 3, 1))
	w.step(topicsChanged{})
	return w, id
}

func wantState(t *testing.T, w *world, leader cluster.BrokerID, epoch cluster.LeaderEpoch, isr ...cluster.BrokerID) {
	t.Helper()
	state := w.state("t", 0)
	if state.Leader != leader || state.LeaderEpoch != epoch || !slices.Equal(state.ISR, isr) {
		t.Fatalf("leader %d epoch %d ISR %v, want %d, %d, %v", state.Leader, state.LeaderEpoch, state.ISR, leader, epoch, isr)
	}
}

// assign changes the replicas of "t"-0 without telling the controller.
func assign(t *testing.T, w *world, replicas ...cluster.BrokerID) {
	t.Helper()
	node := w.nodes[registry.TopicPath("t")]
	assignment, err := registry.DecodeTopic("t", node.data)
	if err != nil {
		t.Fatal(err)
	}
	assignment.Partitions[0] = registry.Assignment{Replicas: replicas}
	node.data = registry.EncodeTopic(&assignment)
}

func TestNewTopicGetsItsLeader(t *testing.T) {
	w, id := threeBrokers(t)
	wantState(t, w, 2, 0, 2, 3, 1)
	var first kmsg.Request
	told := map[cluster.BrokerID]bool{}
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.LeaderAndISRRequest); ok {
			if first == nil {
				first = request
				if send.To != 2 {
					t.Errorf("the first LeaderAndIsr goes to %d, not to the new leader", send.To)
				}
			}
			told[send.To] = true
			topic := request.TopicStates[0]
			if topic.TopicID != id || !topic.PartitionStates[0].IsNew || request.Version != 7 {
				t.Errorf("request %+v", request)
			}
			if len(request.LiveLeaders) != 1 || request.LiveLeaders[0].BrokerID != 2 {
				t.Errorf("live leaders %+v", request.LiveLeaders)
			}
		}
	}
	if len(told) != 3 {
		t.Errorf("told %v", told)
	}
}

func TestFailoverSendsTheBrokersFirst(t *testing.T) {
	w, _ := threeBrokers(t)
	w.sends = nil
	w.electedCore(3)
	seen := map[cluster.BrokerID][]string{}
	for _, send := range w.sends {
		seen[send.To] = append(seen[send.To], kmsg.NameForKey(send.Request.Key()))
		if request, ok := send.Request.(*kmsg.UpdateMetadataRequest); ok && len(request.LiveBrokers) != 3 {
			t.Errorf("UpdateMetadata with brokers %+v", request.LiveBrokers)
		}
	}
	for id, order := range seen {
		if got := strings.Join(order, " "); got != "UpdateMetadata LeaderAndISR UpdateMetadata" {
			t.Errorf("broker %d got %s", id, got)
		}
	}
	wantState(t, w, 2, 0, 2, 3, 1) // nothing was changed
}

func TestLostBrokerIsOneWave(t *testing.T) {
	w, id := threeBrokers(t)
	w.sends = nil
	w.unregister(2)
	w.step(brokersChanged{})
	wantState(t, w, 3, 1, 3, 1)
	if w.sends[0].To != 3 || w.sends[0].Request.Key() != 4 {
		t.Errorf("first comes %v to %d", w.sends[0].Request, w.sends[0].To)
	}
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.UpdateMetadataRequest); ok && len(request.TopicStates) > 0 {
			state := request.TopicStates[0]
			if state.TopicID != id || !slices.Equal(state.PartitionStates[0].OfflineReplicas, []int32{2}) {
				t.Errorf("UpdateMetadata %+v", state)
			}
		}
	}
	if w.state("t", 0).PartitionEpoch != 1 {
		t.Error("more than one write")
	}
	w.unregister(3)
	w.step(brokersChanged{})
	w.unregister(1)
	w.step(brokersChanged{})
	wantState(t, w, -1, 3, 1)
	w.register(3) // not in sync, so it must not lead
	w.step(brokersChanged{})
	wantState(t, w, -1, 3, 1)
	w.register(1)
	w.step(brokersChanged{})
	wantState(t, w, 1, 4, 1)
}

func TestUncleanElectionWhereTheTopicAllowsIt(t *testing.T) {
	w, _ := threeBrokers(t)
	for _, id := range ids(3, 1) {
		w.unregister(id)
		w.step(brokersChanged{})
	}
	w.confirmRoles(2)
	wantState(t, w, 2, 2, 2)
	w.register(3)
	w.step(brokersChanged{})
	w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{"unclean.leader.election.enable": "true"}))
	w.unregister(2)
	w.step(brokersChanged{})
	wantState(t, w, 3, 3, 3)
	if w.state("t", 0).Recovery != cluster.Recovering {
		t.Error("the leader is not recovering")
	}
}

func TestEvidenceIsActedOnAndUndone(t *testing.T) {
	w, _ := threeOf(t, (*world).returned)
	w.step(brokerRefused{2, w.epochOf(2) - 1}) // from an earlier incarnation
	wantState(t, w, 2, 0, 2, 3, 1)
	w.step(brokerRefused{2, w.epochOf(2)})
	wantState(t, w, 3, 1, 3, 1)
	w.sends = nil
	w.step(brokerAnswered{2, w.epochOf(2)})
	asked := false
	for _, send := range w.sends {
		asked = asked || send.To == 2 && send.Request.Key() == 4
	}
	if !asked {
		t.Error("the broker was not told what it is now")
	}
	r := alterRequest(w, 3, 1, 1, 3, 1, 2)
	if got := w.step(r)[0].(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0].ErrorCode; got != 0 {
		t.Errorf("it may not join again: %d", got)
	}
	// It has really died. As the only in-sync replica, it stays in the ISR.
	for _, id := range ids(1, 2) {
		w.unregister(id)
		w.step(brokersChanged{})
	}
	wantState(t, w, 3, 3, 3)
	w.step(brokerRefused{3, w.epochOf(3)})
	wantState(t, w, 3, 3, 3)
}

// The registration of a controller exists until its session ends, even if its process has died. The
// broker that deposed it must never tell other brokers that it leads a partition.
func TestDeposedControllerIsTreatedAsDead(t *testing.T) {
	w, _ := threeOf(t, (*world).returned)
	w.sends = nil
	w.core = w.newCore(1)
	w.step(elected{deposed: w.epochOf(2)})
	w.finishWork()
	wantState(t, w, 3, 1, 3, 1)
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.LeaderAndISRRequest); ok && request.TopicStates[0].PartitionStates[0].Leader != 3 {
			t.Errorf("broker %d is told that %d leads", send.To, request.TopicStates[0].PartitionStates[0].Leader)
		}
	}
	w.step(brokerAnswered{2, w.epochOf(2)}) // it is alive after all
	request := alterRequest(w, 3, 1, 1, 3, 1, 2)
	if got := w.step(request)[0].(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0].ErrorCode; got != 0 {
		t.Errorf("it may not join again: %d", got)
	}
}

func TestBouncedBrokerComesBack(t *testing.T) {
	w, _ := threeBrokers(t)
	w.sends = nil
	w.unregister(2)
	w.register(2)
	w.step(brokersChanged{})
	wantState(t, w, 3, 1, 3, 1)
	order := ""
	for _, send := range w.sends {
		if send.To == 2 {
			order += kmsg.NameForKey(send.Request.Key()) + " "
		}
	}
	if order != "UpdateMetadata LeaderAndISR UpdateMetadata " {
		t.Errorf("the new incarnation got %s", order)
	}
}

func TestControlledShutdown(t *testing.T) {
	w, _ := threeBrokers(t)
	w.addTopic("alone", ids(2))
	w.step(topicsChanged{})
	request := kmsg.NewPtrControlledShutdownRequest()
	request.Version, request.BrokerID, request.BrokerEpoch = 3, 2, int64(w.epochOf(2))
	response := w.step(controlledShutdown{request})[0].(*kmsg.ControlledShutdownResponse)
	if response.ErrorCode != 0 || len(response.PartitionsRemaining) != 0 {
		t.Fatalf("response %+v", response)
	}
	wantState(t, w, 3, 1, 3, 1)
	request.BrokerEpoch--
	if response := w.step(controlledShutdown{request})[0].(*kmsg.ControlledShutdownResponse); response.ErrorCode != kerr.StaleBrokerEpoch.Code {
		t.Errorf("stale epoch: %+v", response)
	}
	request.BrokerID, request.BrokerEpoch = 9, -1
	if response := w.step(controlledShutdown{request})[0].(*kmsg.ControlledShutdownResponse); response.ErrorCode != kerr.BrokerNotAvailable.Code {
		t.Errorf("unknown broker: %+v", response)
	}
	// All others shut down too. The last in-sync replica stays the leader.
	for _, id := range ids(1, 3) {
		request.BrokerID, request.BrokerEpoch = int32(id), int64(w.epochOf(id))
		response = w.step(controlledShutdown{request})[0].(*kmsg.ControlledShutdownResponse)
	}
	if len(response.PartitionsRemaining) != 1 || w.state("t", 0).Leader != 3 {
		t.Errorf("response %+v", response)
	}
}

func alterRequest(
	w *world, broker cluster.BrokerID, leaderEpoch cluster.LeaderEpoch, partitionEpoch cluster.PartitionEpoch, isr ...cluster.BrokerID,
) alterPartition {
	request := kmsg.NewPtrAlterPartitionRequest()
	request.Version, request.BrokerID, request.BrokerEpoch = 3, int32(broker), int64(w.epochOf(broker))
	part := kmsg.NewAlterPartitionRequestTopicPartition()
	part.LeaderEpoch, part.PartitionEpoch = int32(leaderEpoch), int32(partitionEpoch)
	for _, id := range isr {
		part.NewEpochISR = append(part.NewEpochISR, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: int32(id), BrokerEpoch: -1})
	}
	topic := kmsg.NewAlterPartitionRequestTopic()
	topic.TopicID = w.core.topics["t"].id
	topic.Partitions = append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	return alterPartition{request}
}

// A replica on a failed log directory does not join the ISR. If a leader asks for that, the broker is
// asked again: it may have the log in another directory by now.
func TestFailedReplicaJoinsTheISR(t *testing.T) {
	w, id := threeBrokers(t)
	answer := func(code int16) {
		w.step(leaderAndISRAnswered{id: 1, epoch: w.epochOf(1), response: &kmsg.LeaderAndISRResponse{Topics: []kmsg.LeaderAndISRResponseTopic{
			{TopicID: id, Partitions: []kmsg.LeaderAndISRResponseTopicPartition{{ErrorCode: code}}},
		}}})
	}
	join := func() error {
		w.sends = nil
		state := w.state("t", 0)
		replies := w.step(alterRequest(w, 2, state.LeaderEpoch, state.PartitionEpoch, 2, 3, 1))
		return kerr.ErrorForCode(replies[0].(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0].ErrorCode)
	}
	answer(kerr.KafkaStorageError.Code)
	w.confirmRoles(2)
	if err := join(); !errors.Is(err, kerr.IneligibleReplica) {
		t.Fatalf("the failed replica joins: %v", err)
	}
	if !slices.ContainsFunc(w.sends, func(send Send) bool { return send.To == 1 && send.Request.Key() == kmsg.LeaderAndISR.Int16() }) {
		t.Fatal("its broker is not asked again")
	}
	answer(kerr.StaleControllerEpoch.Code)
	if err := join(); err != nil {
		t.Fatalf("the replica works, and cannot join: %v", err)
	}
}

// TestAlterPartitionChecks makes each check of KafkaController.tryProcessAlterPartition fail. The
// state has leader 3, leader epoch 1, partition epoch 1 and ISR 3, 1. The brokers 1 and 3 are
// alive.
func TestAlterPartitionChecks(t *testing.T) {
	tests := []struct {
		name   string
		change func(w *world, r *kmsg.AlterPartitionRequest)
		want   *kerr.Error
		top    *kerr.Error
	}{
		{name: "granted"},
		{name: "broker epoch differs", change: func(_ *world, r *kmsg.AlterPartitionRequest) { r.BrokerEpoch++ }, top: kerr.StaleBrokerEpoch},
		{name: "broker unknown", change: func(_ *world, r *kmsg.AlterPartitionRequest) { r.BrokerID = 9 }, top: kerr.StaleBrokerEpoch},
		{name: "topic id unknown", change: func(_ *world, r *kmsg.AlterPartitionRequest) { r.Topics[0].TopicID[3] = 9 }, want: kerr.UnknownTopicID},
		{
			name: "partition unknown", change: func(
				_ *world, r *kmsg.AlterPartitionRequest,
			) {
				r.Topics[0].Partitions[0].Partition = 5
			}, want: kerr.UnknownTopicOrPartition,
		},
		{
			name: "partition epoch ahead", change: func(_ *world, r *kmsg.AlterPartitionRequest) {
				r.Topics[0].Partitions[0].PartitionEpoch = 2
			}, want: kerr.NotController,
		},
		{
			name: "leader epoch ahead", change: func(
				_ *world, r *kmsg.AlterPartitionRequest,
			) {
				r.Topics[0].Partitions[0].LeaderEpoch = 2
			}, want: kerr.NotController,
		},
		{
			name: "leader epoch behind", change: func(
				_ *world, r *kmsg.AlterPartitionRequest,
			) {
				r.Topics[0].Partitions[0].LeaderEpoch = 0
			}, want: kerr.FencedLeaderEpoch,
		},
		{name: "same as it is, partition epoch behind", change: func(_ *world, r *kmsg.AlterPartitionRequest) {
			r.Topics[0].Partitions[0].PartitionEpoch = 0
			r.Topics[0].Partitions[0].NewEpochISR = append(r.Topics[0].Partitions[0].NewEpochISR,
				kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: 1, BrokerEpoch: -1})
		}},
		{
			name: "partition epoch behind", change: func(_ *world, r *kmsg.AlterPartitionRequest) {
				r.Topics[0].Partitions[0].PartitionEpoch = 0
			}, want: kerr.InvalidUpdateVersion,
		},
		{
			name: "recovering", change: func(_ *world, r *kmsg.AlterPartitionRequest) {
				r.Topics[0].Partitions[0].LeaderRecoveryState = 1
			}, want: kerr.InvalidRequest,
		},
		{name: "unknown recovery state", change: func(_ *world, r *kmsg.AlterPartitionRequest) {
			r.Topics[0].Partitions[0].LeaderRecoveryState = 25
		}, top: kerr.UnknownServerError},
		{name: "not from the leader", change: func(w *world, r *kmsg.AlterPartitionRequest) {
			r.BrokerID, r.BrokerEpoch = 1, int64(w.epochOf(1))
		}, want: kerr.InvalidRequest},
		{name: "a dead member", change: func(_ *world, r *kmsg.AlterPartitionRequest) {
			r.Topics[0].Partitions[0].NewEpochISR[0].BrokerID = 2
		}, want: kerr.IneligibleReplica},
		{name: "a member's registered epoch", change: func(w *world, r *kmsg.AlterPartitionRequest) {
			r.Topics[0].Partitions[0].NewEpochISR[0].BrokerEpoch = int64(w.epochOf(3))
		}},
		{name: "an earlier incarnation of a member", change: func(w *world, r *kmsg.AlterPartitionRequest) {
			r.Topics[0].Partitions[0].NewEpochISR[0].BrokerEpoch = int64(w.epochOf(3)) - 1
		}, want: kerr.IneligibleReplica},
		{name: "changed behind our back", change: func(w *world, _ *kmsg.AlterPartitionRequest) {
			w.before = func() { w.nodes[registry.StatePath(cluster.TopicPartition{Topic: "t"})].version++ }
		}, want: kerr.InvalidUpdateVersion},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			w, _ := threeBrokers(t)
			w.unregister(2)
			w.step(brokersChanged{})
			event := alterRequest(w, 3, 1, 1, 3)
			if test.change != nil {
				test.change(w, event.request)
			}
			replies := w.step(event)
			if len(replies) != 1 {
				t.Fatalf("%d replies", len(replies))
			}
			response := replies[0].(*kmsg.AlterPartitionResponse)
			if test.top != nil {
				if response.ErrorCode != test.top.Code {
					t.Fatalf("code %d, want %v", response.ErrorCode, test.top)
				}
				return
			}
			answer := response.Topics[0].Partitions[0]
			if got := kerr.ErrorForCode(answer.ErrorCode); test.want != nil && !errors.Is(got, test.want) || test.want == nil && got != nil {
				t.Fatalf("got %v, want %v", got, test.want)
			}
			if test.want == nil && (answer.LeaderID != 3 || answer.LeaderEpoch != 1) {
				t.Fatalf("answer %+v", answer)
			}
		})
	}
}

// TestLostReplies: the core recognises its own writes. If a response is lost, the registry repeats
// the write, which then fails with a bad version.
func TestLostReplies(t *testing.T) {
	w, _ := threeBrokers(t)
	w.lossy = true
	w.unregister(2)
	w.step(brokersChanged{})
	wantState(t, w, 3, 1, 3, 1)
	for i, isr := range [][]cluster.BrokerID{ids(3), ids(3, 1)} {
		replies := w.step(alterRequest(w, 3, 1, cluster.PartitionEpoch(1+i), isr...))
		answer := replies[0].(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0]
		if answer.ErrorCode != 0 || !slices.Equal(answer.ISR, cluster.Int32s(isr)) || answer.PartitionEpoch != int32(2+i) {
			t.Fatalf("the change to %v was answered with %+v", isr, answer)
		}
		wantState(t, w, 3, 1, isr...)
	}
}

// A leader asks for the ISR that it has, so that its earlier request is refused if it arrives later.
func TestWithdrawalFencesALateRequest(t *testing.T) {
	w, _ := threeBrokers(t)
	w.unregister(2)
	w.step(brokersChanged{})
	w.step(alterRequest(w, 3, 1, 1, 3))
	for range 2 { // a repetition writes nothing
		answer := w.step(alterRequest(w, 3, 1, 2, 3))[0].(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0]
		if answer.ErrorCode != 0 || answer.PartitionEpoch != 3 {
			t.Fatalf("answer %+v", answer)
		}
	}
	w.step(alterRequest(w, 3, 1, 2, 3, 1))
	wantState(t, w, 3, 1, 3)
}

// TestRefusedLeaderLearnsTheState: without the current state, the leader could never ask for a
// change again.
func TestRefusedLeaderLearnsTheState(t *testing.T) {
	w, _ := threeBrokers(t)
	w.unregister(2)
	w.step(brokersChanged{})
	replies := w.step(alterRequest(w, 3, 1, 0, 3))
	answer := replies[0].(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0]
	if answer.ErrorCode != kerr.InvalidUpdateVersion.Code || answer.LeaderEpoch != 1 || answer.PartitionEpoch != 1 || !slices.Equal(answer.ISR, []int32{3, 1}) {
		t.Fatalf("answer %+v", answer)
	}
}

func TestConflictsAreReadAgain(t *testing.T) {
	w, _ := threeBrokers(t)
	path := registry.StatePath(cluster.TopicPartition{Topic: "t"})
	w.unregister(2)
	w.before = func() {
		w.before = func() { // the reads of the brokers come first
			w.before = func() {
				state := w.state("t", 0)
				state.ISR = ids(2, 1)
				w.set(path, registry.EncodePartitionState(&state), registry.AnyVersion)
			}
		}
	}
	w.step(brokersChanged{})
	wantState(t, w, 1, 1, 1)
}

func TestLaterControllersStateIsNeverOverwritten(t *testing.T) {
	w, _ := threeBrokers(t)
	path := registry.StatePath(cluster.TopicPartition{Topic: "t"})
	state := w.state("t", 0)
	state.ControllerEpoch = 50
	w.set(path, registry.EncodePartitionState(&state), registry.AnyVersion)
	w.unregister(2)
	w.step(brokersChanged{})
	wantState(t, w, 2, 0, 2, 3, 1)
}

func TestFencedCoreResigns(t *testing.T) {
	w, _ := threeBrokers(t)
	w.nodes[registry.PathControllerEpoch].version++
	w.unregister(2)
	w.step(brokersChanged{})
	if !errors.Is(w.resign, registry.ErrControllerMoved) {
		t.Fatalf("resigned for %v", w.resign)
	}
	wantState(t, w, 2, 0, 2, 3, 1)
	if replies := w.step(alterRequest(w, 2, 0, 0, 2)); len(replies) != 0 {
		t.Error("a core that has resigned replies")
	}
}

func TestTopicDeletion(t *testing.T) {
	w, _ := threeBrokers(t)
	alive := func(id cluster.BrokerID) bool { return true }
	w.create(registry.DeleteTopicPath("unknown"), nil)
	w.create(registry.DeleteTopicPath("t"), nil)
	w.unregister(1)
	w.step(brokersChanged{})
	w.sends = nil
	w.step(deletionsAsked{})
	if w.nodes[registry.DeleteTopicPath("unknown")] != nil {
		t.Error("the mark of an unknown topic stays")
	}
	gone := false
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.UpdateMetadataRequest); ok && len(request.TopicStates) > 0 {
			gone = gone || request.TopicStates[0].PartitionStates[0].Leader == -2
		}
	}
	if !gone {
		t.Error("no broker learned that the topic is being deleted")
	}
	w.answer(alive)
	if w.nodes[registry.TopicPath("t")] == nil {
		t.Fatal("deleted though a replica's broker is down")
	}
	w.register(1)
	w.step(brokersChanged{})
	w.answer(alive)
	for p := range w.nodes {
		if strings.Contains(p, "/t") && !strings.HasPrefix(p, "/brokers/topics") || strings.HasPrefix(p, registry.TopicPath("t")) {
			if strings.HasSuffix(p, "/t") || strings.HasPrefix(p, registry.TopicPath("t")) {
				t.Errorf("%s is left", p)
			}
		}
	}
	id := w.addTopic("t", ids(1, 2))
	w.step(topicsChanged{})
	if w.core.topics["t"].id != id || w.state("t", 0).Leader != 1 {
		t.Error("the name cannot be used again")
	}
}

// TestUncleanElectionIsTurnedOnAndOff by a change of the broker's dynamic configuration.
func TestUncleanElectionIsTurnedOnAndOff(t *testing.T) {
	w, _ := threeBrokers(t)
	for _, id := range ids(3, 1) {
		w.unregister(id)
		w.step(brokersChanged{})
	}
	w.confirmRoles(2)
	wantState(t, w, 2, 2, 2)
	w.step(uncleanDefault{true})
	w.step(uncleanDefault{false})
	w.register(3)
	w.unregister(2)
	w.step(brokersChanged{})
	wantState(t, w, cluster.NoBroker, 3, 2)
	w.step(uncleanDefault{true})
	wantState(t, w, 3, 4, 3)
}

func TestPreferredElections(t *testing.T) {
	w, _ := threeBrokers(t)
	w.unregister(2)
	w.step(brokersChanged{})
	w.register(2)
	w.step(brokersChanged{})
	elect := func() *kmsg.ElectLeadersResponse {
		request := kmsg.NewPtrElectLeadersRequest()
		request.Version = 2
		request.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0, 7}}}
		return w.step(electLeaders{request})[0].(*kmsg.ElectLeadersResponse)
	}
	code := func(r *kmsg.ElectLeadersResponse, i int) int16 { return r.Topics[0].Partitions[i].ErrorCode }
	if r := elect(); code(r, 0) != kerr.PreferredLeaderNotAvailable.Code || code(r, 1) != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("response %+v", r)
	}
	w.step(rebalanceTicked{})
	wantState(t, w, 3, 1, 3, 1)
	w.step(alterRequest(w, 3, 1, 1, 3, 1, 2))
	w.step(rebalanceTicked{})
	wantState(t, w, 2, 2, 3, 1, 2)
	if r := elect(); code(r, 0) != kerr.ElectionNotNeeded.Code {
		t.Errorf("response %+v", r)
	}
}

func TestReassignment(t *testing.T) {
	w, _ := threeBrokers(t)
	w.register(4)
	w.step(brokersChanged{})
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{
		{Partition: 0, Replicas: []int32{4, 3}},
	}}}
	document := func() registry.Assignment {
		found, err := registry.DecodeTopic("t", w.nodes[registry.TopicPath("t")].data)
		if err != nil {
			t.Fatal(err)
		}
		return found.Partitions[0]
	}
	ask := func() int16 {
		return w.step(alterReassignments{request})[0].(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode
	}
	w.largest = len(w.nodes[registry.TopicPath("t")].data) // so a longer one is refused
	if got := ask(); got != kerr.PolicyViolation.Code || w.resign != nil || !slices.Equal(document().Replicas, ids(2, 3, 1)) {
		t.Fatalf("code %d, resigned for %v, assignment %+v", got, w.resign, document())
	}
	wantState(t, w, 2, 0, 2, 3, 1)
	w.largest = 0
	if got := ask(); got != 0 {
		t.Fatalf("code %d", got)
	}
	if got := document(); !slices.Equal(got.Replicas, ids(4, 3, 2, 1)) || !slices.Equal(got.Adding, ids(4)) || !slices.Equal(got.Removing, ids(2, 1)) {
		t.Fatalf("assignment %+v", got)
	}
	wantState(t, w, 2, 1, 2, 3, 1)
	w.electedCore(3) // a new controller continues it
	state := w.state("t", 0)
	w.sends = nil
	w.step(alterRequest(w, 2, state.LeaderEpoch, state.PartitionEpoch, 2, 3, 1, 4))
	if got := document(); !slices.Equal(got.Replicas, ids(4, 3)) || got.Reassigning() {
		t.Fatalf("assignment %+v", got)
	}
	if state := w.state("t", 0); state.Leader != 4 || !slices.Equal(state.ISR, ids(3, 4)) {
		t.Fatalf("state %+v", state)
	}
	stopped := map[cluster.BrokerID]bool{}
	for _, send := range w.sends {
		if r, ok := send.Request.(*kmsg.StopReplicaRequest); ok && r.Topics[0].PartitionStates[0].Delete {
			stopped[send.To] = true
		}
	}
	if !stopped[1] || !stopped[2] || len(stopped) != 2 {
		t.Errorf("stopped %v", stopped)
	}
}

func TestProducerIDBlocks(t *testing.T) {
	w, _ := threeBrokers(t)
	request := kmsg.NewPtrAllocateProducerIDsRequest()
	request.BrokerID, request.BrokerEpoch = 2, int64(w.epochOf(2))
	var end int64
	for block := range 6 {
		if block == 3 { // the ensemble forgets
			w.nodes[registry.PathProducerIDBlock].data, w.now = nil, w.now.Add(time.Second)
		}
		response := w.step(allocateProducerIDs{request})[0].(*kmsg.AllocateProducerIDsResponse)
		if response.ErrorCode != 0 || response.ProducerIDStart < end || response.ProducerIDLen != 1000 {
			t.Fatalf("after the ids below %d: %+v", end, response)
		}
		end = response.ProducerIDStart + 1000
	}
}

// While there is no controller, brokers may restart. The next controller sees this by their newer
// registrations. Such a broker leaves the ISR, or leads only in a new epoch.
func TestFailoverNoticesWhoHasBounced(t *testing.T) {
	bounce := func(w *world, list ...cluster.BrokerID) {
		for _, id := range list {
			w.unregister(id)
			w.register(id)
		}
		w.electedCore(3)
	}
	t.Run("leader", func(t *testing.T) {
		w, _ := threeBrokers(t)
		bounce(w, 2)
		w.confirmRoles(3)
		wantState(t, w, 3, 2, 3, 1)
	})
	t.Run("follower", func(t *testing.T) {
		w, _ := threeBrokers(t)
		bounce(w, 1)
		w.confirmRoles(2)
		wantState(t, w, 2, 1, 2, 3)
	})
	t.Run("follower, and another one is no longer assigned", func(t *testing.T) {
		w, _ := threeBrokers(t)
		assign(t, w, 2, 3)
		bounce(w, 3)
		w.confirmRoles(2)
		wantState(t, w, 2, 2, 2)
	})
	t.Run("all brokers", func(t *testing.T) {
		w, _ := threeBrokers(t)
		bounce(w, 1, 2, 3)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 7}, 2: {offset: 7}, 3: {offset: 7}}, nil)
		wantState(t, w, 2, 2, 2, 3, 1)
	})
	t.Run("no broker", func(t *testing.T) {
		w, _ := threeBrokers(t)
		bounce(w)
		wantState(t, w, 2, 0, 2, 3, 1)
	})
}

// TestContinuedReassignmentKeepsLogs: if a reassignment has added a replica and it is in sync, the
// next controller does not announce it as new. A new replica gets an empty log if the broker has
// none, but this one may have its log in a failed directory.
func TestContinuedReassignmentKeepsLogs(t *testing.T) {
	w, _ := threeBrokers(t)
	w.register(4)
	w.register(5)
	w.step(brokersChanged{})
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{
		{Partition: 0, Replicas: []int32{4, 5}},
	}}}
	w.step(alterReassignments{request})
	state := w.state("t", 0)
	w.step(alterRequest(w, 2, state.LeaderEpoch, state.PartitionEpoch, 2, 3, 1, 4))
	w.sends = nil
	w.electedCore(3)
	isNew := map[cluster.BrokerID]bool{}
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.LeaderAndISRRequest); ok {
			isNew[send.To] = isNew[send.To] || request.TopicStates[0].PartitionStates[0].IsNew
		}
	}
	if isNew[4] || !isNew[5] {
		t.Errorf("new replicas: %v, want 5 alone", isNew)
	}
}

// TestHalfCancelledReassignmentIsFinished: a controller cancelled a reassignment, and died before
// it removed the added replica from the ISR. The next controller removes it.
func TestHalfCancelledReassignmentIsFinished(t *testing.T) {
	w, _ := threeBrokers(t)
	assign(t, w, 2, 3)
	w.sends = nil
	w.electedCore(3)
	wantState(t, w, 2, 1, 2, 3)
	wantDeleted(t, w, 1)
}

// The same, but the replica is not in the ISR yet. The leader still knows it, and asks to add it.
func TestReplicaOfAHalfCancelledReassignmentCatchesUp(t *testing.T) {
	w, _ := threeBrokers(t)
	w.step(alterRequest(w, 2, 0, 0, 2, 3))
	assign(t, w, 2, 3)
	w.electedCore(3)
	wantState(t, w, 2, 0, 2, 3)
	w.sends = nil
	w.step(alterRequest(w, 2, 0, 1, 2, 3, 1))
	wantState(t, w, 2, 1, 2, 3)
	wantDeleted(t, w, 1)
}

func (w *world) move(replicas ...int32) {
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
	}}
	w.step(alterReassignments{request})
}

func TestTheNextControllerDoesNotRepeatAnOverriddenPlan(t *testing.T) {
	for name, replicas := range map[string][]int32{"cancelled": nil, "replaced": {5}} {
		t.Run(name, func(t *testing.T) {
			w, _ := threeBrokers(t)
			w.register(5)
			w.step(brokersChanged{})
			w.create(registry.PathReassignPartitions, registry.EncodeReassignments(map[cluster.TopicPartition][]cluster.BrokerID{{Topic: "t"}: ids(4)}))
			w.step(reassignAsked{})
			w.move(replicas...)
			w.electedCore(2)
			if p := w.core.topics["t"].partitions[0]; p.has(4) {
				t.Errorf("the partition moves to broker 4 again: %+v", p.assignment)
			}
		})
	}
}

func TestAPlanThatOnlyReordersEnds(t *testing.T) {
	w, _ := threeBrokers(t)
	p := w.core.topics["t"].partitions[0]
	target := slices.Clone(p.assignment.Replicas)
	slices.Reverse(target)
	w.create(registry.PathReassignPartitions, registry.EncodeReassignments(map[cluster.TopicPartition][]cluster.BrokerID{p.tp: target}))
	w.step(reassignAsked{})
	if !slices.Equal(p.assignment.Replicas, target) {
		t.Errorf("assignment: %+v", p.assignment)
	}
	if plan := w.nodes[registry.PathReassignPartitions]; plan != nil {
		t.Errorf("the znode stays: %s", plan.data)
	}
}

// Only a target of the first move is in sync. It is no part of the second move, and stays until that ends.
func TestReplacedReassignmentKeepsTheLastReplicaInSync(t *testing.T) {
	w := suspectsDuringAMove(t)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 10}, 2: {offset: 10}, 3: {offset: 10}, 4: {offset: 20}}, nil)
	w.waitForAnswers(time.Hour)
	w.move(5)
	p, state := w.core.partition(cluster.TopicPartition{Topic: "t"}), w.state("t", 0)
	if state.Leader != 4 || !p.has(4) || !slices.Equal(p.assignment.Target(), ids(5)) {
		t.Fatalf("state %+v, assignment %+v", state, p.assignment)
	}
	w.step(alterRequest(w, 4, state.LeaderEpoch, state.PartitionEpoch, 4, 5))
	if !slices.Equal(p.assignment.Replicas, ids(5)) {
		t.Errorf("at the end: %+v", p.assignment)
	}
}

// suspectsDuringAMove: t-0 moves to brokers 4 and 5. When 4 is in sync, all brokers in sync lose their power.
func suspectsDuringAMove(t *testing.T) *world {
	w, _ := threeBrokers(t)
	w.register(4)
	w.register(5)
	w.step(brokersChanged{})
	w.move(4, 5)
	state := w.state("t", 0)
	w.step(alterRequest(w, 2, state.LeaderEpoch, state.PartitionEpoch, 2, 3, 1, 4))
	for _, id := range ids(1, 2, 3, 4) {
		w.unregister(id)
		w.returned(id)
	}
	w.electedCore(3)
	return w
}

// Only the added replica has kept all records. Neither a cancellation nor another target keeps it out of the election.
func TestChangedReassignmentKeepsSuspects(t *testing.T) {
	for _, target := range [][]int32{nil, {2, 3}, {5}} {
		w := suspectsDuringAMove(t)
		w.move(target...)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 10}, 2: {offset: 10}, 3: {offset: 10}, 4: {offset: 20}}, nil)
		w.waitForAnswers(time.Hour)
		if state := w.state("t", 0); state.Leader != 4 {
			t.Errorf("target %v: %+v", target, state)
		}
	}
}

// Broker 5 has the furthest log, but is not in the ISR, as if it had died a moment before the others. It stays a
// replica until the others have copied its records.
func TestChangedReassignmentWaitsForTheElection(t *testing.T) {
	for _, target := range [][]int32{nil, {2, 4}} {
		w := suspectsDuringAMove(t)
		w.unregister(5)
		w.returned(5)
		w.step(brokersChanged{})
		p := w.core.partition(cluster.TopicPartition{Topic: "t"})
		want := p.assignment.Origin()
		if target != nil {
			want = cluster.BrokerIDs(target)
		}
		w.move(target...)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 10}, 2: {offset: 10}, 3: {offset: 10}, 4: {offset: 10}, 5: {offset: 20}}, nil)
		state := w.state("t", 0)
		if state.Leader != 5 {
			t.Errorf("target %v: %+v", target, state)
			continue
		}
		w.step(alterRequest(w, 5, state.LeaderEpoch, state.PartitionEpoch, 5, 1, 2, 3, 4))
		if p.assignment.Reassigning() || !slices.Equal(p.assignment.Replicas, want) {
			t.Errorf("target %v: %+v, want %v", target, p.assignment, want)
		}
	}
}

// A reassignment is overridden, and all brokers in sync are suspect. A replica that only the first one had added
// keeps its log, which may be the only copy.
func TestOverriddenReassignmentKeepsLogs(t *testing.T) {
	for name, test := range map[string]struct {
		override func(*world)
		isr      []cluster.BrokerID
		deletes  []bool // of each replica that stops
	}{
		"by this controller": {func(w *world) { w.move(2, 4) }, ids(2, 3, 1, 4), nil},
		"by one that has died before it wrote the state": {func(w *world) {
			assign(t, w, 2, 3, 1)
			w.electedCore(1)
		}, ids(2, 3, 1), []bool{false}},
	} {
		t.Run(name, func(t *testing.T) {
			w := suspectsDuringAMove(t)
			w.sends = nil
			test.override(w)
			if state := w.state("t", 0); state.Leader >= 0 || !slices.Equal(state.ISR, test.isr) {
				t.Errorf("state %+v", state)
			}
			var deletes []bool
			for _, send := range w.sends {
				if r, ok := send.Request.(*kmsg.StopReplicaRequest); ok {
					deletes = append(deletes, r.Topics[0].PartitionStates[0].Delete)
				}
			}
			if !slices.Equal(deletes, test.deletes) {
				t.Errorf("stopped replicas delete their logs: %v, want %v", deletes, test.deletes)
			}
		})
	}
}

func wantDeleted(t *testing.T, w *world, id cluster.BrokerID) {
	t.Helper()
	if !slices.ContainsFunc(w.sends, func(send Send) bool {
		r, ok := send.Request.(*kmsg.StopReplicaRequest)
		return ok && send.To == id && r.Topics[0].PartitionStates[0].Delete
	}) {
		t.Error("the replica that is no longer assigned was not deleted")
	}
}

// A new controller tells each broker about each of its partitions once, whether it has changed the state or not.
func TestFailoverAnnouncesEachPartitionOnce(t *testing.T) {
	w, _ := threeBrokers(t)
	w.addTopic("untouched", []cluster.BrokerID{1, 3})
	w.step(topicsChanged{})
	w.unregister(2)
	w.sends = nil
	w.electedCore(3)
	told := map[cluster.BrokerID][]string{}
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.LeaderAndISRRequest); ok {
			for _, topic := range request.TopicStates {
				told[send.To] = append(told[send.To], topic.Topic)
			}
		}
	}
	for _, id := range []cluster.BrokerID{1, 3} {
		if !slices.Equal(told[id], []string{"t", "untouched"}) {
			t.Errorf("broker %d was told about %v", id, told[id])
		}
	}
}
