package consumer

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
)

// Offsets are the group's committed offsets; read them only.
func (g *Group) Offsets() *offsets.Table { return g.offsets }

// Commit handles a CommitRequest.
func (g *Group) Commit(now time.Time, r *offsets.CommitRequest, out *Effects) {
	if code := g.checkCommit(r); code != nil {
		out.Reply(r.Token, r.Refuse(code))
		return
	}
	g.offsets.Commit(now, r, g.settings.MaxOffsetMetadata, out)
}

func (g *Group) checkCommit(r *offsets.CommitRequest) *kerr.Error {
	m := g.members[r.MemberID]
	switch {
	case g.dead:
		return kerr.CoordinatorNotAvailable
	case r.Generation < 0 && len(g.members) == 0:
		return nil // a tool, or a consumer that assigns its partitions itself
	case r.Producer != nil && r.Generation < 0 && r.MemberID == "" && r.InstanceID == nil:
		return nil // before TxnOffsetCommit version 3, a producer does not name its member
	case m == nil:
		return kerr.UnknownMemberID
	case m.subscription.Classic == nil && r.Producer == nil && !r.MemberEpochs:
		return kerr.UnsupportedVersion // the client would not understand STALE_MEMBER_EPOCH
	case r.Generation == m.epoch:
		return nil
	case m.subscription.Classic != nil || r.Producer != nil:
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// CheckFetch checks the member that fetches offsets. Without a member id, it is a tool.
func (g *Group) CheckFetch(memberID *string, epoch int32) *kerr.Error {
	if memberID == nil && epoch < 0 {
		return nil
	}
	m := g.members[text(memberID)]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case m.epoch != epoch:
		return kerr.StaleMemberEpoch
	}
	return nil
}

// DeleteOffsets handles a DeleteRequest.
func (g *Group) DeleteOffsets(now time.Time, r *offsets.DeleteRequest, out *Effects) {
	if g.dead {
		out.Reply(r.Token, offsets.DeleteResult{Err: kerr.GroupIDNotFound})
		return
	}
	read := g.subscriptions()
	g.offsets.DeleteUnsubscribed(now, r, func(topic string) bool { return read[topic] }, func(_ time.Time, out *Effects) { g.end(nil, out) }, out)
}

// Delete ends an empty group, and deletes its offsets. The answer is a *kerr.Error.
func (g *Group) Delete(_ time.Time, token Token, out *Effects) {
	switch {
	case g.dead:
		out.Reply(token, kerr.GroupIDNotFound)
		return
	case len(g.members) > 0:
		out.Reply(token, kerr.NonEmptyGroup)
		return
	}
	write := g.markDead(g.offsets.Tombstones(g.offsets.Recorded()), out)
	restore := write.OnComplete
	write.OnComplete = func(now time.Time, err error, out *Effects) {
		restore(now, err, out)
		out.Reply(token, records.GroupError(err))
	}
	out.Write(write)
}

// markDead ends a group without members. It returns the write that deletes the group's records, besides
// others. If the write fails, the group continues.
func (g *Group) markDead(tombstones []Record, out *Effects) Write {
	changes := g.dissolve(out)
	tombstones = append(tombstones, recordsOf(changes)...)
	return Write{Records: tombstones, Acknowledged: true, OnComplete: func(_ time.Time, err error, _ *Effects) {
		if err != nil {
			g.dead = false
			g.journal.again(changes)
		}
	}}
}

// Expire deletes the offsets whose retention is over, and ends the group if it has neither offsets
// nor members then.
func (g *Group) Expire(now time.Time, out *Effects) {
	if g.dead {
		return
	}
	read := g.subscriptions()
	var emptySince time.Time
	if len(g.members) == 0 {
		emptySince = g.lastLeft
	}
	g.end(g.offsets.Outlived(now, g.settings.OffsetsRetention, emptySince, func(topic string) bool { return read[topic] }), out)
}

// PartitionsDeleted deletes the offsets of deleted partitions, also those that are being written.
func (g *Group) PartitionsDeleted(deleted func(cluster.TopicPartition) bool, _ time.Time, out *Effects) {
	if g.dead {
		return
	}
	g.end(g.offsets.RecordedAmong(deleted), out)
}

// end deletes offsets, and the group itself if it has neither offsets nor members then.
func (g *Group) end(deleted []cluster.TopicPartition, out *Effects) {
	write := Write{Records: g.offsets.Forget(deleted)}
	if !g.dead && len(g.members) == 0 && g.offsets.Empty() {
		write = g.markDead(write.Records, out)
	}
	if len(write.Records) > 0 {
		out.Write(write)
	}
}
