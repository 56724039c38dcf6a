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
	w.step(judged(verdict))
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
		w.step(judged(journal.Verdict{{Broker: 2, Epoch: w.epochOf(2), Full: true, Replicas: replicas}}))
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

func (w *world) moves() bool {
	return w.core.partition(cluster.TopicPartition{Topic: "t"}).assignment.Reassigning()
}

// t-0 is on 2, 3 and 1, and 2 leads. The end of a move must not depend on whether the disks fill first or last.
func TestAMoveEndsWithoutFullReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		target    []int32
		isr, full []cluster.BrokerID
		ends      bool
	}{
		"a kept and the removed one are full": {[]int32{2, 3, 4}, ids(2, 4), ids(1, 3), true},
		"the kept one has room":               {[]int32{2, 3, 4}, ids(2, 4), ids(1), false},
		"the removed one is in sync":          {[]int32{2, 3, 4}, ids(2, 1, 4), ids(3), false},
		"the added one lags":                  {[]int32{2, 3, 4}, ids(2, 3), ids(1, 4), false},
	} {
		for _, fullFirst := range []bool{false, true} {
			w, _ := threeBrokers(t)
			w.register(4)
			w.step(brokersChanged{})
			if fullFirst {
				w.fill(c.full...)
			}
			w.move(c.target...)
			if err := w.askForISR(c.isr...); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if !fullFirst {
				w.fill(c.full...)
			}
			if w.moves() == c.ends {
				t.Errorf("%s, full first: %v: state %+v, ends: %v", name, fullFirst, w.state("t", 0), !c.ends)
			} else if c.ends {
				wantDeleted(t, w, 1)
			}
		}
	}
}

// Broker 1 is full, and is in sync until the added replica lets the others do without it.
func TestAMoveEndsWhenItsFullReplicaGivesWay(t *testing.T) {
	w, _ := threeOf(t, (*world).returned)
	w.returned(4)
	w.step(brokersChanged{})
	err := w.askForISR(2, 1)
	w.fill(1, 3)
	w.move(2, 3, 4)
	if err = errors.Join(err, w.askForISR(2, 1, 4)); err != nil || w.moves() {
		t.Fatalf("state %+v, %v", w.state("t", 0), err)
	}
	wantDeleted(t, w, 1)
}

func TestAMoveWaitsForFullReplicasIfCopiesAreAtRisk(t *testing.T) {
	for name, risk := range map[string]func(*world, *partition){
		"":                             func(*world, *partition) {},
		"no leader":                    func(_ *world, p *partition) { p.state.Leader = cluster.NoBroker },
		"one replica in sync":          func(_ *world, p *partition) { p.state.Leader, p.state.ISR = 4, ids(4) },
		"an ISR member is away":        func(w *world, _ *partition) { w.core.brokers[4].refusing = true },
		"an ISR member has restarted":  func(w *world, p *partition) { w.core.brokers[4].Epoch = p.state.AsOf + 1 },
		"the full one is away":         func(w *world, _ *partition) { w.core.brokers[3].refusing = true },
		"a replica has no replacement": func(_ *world, p *partition) { p.assignment.Adding = nil },
	} {
		w, _ := threeBrokers(t)
		w.register(4)
		w.step(brokersChanged{})
		w.move(2, 3, 4)
		w.fill(1, 2, 3)
		p := w.core.partition(cluster.TopicPartition{Topic: "t"})
		p.state.ISR = ids(2, 4)
		if risk(w, p); w.core.reassignments.mayEnd(p) != (name == "") {
			t.Errorf("risk %q: the move may end: %v", name, name != "")
		}
	}
}
