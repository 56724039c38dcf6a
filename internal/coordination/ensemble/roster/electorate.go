package roster

import (
	"fmt"
	"hash/fnv"
	"slices"

	"go.etcd.io/raft/v3"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

// Electorate is the voters of one list, ascending. It knows which of them are enough for a decision. Any
// two such quorums have a voter in common, and that is all that raft and this package need of a majority.
type Electorate []voter

type voter struct {
	id znode.MemberID
	memberlist.Seat
}

// ElectorateOf returns the voters of a list.
func ElectorateOf(list []Peer) (e Electorate) {
	for _, p := range list {
		if p.Role == Voter {
			e = append(e, voter{p.ID, p.Seat})
		}
	}
	return e
}

// Seats returns the groups and weights, by voter.
func (e Electorate) Seats() map[znode.MemberID]memberlist.Seat {
	seats := make(map[znode.MemberID]memberlist.Seat, len(e))
	for _, v := range e {
		seats[v.id] = v.Seat
	}
	return seats
}

// IDs returns the voters, ascending.
func (e Electorate) IDs() (ids []znode.MemberID) {
	for _, v := range e {
		ids = append(ids, v.id)
	}
	return ids
}

// HasGroups reports whether the voters have groups and weights.
func (e Electorate) HasGroups() bool {
	return slices.ContainsFunc(e, func(v voter) bool { return v.Group != "" })
}

// Majority reports whether those of which has is true have more than half of the weight in more than half
// of the groups. Without groups, all voters are one group, and weigh the same.
func (e Electorate) Majority(has func(id znode.MemberID) bool) bool {
	lead := 0 // the groups that agree, less the others
	for i, first := range e {
		if slices.ContainsFunc(e[:i], func(v voter) bool { return v.Group == first.Group }) {
			continue
		}
		var with, without uint64
		for _, v := range e[i:] {
			switch {
			case v.Group != first.Group:
			case has(v.id):
				with += uint64(max(v.Weight, 1))
			default:
				without += uint64(max(v.Weight, 1))
			}
		}
		if with > without {
			lead++
		} else {
			lead--
		}
	}
	return lead > 0
}

// NeedsOnly reports whether a voter is in every majority, and no other is.
func (e Electorate) NeedsOnly(one znode.MemberID) bool {
	needed := slices.DeleteFunc(e.IDs(), func(id znode.MemberID) bool {
		return e.Majority(func(other znode.MemberID) bool { return other != id })
	})
	return slices.Equal(needed, []znode.MemberID{one})
}

// Reached returns the highest value that a majority has reached.
func (e Electorate) Reached(values map[uint64]uint64) (highest uint64) {
	for _, v := range e {
		value := values[uint64(v.id)]
		if value > highest && e.Majority(func(id znode.MemberID) bool { return values[uint64(id)] >= value }) {
			highest = value
		}
	}
	return highest
}

// raftVoters are the voters and their delegates.
func (e Electorate) raftVoters() (ids []uint64) {
	for _, v := range e {
		ids = append(ids, uint64(v.id))
	}
	return append(ids, e.Delegates()...)
}

// Delegates returns one more id than there are voters, or none without groups. Each electorate has its own.
func (e Electorate) Delegates() (ids []uint64) {
	if !e.HasGroups() {
		return nil
	}
	h := fnv.New64a()
	fmt.Fprint(h, e)
	for i := range uint64(len(e) + 1) {
		ids = append(ids, firstDelegate+h.Sum64()>>3+i)
	}
	return ids
}

// firstDelegate is above the ids of members, and far below those that raft uses for itself.
const firstDelegate = 1 << 62

// IsDelegate reports whether an id of raft is a delegate's.
func IsDelegate(id uint64) bool { return id >= firstDelegate && !raft.IsLocalMsgTarget(id) }
