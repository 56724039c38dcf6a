package controller

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

func (w *world) sickness(sick ...cluster.BrokerID) *health.Summary {
	summary := &health.Summary{}
	for _, id := range sick {
		summary.Sick = append(summary.Sick, journal.SickBroker{Broker: id, Epoch: w.epochOf(id)})
	}
	return summary
}

func (w *world) sicken(sick ...cluster.BrokerID) {
	w.step(healthChanged{w.sickness(sick...)})
	w.step(inquiryTicked{})
}

// confirmDrain repeats the last drain, with the leader's word that it is done.
func (w *world) confirmDrain() {
	w.t.Helper()
	if len(w.drains) == 0 {
		w.t.Fatal("no leader drains")
	}
	drain := w.drains[len(w.drains)-1]
	drain.leaders[0].confirmed = confirmation{map[cluster.TopicPartition]bool{{Topic: "t"}: true}, w.now.Add(cluster.DrainLease)}
	w.step(drain)
}

func threeOfOurs(t *testing.T) *world {
	w, _ := threeOf(t, (*world).returned)
	return w
}

func (w *world) wantAnswer(want error, isr ...cluster.BrokerID) {
	w.t.Helper()
	if err := w.askForISR(isr...); !errors.Is(err, want) {
		w.t.Fatalf("the ISR %v: %v, want %v", isr, err, want)
	}
}

func TestASickLeaderMovesOnlyWhenItHasDrained(t *testing.T) {
	w := threeOfOurs(t)
	w.sicken(2)
	wantState(t, w, 2, 0, 2, 3, 1)
	w.confirmDrain()
	wantState(t, w, 3, 1, 2, 3, 1)
	w.drains = nil
	if w.step(inquiryTicked{}); len(w.drains) > 0 {
		t.Error("the new leader drains")
	}
}

func TestALeaderThatRecoversDuringItsDrainStays(t *testing.T) {
	w := threeOfOurs(t)
	w.sicken(2)
	w.sicken()
	w.confirmDrain()
	wantState(t, w, 2, 0, 2, 3, 1)
}

func TestASickLeaderWithoutAWellMemberDoesNotDrain(t *testing.T) {
	w := threeOfOurs(t)
	w.wantAnswer(nil, 2, 3)
	if w.sicken(2, 3); len(w.drains) > 0 {
		t.Error("it refuses records for an election that cannot come")
	}
}

func TestASickLeaderKeepsAWellMember(t *testing.T) {
	w := threeOfOurs(t)
	w.sicken(2)
	w.wantAnswer(kerr.OperationNotAttempted, 2)
	w.wantAnswer(nil, 2, 3)
	w.wantAnswer(kerr.OperationNotAttempted, 2)

	cut := w.sickness(2)
	cut.Links = health.NewLinks(health.Link{Witness: 2, Broker: 3})
	w.step(healthChanged{cut})
	w.wantAnswer(nil, 2)
}

func TestAFollowerThatIsOnlySlowStaysInTheISR(t *testing.T) {
	w := threeOfOurs(t)
	w.sicken(3)
	wantState(t, w, 2, 0, 2, 3, 1)
}

func TestASickFollowerThatHasFailedJoinsOnlyWhereItIsNeeded(t *testing.T) {
	w := threeOfOurs(t)
	w.sicken(3)
	w.wantAnswer(nil, 2, 1)
	w.wantAnswer(kerr.IneligibleReplica, 2, 1, 3)
	w.wantAnswer(nil, 2)
	w.wantAnswer(nil, 2, 3)
	w.step(inquiryTicked{})
	wantState(t, w, 2, 0, 2, 3)

	w.wantAnswer(nil, 2, 3, 1)
	w.step(inquiryTicked{})
	if isr := w.state("t", 0).ISR; len(isr) != 2 {
		t.Fatalf("the others suffice again, and the ISR is %v", isr)
	}
	w.sicken()
	w.wantAnswer(nil, 2, 1, 3)
}

func TestNoISRFallsBelowItsMinimumForASickFollower(t *testing.T) {
	w := threeOfOurs(t)
	w.core.partition(cluster.TopicPartition{Topic: "t"}).topic.minISR = 3
	w.sicken(3)
	w.wantAnswer(nil, 2, 1)
	w.wantAnswer(nil, 2, 1, 3)
	w.step(inquiryTicked{})
	wantState(t, w, 2, 0, 2, 1, 3)
}

func TestAFailoverElectsASickBrokerLast(t *testing.T) {
	for _, test := range []struct {
		isr  []cluster.BrokerID
		want cluster.BrokerID
	}{{ids(2, 3, 1), 1}, {ids(2, 3), 3}} {
		w := threeOfOurs(t)
		w.wantAnswer(nil, test.isr...)
		w.sicken(3)
		w.unregister(2)
		if w.step(brokersChanged{}); w.state("t", 0).Leader != test.want {
			t.Errorf("from %v: %+v", test.isr, w.state("t", 0))
		}
	}
}

func TestNoPreferredElectionChoosesASickBroker(t *testing.T) {
	w := threeOfOurs(t)
	w.sicken(2)
	w.confirmDrain()
	p := w.core.partition(cluster.TopicPartition{Topic: "t"})
	if next, write := w.core.place(p, preferred); write {
		t.Errorf("it elects %+v", next)
	}
	w.sicken()
	if next, _ := w.core.place(p, preferred); next.Leader != 2 {
		t.Errorf("after its recovery, it elects %+v", next)
	}
}

func TestASickLeaderThatIsAheadGetsMoreTime(t *testing.T) {
	w := threeOfOurs(t)
	w.core.membership.sessionTimeout = 18 * time.Second
	sayAhead(w, 3, 1)
	summary := w.sickness(2)
	summary.Verdict = journal.Verdict{{Broker: 2, Epoch: w.epochOf(2), Witnesses: ids(1, 3)}}
	w.step(healthChanged{summary})
	w.waitForAnswers(53 * time.Second)
	w.wantLeader("while it may deliver its records", 2)
	w.waitForAnswers(2 * time.Second)
	w.wantLeader("after three timeouts of a session", 3)
}
