package partition

import (
	"reflect"
	"testing"

	"understudy/internal/streaming/cluster"
)

func needingTwo(now Instant) *Environment { return &Environment{Now: now, MinISR: 2, Alive: alive} }

// loneLeader has committed 100 records. Since its first second, it is the whole ISR, and broker 2 is eligible.
func loneLeader(t *testing.T, minEnd cluster.Offset) *Replica {
	t.Helper()
	r := leaderOf(t, 0, 1, 2)
	r.Appended(100, at(second))
	fetched(r, 2, 100, second)
	r.Appended(110, at(second)) // with acks=all, and never acknowledged
	alone := assign(1, 6, 11, 1)
	alone.Eligible = cluster.Eligible{Replicas: []cluster.BrokerID{2}, MinEnd: minEnd}
	r.MakeLeader(alone, 0, 110, needingTwo(second))
	return r
}

func TestLeaderReviewsTheEligibleReplicas(t *testing.T) {
	proof, none := &cluster.Eligible{Replicas: []cluster.BrokerID{2}, MinEnd: 100}, &cluster.Eligible{}
	tick := func(now Instant) func(*Replica) *Change {
		return func(r *Replica) *Change { return r.MaybeShrink(needingTwo(now)) }
	}
	acksOne := func(now Instant) func(*Replica) *Change {
		return func(r *Replica) *Change { return r.AcknowledgedAlone(120, needingTwo(now)) }
	}
	for name, test := range map[string]struct {
		minEnd cluster.Offset
		event  func(*Replica) *Change
		want   *cluster.Eligible
	}{
		"the list is new":                {cluster.NoOffset, tick(second), proof},
		"an earlier version has made it": {0, tick(second), proof},
		"the offset is known":            {100, tick(99 * second), nil},
		"acks=1 before the offset":       {cluster.NoOffset, acksOne(second), none},
		"acks=1 after it":                {100, acksOne(second), none},
		"min.insync.replicas is 1":       {100, func(r *Replica) *Change { return r.ReviewEligible(at(second)) }, none},
	} {
		var got *cluster.Eligible
		if change := test.event(loneLeader(t, test.minEnd)); change != nil {
			got = change.Eligible
		}
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: the leader asks for %+v, want %+v", name, got, test.want)
		}
	}
}

// The previous leader may have committed all 110 records, and this one has only learned of 100.
func TestANewLeaderNamesAllThatItBeganWith(t *testing.T) {
	r := loneLeader(t, 100)
	r.MakeFollower(assign(2, 7, 12, 1, 2))
	elected := assign(1, 8, 13, 1)
	elected.Eligible = cluster.Eligible{Replicas: []cluster.BrokerID{2}, MinEnd: cluster.NoOffset}
	r.MakeLeader(elected, 0, 110, needingTwo(second))
	change := r.ReviewEligible(needingTwo(second))
	if r.HighWatermark() != 100 || r.MinEnd() != 110 || change == nil || change.Eligible.MinEnd != 110 {
		t.Errorf("with the high watermark %d, it names %d, and asks for %+v", r.HighWatermark(), r.MinEnd(), change)
	}
}

func TestProducersWaitForSilentReplicasAsInKafka(t *testing.T) {
	r := loneLeader(t, 0)
	if r.AwaitsEligible(2, second) {
		t.Error("they wait for a replica that has died")
	}
	r.eligible.Silent = true
	if !r.AwaitsEligible(2, 18*second) || r.AwaitsEligible(2, 19*second) || r.AwaitsEligible(3, second) {
		t.Error("they do not wait for 18 s, and only if that can help")
	}
}

// An operator lowers min.insync.replicas, while the controller could still elect broker 2.
func TestNothingIsCommittedWhileAReplicaIsEligible(t *testing.T) {
	for _, answeredIn := range []cluster.PartitionEpoch{12, 11} { // 11: Apache's controller agrees without a write
		r := loneLeader(t, 0)
		change := r.ReviewEligible(at(second))
		if r.Reconsider(at(second)) {
			t.Fatalf("committed up to %d before the controller's answer", r.HighWatermark())
		}
		_, again := r.ChangeDone(change.Sequence, &assign(1, 6, answeredIn, 1).PartitionState, nil, at(second))
		if r.HighWatermark() != 110 || r.HasEligible() || again != nil {
			t.Errorf("after an answer in partition epoch %d: committed up to %d, and asks for %+v", answeredIn, r.HighWatermark(), again)
		}
	}
}
