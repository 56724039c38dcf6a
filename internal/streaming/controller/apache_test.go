package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// mixedWorld has a partition on Apache's broker 3 and understudy's broker 1. Both have answered the controller, broker 2.
func mixedWorld(t *testing.T, replicas ...cluster.BrokerID) *world {
	t.Helper()
	w := newWorld(t)
	w.returned(1)
	w.returned(2)
	w.register(3)
	w.addTopic("t", replicas)
	w.electedCore(2)
	w.confirmRoles(1)
	w.confirmRoles(3)
	return w
}

func (w *world) reportApache() {
	w.step(judged(journal.Verdict{{Broker: 3, Epoch: w.epochOf(3), KeepsLeaders: true}}))
}

func TestApachesBrokerLeadsUntilItsSessionEnds(t *testing.T) {
	w := mixedWorld(t, 3, 1)
	w.addTopic("followed", ids(1, 3))
	w.step(topicsChanged{})
	w.reportApache()
	w.confirmRoles(1)
	wantState(t, w, 3, 0, 3, 1)
	if followed := w.state("followed", 0); !slices.Equal(followed.ISR, ids(1)) {
		t.Errorf("the ISR of a partition that it follows is %v", followed.ISR)
	}
	w.unregister(3)
	w.step(brokersChanged{})
	w.confirmRoles(1)
	wantState(t, w, 1, 2, 1)
}

func TestNoPreferredLeaderReplacesApachesSilentBroker(t *testing.T) {
	for name, silence := range map[string]func(*world){
		"unresponsive": (*world).reportApache,
		"one witness": func(w *world) {
			w.step(healthChanged{&health.Summary{Links: health.NewLinks(health.Link{Witness: 2, Broker: 3})}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := mixedWorld(t, 3, 1)
			w.core.topics["t"].partition(0).assignment.Replicas = ids(1, 3)
			silence(w)
			w.step(rebalanceTicked{})
			w.step(alwaysPreferred())
			wantState(t, w, 3, 0, 3, 1)
			w.step(judged(journal.Verdict{}))
			w.step(broken(""))
			w.step(alwaysPreferred())
			wantState(t, w, 1, 1, 3, 1)
		})
	}
}

func TestTheISRShrinksToApachesBrokerAfterItHasAnswered(t *testing.T) {
	for name, leave := range map[string]func(*world){
		"stop": func(w *world) {
			w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: 1, BrokerEpoch: int64(w.epochOf(1))}})
		},
		"death":          func(w *world) { w.step(brokerRefused{1, w.epochOf(1)}) },
		"end of session": func(w *world) { w.unregister(1); w.step(brokersChanged{}) },
		"new controller": func(w *world) { w.unregister(1); w.electedCore(2) },
	} {
		for _, replicas := range [][]cluster.BrokerID{ids(3, 1), ids(1, 3)} {
			t.Run(name, func(t *testing.T) {
				w := mixedWorld(t, replicas...)
				leave(w)
				elections := cluster.LeaderEpoch(slices.Index(replicas, 3))
				wantState(t, w, 3, elections, replicas...)
				w.confirmRoles(3)
				wantState(t, w, 3, elections+1, 3)
			})
		}
	}
}

// Apache's leader loses power, and its follower restarts before that session ends.
func TestAFollowerOutlastsApachesLeader(t *testing.T) {
	w := mixedWorld(t, 3, 1)
	w.reportApache()
	w.unregister(1)
	w.step(brokersChanged{})
	w.step(judged(journal.Verdict{}))
	w.returned(1)
	w.step(brokersChanged{})
	w.unregister(3)
	w.register(3)
	w.step(brokersChanged{})
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 90}, 3: {offset: 80}}, nil)
	if got := w.state("t", 0); got.Leader != 1 || !slices.Equal(got.ISR, ids(1)) {
		t.Errorf("the state is %+v", got)
	}
}

// A restarted member of Apache may have lost power, so the controller waits for the other member.
func TestApachesRestartedMemberWaitsForTheOthers(t *testing.T) {
	w := newStoppedWorld(t, ids(1, 3))
	w.register(3)
	w.electedCore(9)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{3: {offset: 80}}, nil)
	w.waitForAnswers(defaultReplicaWait / 2)
	wantState(t, w, cluster.NoBroker, 5, 1, 3)
	w.now = w.now.Add(defaultReplicaWait / 2)
	w.step(inquiryTicked{})
	wantState(t, w, 3, 6, 3)
	if elections := w.core.Elections(); len(elections) != 1 || elections[0].Rule != journal.Partial {
		t.Errorf("the journal does not warn of the missing member: %+v", elections)
	}
}

// The follower may have lost power. The leader's request shows that it still has all records.
func TestApachesSilentLeaderStopsAloneInSync(t *testing.T) {
	w := mixedWorld(t, 3, 1)
	w.reportApache()
	w.unregister(1)
	w.returned(1)
	w.step(brokersChanged{})
	wantState(t, w, 3, 0, 3, 1)
	w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: 3, BrokerEpoch: int64(w.epochOf(3))}})
	wantState(t, w, 3, 1, 3)
}

func TestNoRestartedMemberReplacesALeaderThatRuns(t *testing.T) {
	for name, restart := range map[string]func(*world, cluster.BrokerID){"ours": (*world).returned, "Apache's": (*world).register} {
		t.Run(name, func(t *testing.T) {
			w := mixedWorld(t, 1, 3)
			w.step(judged(journal.Verdict{{Broker: 1, Epoch: w.epochOf(1)}, {Broker: 3, Epoch: w.epochOf(3)}}))
			w.unregister(3)
			restart(w, 3)
			w.step(brokersChanged{})
			w.step(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: 1, BrokerEpoch: int64(w.epochOf(1))}})
			wantState(t, w, 1, 0, 1, 3)
		})
	}
}

func TestApachesBrokerThatMayNotAnswerLeadsAsInKafka(t *testing.T) {
	w := newStoppedWorld(t, ids(1, 3))
	w.returned(1)
	w.register(3)
	w.electedCore(9)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 4, offset: 90}}, nil)
	w.step(logEndsAnswered{3, w.epochOf(3), &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}},
	}}})
	wantState(t, w, 3, 6, 3)
}

// Kafka 2.8 would keep a refused change pending. It gets the unchanged ISR as a success.
func TestApachesOldLeaderLearnsOfARefusal(t *testing.T) {
	w := mixedWorld(t, 3, 2, 1)
	w.confirmRoles(2)
	w.fill(1)
	state := w.state("t", 0)
	event := alterRequest(w, 3, state.LeaderEpoch, state.PartitionEpoch)
	event.request.Version, event.request.Topics[0].Topic, event.request.Topics[0].Partitions[0].NewISR = 0, "t", []int32{3, 2, 1}
	answer := w.step(event)[0].(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0]
	if answer.ErrorCode != 0 || !slices.Equal(answer.ISR, []int32{3, 2}) || answer.PartitionEpoch != int32(state.PartitionEpoch) {
		t.Errorf("%+v, for the state %+v", answer, state)
	}
	event.request.Topics[0].Partitions[0].LeaderEpoch++
	if code := w.step(event)[0].(*kmsg.AlterPartitionResponse).ErrorCode; code != kerr.NotController.Code {
		t.Errorf("a leader that knows a later controller gets %v", kerr.ErrorForCode(code))
	}
}
