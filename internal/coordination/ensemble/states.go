package ensemble

import (
	"fmt"
	"time"

	"understudy/internal/coordination/ensemble/roster"
)

// state is what a member is to its ensemble. It is never stored: it follows from the list of members and
// from the directory (loop.state).
type state string

const (
	stateAlone     state = "alone"      // a single server that no other can join
	stateEmpty     state = "empty"      // it has no data, and does not know yet whether others have
	stateCopying   state = "recovering" // it copies the data that it has lost, or never had
	stateGuest     state = "guest"      // it has the data, and is not on the list: not added yet, or removed
	stateObserving state = "observer"
	stateVoting    state = "participant"
	stateGrowing   state = "growing"   // it was alone, and waits for the others of a longer list
	stateJoining   state = "joining"   // it is one of those others
	stateContested state = "contested" // it is alone or has no leader, and another ensemble counts it as a member
)

// stateRules is what a member does in a state. In every state but stateAlone it connects to the others, and
// stops serving when it loses the leader.
type stateRules struct {
	serves  bool   // clients
	votes   bool   // and may lead; for one exception, see needed.go
	mode    Mode   // what it reports while it serves, unless it leads
	unready string // why the next member must not be restarted now; "": it may be
}

var rulesByState = map[state]stateRules{
	stateAlone:     {serves: true, votes: true, mode: ModeStandalone},
	stateEmpty:     {unready: "this member has no data, and waits for the other members"},
	stateCopying:   {serves: true, mode: ModeFollower, unready: "this member copies the others' state, and does not vote yet"},
	stateGuest:     {serves: true, mode: ModeFollower},
	stateObserving: {serves: true, mode: ModeObserver},
	stateVoting:    {serves: true, votes: true, mode: ModeFollower},
	stateGrowing:   {votes: true, unready: "this server was alone, and waits for the other members of its new list"},
	stateJoining:   {unready: "this member joins a single server, which waits for the rest of its new list"},
	stateContested: {votes: true, unready: "another ensemble counts this server as its member; the log says what to do"},
}

func (l *loop) state() state {
	switch self := l.members.self; {
	case l.members.alone():
		return stateAlone
	case l.recovery.active && l.recovery.blank:
		return stateEmpty
	case l.changes.joinsGrowingServer():
		return stateJoining
	case l.recovery.active:
		return stateCopying
	case l.claims.contested(), l.claims.hasRival():
		return stateContested
	case l.changes.awaitsOthers():
		return stateGrowing
	case l.members.votes(self):
		return stateVoting
	case l.members.roster().Observes(self):
		return stateObserving
	}
	return stateGuest
}

func (l *loop) rules() stateRules { return rulesByState[l.state()] }

// noteState publishes a change of the state.
func (l *loop) noteState() {
	now := l.state()
	before, known := l.m.state.Swap(now).(state)
	if !known || now == before {
		return
	}
	l.m.logger.Info("state of this member", "from", string(before), "to", string(now))
	if !rulesByState[before].serves {
		l.serving.resume()
	}
}

// noteLeader publishes when this member had evidence of a leader with a majority.
func (l *loop) noteLeader() {
	at := l.election.leaderHeard
	if l.leads() && l.hearsQuorum {
		at = l.now
	}
	if since := int64(at.Sub(l.m.started)); since > l.m.ledAt.Load() {
		l.m.ledAt.Store(since)
	}
}

// LeaderlessFor reports whether this member has been without a leader for longer than a session's timeout. The
// other members may have ended that session.
func (m *Member) LeaderlessFor(timeout time.Duration) bool {
	without := m.config.now().Sub(m.started) - time.Duration(m.ledAt.Load())
	return without > max(timeout, electionTicks*raftTick) && !m.members.decidesAlone()
}

func (m *Member) rules() stateRules {
	now, _ := m.state.Load().(state)
	return rulesByState[now]
}

// mode is the role that this member reports.
func (m *Member) mode() Mode {
	switch c := m.rules(); {
	case !m.Serving() || !c.serves:
		return ModeLooking
	case (c.mode != ModeStandalone || m.config.showsEnsemble()) && m.view.Load().leader == m.config.ID:
		return ModeLeader
	case m.members.roster().Weightless(m.config.ID):
		return ModeFollower
	case c.mode == ModeFollower && m.isToObserve():
		return ModeObserver
	default:
		return c.mode
	}
}

// isToObserve reports whether the list makes this member an observer, or else its own line. Any other member without a vote
// reports that it follows, as in ZooKeeper: its vote may need pods that are only started when this one is ready.
func (m *Member) isToObserve() bool {
	r := m.members.roster()
	if !r.Votes(m.config.ID) && !r.Observes(m.config.ID) {
		r = &roster.Roster{Peers: m.members.configured}
	}
	return r.Observes(m.config.ID) && !r.Weightless(m.config.ID)
}

// Ready reports whether clients should use this member, and the next one may be restarted.
func (m *Member) Ready() (ready bool, reason string) {
	switch status := m.Status(); {
	case m.rules().unready != "":
		return false, m.rules().unready
	case status.Leader == 0:
		return false, fmt.Sprintf("there is no leader; this member is connected to %d of %d others", len(status.Peers), max(status.Members-1, 0))
	case status.Mode == ModeLooking:
		return false, "this member has not caught up with the leader"
	}
	return true, "ready"
}
