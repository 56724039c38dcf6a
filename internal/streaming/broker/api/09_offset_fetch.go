package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// OffsetFetch (key 9), versions 0 to 9. v0 reads the offsets from ZooKeeper; v2 a null list means all
// partitions, and there is an error code for the whole response; v5 leader epoch; v7 require stable
// (KIP-447): an error if a transaction that has not ended may change the offset; v8 several groups
// (KIP-709); v9 member id and epoch of the consumer protocol (KIP-848).

func (h *groupHandlers) offsetFetchAPI() api {
	return api{key: 9, max: 9, handle: h.handleOffsetFetch}
}

func (h *groupHandlers) handleOffsetFetch(request *wire.Request) {
	if request.Version == 0 {
		go h.fetchOffsets(request) // it waits for the ensemble
		return
	}
	h.fetchOffsets(request)
}

func (h *groupHandlers) fetchOffsets(request *wire.Request) {
	body := request.Body.(*kmsg.OffsetFetchRequest)
	response := respond[*kmsg.OffsetFetchResponse](request)
	if request.Version >= 8 {
		for _, group := range boundRepeats(body.Groups, func(group *kmsg.OffsetFetchRequestGroup) string { return group.Group }) {
			response.Groups = append(response.Groups, h.fetchGroupOffsets(request, &group))
		}
		request.Reply(response)
		return
	}
	var partitions []cluster.TopicPartition
	for _, topic := range mergeNumbered(body.Topics, func(topic *kmsg.OffsetFetchRequestTopic) (string, *[]int32) { return topic.Topic, &topic.Partitions }) {
		for _, partition := range topic.Partitions {
			partitions = append(partitions, cluster.TopicPartition{Topic: topic.Topic, Partition: partition})
		}
	}
	offsets, err := h.readOffsets(request, body.Group, group.AnyFetcher, partitions, request.Version >= 2 && body.Topics == nil)
	if err != nil {
		response.ErrorCode = refusal.Code(err) // version 1 has no place for it
		if request.Version < 2 {
			response.Topics = failedOffsets(body.Topics, response.ErrorCode)
		}
		request.Reply(response)
		return
	}
	for i := range offsets {
		if last := len(response.Topics) - 1; last < 0 || response.Topics[last].Topic != offsets[i].TP.Topic {
			response.Topics = append(response.Topics, kmsg.OffsetFetchResponseTopic{Topic: offsets[i].TP.Topic})
		}
		topic := &response.Topics[len(response.Topics)-1]
		partition := kmsg.NewOffsetFetchResponseTopicPartition()
		partition.Partition, partition.Offset, partition.LeaderEpoch = offsets[i].TP.Partition, offsets[i].Offset, offsets[i].LeaderEpoch
		partition.Metadata, partition.ErrorCode = &offsets[i].Metadata, offsets[i].code
		topic.Partitions = append(topic.Partitions, partition)
	}
	request.Reply(response)
}

// readOffset is the committed offset of a partition, or the error code that the client gets
// instead.
type readOffset struct {
	group.FetchedOffset
	code int16
}

// readOffsets returns the offsets of partitions, or all that the group has and the client may know.
func (h *groupHandlers) readOffsets(request *wire.Request, id string, by group.Fetcher, partitions []cluster.TopicPartition, all bool) ([]readOffset, error) {
	if err := h.may(request, access.Describe, access.Group(id)); err != nil {
		return nil, err
	}
	if request.Version == 0 {
		return h.readZooKeeperOffsets(request, id, partitions), nil
	}
	offsets, code := h.groups.FetchOffsets(id, by, h.metadata.Image(), partitions, all)
	if code != nil {
		return nil, code
	}
	stable := request.Body.(*kmsg.OffsetFetchRequest).RequireStable
	out := make([]readOffset, 0, len(offsets))
	for _, offset := range offsets {
		err := h.may(request, access.Describe, access.Topic(offset.TP.Topic))
		if err != nil && all {
			continue
		}
		if err == nil && stable && offset.Unstable {
			err = kerr.UnstableOffsetCommit
		}
		if err != nil {
			offset = group.FetchedOffset{TP: offset.TP, Offset: -1, LeaderEpoch: -1}
		}
		out = append(out, readOffset{offset, refusal.Code(err)})
	}
	return out, nil
}

func (h *groupHandlers) fetchGroupOffsets(request *wire.Request, asked *kmsg.OffsetFetchRequestGroup) kmsg.OffsetFetchResponseGroup {
	var partitions []cluster.TopicPartition
	for _, topic := range mergeNumbered(asked.Topics, func(topic *kmsg.OffsetFetchRequestGroupTopic) (string, *[]int32) {
		return topic.Topic, &topic.Partitions
	}) {
		for _, partition := range topic.Partitions {
			partitions = append(partitions, cluster.TopicPartition{Topic: topic.Topic, Partition: partition})
		}
	}
	answer := kmsg.OffsetFetchResponseGroup{Group: asked.Group}
	offsets, err := h.readOffsets(request, asked.Group, group.Fetcher{MemberID: asked.MemberID, Epoch: asked.MemberEpoch}, partitions, asked.Topics == nil)
	if err != nil {
		answer.ErrorCode = refusal.Code(err)
		return answer
	}
	for i := range offsets {
		if last := len(answer.Topics) - 1; last < 0 || answer.Topics[last].Topic != offsets[i].TP.Topic {
			answer.Topics = append(answer.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: offsets[i].TP.Topic})
		}
		topic := &answer.Topics[len(answer.Topics)-1]
		partition := kmsg.NewOffsetFetchResponseGroupTopicPartition()
		partition.Partition, partition.Offset, partition.LeaderEpoch = offsets[i].TP.Partition, offsets[i].Offset, offsets[i].LeaderEpoch
		partition.Metadata, partition.ErrorCode = &offsets[i].Metadata, offsets[i].code
		topic.Partitions = append(topic.Partitions, partition)
	}
	return answer
}

// failedOffsets gives every partition of the request an error code. Repetitions stay.
func failedOffsets(topics []kmsg.OffsetFetchRequestTopic, code int16) []kmsg.OffsetFetchResponseTopic {
	out := make([]kmsg.OffsetFetchResponseTopic, len(topics))
	for i := range topics {
		out[i].Topic = topics[i].Topic
		for _, number := range topics[i].Partitions {
			partition := kmsg.NewOffsetFetchResponseTopicPartition()
			partition.Partition, partition.Offset, partition.LeaderEpoch, partition.ErrorCode = number, -1, -1, code
			partition.Metadata = kmsg.StringPtr("")
			out[i].Partitions = append(out[i].Partitions, partition)
		}
	}
	return out
}

// mergeNumbered is merged for requests whose partitions are bare numbers.
func mergeNumbered[T any](topics []T, parts func(*T) (string, *[]int32)) []T {
	return merged(topics, parts, func(number *int32) int32 { return *number })
}
