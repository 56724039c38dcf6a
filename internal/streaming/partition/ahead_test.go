package partition

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

// outrunning returns a leader with ten records with acks=1 that are due, and on no follower.
func outrunning(t *testing.T) *Replica {
	r := leaderOf(t, 0, 1, 2, 3)
	r.Appended(10, at(second))
	r.AppendedAlone(10, second)
	if r.Age(second, time.Millisecond) || !r.Age(2*second, time.Millisecond) || !r.Outruns() {
		t.Fatal("the records are not due after the limit, or before it")
	}
	return r
}

// sampled calls SampleLag until there is a change.
func sampled(t *testing.T, r *Replica, calls int, want ...cluster.BrokerID) *Change {
	t.Helper()
	for call := 1; call <= calls; call++ {
		if change := r.SampleLag(true); change != nil {
			if call != calls || !slices.Equal(change.AheadOf, want) || !slices.Equal(change.ISR, r.ISR()) {
				t.Fatalf("call %d of %d: %+v, want ahead of %v", call, calls, change, want)
			}
			return change
		}
	}
	t.Fatalf("no change after %d calls", calls)
	return nil
}

func settle(r *Replica, change *Change, err error) {
	r.ChangeDone(change.Sequence, &cluster.PartitionState{
		Leader: 1, LeaderEpoch: change.LeaderEpoch, PartitionEpoch: change.PartitionEpoch + 1, ISR: change.ISR,
	}, err, at(2*second))
}

func TestALeaderIsAheadOnlyWhileTheControllerKnowsIt(t *testing.T) {
	r := outrunning(t)
	settle(r, sampled(t, r, aheadAfter, 2, 3), kerr.InvalidUpdateVersion)
	change := sampled(t, r, 1, 2, 3)
	if r.Ahead() {
		t.Error("it is ahead before the controller has agreed")
	}
	if settle(r, change, nil); !r.Ahead() || r.SampleLag(true) != nil {
		t.Error("the controller's answer does not count")
	}
	fetched(r, 3, 10, 2*second)
	if change = sampled(t, r, calmSamples, 2); r.Ahead() || r.Outruns() {
		t.Error("it is ahead although a follower has caught up, and may be elected")
	}
	settle(r, change, nil)
	fetched(r, 2, 10, 2*second)
	settle(r, sampled(t, r, calmSamples), nil)
	for range aheadAfter * calmSamples {
		r.SampleLag(true)
	}
	if r.NeedsLagSamples() {
		t.Error("the sampling never ends")
	}
}

func TestALeaderTakesBackALeadThatHadNoAnswer(t *testing.T) {
	r := outrunning(t)
	sampled(t, r, aheadAfter, 2, 3)
	r.MakeFollower(assign(2, 6, 12, 1, 2, 3))
	if r.MakeLeader(assign(1, 7, 13, 1, 2, 3), 0, 10, at(2*second)); !r.NeedsLagSamples() {
		t.Fatal("the request is forgotten")
	}
	sampled(t, r, 1)
}

func TestALeaderThatIsCutOffDoesNotAskToBeKept(t *testing.T) {
	r := outrunning(t)
	for range 2 * aheadAfter {
		if change := r.SampleLag(false); change != nil {
			t.Fatalf("%+v", change)
		}
	}
}

func TestAFollowerThatJoinsDoesNotHideALead(t *testing.T) {
	r := leaderOf(t, 0, 1, 2)
	r.Appended(10, at(second))
	r.AppendedAlone(10, second)
	r.Age(2*second, time.Millisecond)
	r.lead.counters = []lagCounter{{id: 2, points: aheadAfter * calmSamples}}
	if settle(r, sampled(t, r, 1, 2), nil); !r.Ahead() {
		t.Fatal("it is not ahead")
	}
	if _, change := fetched(r, 3, 0, 3*second); change != nil {
		t.Fatalf("broker 3 joins, and is not known to lag: %+v", change)
	}
	settle(r, sampled(t, r, aheadAfter-1, 2, 3), nil)
	_, change := fetched(r, 3, 0, 4*second)
	if change == nil {
		t.Fatal("broker 3 does not join")
	}
	if settle(r, change, nil); !r.Ahead() {
		t.Error("it is no longer ahead")
	}
}

