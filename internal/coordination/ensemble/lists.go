package ensemble

import (
	"cmp"
	"slices"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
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
	slices.SortFunc(peers, byID)
	return peers
}

func byID(a, b Peer) int { return cmp.Compare(a.ID, b.ID) }

// Decides reports whether the members of a list of which has is true are a majority, by groups and weights.
func Decides(list memberlist.List, has func(number uint64) bool) bool {
	return electorateOf(PeersOf(list)).majority(func(id znode.MemberID) bool { return has(NumberOf(id)) })
}

// ReadMembers returns the list on which the ensemble of a directory has agreed; nil if it has never changed.
func ReadMembers(fsys vfs.FS, dir string) (memberlist.List, error) {
	found, err := wal.ReadMembers(fsys, dir)
	if err != nil || found.Agreed == nil {
		return nil, err
	}
	r, err := parseRoster(found.Agreed)
	if err != nil || r.Index == 0 && r.Order == 0 {
		return nil, err
	}
	return Members{Peers: r.listed()}.List(), nil
}

// SameMembers reports whether two lists have the same members in the same roles, groups and weights.
func SameMembers(a, b memberlist.List) bool { return sameList(PeersOf(a), PeersOf(b)) }

// Members is the list of members at one moment.
type Members struct {
	Peers    []Peer // ascending; nil for a server that no other can join
	Changing bool   // the list before still counts, too
	// ACLVersion is for Reconfigure: the version of the ACL of /zookeeper/config that has permitted the change.
	// nil: the ACL does not count.
	ACLVersion *int32
	listed     uint64
}

// List returns the server.N lines of those members that have one.
func (m Members) List() memberlist.List {
	list := memberlist.List{}
	for _, p := range m.Peers {
		if line, reason := memberlist.ParseMember(p.Line); reason == "" {
			line.Observer, line.Seat = p.Role == Observer && !p.Weightless(), p.Seat
			list[NumberOf(p.ID)] = line
		}
	}
	return list
}

// Members returns the latest list that this member knows. It takes no lock. Until the first reconfig,
// the addresses are those of this member's configuration.
func (m *Member) Members() Members {
	if m.members.alone() {
		return Members{}
	}
	r := m.members.roster()
	peers := r.listed()
	if r.Order == 0 {
		for i := range peers {
			known := m.members.describe(r, peers[i].ID)
			peers[i].Address, peers[i].Line = known.Address, known.Line
		}
	}
	return Members{Peers: peers, Changing: r.changing(), listed: r.Listed}
}
