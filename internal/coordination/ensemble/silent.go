package ensemble

import (
	"context"
	"slices"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/znode"
)

// silence is what an empty member knows of the listed servers that do not answer it. They may not exist yet. But a single
// server that is about to grow has no port for members, and one of Apache ZooKeeper has another protocol there.
type silence struct {
	// hasData has the servers that Config.HasData has asked. One with data stays so until it answers as a member:
	// it is down for a moment when it gets its new lines.
	hasData     map[znode.MemberID]bool
	majorityFor time.Duration // how long a majority has been connected
}

// loneMajorityWaitMax bounds initLimit for a member whose weight is a majority. It has that weight so that it starts
// before the others exist, and initLimit can be many minutes.
const loneMajorityWaitMax = 20 * time.Second

// askClientPort asks a listed server for its data, as long as this member is empty.
func (m *Member) askClientPort(ctx context.Context, p roster.Peer) {
	for m.pause(recoveryAskInterval) && m.state.Load() == stateEmpty {
		has := m.config.HasData(ctx, p)
		m.events.Put(func(l *loop) {
			l.recovery.hasData[p.ID] = (has || l.recovery.hasData[p.ID]) && !l.members.connected(p.ID)
		})
	}
}

// noteMajority is called with each tick of a member without its state.
func (r *recovery) noteMajority() {
	if r.majorityFor += raftTick; !r.members.majority(r.members.connected) {
		r.majorityFor = 0
	}
}

// silenceMeansEmpty reports whether the silent members count as empty, once the wait for them is over. When a network
// returns, the member with data may connect a moment after the empty ones.
func (r *recovery) silenceMeansEmpty() bool {
	mayHaveData := func(id znode.MemberID) bool {
		has, asked := r.hasData[id]
		return has || !asked && r.m.config.HasData != nil
	}
	return !r.m.config.AwaitAll && r.majorityFor >= min(soleVoterWait, r.silenceWait()) && !slices.ContainsFunc(r.silentMembers(), mayHaveData)
}

// silenceWait is how long a new ensemble waits for silent members.
func (r *recovery) silenceWait() time.Duration {
	if !r.members.decidesAlone() && r.members.majority(func(znode.MemberID) bool { return false }) {
		return min(r.m.config.initTimeout(), loneMajorityWaitMax)
	}
	return r.m.config.initTimeout()
}
