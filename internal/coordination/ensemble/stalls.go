package ensemble

import (
	"time"

	"understudy/internal/coordination/ensemble/transport"
)

// A member can have a leader and answer pings, and still be of no use while the others continue: its disk does not
// store what they have committed, or the network lets it hear the leader but not reach it. Such a member is stalled.
// Clients with fast expiry learn that from their pings, and move. A trouble that all members share is no stall,
// because no move would help.

const (
	// silentMember is after how long a leader takes a member for silent.
	silentMember = 6 * raftTick
	// unheardTerm is the term of a refusal which only says that the leader hears nothing of the receiver.
	unheardTerm = 0
	// diskStalledTicks is the least number of ticks that contains a whole one.
	diskStalledTicks = 2
)

// unheard is the time for which the leader has been saying that it does not hear this member.
type unheard struct{ since, last time.Time }

func (u *unheard) told(now time.Time) {
	if !u.lasts(now) {
		u.since = now
	}
	u.last = now
}

func (u *unheard) lasts(now time.Time) bool { return now.Sub(u.last) < silentMember }

// longerThan reports whether the leader has said so for that long, and still does.
func (u *unheard) longerThan(d time.Duration, now time.Time) bool {
	return u.lasts(now) && u.last.Sub(u.since) > d
}

// tellSilentMembers lets the members that this leader does not hear know it. They cannot find that out themselves:
// nothing answers their responses to heartbeats.
func (l *loop) tellSilentMembers() {
	if !l.hearsQuorum {
		return
	}
	for _, id := range l.members.others() {
		if l.members.connected(id) && l.now.Sub(l.members.link(id).heard) >= silentMember {
			l.m.carrier.Send(id, transport.EncodedFrame(appendRefused(nil, unheardTerm)))
		}
	}
}

func (l *loop) noteStall() {
	behind := false
	if l.disk.ticks >= diskStalledTicks && l.disk.outpaced() {
		status := l.node.BasicStatus()
		behind = status.GetCommit() > status.Applied
	}
	l.m.stalled.Store(behind || l.serving.unheard.lasts(l.now))
}

// Stalled reports whether the other members can serve clients better than this one.
func (m *Member) Stalled() bool { return m.stalled.Load() }
