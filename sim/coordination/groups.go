package coordination

import (
	"fmt"
	"math/rand/v2"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

// seats are the voters of a list, with their groups and weights.
type seats map[znode.MemberID]memberlist.Seat

// divide gives the voters of a list random groups and weights, in the runs that have them. Some later lists
// of such a run have none.
func (w *world) divide(list []listed, rng *rand.Rand) {
	if !w.config.groups || len(w.members) > 0 && rng.IntN(4) == 0 {
		return
	}
	groups, heaviest := []int{1, 2, 3, 3}[rng.IntN(4)], 1+rng.IntN(4)
	for i := range list {
		if !list[i].observes {
			list[i].seat = memberlist.Seat{Group: fmt.Sprint(rng.IntN(groups)), Weight: uint32(1 + rng.IntN(heaviest))}
		}
	}
}

func seatsOf(list []listed) seats {
	s := seats{}
	for _, l := range list {
		if !l.observes {
			s[l.id] = l.seat
		}
	}
	return s
}

// majority reports whether the members of which has is true can decide. It shares no code with the ensemble.
func (s seats) majority(has func(znode.MemberID) bool) bool {
	total, present := map[string]uint32{}, map[string]uint32{}
	for id, seat := range s { // any order: sums
		total[seat.Group] += max(seat.Weight, 1)
		if has(id) {
			present[seat.Group] += max(seat.Weight, 1)
		}
	}
	won := 0
	for group, weight := range present { // any order: a count
		if weight > total[group]/2 {
			won++
		}
	}
	return won > len(total)/2
}

// needOne reports whether there is a voter without which nothing is decided.
func (s seats) needOne() bool {
	for one := range s { // any order: the answer is the same
		if !s.majority(func(id znode.MemberID) bool { return id != one }) {
			return true
		}
	}
	return false
}

// mayConfigure reports whether the operator may choose a list. If it needs one of its voters, no disk may
// be damaged, before or afterwards. Two voters without groups survive an empty one.
func (w *world) mayConfigure(list []listed) bool {
	if !seatsOf(list).needOne() {
		return true
	}
	for _, m := range w.members {
		if m.disk.damaged && (w.config.groups || len(seatsOf(list)) < 2 || !m.disk.replaced || m.disk.struck) {
			return false
		}
	}
	w.shrinks, w.oneVoter = true, w.oneVoter || len(seatsOf(list)) < 2
	return true
}
