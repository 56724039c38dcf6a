package ensemble

import (
	"slices"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/wal"
	"understudy/internal/platform/vfs"
)

// ReadMembers returns the list on which the ensemble of a directory has agreed; nil if it has never changed.
func ReadMembers(fsys vfs.FS, dir string) (memberlist.List, error) {
	found, err := wal.ReadMembers(fsys, dir)
	if err != nil || found.Agreed == nil {
		return nil, err
	}
	r, err := roster.Parse(found.Agreed)
	if err != nil || r.Index == 0 && r.Order == 0 {
		return nil, err
	}
	return Members{Peers: r.Members()}.List(), nil
}

// Members is the list of members at one moment.
type Members struct {
	Peers    []roster.Peer // ascending; nil for a single server without a line
	Changing bool          // the list before still counts, too
	Leaving  []roster.Peer // its voters that are not among the Peers
	// Reconfig identifies the finished reconfig that has made the list; 0 if none has, or if an earlier process knew of it.
	Reconfig uint64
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
			line.Observer, line.Seat = p.Role == roster.Observer && !p.Weightless(), p.Seat
			list[roster.NumberOf(p.ID)] = line
		}
	}
	return list
}

// Members returns the latest list that this member knows. It takes no lock. Until the first reconfig,
// the addresses are those of this member's configuration.
func (m *Member) Members() Members {
	if m.members.alone() && !m.config.showsEnsemble() {
		return Members{}
	}
	r := m.members.roster()
	peers := r.Members()
	if r.Order == 0 {
		for i := range peers {
			known := m.members.describe(r, peers[i].ID)
			peers[i].Address, peers[i].Line = known.Address, known.Line
		}
	}
	var leaving []roster.Peer
	for _, id := range r.Before {
		if !slices.ContainsFunc(peers, func(p roster.Peer) bool { return p.ID == id }) {
			known := m.members.describe(r, id)
			leaving = append(leaving, roster.Peer{ID: id, Address: known.Address, Line: known.Line, Role: roster.Voter, Seat: r.SeatsBefore[id]})
		}
	}
	members := Members{Peers: peers, Changing: r.Changing(), Leaving: leaving, listed: r.Listed}
	if r.Reconfigured() && !r.Changing() && (r.Order != m.startedWith.Order || m.startedWith.Changing()) {
		members.Reconfig = r.Order
	}
	return members
}
