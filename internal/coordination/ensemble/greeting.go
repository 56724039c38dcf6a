package ensemble

import (
	"slices"
	"sync"
	"sync/atomic"

	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
)

// greeter makes the hellos that begin each connection between members, and checks those of others.
type greeter struct {
	members     *membership
	incarnation uint64
	ensemble    func() uint64 // the id of the ensemble, see wal.Log.Ensemble
	unnamed     func() bool   // see Member.isUnnamed
	strangers   sync.Map      // the incarnations of processes with copied directories
	claimedBy   atomic.Uint32 // a member of another ensemble that has dialled this one as its own
}

func (g *greeter) hello(to znode.MemberID, why purpose, status helloStatus) hello {
	return hello{
		version: helloVersion, purpose: why, status: status, from: g.members.self, to: to,
		ensemble: g.ensemble(), members: g.members.hash(), incarnation: g.incarnation,
	}
}

// check decides whether a hello comes from another member of this ensemble.
func (g *greeter) check(h hello) helloStatus {
	mine := g.ensemble()
	switch {
	case h.version != helloVersion || h.purpose < purposeStream || h.purpose > purposeWho:
		return helloVersionWrong
	case h.status < helloMembers && g.members.roster().Index > 0:
		return helloVersionWrong // it does not know that the members can change
	case (h.members != g.members.hash() || !slices.Contains(g.members.ids(), h.from)) && !g.mayDiffer(h, mine) || h.from == g.members.self || h.from == 0:
		return helloOtherMembers
	case g.unnamed != nil && g.unnamed():
		return helloOtherMembers
	case h.ensemble > wal.UnnamedEnsemble && mine > wal.UnnamedEnsemble && h.ensemble != mine:
		if h.to == g.members.self {
			g.claimedBy.Store(uint32(h.from))
		}
		return helloOtherEnsemble
	case h.to != g.members.self:
		return helloNotMe
	}
	if g.strange(h.incarnation) {
		return helloCopiedDirectory
	}
	return helloWelcome
}

// mayDiffer reports whether a member can have another list of members: because one of the two does not
// know the latest, or the other wants to join. While an ensemble begins, all must have the same.
func (g *greeter) mayDiffer(h hello, mine uint64) bool {
	return h.status == helloMembers && (h.ensemble > wal.UnnamedEnsemble || mine > wal.UnnamedEnsemble || g.members.decidesAlone())
}

// strange reports whether a process was found to have a copied directory.
func (g *greeter) strange(incarnation uint64) bool {
	_, found := g.strangers.Load(incarnation)
	return found
}

// confirm reports whether the process that sent a hello is really the member. If our stream reaches
// another process with that number, one of the two is an impostor, or the one that we reach has
// died unnoticed. The member's address decides: the process that answers there is the member.
func (p *peer) confirm(incarnation uint64) bool {
	if p == nil {
		return true // it wants to join, and comes from the address that it says
	}
	p.mu.Lock()
	conn, other := p.mu.conn, p.mu.conn != nil && p.mu.incarnation != incarnation
	p.mu.Unlock()
	if !other {
		return true
	}
	probe, answer, err := p.t.dial(p.id, p.address(), purposeWho)
	if err == nil {
		_ = probe.Close()
		if answer.incarnation != incarnation {
			return false
		}
	}
	_ = conn.Close() // it leads to a dead process
	return true
}

// dropImpostors ends the streams of other processes with the number of a member that was reached
// at its address.
func (t *transport) dropImpostors(member znode.MemberID, incarnation uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for conn, h := range t.mu.streams {
		if h.from == member && h.incarnation != incarnation {
			_ = conn.Close()
		}
	}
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
