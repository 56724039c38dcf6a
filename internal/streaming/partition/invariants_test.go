package partition

import (
	"fmt"
	"slices"
	"testing"

	"understudy/internal/streaming/cluster"
)

func panicIfBroken(invariant string, left, right any) {
	panic(fmt.Sprintf("%s: %v, %v", invariant, left, right))
}

// Each case misuses a leader in the epochs 5 and 10. It has the records below 20, and has committed those below 10.
func TestViolationsAreReported(t *testing.T) {
	for want, misuse := range map[string]func(*Replica){
		"leader epoch <= next leader epoch: 5, 4":        func(r *Replica) { r.MakeFollower(assign(2, 4, 11, 1, 2)) },
		"leader's high watermark <= its next one: 10, 7": func(r *Replica) { r.Truncated(0, 7) },
		"leader in ISR: 1, [2 3]":                        func(r *Replica) { r.MakeLeader(assign(1, 6, 11, 2, 3), 0, 20, at(second)) },
		"leader in ISR: 1, [3]": func(r *Replica) {
			_, change := fetched(r, 3, 20, second)
			r.ChangeDone(change.Sequence, &assign(1, 5, 11, 3).PartitionState, nil, at(second))
		},
		"at most one ISR change is pending: [1 2 3], [1]": func(r *Replica) {
			fetched(r, 3, 20, second)
			r.propose(shrink, []cluster.BrokerID{1})
		},
		"next high watermark <= log end of each in-sync follower: 11, 10": func(r *Replica) { r.assertCommittable(11) },
	} {
		r := leaderOf(t, 20, 1, 2)
		fetched(r, 2, 10, second)
		var got []string
		r.broken = func(invariant string, left, right any) {
			got = append(got, fmt.Sprintf("%s: %v, %v", invariant, left, right))
		}
		misuse(r)
		if !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestACommitAllocatesNothing(t *testing.T) {
	end := cluster.Offset(1000) // an interface holds small numbers without an allocation
	r := leaderOf(t, end, 1, 2, 3)
	env := at(second)
	allocations := testing.AllocsPerRun(100, func() {
		end++
		r.Appended(end, env)
		r.FollowerFetched(&FollowerFetch{Replica: 2, Offset: end}, env)
		r.FollowerFetched(&FollowerFetch{Replica: 3, Offset: end}, env)
	})
	if allocations > 0 || r.HighWatermark() != end {
		t.Errorf("%v allocations; the high watermark is %d of %d", allocations, r.HighWatermark(), end)
	}
}
