package peers

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// Asker sends a request to one broker, and waits for the response. Connection.Do is one.
type Asker func(context.Context, kmsg.Request) (kmsg.Response, error)

// Shared asks a broker on the shared connection.
func Shared(network Network, id cluster.BrokerID) Asker {
	return func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		return network.Ask(ctx, id, request)
	}
}

// DialBroker makes a connection that the caller owns.
func DialBroker(ctx context.Context, network Network, id cluster.BrokerID, clientID string) (Connection, error) {
	endpoint, err := network.Endpoint(id)
	if err != nil {
		return nil, err
	}
	return network.Dial(ctx, endpoint, wire.ClientOptions{ClientID: clientID, Broker: new(int32(id))})
}

// Partition makes single requests about another broker's replica. That broker's refusals are *kerr.Error values.
type Partition struct {
	Ask     Asker
	TP      cluster.TopicPartition
	Epoch   cluster.LeaderEpoch // in which the replica must be; NoLeaderEpoch: any
	Replica cluster.BrokerID    // the sender of Offset and EndOfEpoch: this broker, or cluster.DebugReplica
}

// The timestamps with which Offset asks for the ends of a log.
const (
	Latest        = -1
	Earliest      = -2
	EarliestLocal = -4
)

var errOtherPartition = errors.New("the response is for another partition")

// MissingError is an OFFSET_OUT_OF_RANGE that says up to where a replica lacks records: its log start, or the end of a
// hole. Our brokers name that offset in the field of the log start. Apache's do not.
type MissingError struct{ Next cluster.Offset }

func (e *MissingError) Error() string { return e.Unwrap().Error() }
func (e *MissingError) Unwrap() error { return kerr.OffsetOutOfRange }

// Fetch returns committed batches, also from a follower, and the high watermark. The first batch may exceed maxBytes,
// and the last may be incomplete. Fetch acknowledges nothing, and does not wait for records.
func (p Partition) Fetch(ctx context.Context, from cluster.Offset, maxBytes int32) ([]byte, cluster.Offset, error) {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.CurrentLeaderEpoch = p.TP.Partition, int32(p.Epoch)
	part.FetchOffset, part.PartitionMaxBytes = int64(from), maxBytes
	request := kmsg.NewPtrFetchRequest()
	request.Version = 12 // the last that names topics
	request.ReplicaID, request.MaxBytes, request.SessionEpoch = int32(cluster.DebugReplica), 1<<30, -1
	request.Topics = []kmsg.FetchRequestTopic{{Topic: p.TP.Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	answer, err := p.Ask(ctx, request)
	if err != nil {
		return nil, cluster.NoOffset, err
	}
	response := answer.(*kmsg.FetchResponse)
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return nil, cluster.NoOffset, cmp.Or(kerr.ErrorForCode(response.ErrorCode), errOtherPartition)
	}
	got := &response.Topics[0].Partitions[0]
	if next := cluster.Offset(got.LogStartOffset); got.ErrorCode == kerr.OffsetOutOfRange.Code && next > from {
		return nil, cluster.NoOffset, &MissingError{Next: next}
	}
	return got.RecordBatches, cluster.Offset(got.HighWatermark), kerr.ErrorForCode(cmp.Or(response.ErrorCode, got.ErrorCode))
}

// Produce appends a batch with acks=all, and returns its first offset. The leader waits for its followers until timeout.
func (p Partition) Produce(ctx context.Context, batch []byte, timeout time.Duration) (cluster.Offset, error) {
	parts := []kmsg.ProduceRequestTopicPartition{{Partition: p.TP.Partition, Records: batch}}
	answer, err := p.Ask(ctx, &kmsg.ProduceRequest{
		Version: 9, Acks: -1, TimeoutMillis: int32(timeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: p.TP.Topic, Partitions: parts}},
	})
	if err != nil {
		return cluster.NoOffset, err
	}
	topics := answer.(*kmsg.ProduceResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return cluster.NoOffset, errOtherPartition
	}
	return cluster.Offset(topics[0].Partitions[0].BaseOffset), kerr.ErrorForCode(topics[0].Partitions[0].ErrorCode)
}

// Offset returns the offset of a timestamp. With Earliest, our leaders also tell a follower their log's history.
func (p Partition) Offset(ctx context.Context, timestamp int64) (cluster.Offset, cluster.LogTail, error) {
	offset, tags, err := p.listOffset(ctx, timestamp)
	return offset, cluster.LogTailIn(&tags), err
}

// Repairs asks what repairs have done to the replica. Apache's brokers and our earlier versions name nothing.
func (p Partition) Repairs(ctx context.Context) (cluster.Repairs, error) {
	p.Replica = cluster.DebugReplica
	rewrites, tags, err := p.listOffset(ctx, cluster.LossesTimestamp)
	if errors.Is(err, kerr.UnsupportedVersion) {
		return cluster.Repairs{}, nil
	}
	return cluster.Repairs{Losses: cluster.LossesIn(&tags), Rewrites: int64(rewrites)}, err
}

func (p Partition) listOffset(ctx context.Context, timestamp int64) (cluster.Offset, kmsg.Tags, error) {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.CurrentLeaderEpoch, part.Timestamp = p.TP.Partition, int32(p.Epoch), timestamp
	answer, err := p.Ask(ctx, &kmsg.ListOffsetsRequest{
		Version: 9, ReplicaID: int32(p.Replica),
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: p.TP.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}},
	})
	if err != nil {
		return cluster.NoOffset, kmsg.Tags{}, err
	}
	topics := answer.(*kmsg.ListOffsetsResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return cluster.NoOffset, kmsg.Tags{}, errOtherPartition
	}
	got := &topics[0].Partitions[0]
	return cluster.Offset(got.Offset), got.UnknownTags, kerr.ErrorForCode(got.ErrorCode)
}

// EndOfEpoch returns the leader's latest epoch that is not after this one, and where it ends. For inHistory, see
// cluster.EpochHistoryTag.
func (p Partition) EndOfEpoch(ctx context.Context, epoch cluster.LeaderEpoch, inHistory bool) (cluster.LeaderEpoch, cluster.Offset, error) {
	parts := []kmsg.OffsetForLeaderEpochRequestTopicPartition{
		{Partition: p.TP.Partition, CurrentLeaderEpoch: int32(p.Epoch), LeaderEpoch: int32(epoch)},
	}
	request := &kmsg.OffsetForLeaderEpochRequest{
		Version: 4, ReplicaID: int32(p.Replica),
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: p.TP.Topic, Partitions: parts}},
	}
	if inHistory {
		request.UnknownTags.Set(cluster.EpochHistoryTag, nil)
	}
	answer, err := p.Ask(ctx, request)
	if err != nil {
		return cluster.NoLeaderEpoch, cluster.NoOffset, err
	}
	topics := answer.(*kmsg.OffsetForLeaderEpochResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return cluster.NoLeaderEpoch, cluster.NoOffset, errOtherPartition
	}
	got := &topics[0].Partitions[0]
	return cluster.LeaderEpoch(got.LeaderEpoch), cluster.Offset(got.EndOffset), kerr.ErrorForCode(got.ErrorCode)
}
