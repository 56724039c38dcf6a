package leaders

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
)

// Markers sends the transaction coordinator's markers to the leaders of partitions.
type Markers struct {
	*Broker
	Replicas *replication.Manager
	Logs     *commitlog.Manager
	Groups   *group.Coordinator
}

// LeaderOf implements txn.Leaders.
func (l *Markers) LeaderOf(tp cluster.TopicPartition) (cluster.BrokerID, bool) {
	image := l.Metadata.Image()
	partition, found := image.Partition(tp)
	if !found {
		return cluster.NoBroker, !image.Deleted(tp)
	}
	return partition.Leader, true
}

// WriteMarkers implements txn.Leaders.
func (l *Markers) WriteMarkers(ctx context.Context, leader cluster.BrokerID, markers []txn.Marker, done func([]txn.MarkerResult, error)) {
	if leader == l.ID {
		l.Append(markers, 0, func(results []txn.MarkerResult) { done(results, nil) })
		return
	}
	var partitions []cluster.TopicPartition
	for i := range markers {
		partitions = append(partitions, markers[i].Partitions...)
	}
	ctx, cancel := l.whileLeading(ctx, leader, partitions)
	defer cancel()
	response, err := l.Network.Ask(ctx, leader, markersRequest(markers))
	if err != nil {
		done(nil, err)
		return
	}
	done(markersAnswer(markers, response.(*kmsg.WriteTxnMarkersResponse)), nil)
}

func markersRequest(markers []txn.Marker) *kmsg.WriteTxnMarkersRequest {
	request := &kmsg.WriteTxnMarkersRequest{Version: 1}
	request.UnknownTags.Set(txn.ReceiptsTag, nil)
	for _, m := range markers {
		marker := kmsg.NewWriteTxnMarkersRequestMarker()
		marker.ProducerID, marker.ProducerEpoch, marker.Committed = m.Producer.ID, m.Producer.Epoch, m.Commit
		marker.CoordinatorEpoch = int32(m.CoordinatorEpoch)
		for _, tp := range m.Partitions { // sorted
			if last := len(marker.Topics) - 1; last < 0 || marker.Topics[last].Topic != tp.Topic {
				marker.Topics = append(marker.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: tp.Topic})
			}
			topic := &marker.Topics[len(marker.Topics)-1]
			topic.Partitions = append(topic.Partitions, tp.Partition)
		}
		request.Markers = append(request.Markers, marker)
	}
	return request
}

// markersAnswer returns the results of a response in the order of the markers. If the response lacks
// a partition, its error makes the coordinator send the marker again.
func markersAnswer(markers []txn.Marker, response *kmsg.WriteTxnMarkersResponse) []txn.MarkerResult {
	type place struct {
		producer int64
		tp       cluster.TopicPartition
	}
	codes, receipts := map[place]int16{}, map[int64]lifecycle.Receipts{}
	for i := range response.Markers {
		receipts[response.Markers[i].ProducerID], _ = cluster.Tagged(&response.Markers[i].UnknownTags, txn.ReceiptsTag)
		for _, topic := range response.Markers[i].Topics {
			for _, partition := range topic.Partitions {
				codes[place{response.Markers[i].ProducerID, cluster.TopicPartition{Topic: topic.Topic, Partition: partition.Partition}}] = partition.ErrorCode
			}
		}
	}
	results := make([]txn.MarkerResult, len(markers))
	for i, m := range markers {
		results[i].Receipts = receipts[m.Producer.ID]
		for _, tp := range m.Partitions {
			code, found := codes[place{m.Producer.ID, tp}]
			if !found {
				code = kerr.UnknownServerError.Code
			}
			results[i].Errs = append(results[i].Errs, kerr.TypedErrorForCode(code))
		}
	}
	return results
}

// Append writes markers to partitions that this broker leads. connection is the number of the
// connection on which they came, 0 if this broker is the coordinator. When a marker in the offsets
// topic is replicated, the offsets of its transaction become visible.
func (l *Markers) Append(markers []txn.Marker, connection uint64, done func([]txn.MarkerResult)) {
	var parts []replication.AppendPart
	now := l.Runner.Now().UnixMilli()
	for _, m := range markers {
		kind := record.Abort
		if m.Commit {
			kind = record.Commit
		}
		for _, tp := range m.Partitions {
			marker := record.Marker{Type: kind, CoordinatorEpoch: int32(m.CoordinatorEpoch)}
			parts = append(parts, replication.AppendPart{TP: tp, Records: record.BuildMarker(marker, m.Producer.ID, m.Producer.Epoch, 0, now), Guard: m.Guard})
		}
	}
	l.Replicas.Append(replication.AppendRequest{
		Parts: parts, Acks: replication.AcksAll, Timeout: l.RequestTimeout, Origin: commitlog.Coordinator, Connection: connection,
	}, func(appended []replication.AppendResult) {
		results := make([]txn.MarkerResult, len(markers))
		for i, m := range markers {
			for _, tp := range m.Partitions {
				at, err := appended[0].Info, appended[0].Err
				appended = appended[1:]
				if errors.Is(err, kerr.NotLeaderForPartition) && !l.Replicas.Hosted(tp) {
					err = kerr.UnknownTopicOrPartition // as in Kafka, and unlike for a producer
				}
				if err == nil && tp.Topic == group.Topic {
					l.Groups.EndTransaction(tp.Partition, m.Producer.ID, m.Commit)
				}
				if err == nil {
					results[i].Receipts = results[i].Receipts.With(l.place(m.Producer.ID, tp, at.LastLeaderEpoch, at.Last))
				}
				results[i].Errs = append(results[i].Errs, refusal.Of(err))
			}
		}
		done(results)
	})
}

// place returns the place of a producer's batch.
func (l *Markers) place(producerID int64, tp cluster.TopicPartition, epoch cluster.LeaderEpoch, offset cluster.Offset) lifecycle.Place {
	var topic cluster.TopicID
	if log := l.Logs.Get(tp); log != nil {
		topic = log.TopicID()
	}
	return lifecycle.Place{Stream: lifecycle.StreamOf(producerID, tp, topic), LeaderEpoch: epoch, Offset: offset}
}
