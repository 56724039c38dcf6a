package ensemble

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
)

// membership knows which members belong to the ensemble, which of them vote, and which of them this
// member reaches. All code that depends on the number of members, on their roles or on their
// addresses asks it.
//
// The agreed list is a value that never changes, behind a pointer that only the raft loop replaces,
// so any goroutine may read it. The links belong to the raft loop.
type membership struct {
	self       znode.MemberID
	standalone bool // there is no ensemble
	// provisional: when the member started, it did not know the ensemble's list, only the configured one.
	provisional bool
	configured  []roster.Peer // by this member's configuration, ascending
	agreed      atomic.Pointer[roster.Roster]
	invited     atomic.Pointer[roster.Roster] // the list of the last reconfig that this member was asked for as the leader
	announced   sync.Map                      // by member: the address in its own configuration, as it has last introduced itself
	links       map[znode.MemberID]*link      // to other members, and to those that want to join
}

func newMembership(config *Config) *membership {
	m := &membership{self: config.ID, standalone: len(config.Peers) == 1 && !config.Joinable, configured: config.list(), links: make(map[znode.MemberID]*link)}
	m.agreed.Store(&roster.Roster{Peers: m.configured})
	m.invited.Store(&roster.Roster{})
	m.provisional = !m.standalone
	return m
}

func (m *membership) roster() *roster.Roster { return m.agreed.Load() }

// ids are all members, guests included, ascending.
func (m *membership) ids() []znode.MemberID { return m.roster().Everyone() }

// others are all members except this one, ascending.
func (m *membership) others() []znode.MemberID {
	return slices.DeleteFunc(m.ids(), func(id znode.MemberID) bool { return id == m.self })
}

// otherVoters are the others that vote, ascending.
func (m *membership) otherVoters() []znode.MemberID {
	r := m.roster()
	return slices.DeleteFunc(r.Everyone(), func(id znode.MemberID) bool { return id == m.self || !r.Votes(id) })
}

// alone reports whether this is a single server that no other can join.
func (m *membership) alone() bool { return m.standalone }

func (m *membership) votes(id znode.MemberID) bool { return m.roster().Votes(id) }

// decidesAlone reports whether this member is the only one that votes.
func (m *membership) decidesAlone() bool {
	return m.votes(m.self) && len(m.otherVoters()) == 0
}

// majority reports whether this member and the others of which has is true are a majority of the
// voters.
func (m *membership) majority(has func(id znode.MemberID) bool) bool {
	return m.roster().Majority(func(id znode.MemberID) bool { return id == m.self || has(id) })
}

// everyMajorityHas reports whether each majority of the voters includes another member of which has
// is true.
func (m *membership) everyMajorityHas(has func(id znode.MemberID) bool) bool {
	return !m.roster().Majority(func(id znode.MemberID) bool { return id == m.self || !has(id) })
}

// canReplace reports whether the others are a majority: they have everything that was committed,
// even if this member has lost its state.
func (m *membership) canReplace() bool {
	return m.roster().Majority(func(id znode.MemberID) bool { return id != m.self })
}

// isIrreplaceable reports whether this member can be the only one that has a committed
// entry, so that it must not take part with an empty directory. That is not so if the others are a
// majority, or if one of them is in every majority, as in an ensemble of two.
func (m *membership) isIrreplaceable() bool {
	return slices.ContainsFunc(m.roster().Electorates(), func(e roster.Electorate) bool { return e.NeedsOnly(m.self) })
}

// confState returns the membership for raft.
func (m *membership) confState() *pb.ConfState { return m.roster().ConfState() }

// hash identifies the list of members by their numbers and roles.
func (m *membership) hash() uint64 { return m.roster().Hash() }

// address is where a member listens, "" if this member does not know.
func (m *membership) address(id znode.MemberID) string { return m.describe(m.roster(), id).Address }

// describe returns a member with its address. The configuration counts first, as the same member may be
// known by several addresses, unless a reconfig has moved the member.
func (m *membership) describe(r *roster.Roster, id znode.MemberID) roster.Peer {
	p, _ := (&roster.Roster{Peers: m.configured}).Find(id)
	listed, _ := r.Find(id)
	if p.Address == "" || r.Ended(id, p.Address) || r.Moved(id) && transport.Reachable(listed.Address) {
		p = listed
	}
	if invited, found := m.invited.Load().Find(id); found && id != m.self && !transport.Reachable(p.Address) {
		return invited
	}
	return p
}

// entryVersion is the highest version of log entries that all members can apply, as far as this member
// knows: it must have reached each of them since its start.
func (m *membership) entryVersion() int {
	version := znode.BatchVersion
	for _, id := range m.others() {
		version = min(version, m.link(id).entries)
	}
	return version
}

// link returns what is known of the streams between this member and another one.
func (m *membership) link(id znode.MemberID) *link {
	l := m.links[id]
	if l == nil {
		l = &link{}
		m.links[id] = l
	}
	return l
}

// connected reports whether this member has a stream to another one.
func (m *membership) connected(id znode.MemberID) bool {
	l := m.links[id]
	return l != nil && l.out
}

// link is what the raft loop knows of the streams between this member and another one.
type link struct {
	out         bool      // ours to the member exists
	stream      uint64    // the number of ours, from 1
	in          int       // how many of the member's to us exist
	lostAt      time.Time // when the last stream in either direction ended; zero while there is one
	refusedAt   time.Time // when the member's address last refused; zero if a stream began since then
	heard       time.Time // when the last frame for the raft loop came
	incarnation uint64    // of the member's process, 0 if not known yet
	introduces  bool      // it knows introductions
	entries     int       // the highest version of log entries that it can apply, 0 if not known yet
}

// change updates the link. It reports whether the member is another process than before.
func (l *link) change(e transport.LinkEvent, now time.Time) (replaced bool) {
	switch e.Change {
	case transport.LinkOutUp:
		l.out, l.stream, l.refusedAt, l.entries = true, e.Stream, time.Time{}, e.Entries
	case transport.LinkOutDown:
		l.out = false
	case transport.LinkInUp:
		l.in++
		l.refusedAt = time.Time{}
	case transport.LinkInDown:
		l.in--
	case transport.LinkRefused:
		l.refusedAt = now
		return false
	}
	switch {
	case l.out || l.in > 0:
		l.lostAt = time.Time{}
	case l.lostAt.IsZero():
		l.lostAt = now
	}
	if e.Incarnation != 0 {
		replaced = l.incarnation != 0 && l.incarnation != e.Incarnation
		l.incarnation = e.Incarnation
	}
	return replaced
}

// dead reports whether the member's process has exited, as far as sockets can tell.
func (l *link) dead(now time.Time) bool { return l.refuses(now) && !l.out && l.in == 0 }

// refuses reports whether the member's address refuses connections. A dead process's address
// refuses each of our attempts. An old refusal proves nothing: the process may have started since
// then, and be cut off from this member.
func (l *link) refuses(now time.Time) bool {
	return !l.refusedAt.IsZero() && now.Sub(l.refusedAt) < 4*transport.RedialMax
}
