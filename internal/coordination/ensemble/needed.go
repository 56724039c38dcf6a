package ensemble

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/znode"
)

// A member that recovers usually waits for a leader. If the list changes to two voters just then, no leader is
// elected without it. It then relies on all other voters instead of a majority: together they have every
// committed entry, and know every term in which it has voted.

// heldAnswer replaces the termAnswer of a member whose log has a list that may count, and that it cannot commit.
type heldAnswer struct {
	To       uint64 `json:"to"` // the incarnation that has asked
	Term     uint64 `json:"term"`
	Ensemble uint64 `json:"ensemble"`
	// Voters: every decision under that list needs a majority of them.
	Voters []znode.MemberID `json:"voters"`
	Index  uint64           `json:"index,omitempty"` // of that list's entry
}

// holdAnswer returns nil if a leader can settle the list, or if this member lacks its state.
func (r *recovery) holdAnswer(incarnation uint64) *heldAnswer {
	if r.leader != 0 || r.active {
		return nil
	}
	held := &heldAnswer{incarnation, r.node.BasicStatus().GetTerm(), r.log.Ensemble(), r.members.roster().Voters(), 0}
	last := min(r.log.MembersEntry(), r.lastAppended())
	for next := max(r.members.roster().Index, r.applier.applied.Load()) + 1; next <= last; {
		entries, err := r.log.Entries(next, last+1, 1<<20)
		if err != nil || len(entries) == 0 {
			return nil // it asks again
		}
		for _, e := range entries {
			if list := rosterOf(e); list != nil {
				all := list.Electorates()
				held.Voters, held.Index = all[len(all)-1].IDs(), list.Index
			}
		}
		next += uint64(len(entries))
	}
	return held
}

// useHeldAnswers takes them as answers once all other voters have answered, and no list in their logs decides
// without these voters.
func (r *recovery) useHeldAnswers() {
	missing := r.membersWithoutTerm()
	if !r.isNeeded() || slices.ContainsFunc(missing, func(id znode.MemberID) bool { return !r.suffices(r.held[id]) }) {
		return
	}
	for _, id := range missing {
		r.answers[id] = termAnswer{term: r.held[id].Term, ensemble: r.held[id].Ensemble, state: stateVoter}
	}
}

func (r *recovery) suffices(held *heldAnswer) bool {
	return held != nil && held.To == r.log.Incarnation() && !slices.Equal(held.Voters, []znode.MemberID{r.members.self}) &&
		!slices.ContainsFunc(held.Voters, func(id znode.MemberID) bool { return !r.members.votes(id) })
}

// isNeeded reports whether the others have everything that was committed, and yet are no majority.
func (r *recovery) isNeeded() bool { return !r.members.canReplace() && !r.isIrreplaceable() }

// isIrreplaceable leaves out the list before a change if another member holds the entry that ends the change. A leader
// proposes that entry when both lists count, so it follows all that the old list has committed alone.
func (r *recovery) isIrreplaceable() bool {
	list := r.members.roster()
	holdsEnd := func(id znode.MemberID) bool { return r.suffices(r.held[id]) && r.held[id].Index > list.Index }
	if list.Changing() && slices.ContainsFunc(r.members.otherVoters(), holdsEnd) {
		return roster.ElectorateOf(list.Peers).NeedsOnly(r.members.self)
	}
	return r.members.isIrreplaceable()
}

// mayVoteFor reports whether this member answers a candidate although it recovers. It does if it is needed, and
// the candidate's log is at least as recent as that of every other voter. A pre-vote binds no member, and lets the
// others reach this member's term.
func (r *recovery) mayVoteFor(m *pb.Message) bool {
	if m.GetType() == pb.MsgTimeoutNow || !r.isNeeded() || len(r.membersWithoutTerm()) > 0 {
		return false
	}
	if m.GetType() == pb.MsgPreVote {
		return true
	}
	return m.GetTerm() > r.highestTerm() && !slices.ContainsFunc(r.members.otherVoters(), func(id znode.MemberID) bool {
		in := r.m.loop.changes.met[id]
		if in == nil || !in.Ready || in.Stored.Term < r.mark.Term { // in an older term, it may still store entries
			return true
		}
		return in.Stored.LastTerm > m.GetLogTerm() || in.Stored.LastTerm == m.GetLogTerm() && in.Stored.Last > m.GetIndex()
	})
}

// stored is a member's durable term, and the last entry that it had stored by then, or later.
type stored struct {
	Term     uint64 `json:"term"`
	Last     uint64 `json:"last"`
	LastTerm uint64 `json:"last_term"`
}

func (c *consensus) stored() stored {
	last := c.lastAppended()
	term, err := c.log.Term(last)
	if err != nil {
		return stored{}
	}
	return stored{c.log.LatestTerm(), last, term}
}
