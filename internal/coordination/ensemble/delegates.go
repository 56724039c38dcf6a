package ensemble

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/znode"
)

// delegates let raft decide by groups and weights, although it only counts heads. Next to n such voters,
// raft is told of n+1 more, which exist only here. They are a majority, and the real ones are not. Each
// of them answers what a majority by groups has answered, and nothing else. So raft elects, commits and
// confirms reads exactly when that majority does.
type delegates struct {
	*consensus

	// ballot is the request for votes or pre-votes that is being answered, by the type and term of
	// the answers.
	ballot struct {
		answer  pb.MessageType
		term    uint64
		granted map[uint64]bool
	}
	// reads has the last read that each voter or delegate has confirmed to the leader of term. Raft counts
	// reads, and sends the count as the context of its heartbeats.
	reads struct {
		term      uint64
		confirmed map[uint64]uint64
	}

	of          *roster.Roster // from which the delegations are made
	delegations []delegation
}

// delegation is an electorate with groups, and its delegates.
type delegation struct {
	roster.Electorate
	delegates []uint64
}

// asked takes a message of raft to a delegate.
func (d *delegates) asked(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgPreVote:
		d.ballot.answer, d.ballot.term, d.ballot.granted = pb.MsgPreVoteResp, m.GetTerm(), map[uint64]bool{}
	case pb.MsgVote:
		d.ballot.answer, d.ballot.term, d.ballot.granted = pb.MsgVoteResp, m.GetTerm(), map[uint64]bool{}
	case pb.MsgHeartbeat:
		if d.reads.term != m.GetTerm() {
			d.reads.term, d.reads.confirmed = m.GetTerm(), map[uint64]uint64{}
		}
		d.confirm(m.GetFrom(), m.GetContext())
	}
}

// heard takes a message that raft has received.
func (d *delegates) heard(m *pb.Message) {
	switch {
	case m.GetReject() || m.GetTerm() == 0:
	case m.GetType() == d.ballot.answer && m.GetTerm() == d.ballot.term:
		d.ballot.granted[m.GetFrom()] = true
	case m.GetType() == pb.MsgHeartbeatResp && m.GetTerm() == d.reads.term:
		d.confirm(m.GetFrom(), m.GetContext())
	}
}

func (d *delegates) confirm(by uint64, context []byte) {
	if len(context) == 8 {
		d.reads.confirmed[by] = max(d.reads.confirmed[by], binary.LittleEndian.Uint64(context))
	}
}

// speak gives raft the answers that are due.
func (d *delegates) speak() {
	if r := d.members.roster(); r != d.of {
		d.of, d.delegations = r, nil
		for _, e := range r.Electorates() {
			if e.HasGroups() {
				d.delegations = append(d.delegations, delegation{e, e.Delegates()})
			}
		}
	}
	for _, b := range d.delegations {
		d.vote(b)
		if now := d.current(); now.leads() {
			d.follow(b, now.term)
		}
	}
}

func (d *delegates) vote(b delegation) {
	if d.ballot.granted[b.delegates[0]] || !b.Majority(func(id znode.MemberID) bool { return d.ballot.granted[uint64(id)] }) {
		return
	}
	d.say(b, &pb.Message{Type: d.ballot.answer.Enum(), Term: new(d.ballot.term)})
}

// follow acknowledges the entries and the reads that a majority has acknowledged, and answers heartbeats
// while a majority does.
func (d *delegates) follow(b delegation, term uint64) {
	stored, active := map[uint64]uint64{}, map[uint64]bool{uint64(d.members.self): true}
	d.node.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		stored[id], active[id] = p.Match, active[id] || p.RecentActive
	})
	first := b.delegates[0] // all are told the same
	if index := b.Reached(stored); index > stored[first] {
		d.say(b, &pb.Message{Type: pb.MsgAppResp.Enum(), Term: &term, Index: &index})
	}
	if read := b.Reached(d.reads.confirmed); d.reads.term == term && read > d.reads.confirmed[first] {
		d.say(b, &pb.Message{Type: pb.MsgHeartbeatResp.Enum(), Term: &term, Context: binary.LittleEndian.AppendUint64(nil, read)})
	}
	if !active[first] && b.Majority(func(id znode.MemberID) bool { return active[uint64(id)] }) {
		d.say(b, &pb.Message{Type: pb.MsgHeartbeatResp.Enum(), Term: &term})
	}
}

// say lets a whole delegation give one answer.
func (d *delegates) say(b delegation, answer *pb.Message) {
	for _, id := range b.delegates {
		m := &pb.Message{Type: answer.Type, Term: answer.Term, Index: answer.Index, Context: answer.Context, From: &id, To: new(uint64(d.members.self))}
		d.heard(m)
		_ = d.node.Step(m) // it refuses only senders that it does not know
	}
}
