package classic

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
)

// Commit handles a CommitRequest.
func (g *Group) Commit(now time.Time, r *CommitRequest, out *Effects) {
	if code := g.checkCommit(now, r); code != nil {
		out.Reply(r.Token, r.Refuse(code))
		return
	}
	g.offsets.Commit(now, r, g.settings.MaxOffsetMetadata, out)
}

// checkCommit also extends the session of a member that commits for itself.
func (g *Group) checkCommit(now time.Time, r *CommitRequest) *kerr.Error {
	if g.state == Dead {
		return kerr.CoordinatorNotAvailable
	}
	switch {
	case r.Generation < 0 && g.state == Empty:
		return nil // a simple consumer, or a tool
	case r.Generation >= 0 || r.MemberID != "" || r.InstanceID != nil:
		if code := g.members.check(r.MemberID, r.InstanceID); code != nil {
			return code
		}
		if r.Generation != g.generation {
			return kerr.IllegalGeneration
		}
	case r.Producer == nil: // before TxnOffsetCommit version 3, a producer does not name its member
		return kerr.UnknownMemberID
	}
	if r.Producer != nil {
		return nil // in every state: REBALANCE_IN_PROGRESS is fatal for Java's producer
	}
	// After a long pause, a commit does not show that the member still exists: librdkafka retries those of a
	// membership that it has given up, and then joins as a new member.
	if m := g.members.byID[r.MemberID]; !m.lapsed {
		g.extendSession(m, now)
	}
	if g.state == CompletingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}

// Offsets are the group's committed offsets; read them only.
func (g *Group) Offsets() *offsets.Table { return g.offsets }

// DeleteOffsets handles an OffsetDeleteRequest.
func (g *Group) DeleteOffsets(now time.Time, r *OffsetDeleteRequest, out *Effects) {
	var code *kerr.Error
	switch {
	case g.state == Dead:
		code = kerr.GroupIDNotFound
	case g.state != Empty && g.protocolType != ConsumerProtocolType:
		code = kerr.NonEmptyGroup
	}
	if code != nil {
		out.Reply(r.Token, OffsetDeleteResult{Err: code})
		return
	}
	read := g.members.subscriptions(g.protocol)
	subscribed := func(topic string) bool { return g.state != Empty && read(topic) }
	g.offsets.DeleteUnsubscribed(now, r, subscribed, func(now time.Time, out *Effects) { g.end(nil, now, out) }, out)
}

// Delete ends an empty group, and deletes its offsets. The answer is a *kerr.Error. The owner forgets
// a dead group when its records are written.
func (g *Group) Delete(now time.Time, token Token, out *Effects) {
	switch g.state {
	case Dead:
		out.Reply(token, kerr.GroupIDNotFound)
		return
	case Empty:
	default:
		out.Reply(token, kerr.NonEmptyGroup)
		return
	}
	tombstones := append(g.offsets.Tombstones(g.offsets.Recorded()), g.tombstones()...)
	since := g.stateSince
	g.transition(Dead, now)
	if len(tombstones) == 0 {
		out.Reply(token, (*kerr.Error)(nil))
		return
	}
	out.Write(Write{Records: tombstones, Acknowledged: true, OnComplete: func(_ time.Time, err error, out *Effects) {
		code := records.GroupError(err)
		if code != nil {
			g.state, g.stateSince = Empty, since // its acknowledged offsets still exist
		}
		out.Reply(token, code)
	}})
}

// Expire deletes the offsets whose retention is over, and ends the group if it has neither offsets
// nor members then (GroupMetadata.removeExpiredOffsets).
func (g *Group) Expire(now time.Time, out *Effects) {
	if g.state == Dead {
		return
	}
	var emptySince time.Time
	used := func(string) bool { return false }
	switch {
	case g.protocolType == "":
	case g.state == Empty:
		emptySince = g.stateSince
	case g.protocolType == ConsumerProtocolType && g.state == Stable:
		used = g.members.subscriptions(g.protocol)
	default:
		used = func(string) bool { return true }
	}
	g.end(g.offsets.Outlived(now, g.settings.OffsetsRetention, emptySince, used), now, out)
}

// PartitionsDeleted deletes the offsets of deleted partitions, also those that are being written.
// They must not be used for the next topic of that name.
func (g *Group) PartitionsDeleted(deleted func(TopicPartition) bool, now time.Time, out *Effects) {
	if g.state == Dead {
		return
	}
	g.end(g.offsets.RecordedAmong(deleted), now, out)
}

// end deletes offsets, and the group itself if it has neither offsets nor members then. As in
// Kafka, member ids that were given out and not used do not keep the group.
func (g *Group) end(deleted []TopicPartition, now time.Time, out *Effects) {
	write := Write{Records: g.offsets.Forget(deleted)}
	if g.state == Empty && g.offsets.Empty() {
		since := g.stateSince
		g.transition(Dead, now)
		if g.generation > 0 {
			write.Records = append(write.Records, g.tombstones()...)
			write.OnComplete = func(_ time.Time, err error, _ *Effects) {
				if err != nil { // the next group of this name must not repeat generations
					g.state, g.stateSince = Empty, since
				}
			}
		}
	}
	if len(write.Records) > 0 {
		out.Write(write)
	}
}
