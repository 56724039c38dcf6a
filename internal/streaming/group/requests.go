package group

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/statemachine"
)

// randomUUID is the random part of a member id.
func randomUUID() (uuid [16]byte) {
	_, _ = rand.Read(uuid[:]) // never fails: crypto/rand ends the program instead
	return uuid
}

// newMemberID is the instance or client id and a random UUID.
func (c *Coordinator) newMemberID(r *classic.JoinRequest) string {
	prefix := r.ClientID
	if r.InstanceID != nil {
		prefix = *r.InstanceID
	}
	uuid := c.newUUID()
	uuid[6] = uuid[6]&0x0f | 0x40
	uuid[8] = uuid[8]&0x3f | 0x80
	return fmt.Sprintf("%s-%x-%x-%x-%x-%x", prefix, uuid[:4], uuid[4:6], uuid[6:8], uuid[8:10], uuid[10:])
}

// Join handles JoinGroup. The request's Token and NewMemberID are filled in here.
func (c *Coordinator) Join(group string, r *classic.JoinRequest, done func(classic.JoinResult)) {
	r.Token, r.NewMemberID = statemachine.AnswerTo(done), c.newMemberID(r)
	if code := c.join(group, r); code != nil {
		done(classic.JoinResult{Err: code, MemberID: r.MemberID})
	}
}

func (c *Coordinator) join(group string, r *classic.JoinRequest) *kerr.Error {
	if group == "" {
		return kerr.InvalidGroupID
	}
	if code := c.Ready(group); code != nil {
		return code
	}
	if r.SessionTimeout < c.settings.MinSessionTimeout || r.SessionTimeout > c.settings.MaxSessionTimeout {
		return kerr.InvalidSessionTimeout // do not create the group
	}
	do := c.DoNew
	if r.MemberID != "" {
		do = c.Do
	}
	return do(group, func(g *Group, found bool, now time.Time, out *classic.Effects) {
		if !found {
			out.Reply(r.Token, classic.JoinResult{Err: kerr.UnknownMemberID, MemberID: r.MemberID})
			return
		}
		g.becomeClassic(&c.settings, now, out)
		g.Join(now, r, out)
	})
}

// Sync handles SyncGroup. While the group is being loaded, the member has to join again, because
// its generation may have ended.
func (c *Coordinator) Sync(group string, r *classic.SyncRequest, done func(classic.SyncResult)) {
	r.Token = statemachine.AnswerTo(done)
	if code := c.sync(group, r); code != nil {
		done(classic.SyncResult{Err: code})
	}
}

func (c *Coordinator) sync(group string, r *classic.SyncRequest) *kerr.Error {
	if group == "" {
		return kerr.InvalidGroupID
	}
	code := c.Do(group, func(g *Group, found bool, now time.Time, out *classic.Effects) {
		if !found {
			out.Reply(r.Token, classic.SyncResult{Err: kerr.UnknownMemberID})
			return
		}
		g.becomeClassic(&c.settings, now, out)
		g.Sync(now, r, out)
	})
	if code == kerr.CoordinatorLoadInProgress {
		return kerr.RebalanceInProgress
	}
	return code
}

// Heartbeat handles Heartbeat; nil means that the member may continue. While the group is being
// loaded every member may.
func (c *Coordinator) Heartbeat(group string, r *classic.HeartbeatRequest) *kerr.Error {
	if group == "" {
		return kerr.InvalidGroupID
	}
	result := kerr.UnknownMemberID
	code := c.Do(group, func(g *Group, found bool, now time.Time, out *classic.Effects) {
		if found {
			g.becomeClassic(&c.settings, now, out)
			result = g.classicHeartbeat(now, r)
		}
	})
	switch code {
	case nil:
		return result
	case kerr.CoordinatorLoadInProgress:
		return nil
	default:
		return code
	}
}

// Leave handles LeaveGroup. It returns one error for the request, or one for each member.
func (c *Coordinator) Leave(group string, members []classic.LeaveRequest) ([]*kerr.Error, *kerr.Error) {
	if group == "" {
		return nil, kerr.InvalidGroupID
	}
	results := make([]*kerr.Error, len(members))
	code := c.Do(group, func(g *Group, found bool, now time.Time, out *classic.Effects) {
		if found {
			g.becomeClassic(&c.settings, now, out)
		}
		for i := range members {
			results[i] = kerr.UnknownMemberID
			if found {
				results[i] = g.Leave(now, &members[i], out)
			}
		}
	})
	return results, code
}

// EndTransaction is called when the marker of a producer's transaction is in the log of a partition
// of Topic. The transaction's offsets become visible, or are dropped.
func (c *Coordinator) EndTransaction(partition int32, producerID int64, committed bool) {
	c.EachIn(partition, func(g *Group) bool { return g.Offsets().HasOpen(producerID) },
		func(g *Group, _ time.Time, _ *classic.Effects) {
			g.Offsets().EndTransaction(producerID, committed)
		})
}

// Prepare creates a group that is about to get its first offsets in a transaction. Kafka does so
// before it asks the transaction coordinator.
func (c *Coordinator) Prepare(group string) *kerr.Error {
	if group == "" {
		return kerr.InvalidGroupID
	}
	return c.DoNew(group, func(*Group, bool, time.Time, *classic.Effects) {})
}

