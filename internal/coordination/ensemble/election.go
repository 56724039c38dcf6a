package ensemble

import (
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/znode"
)

// election plans this member's next attempt to become the leader, while there is none. All members
// that see a leader die make an attempt within milliseconds. These rules keep the attempts from
// undoing each other:
//
//   - A pre-vote costs nothing. It is repeated every 20 to 50 ms.
//   - If two members ask for pre-votes at the same time, the one with the lower number goes first
//     (outranks).
//   - A member that asked for a real vote or gave one waits longer, because a vote takes an fsync on
//     both sides, and is worth nothing once its candidate tries again. The wait doubles with each
//     vote that elects no leader, because the members may be far apart.
//   - No attempt is made while a vote is being stored (busy): on a slow disk, each attempt would undo
//     the one before.
type election struct {
	*consensus
	logger *slog.Logger
	// mayLead reports whether this member could do a leader's work.
	mayLead func() bool
	// storing reports whether the log writer has something to store.
	storing func() bool
	// replay is the last entry that was committed when the member started.
	replay uint64

	due   time.Time // of the next attempt; zero: none is planned
	idle  bool      // no majority is connected, so no attempt is planned
	votes int       // asked for and given since there was a leader

	yieldsUntil time.Time // see yield

	leaderHeard time.Time // when the last message came that only a leader sends
	watches     bool      // raft's clock has stood still at some time since then
}

func (e *election) retryDelay() time.Duration {
	return time.Duration(20+e.random.IntN(30)) * time.Millisecond
}

func (e *election) planIn(wait time.Duration) { e.due, e.idle = e.now.Add(wait), false }

func (e *election) cancel() { e.due, e.idle, e.votes = time.Time{}, false, 0 }

// roleChanged plans an attempt if there is no leader, after raft's role has changed.
func (e *election) roleChanged() {
	switch {
	case e.leader != 0:
		e.cancel()
	case e.state == raft.StateCandidate:
		e.waitForVotes()
	case e.due.IsZero():
		e.planIn(e.retryDelay())
	}
}

// waitForVotes gives a vote that was asked for or given the time to be counted.
func (e *election) waitForVotes() {
	wait := time.Duration(100+e.random.IntN(50)) * time.Millisecond
	e.planIn(wait << min(max(e.votes-1, 0), 6))
	e.votes++
}

// awaitsVotes reports whether that time is running. Raft's own clock would end it within a second, which
// is too soon for a voter with a slow disk.
func (e *election) awaitsVotes() bool { return e.state == raft.StateCandidate && e.now.Before(e.due) }

// voted postpones this member's attempt after it has voted for another member. responses are those
// that raft sends when the vote is durable.
func (e *election) voted(responses []*pb.Message) {
	for _, r := range responses {
		if r.GetTo() == uint64(e.members.self) || r.GetReject() || e.due.IsZero() {
			continue
		}
		switch r.GetType() {
		case pb.MsgVoteResp:
			e.waitForVotes()
		case pb.MsgPreVoteResp:
			if due := e.now.Add(e.retryDelay()); due.After(e.due) {
				e.due = due
			}
		}
	}
}

// outranks reports whether this member does not answer another one's pre-vote, because its own
// attempt goes first. Otherwise both would get the pre-votes, and split the votes. Raft allows a
// member not to answer.
func (e *election) outranks(m *pb.Message) bool {
	first := e.state == raft.StatePreCandidate && m.GetFrom() >= uint64(e.members.self)
	patient := e.awaitsVotes() && e.votes > 2 // after failed attempts, the other's vote may be on its way to a slow disk
	if !first && !patient || e.now.Before(e.yieldsUntil) {
		return false
	}
	index := e.lastAppended()
	term, err := e.log.Term(index)
	return err == nil && (term > m.GetLogTerm() || term == m.GetLogTerm() && index >= m.GetIndex())
}

// yield lets the others go first for an election timeout. It is called while this member's disk hangs. If that is only
// slow, the member would campaign between two writes, and undo the election for which it has just stored its vote.
func (e *election) yield() { e.yieldsUntil = e.now.Add(2 * electionTicks * raftTick) }

// memberConnected plans an attempt when a stream to or from another member begins: a majority may
// be connected now. If a leader is alive, its heartbeat comes before the attempt is due.
func (e *election) memberConnected() {
	if e.leader == 0 && e.due.IsZero() || e.idle {
		e.planIn(time.Duration(30+e.random.IntN(30)) * time.Millisecond)
	}
}

// leaderDied makes raft forget a leader whose process has exited, and plans an attempt.
func (e *election) leaderDied(id znode.MemberID) {
	if id != e.leader || e.leads() {
		return
	}
	if err := e.node.ForgetLeader(); err != nil {
		return
	}
	e.planIn(time.Duration(e.random.Int64N(int64(15 * time.Millisecond))))
}

// heard notes a message that raft has received.
func (e *election) heard(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgHeartbeat, pb.MsgApp, pb.MsgSnap:
		if m.GetTerm() >= e.term {
			e.leaderHeard, e.watches = e.now, false
		}
	}
}

// watchLeader makes a member that does not campaign forget a leader that is silent for as long as any voter
// waits. Raft lets only a campaign do that. Without it, the member would serve old data while there is no quorum.
func (e *election) watchLeader() {
	e.watches = e.watches || e.leader != 0 && !e.mayLead()
	if e.watches && e.leader != 0 && e.now.Sub(e.leaderHeard) > 2*electionTicks*raftTick {
		e.leaderDied(e.leader)
	}
}

// campaignIfDue makes the planned attempt, if a majority is connected.
func (e *election) campaignIfDue() {
	if e.due.IsZero() || e.now.Before(e.due) {
		return
	}
	if e.current().state != e.state {
		return // since this round began; roleChanged makes a new plan
	}
	if e.leader != 0 || !e.mayLead() {
		e.cancel()
		return
	}
	if !e.members.majority(e.members.connected) {
		e.cancel()
		e.idle = true
		return
	}
	if e.busy() {
		e.planIn(busyRetry)
		return
	}
	e.campaign()
}

const busyRetry = 5 * time.Millisecond

// busy reports whether an attempt would do harm now: this member yields, its vote is being stored, or the log
// is being applied after a restart. Raft reads all entries that are not applied for each attempt.
func (e *election) busy() bool {
	return e.leader == 0 && (e.now.Before(e.yieldsUntil) || e.votes > 0 && e.storing() || e.node.BasicStatus().Applied < e.replay)
}

func (e *election) campaign() {
	if err := e.node.Campaign(); err != nil {
		e.logger.Debug("raft campaign not started", "error", err)
	}
	e.planIn(e.retryDelay())
}
