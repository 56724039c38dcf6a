package roster

import (
	"cmp"
	"slices"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

// memberZero represents server.0, with which some configurations begin. Raft has no member 0, so it gets
// a number that is above all that zoo.cfg can have.
const memberZero = 1 << 31

// IDOf returns the member with the N of server.N.
func IDOf(number uint64) znode.MemberID { return znode.MemberID(cmp.Or(number, memberZero)) }

// NumberOf is the reverse of IDOf.
func NumberOf(id znode.MemberID) uint64 { return uint64(id) % memberZero }

// PeersOf converts server.N lines, ascending by ID.
func PeersOf(list memberlist.List) (peers []Peer) {
	for number, m := range list {
		p := Peer{ID: IDOf(number), Role: Role(m.Role()), Address: m.QuorumAddress(), Line: m.String(), Seat: m.Seat}
		if m.Weightless() {
			p.Role = Observer
		}
		peers = append(peers, p)
	}
	slices.SortFunc(peers, ByID)
	return peers
}

// ByID orders members by their ids.
func ByID(a, b Peer) int { return cmp.Compare(a.ID, b.ID) }

// Decides reports whether the members of a list of which has is true are a majority, by groups and weights.
func Decides(list memberlist.List, has func(number uint64) bool) bool {
	return ElectorateOf(PeersOf(list)).Majority(func(id znode.MemberID) bool { return has(NumberOf(id)) })
}

// SameMembers reports whether two lists have the same members in the same roles, groups and weights.
func SameMembers(a, b memberlist.List) bool { return SameList(PeersOf(a), PeersOf(b)) }
