package offsets

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/statemachine"
)

// CommitRequest commits offsets, all in one write.
type CommitRequest struct {
	Token      statemachine.Token
	MemberID   string
	InstanceID *string
	// Generation is that of a classic member, or the epoch of a member of the consumer protocol. It is
	// -1 for consumers that are not members.
	Generation int32
	// MemberEpochs reports that the request's version has errors for members of the consumer protocol.
	MemberEpochs bool
	Offsets      []CommitOffset
	// Producer commits in its transaction (TxnOffsetCommit), if it is not nil.
	Producer *statemachine.Producer
	Guard    uint64 // of the Producer's transaction; see statemachine.Write
}

// CommitOffset is one partition's offset.
type CommitOffset struct {
	TP          cluster.TopicPartition
	TopicID     cluster.TopicID
	Offset      int64
	LeaderEpoch int32
	Metadata    string
	Retention   time.Duration // explicit retention (versions 2 to 4); negative: none
}

// CommitResult answers a CommitRequest: one error for each of its Offsets, nil for success.
type CommitResult struct {
	Errs []*kerr.Error
}

// Refuse returns the result of a request that is refused as a whole.
func (r *CommitRequest) Refuse(code *kerr.Error) CommitResult {
	return CommitResult{Errs: slices.Repeat([]*kerr.Error{code}, len(r.Offsets))}
}

// Commit handles a CommitRequest that the group has checked. Offsets become visible when they are
// durable. metadataMax bounds the metadata of each.
func (t *Table) Commit(now time.Time, r *CommitRequest, metadataMax int, out *statemachine.Effects) {
	result := CommitResult{Errs: make([]*kerr.Error, len(r.Offsets))}
	commits := make([]Commit, 0, len(r.Offsets))
	for i := range r.Offsets {
		commit := &r.Offsets[i]
		if len(commit.Metadata) > metadataMax {
			result.Errs[i] = kerr.OffsetMetadataTooLarge
			continue
		}
		offset := records.Offset{
			Offset: commit.Offset, LeaderEpoch: commit.LeaderEpoch, Metadata: commit.Metadata,
			CommitMs: now.UnixMilli(), ExpireMs: records.NoTimestamp, TopicID: commit.TopicID,
		}
		if commit.Retention >= 0 {
			offset.ExpireMs = now.Add(commit.Retention).UnixMilli()
		}
		commits = append(commits, Commit{TP: commit.TP, Offset: offset})
	}
	if len(commits) == 0 {
		out.Reply(r.Token, result)
		return
	}
	write := t.Write(commits, r.Producer, func(err error, out *statemachine.Effects) {
		code := records.CommitError(err)
		for i := range result.Errs {
			if result.Errs[i] == nil {
				result.Errs[i] = code
			}
		}
		out.Reply(r.Token, result)
	})
	write.Guard = r.Guard
	out.Write(write)
}

// DeleteRequest deletes committed offsets.
type DeleteRequest struct {
	Token      statemachine.Token
	Partitions []cluster.TopicPartition
}

// DeleteResult answers it with one error for the request, or with one for each partition.
type DeleteResult struct {
	Err  *kerr.Error
	Errs []*kerr.Error
}

// DeleteUnsubscribed handles a DeleteRequest that the group has checked. It keeps the offsets of
// topics to which members are subscribed. end is called afterwards: as in Kafka, an empty group ends
// with its last offset.
func (t *Table) DeleteUnsubscribed(
	now time.Time, r *DeleteRequest, subscribed func(topic string) bool, end func(time.Time, *statemachine.Effects), out *statemachine.Effects,
) {
	result := DeleteResult{Errs: make([]*kerr.Error, len(r.Partitions))}
	recorded := t.Recorded()
	var deleted []cluster.TopicPartition
	for i, tp := range r.Partitions {
		if subscribed(tp.Topic) {
			result.Errs[i] = kerr.GroupSubscribedToTopic
		} else if slices.Contains(recorded, tp) {
			deleted = append(deleted, tp)
		}
	}
	if len(deleted) == 0 {
		if len(r.Partitions) > 0 {
			end(now, out) // also if it had none
		}
		out.Reply(r.Token, result)
		return
	}
	out.Write(t.Delete(deleted, func(now time.Time, err error, out *statemachine.Effects) {
		if result.Err = records.GroupError(err); result.Err == nil {
			end(now, out)
		}
		out.Reply(r.Token, result)
	}))
}
