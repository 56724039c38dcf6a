package controller

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func (w *world) fill(full ...cluster.BrokerID) {
	var verdict journal.Verdict
	for _, id := range full {
		verdict = append(verdict, journal.UnresponsiveBroker{Broker: id, Epoch: w.epochOf(id), Full: true, Replicas: cluster.AllReplicas})
	}
	w.step(verdictChanged{&verdict})
}

func (w *world) askForISR(isr ...cluster.BrokerID) error {
	state := w.state("t", 0)
	replies := w.step(alterRequest(w, state.Leader, state.LeaderEpoch, state.PartitionEpoch, isr...))
	return kerr.ErrorForCode(replies[0].(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0].ErrorCode)
}

func TestAFullBrokerGivesWay(t *testing.T) {
	w, _ := threeBrokers(t)
	w.fill(2)
	wantState(t, w, 3, 1, 3, 1)
	if err := w.askForISR(3, 1, 2); !errors.Is(err, kerr.IneligibleReplica) {
		t.Fatalf("it joins: %v", err)
	}
	w.fill()
	if err := w.askForISR(3, 1, 2); err != nil {
		t.Fatalf("it has room, and cannot join: %v", err)
	}
}

func TestAFullBrokerLeadsUntilAnotherCan(t *testing.T) {
	w, _ := threeBrokers(t)
	if err := w.askForISR(2); err != nil {
		t.Fatal(err)
	}
	w.fill(2)
	wantState(t, w, 2, 0, 2)
	w.addTopic("single", ids(2))
	w.step(topicsChanged{})
	if leader := w.state("single", 0).Leader; leader != 2 {
		t.Errorf("its only replica does not lead, but %d", leader)
	}
	if err := w.askForISR(2, 1); err != nil {
		t.Fatal(err)
	}
	wantState(t, w, 1, 1, 1)
}

func TestAFullBrokerLeadsNoNewPartition(t *testing.T) {
	w, _ := threeBrokers(t)
	w.fill(2)
	w.addTopic("new", ids(2, 3))
	w.step(topicsChanged{})
	if leader := w.state("new", 0).Leader; leader != 3 {
		t.Errorf("broker %d leads", leader)
	}
}

func TestAFullDirectoryConcernsOnlyItsReplicas(t *testing.T) {
	w, _ := threeBrokers(t)
	fill := func(replicas cluster.Replicas) {
		w.step(verdictChanged{&journal.Verdict{{Broker: 2, Epoch: w.epochOf(2), Full: true, Replicas: replicas}}})
	}
	fill("other 0,t 1")
	wantState(t, w, 2, 0, 2, 3, 1)
	fill("other 0,t 0 1")
	wantState(t, w, 3, 1, 3, 1)
}

func TestAllReplicasStayIfMostAreFull(t *testing.T) {
	w, _ := threeBrokers(t)
	w.fill(2, 3)
	wantState(t, w, 2, 0, 2, 3, 1)
}

func TestCommitsKeepAFullReplicaWhileAnotherIsOutOfSync(t *testing.T) {
	w, _ := threeBrokers(t)
	w.addTopic("__consumer_offsets", ids(1, 2, 3))
	w.step(topicsChanged{})
	p := w.core.partition(cluster.TopicPartition{Topic: "__consumer_offsets"})
	p.state.ISR = ids(1, 2)
	w.fill(2)
	if len(p.state.ISR) != 2 {
		t.Errorf("the ISR is %v", p.state.ISR)
	}
}