// Below the minimum, the high watermark stands still, so reaching it says nothing of the records with acks=1.
func TestAFollowerJoinsALoneLeaderWithItsRecords(t *testing.T) {
	r := leaderOf(t, 0, 1)
	env := &Environment{Now: 2 * second, MinISR: 2, Alive: alive}
	r.Appended(10, env)
	r.AppendedAlone(10, second)
	r.Age(2*second, time.Millisecond)
	for _, offset := range []cluster.Offset{0, 10} {
		_, change := r.FollowerFetched(&FollowerFetch{Replica: 2, Epoch: cluster.UnknownBrokerEpoch, Offset: offset}, env)
		if (change != nil) != (offset == 10) {
			t.Errorf("at offset %d: %+v", offset, change)
		}
	}
}

func TestDrainWaitsForTheWholeISR(t *testing.T) {
	r := outrunning(t)
	for _, id := range []cluster.BrokerID{2, 3} {
		if r.Drain(1, 3*second) {
			t.Fatalf("drained without broker %d", id)
		}
		fetched(r, id, 10, 2*second)
	}
	r.Appended(20, at(2*second)) // with acks=all
	if !r.Drain(1, 3*second) || !r.Draining(2*second) || r.Draining(3*second) {
		t.Error("not drained, or not for the time of the lease")
	}
	if r.MakeFollower(assign(2, 6, 12, 1, 2, 3)); r.Draining(2 * second) {
		t.Error("the next leadership would begin with a drain")
	}
}

func TestDrainWaitsForTheRecordsOfTheLastLeader(t *testing.T) {
	r := leaderOf(t, 0, 1, 2, 3)
	r.MakeFollower(assign(2, 6, 12, 1, 2, 3))
	r.MakeLeader(assign(1, 7, 13, 1, 3), 0, 10, at(second))
	fetched(r, 3, 8, second)
	if r.Drain(1, 3*second) {
		t.Error("drained, although broker 3 lacks two records")
	}
	fetched(r, 3, 10, second)
	if !r.Drain(1, 3*second) {
		t.Error("not drained")
	}
}

func TestAFollowerThatLeftEarlyIsInSyncForKafka(t *testing.T) {
	r := leaderOf(t, 0, 1, 2, 3)
	r.FollowerFetched(&FollowerFetch{Replica: 3, Epoch: 7}, at(second))
	r.MakeLeader(assign(1, 6, 11, 1), 0, 0, at(2*second))
	r.Appended(10, at(2*second))
	if !r.InSyncForKafka(2, 31*second) || r.InSyncForKafka(2, 32*second) {
		t.Error("not for the lag time")
	}
	if r.FollowerFetched(&FollowerFetch{Replica: 3, Epoch: 8}, at(3*second)); r.InSyncForKafka(3, 3*second) {
		t.Error("also after a restart")
	}
}

func TestADrainAwaitsOnlyACommitThatCanCome(t *testing.T) {
	r := leaderOf(t, 0, 1, 2)
	r.Appended(10, at(second))
	r.AppendedUnrepeatable(10)
	r.Await(10, "without idempotence")
	r.Appended(20, at(second))
	r.Await(20, "with idempotence")
	if !r.AwaitsUnrepeatable(2) {
		t.Error("it does not wait")
	}
	fetched(r, 2, 10, second)
	if r.TakeReleased(2, nil); r.AwaitsUnrepeatable(2) {
		t.Error("it waits for records that the next leader would recognise")
	}
	r.AppendedUnrepeatable(20)
	if r.MakeLeader(assign(1, 6, 11, 1), 0, 20, needingTwo(second)); r.AwaitsUnrepeatable(2) {
		t.Error("it waits in an ISR that is too small")
	}
}

func TestACallOffEndsOnlyItsOwnDrain(t *testing.T) {
	for name, test := range map[string]struct {
		drains   []cluster.DrainID
		off      cluster.DrainID
		draining bool
	}{
		"its own":              {[]cluster.DrainID{1, 1}, 1, false},
		"a later one":          {[]cluster.DrainID{1, 2}, 1, true},
		"an earlier one":       {[]cluster.DrainID{2, 1, 1}, 1, true},
		"one in between":       {[]cluster.DrainID{1, 2, 1}, 1, true},
		"one that has no name": {[]cluster.DrainID{cluster.FinalDrain}, cluster.FinalDrain, true},
	} {
		r := leaderOf(t, 0, 1, 2, 3)
		for _, id := range test.drains {
			r.Drain(id, 3*second)
		}
		r.CallOff(test.off)
		if got := r.Draining(second); got != test.draining {
			t.Errorf("%s: draining is %v", name, got)
		}
	}
}