// Commit handles OffsetCommit and TxnOffsetCommit.
func (c *Coordinator) Commit(group string, r *offsets.CommitRequest, done func(offsets.CommitResult)) {
	r.Token = statemachine.AnswerTo(done)
	do := c.Do
	if r.Generation < 0 {
		do = c.DoNew
	}
	code := do(group, func(g *Group, found bool, now time.Time, out *classic.Effects) {
		if !found {
			out.Reply(r.Token, r.Refuse(kerr.IllegalGeneration))
			return
		}
		g.Commit(now, r, out)
	})
	if code != nil {
		done(r.Refuse(code))
	}
}

// FetchedOffset is a committed offset; Offset is -1 if there is none.
type FetchedOffset struct {
	TP          cluster.TopicPartition
	Offset      int64
	LeaderEpoch int32
	Metadata    string
	// Unstable: a transaction that has not ended may change it.
	Unstable bool
}

// Fetcher is the member that fetches offsets, if it uses the consumer protocol.
type Fetcher struct {
	MemberID *string
	Epoch    int32
}

// AnyFetcher is a client that does not say which member it is.
var AnyFetcher = Fetcher{Epoch: -1}

// FetchOffsets handles OffsetFetch for one group. With all, it returns every partition that has an
// offset.
func (c *Coordinator) FetchOffsets(group string, by Fetcher, topics Topics, partitions []cluster.TopicPartition, all bool) ([]FetchedOffset, *kerr.Error) {
	var offsets []FetchedOffset
	var refused *kerr.Error
	code := c.Do(group, func(g *Group, found bool, _ time.Time, _ *classic.Effects) {
		if as := g.consumer(); as != nil {
			if refused = as.CheckFetch(by.MemberID, by.Epoch); refused != nil {
				return
			}
		}
		if all && found {
			partitions = g.Offsets().Partitions()
		}
		offsets = make([]FetchedOffset, 0, len(partitions))
		for _, tp := range partitions {
			fetched := FetchedOffset{TP: tp, Offset: -1, LeaderEpoch: -1}
			if found {
				switch offset, committed := g.Offsets().Get(tp); {
				case !committed:
				case !outlives(&offset, tp, topics):
					fetched.Offset, fetched.LeaderEpoch, fetched.Metadata = offset.Offset, offset.LeaderEpoch, offset.Metadata
				case !topics.Current(): // the offset may be newer than the metadata
					offsets, refused = nil, kerr.CoordinatorLoadInProgress
					return
				case all:
					continue
				}
				fetched.Unstable = g.Offsets().Unstable(tp)
			}
			offsets = append(offsets, fetched)
		}
	})
	return offsets, cmp.Or(code, refused)
}

// Listed is one group of a List.
type Listed struct {
	Group        string
	Type         string // "classic" or "consumer"
	ProtocolType string
	State        string
}

// List returns the groups of all partitions that this broker leads, in order. With an error, the
// list is incomplete, because some partitions are still being loaded.
func (c *Coordinator) List() (list []Listed, code *kerr.Error) {
	code = c.View(func(g *Group) {
		list = append(list, g.listed())
	})
	slices.SortFunc(list, func(a, b Listed) int { return cmp.Compare(a.Group, b.Group) })
	return list, code
}

// CountByState counts the groups that List returns.
func (c *Coordinator) CountByState() map[string]int64 {
	counts := map[string]int64{}
	_ = c.View(func(g *Group) { counts[g.listed().State]++ }) // groups that are still being loaded do not count
	return counts
}

// Describe handles DescribeGroups for one group; one that does not exist is Dead.
func (c *Coordinator) Describe(group string) (classic.Description, *kerr.Error) {
	description := classic.Description{State: classic.Dead}
	code := c.Do(group, func(g *Group, _ bool, _ time.Time, _ *classic.Effects) {
		if as := g.classic(); as != nil {
			description = as.Describe()
		}
	})
	return description, code
}

// Delete handles DeleteGroups for one group.
func (c *Coordinator) Delete(group string, done func(*kerr.Error)) {
	token := statemachine.AnswerTo(done)
	code := c.Do(group, func(g *Group, found bool, now time.Time, out *classic.Effects) {
		if !found {
			out.Reply(token, kerr.GroupIDNotFound)
			return
		}
		g.Delete(now, token, out)
	})
	if code != nil {
		done(code)
	}
}

// DeleteOffsets handles OffsetDelete.
func (c *Coordinator) DeleteOffsets(group string, partitions []cluster.TopicPartition, done func(offsets.DeleteResult)) {
	r := &offsets.DeleteRequest{Token: statemachine.AnswerTo(done), Partitions: partitions}
	code := c.Do(group, func(g *Group, found bool, now time.Time, out *classic.Effects) {
		if !found {
			out.Reply(r.Token, offsets.DeleteResult{Err: kerr.GroupIDNotFound})
			return
		}
		g.DeleteOffsets(now, r, out)
	})
	if code != nil {
		done(offsets.DeleteResult{Err: code})
	}
}
