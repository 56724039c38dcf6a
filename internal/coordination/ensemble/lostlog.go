package ensemble

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/znode"
)

// lostLogs checks raft's messages for members that have lost the end of their logs, this one
// included. Raft assumes that this cannot happen.
type lostLogs struct {
	*consensus
	logger *slog.Logger
	dir    string
	fail   func(error)

	noticedAt time.Time // when a member without its log was last noticed
}

// cappedHeartbeat keeps the commit index of a heartbeat within this member's log: raft panics if it
// is beyond the log. That happens only if this member has lost its disk.
func (l *lostLogs) cappedHeartbeat(m *pb.Message) *pb.Message {
	committed := l.node.BasicStatus().GetCommit()
	if m.GetCommit() <= committed {
		return m
	}
	last := max(committed, l.lastAppended())
	if m.GetCommit() <= last {
		return m
	}
	return &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, Commit: &last, Context: m.Context}
}

// noticeRejection recognises a member that rejoined without its disk: it rejects entries that it
// had acknowledged. Within a term, raft never sends an acknowledged entry again, so the member
// would stay behind forever. The next leader begins without that knowledge. (The member has also
// forgotten its vote: see recovery.)
func (l *lostLogs) noticeRejection(m *pb.Message) {
	if !l.leads() || m.GetTerm() != l.term || l.now.Sub(l.noticedAt) < time.Second {
		return
	}
	var lost bool
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		lost = lost || (id == m.GetFrom() && m.GetRejectHint() < p.Match && m.GetIndex() <= p.Match)
	})
	if !lost {
		return
	}
	l.noticedAt = l.now
	successor := l.successor(znode.MemberID(m.GetFrom()), 0)
	l.logger.Warn("member rejoined without its log; transferring leadership so that it can catch up",
		"member", m.GetFrom(), "successor", uint64(successor))
	if successor != 0 {
		l.node.TransferLeader(uint64(successor))
	}
}

// refusesLeader compares a leader's MsgApp with what this member knows to be committed. It reports
// whether raft must not receive the message.
//
// Raft promises that a leader has every committed entry. A leader without one was elected by
// members that lost the end of their logs: their disks dropped what they had synced, or the files
// were truncated or restored from an older copy. Raft would not notice: it responds with its own
// commit index, which the leader treats as an acknowledgement of entries that it does not have. So
// this member stops, and keeps its log.
func (l *lostLogs) refusesLeader(m *pb.Message) bool {
	status := l.node.BasicStatus()
	if m.GetTerm() < status.GetTerm() || m.GetIndex() > status.GetCommit() {
		return false // from a deposed leader, or entirely after what is committed
	}
	applied := l.applier.applied.Load()
	// The message also names the entry before its first one.
	at, term := m.GetIndex(), m.GetLogTerm()
	differs := term > 0 && l.differs(at, term)
	for _, e := range m.GetEntries() {
		if differs || e.GetIndex() > status.GetCommit() {
			break
		}
		at, term = e.GetIndex(), e.GetTerm()
		differs = l.differs(at, term)
	}
	switch {
	case !differs:
		return false
	case at > applied:
		// The log on disk, which was compared, may still have an entry that the committed one is
		// about to replace. It is applied soon, and the leader sends the message again.
		return true
	}
	l.fail(fmt.Errorf("ensemble: member %d leads in term %d and has another entry %d (of term %d) than the one that was "+
		"committed and is applied here (up to entry %d): it and others have lost the end of their logs. This member stops, "+
		"so as to keep what they lost. Restore their files; or, to accept the loss, move %s away and start this member "+
		"again: it then copies the others' state",
		m.GetFrom(), m.GetTerm(), at, term, applied, l.dir))
	return true
}

// differs reports whether the log on disk has an entry of another term at a committed index.
// Applied entries never change on disk. Where the entry is compacted away, its term was not above
// that of the last applied entry.
func (l *lostLogs) differs(index, term uint64) bool {
	own, err := l.log.Term(index)
	if errors.Is(err, raft.ErrCompacted) {
		return term > l.applier.term.Load()
	}
	return err == nil && own != term
}
