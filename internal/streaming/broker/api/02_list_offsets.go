package api

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/wire"
)

// ListOffsets (key 2), versions 0 to 9: the first and last offset of a partition, or the first one
// at or after a time. v0 lists where the segments before it begin; v2 isolation level; v4 leader
// epochs; v5 OFFSET_NOT_AVAILABLE; v7 timestamp -3, the record with the largest timestamp; v8 -4,
// the first offset on the broker's own disks; v9 -5, the last offset in tiered storage.

func (h *partitionHandlers) listOffsetsAPI() api {
	return api{key: 2, max: 9, handle: h.handleListOffsets}
}

const (
	latestTimestamp       = -1
	maxTimestamp          = -3
	earliestLocal         = -4
	latestTieredTimestamp = -5
)

// timestampVersions has the first version that supports each special timestamp.
var timestampVersions = map[int64]int16{
	latestTimestamp: 0, -2: 0, maxTimestamp: 7, earliestLocal: 8, latestTieredTimestamp: 9,
	cluster.EpochBeginTimestamp: 7, cluster.LossesTimestamp: 7,
	cluster.DrainTimestamp: 7, cluster.CallOffTimestamp: 7, cluster.FlushTimestamp: 7,
}

// isOrder reports whether a timestamp makes a replica do something. Only brokers may send those.
func isOrder(timestamp int64) bool {
	return timestamp == cluster.DrainTimestamp || timestamp == cluster.CallOffTimestamp || timestamp == cluster.FlushTimestamp
}

func (h *partitionHandlers) handleListOffsets(request *wire.Request) {
	body := request.Body.(*kmsg.ListOffsetsRequest)
	refused := map[int]error{}
	var parts []replication.ListOffsetsPart
	times := map[cluster.TopicPartition]int{}
	for i := range body.Topics {
		for _, partition := range body.Topics[i].Partitions {
			times[cluster.TopicPartition{Topic: body.Topics[i].Topic, Partition: partition.Partition}]++
		}
	}
	caller := h.callerOf(request, cluster.BrokerID(body.ReplicaID) != cluster.ConsumerReplica)
	drain := cluster.DrainIn(&body.UnknownTags)
	for i := range body.Topics {
		var denied error
		if caller == replication.Client {
			denied = h.may(request, access.Describe, access.Topic(body.Topics[i].Topic))
		}
		for _, partition := range body.Topics[i].Partitions {
			part := replication.ListOffsetsPart{
				TP:                 cluster.TopicPartition{Topic: body.Topics[i].Topic, Partition: partition.Partition},
				CurrentLeaderEpoch: cluster.LeaderEpoch(partition.CurrentLeaderEpoch),
				Timestamp:          partition.Timestamp,
				Drain:              drain,
			}
			if request.Version < 4 {
				part.CurrentLeaderEpoch = cluster.NoLeaderEpoch
			}
			if request.Version == 0 {
				part.BySegments, part.MaxOffsets = true, int(partition.MaxNumOffsets)
			}
			since, known := timestampVersions[partition.Timestamp]
			order := isOrder(partition.Timestamp)
			switch {
			case denied != nil:
				refused[len(parts)] = denied
			case times[part.TP] > 1 && request.Version > 0:
				refused[len(parts)] = kerr.InvalidRequest
			case partition.Timestamp < 0 && (!known || request.Version < since), order && caller != replication.Broker:
				refused[len(parts)] = kerr.UnsupportedVersion
			}
			if order && refused[len(parts)] != nil { // refused parts are looked up, too
				part.Timestamp = latestTimestamp
			}
			parts = append(parts, part)
		}
	}
	cancel := h.replicas.ListOffsets(cluster.BrokerID(body.ReplicaID), body.IsolationLevel, parts, func(results []replication.ListOffsetsResult) {
		h.answerListOffsets(request, results, refused)
	})
	request.OnClose(cancel)
}

func (h *partitionHandlers) answerListOffsets(request *wire.Request, results []replication.ListOffsetsResult, refused map[int]error) {
	body := request.Body.(*kmsg.ListOffsetsRequest)
	response := respond[*kmsg.ListOffsetsResponse](request)
	at := 0
	for i := range body.Topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: body.Topics[i].Topic}
		for _, asked := range body.Topics[i].Partitions {
			result := results[at]
			if refused[at] != nil {
				result = replication.ListOffsetsResult{Err: refused[at]}
			}
			at++
			topic.Partitions = append(topic.Partitions, h.listedOffset(request, asked, result))
		}
		response.Topics = append(response.Topics, topic)
	}
	request.Reply(response)
}

func (h *partitionHandlers) listedOffset(
	request *wire.Request, asked kmsg.ListOffsetsRequestTopicPartition, result replication.ListOffsetsResult,
) kmsg.ListOffsetsResponseTopicPartition {
	answer := kmsg.ListOffsetsResponseTopicPartition{Partition: asked.Partition, Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	if result.Tail != nil {
		request.AddPrivate(&answer.UnknownTags, cluster.LogTailTag, result.Tail.Encode())
	}
	if result.LogStart > 0 {
		request.AddPrivate(&answer.UnknownTags, cluster.LogStartTag, cluster.EncodeLogStart(result.LogStart))
	}
	if len(result.Losses) > 0 {
		request.AddPrivate(&answer.UnknownTags, cluster.LossesTag, cluster.EncodeLosses(result.Losses))
	}
	if result.CleanStop {
		request.AddPrivate(&answer.UnknownTags, cluster.CleanStopTag, nil)
	}
	if result.OwnFolder {
		request.AddPrivate(&answer.UnknownTags, cluster.OwnFolderTag, nil)
	}
	if result.Err != nil {
		if errors.Is(result.Err, kerr.OffsetNotAvailable) && request.Version < 5 {
			result.Err = kerr.LeaderNotAvailable
		}
		answer.ErrorCode = h.code(result.Err)
		if result.Offset > 0 { // a replica whose log lacks records reports where its log ends
			answer.Timestamp, answer.Offset, answer.LeaderEpoch = result.Timestamp, int64(result.Offset), int32(result.LeaderEpoch)
		}
		return answer
	}
	answer.Timestamp, answer.Offset, answer.LeaderEpoch = result.Timestamp, int64(result.Offset), int32(result.LeaderEpoch)
	for _, offset := range result.Before {
		answer.OldStyleOffsets = append(answer.OldStyleOffsets, int64(offset))
	}
	return answer
}
