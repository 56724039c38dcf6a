package admin

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Progress is how far a group has read a partition. An offset that is not known is -1.
type Progress struct {
	Topic                 string
	Partition             int32
	First, Committed, End int64
}

// Lag returns how many offsets the group has yet to read, or -1. Deleted records are not among them.
func (p Progress) Lag() int64 {
	if p.Committed < 0 || p.End < 0 {
		return -1
	}
	return max(0, p.End-max(p.Committed, p.First))
}

// Deleted returns how many offsets were deleted before the group read them.
func (p Progress) Deleted() int64 {
	if p.Committed < 0 {
		return 0
	}
	return max(0, p.First-p.Committed)
}

// Beyond reports whether the group has committed an offset that the log has not reached.
func (p Progress) Beyond() bool { return p.End >= 0 && p.Committed > p.End }

// Readers is what the consumers of some topics can read, and how far they are.
type Readers struct {
	Ranges
	Groups       map[string][]Progress // by topic and partition; only the partitions with a committed offset
	Idle         map[string]bool       // the groups without members, as far as the caller has noted them
	Transactions []OpenTransaction
	stable       LogOffsets       // where one is not known, Transactions can lack some
	failedGroups map[string]error // why their offsets could not be read
}

// ReadReaders asks for the offsets of some topics and groups. It leaves out what does not answer.
//
// Offsets only grow, so this order avoids false alarms: first offsets, committed offsets, ends.
func ReadReaders(ctx context.Context, client *Client, topics []Topic, groups ...string) *Readers {
	r := &Readers{Groups: map[string][]Progress{}, Idle: map[string]bool{}, failedGroups: map[string]error{}}
	r.First = ReadOffsets(ctx, client, topics, FirstOffsets)
	asking, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	committed := client.FetchManyOffsets(asking, groups...)
	r.End = ReadOffsets(ctx, client, topics, HighWatermarks)
	for name, response := range committed {
		if response.Err != nil {
			r.failedGroups[name] = response.Err
		}
		for _, o := range response.Fetched.Sorted() {
			if o.Err == nil && o.At >= 0 && r.End[o.Topic] != nil {
				r.Groups[name] = append(r.Groups[name], r.Progress(o.Topic, o.Partition, o.At))
			}
		}
	}
	r.stable = ReadOffsets(ctx, client, topics, StableOffsets)
	r.Transactions = transactionsBetween(ctx, client, topics, r.stable, r.End)
	return r
}

// Progress returns the progress of a group that has committed an offset.
func (r Ranges) Progress(topic string, partition int32, committed int64) Progress {
	return Progress{topic, partition, r.First.Of(topic, partition), committed, r.End.Of(topic, partition)}
}

// ListReachableGroups is like ListGroups, but leaves out the groups of brokers that do not answer or are down,
// and returns these brokers. It fails if none answers.
func ListReachableGroups(ctx context.Context, client *Client) (groups []ListedGroup, silent []int32, err error) {
	running, err := ReadTopicMetadata(ctx, client, offsetsTopic)
	if err != nil {
		return nil, nil, err
	}
	shards := askBrokers(ctx, client, running.Brokers, func() kmsg.Request { return kmsg.NewPtrListGroupsRequest() })
	for _, shard := range shards {
		failure := shard.Err
		if response, answered := shard.Resp.(*kmsg.ListGroupsResponse); answered && failure == nil {
			failure = RefusedCode(response.ErrorCode, nil)
			for _, g := range response.Groups {
				if g.ProtocolType == "consumer" || g.ProtocolType == "" {
					groups = append(groups, ListedGroup{Name: g.Group, State: cmp.Or(g.GroupState, "Unknown")})
				}
			}
		}
		if failure != nil {
			silent, err = append(silent, shard.Meta.NodeID), failure
		}
	}
	if len(silent) < len(shards) {
		err = nil
	}
	return distinctGroups(groups), append(silent, running.lostCoordinators()...), err
}
