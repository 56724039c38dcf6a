package ensemble

import (
	"slices"
	"sync"
	"sync/atomic"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
)

// greeter is the member as its transport sees it. It makes the hellos that begin each connection between members,
// and checks those of others. The membership adds their addresses.
type greeter struct {
	*membership
	m           *Member
	incarnation uint64                          // with which the process has started
	copies      sync.Map                        // the incarnations of processes with copied directories
	stranger    atomic.Pointer[transport.Hello] // of a member of another ensemble that has dialled this one
	otherList   atomic.Uint32                   // a member that has dialled this one with another list, before any ensemble has begun
}

// noClaim replaces the hash of the list in a hello, unless sender and receiver are both on it (claims.go). Once the
// ensemble has an id, the hash decides nothing else.
const noClaim = 0

// Hello makes this member's hello.
func (g *greeter) Hello(to znode.MemberID, why transport.Purpose, status transport.HelloStatus) transport.Hello {
	h := transport.Hello{
		Version: transport.HelloVersion, Purpose: why, Status: status, From: g.self, To: to,
		Ensemble: g.m.log.Ensemble(), Members: g.hash(), Incarnation: g.incarnation,
	}
	r := g.roster()
	listed := func(id znode.MemberID) bool { return r.Votes(id) || r.Observes(id) }
	if h.Ensemble > wal.UnnamedEnsemble && (!listed(g.self) || !listed(to)) {
		h.Members = noClaim
	}
	return h
}

// Check decides whether a hello comes from another member of this ensemble.
func (g *greeter) Check(h transport.Hello) transport.HelloStatus {
	mine := g.m.log.Ensemble()
	switch {
	case h.Version != transport.HelloVersion || h.Purpose < transport.PurposeStream || h.Purpose > transport.PurposeFetch:
		return transport.HelloVersionWrong
	case h.Status < transport.HelloMembers && g.roster().Index > 0:
		return transport.HelloVersionWrong // it does not know that the members can change
	case g.listConflicts(h, mine) || h.From == g.self || h.From == 0:
		if h.To == g.self && h.From != g.self && h.Members != g.hash() {
			g.otherList.Store(uint32(h.From))
		}
		return transport.HelloOtherMembers
	case g.m.isUnnamed():
		return transport.HelloOtherMembers
	case h.Ensemble > wal.UnnamedEnsemble && mine > wal.UnnamedEnsemble && h.Ensemble != mine:
		if h.To == g.self {
			g.stranger.Store(&h)
		}
		return transport.HelloOtherEnsemble
	case h.To != g.self:
		return transport.HelloNotMe
	}
	if g.IsCopy(h.Incarnation) {
		return transport.HelloCopiedDirectory
	}
	return transport.HelloWelcome
}

// listConflicts reports whether the sender has another list of members, or is not on ours, and may not differ.
func (g *greeter) listConflicts(h transport.Hello, mine uint64) bool {
	return (h.Members != g.hash() || !slices.Contains(g.ids(), h.From)) && !g.mayDiffer(h, mine)
}

// mayDiffer reports whether a member can have another list of members: because one of the two does not
// know the latest, or the other wants to join. While an ensemble begins, all must have the same.
func (g *greeter) mayDiffer(h transport.Hello, mine uint64) bool {
	return h.Status == transport.HelloMembers && (h.Ensemble > wal.UnnamedEnsemble || mine > wal.UnnamedEnsemble || g.decidesAlone())
}

// IsCopy reports whether a process was found to have a copied directory.
func (g *greeter) IsCopy(incarnation uint64) bool {
	_, found := g.copies.Load(incarnation)
	return found
}

// isUnnamed reports whether this server was alone, has a log of its own, and has no ensemble's id yet. It has no
// streams until it has one: it would be taken for a member of any ensemble.
func (m *Member) isUnnamed() bool {
	return m.members.decidesAlone() && m.log.Ensemble() == 0 && !m.log.Blank()
}

// join stores the ensemble's id, which comes from the log or with a snapshot.
func (m *Member) join(ensemble uint64, by string) error {
	if ensemble == 0 || m.log.Ensemble() > wal.UnnamedEnsemble {
		return nil
	}
	if r := m.members.roster(); r.Index == 0 && r.Order != 0 { // from a note: the identity has another list
		if err := m.storeRoster(r, by); err != nil {
			return err
		}
	}
	if err := m.log.JoinEnsemble(ensemble); err != nil {
		return err
	}
	m.events.Put(func(l *loop) {
		l.changes.reach()
		l.serving.resume()
	})
	return nil
}
