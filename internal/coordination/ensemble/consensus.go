package ensemble

import (
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
)

// consensus holds raft, and the state that the parts of the raft loop share. Only the loop's
// goroutine uses it.
type consensus struct {
	raftView // what raft reported last
	node     *raft.RawNode
	log      *wal.Log
	applier  *applier // how far the log is applied
	members  *membership
	random   *rand.Rand
	now      time.Time // when this round of the loop began

	leaderlessSince time.Time // zero: there is a leader
}

// raftView is raft's role as other goroutines may know it.
type raftView struct {
	leader znode.MemberID // 0: none is known
	term   uint64
	state  raft.StateType
}

func (v raftView) leads() bool { return v.state == raft.StateLeader }

// current is raft's role at this moment, which may differ from what it reported last.
func (c *consensus) current() raftView {
	status := c.node.BasicStatus()
	return raftView{leader: znode.MemberID(status.Lead), term: status.GetTerm(), state: status.RaftState}
}

func (c *consensus) lastAppended() uint64 {
	last, _ := c.log.LastIndex()
	return last
}

// successor is the connected member that has most of the log, and at least the entry match; 0 if
// there is none.
func (c *consensus) successor(not znode.MemberID, match uint64) (best znode.MemberID) {
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		member := znode.MemberID(id)
		upToDate := p.RecentActive && p.Match >= match
		if c.members.connected(member) && c.members.votes(member) && member != not && upToDate {
			best, match = member, p.Match
		}
	})
	return best
}

// adoptTerm brings raft to a term without a leader, as a response from a member in that term does.
// A leader of an older term learns of the new one from the response to its next message, and steps
// down.
func (c *consensus) adoptTerm(term uint64) error {
	self, from := uint64(c.members.self), uint64(0)
	for _, id := range c.members.others() {
		from = uint64(id)
	}
	return c.node.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: &from, To: &self, Term: &term})
}
