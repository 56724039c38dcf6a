package tools

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// Positions follows a consumer through its partitions, to notice records that are deleted before it reads them.
// The consumer needs kgo.KeepControlRecords: otherwise a deleted marker looks like a deleted record.
type Positions struct {
	Skipped bool // PrintRecords has warned of such records

	mu   sync.Mutex // a group assigns partitions in the background
	next map[cluster.TopicPartition]int64
}

// Set notes the next offset to read, and returns the earlier one, or -1.
func (p *Positions) Set(partition cluster.TopicPartition, offset int64) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, known := p.next[partition]
	if p.next == nil {
		p.next = map[cluster.TopicPartition]int64{}
	}
	if p.next[partition] = offset; !known {
		return -1
	}
	return before
}

// All returns the next offsets to read, as far as they are known.
func (p *Positions) All() map[cluster.TopicPartition]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.next)
}

// advance passes fetched records, and returns up to limit of them, without the markers of transactions.
func (p *Positions) advance(ctx context.Context, warnings io.Writer, client *kgo.Client, fetched []*kgo.Record, limit int64) (records []*kgo.Record) {
	gaps := map[cluster.TopicPartition]admin.Extent{}
	for _, record := range fetched {
		if int64(len(records)) == limit {
			break
		}
		partition := cluster.TopicPartition{Topic: record.Topic, Partition: record.Partition}
		next := p.Set(partition, record.Offset+1)
		if _, found := gaps[partition]; !found && next >= 0 && next < record.Offset {
			gaps[partition] = admin.Extent{First: next, End: record.Offset}
		}
		if !record.Attrs.IsControl() {
			records = append(records, record)
		}
	}
	p.warn(ctx, warnings, client, gaps)
	return records
}

// finish looks for deleted records that no later record has revealed.
func (p *Positions) finish(ctx context.Context, warnings io.Writer, client *kgo.Client) {
	rest := map[cluster.TopicPartition]admin.Extent{}
	for partition, next := range p.All() {
		rest[partition] = admin.Extent{First: next, End: math.MaxInt64}
	}
	p.warn(ctx, warnings, client, rest)
}

// warn names the unread offsets before the start of each log. Compaction and aborted transactions leave gaps after it.
func (p *Positions) warn(ctx context.Context, warnings io.Writer, client *kgo.Client, unread map[cluster.TopicPartition]admin.Extent) {
	ctx, cancel := context.WithTimeout(ctx, logStartWait)
	defer cancel()
	for partition, first := range admin.OffsetsAt(ctx, asAdmin(client), slices.Collect(maps.Keys(unread)), logStart) {
		if gap := unread[partition]; first.Err == nil && first.Offset > gap.First {
			p.Skipped = true
			fmt.Fprintf(warnings, "WARN: partition %s: the offsets %d to %d were deleted before they were read\n",
				partition, gap.First, min(first.Offset, gap.End)-1)
		}
	}
}

const (
	logStart     = -2              // as a time of ListOffsets
	logStartWait = 2 * time.Second // a broker that is down must not hold up the records of the others for long
)

func asAdmin(client *kgo.Client) *admin.Client {
	return &admin.Client{Client: kadm.NewClient(client), Requests: client}
}

// InGroup returns the options for a member of a group that commits its offsets. In a partition without a committed offset,
// it commits its start immediately. Otherwise the next run would start at a later end, and miss the records between.
// start is the consumer's start offset, and from says the same.
func (p *Positions) InGroup(start kgo.Offset, from admin.Position) []kgo.Opt {
	var client *kgo.Client
	forget := func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
		p.mu.Lock()
		defer p.mu.Unlock()
		maps.DeleteFunc(p.next, func(at cluster.TopicPartition, _ int64) bool { return slices.Contains(lost[at.Topic], at.Partition) })
	}
	return []kgo.Opt{
		kgo.AutoCommitMarks(), kgo.OnPartitionsLost(forget),
		kgo.OnPartitionsRevoked(func(ctx context.Context, member *kgo.Client, revoked map[string][]int32) {
			_ = member.CommitMarkedOffsets(ctx) // as kgo does by default; after a failure, the records are read again
			forget(ctx, member, revoked)
		}),
		kgo.OnOffsetsFetched(func(_ context.Context, member *kgo.Client, _ *kmsg.OffsetFetchResponse) error {
			client = member
			return nil
		}),
		kgo.AdjustFetchOffsetsFn(func(ctx context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			var fresh []cluster.TopicPartition
			for topic, partitions := range offsets {
				for number, offset := range partitions {
					if partition := (cluster.TopicPartition{Topic: topic, Partition: number}); offset != start {
						p.Set(partition, offset.EpochOffset().Offset)
					} else if from.Name != "" {
						fresh = append(fresh, partition)
					}
				}
			}
			return offsets, p.commitStarts(ctx, client, fresh, from, offsets)
		}),
	}
}

// commitStarts commits where the partitions begin, and enters that into offsets. It leaves out those without a leader.
func (p *Positions) commitStarts(
	ctx context.Context, client *kgo.Client, fresh []cluster.TopicPartition, from admin.Position, offsets map[string]map[int32]kgo.Offset,
) error {
	extents := admin.ReadExtents(ctx, asAdmin(client), fresh)
	fresh = slices.DeleteFunc(fresh, func(partition cluster.TopicPartition) bool { return extents[partition].Err != nil })
	starts, err := admin.NewOffsets(ctx, asAdmin(client), "", fresh, from)
	if len(starts) == 0 {
		return cmp.Or(ctx.Err(), err)
	}
	commits := map[string]map[int32]kgo.EpochOffset{}
	for partition, offset := range starts {
		if commits[partition.Topic] == nil {
			commits[partition.Topic] = map[int32]kgo.EpochOffset{}
		}
		commits[partition.Topic][partition.Partition] = kgo.EpochOffset{Epoch: -1, Offset: offset}
		offsets[partition.Topic][partition.Partition] = kgo.NewOffset().At(offset)
		p.Set(partition, offset)
	}
	client.CommitOffsetsSync(ctx, commits, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, failed error) {
		if err = failed; err != nil {
			return
		}
		for _, topic := range response.Topics {
			for _, partition := range topic.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(partition.ErrorCode))
			}
		}
	})
	if err == nil || admin.IsAny(err, kerr.RebalanceInProgress, kerr.IllegalGeneration, kerr.UnknownMemberID) {
		return nil // after a rebalance, the next owner commits
	}
	return cmp.Or(ctx.Err(), fmt.Errorf("the group's start was not committed: %w", admin.Refused(err, "")))
}
