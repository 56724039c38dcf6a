package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// OffsetDelete (key 47), version 0 (KIP-496).

func (h *groupHandlers) offsetDeleteAPI() api {
	return api{key: 47, max: 0, handle: h.handleOffsetDelete, needs: onGroup(access.Delete, func(r *kmsg.OffsetDeleteRequest) string { return r.Group })}
}

func (h *groupHandlers) handleOffsetDelete(request *wire.Request) {
	body := request.Body.(*kmsg.OffsetDeleteRequest)
	response := respond[*kmsg.OffsetDeleteResponse](request)
	image := h.metadata.Image()
	var partitions []cluster.TopicPartition
	var codes []*int16 // of partitions, by index
	unknown := h.emptyAndUnknown(request, image)
	body.Topics = merged(body.Topics, func(topic *kmsg.OffsetDeleteRequestTopic) (string, *[]kmsg.OffsetDeleteRequestTopicPartition) {
		return topic.Topic, &topic.Partitions
	}, func(partition *kmsg.OffsetDeleteRequestTopicPartition) int32 { return partition.Partition })
	response.Topics = make([]kmsg.OffsetDeleteResponseTopic, len(body.Topics))
	for i := range body.Topics {
		answer := &response.Topics[i]
		answer.Topic = body.Topics[i].Topic
		denied := h.may(request, access.Read, access.Topic(answer.Topic))
		answer.Partitions = make([]kmsg.OffsetDeleteResponseTopicPartition, len(body.Topics[i].Partitions))
		for j := range body.Topics[i].Partitions {
			tp := cluster.TopicPartition{Topic: answer.Topic, Partition: body.Topics[i].Partitions[j].Partition}
			answer.Partitions[j].Partition = tp.Partition
			if denied != nil {
				answer.Partitions[j].ErrorCode = refusal.Code(denied)
				continue
			}
			if !known(image, tp) {
				answer.Partitions[j].ErrorCode = kerr.UnknownTopicOrPartition.Code
				continue
			}
			partitions, codes = append(partitions, tp), append(codes, &answer.Partitions[j].ErrorCode)
		}
	}
	for _, name := range unknown {
		if !slices.ContainsFunc(response.Topics, func(topic kmsg.OffsetDeleteResponseTopic) bool { return topic.Topic == name }) {
			response.Topics = append(response.Topics, kmsg.OffsetDeleteResponseTopic{Topic: name})
		}
	}
	if body.Group == "" {
		response.ErrorCode, response.Topics = kerr.InvalidGroupID.Code, nil
		request.Reply(response)
		return
	}
	h.groups.DeleteOffsets(body.Group, partitions, func(result offsets.DeleteResult) {
		if response.ErrorCode = refusal.Code(result.Err); result.Err != nil {
			response.Topics = nil
		} else {
			for i, code := range codes {
				*code = refusal.Code(result.Errs[i])
			}
		}
		request.Reply(response)
	})
}

// emptyAndUnknown returns the topics without partitions that do not exist. Apache's broker repeats
// them in the response, and leaves out those that exist. Those that the client may not describe
// count as unknown.
func (h *groupHandlers) emptyAndUnknown(request *wire.Request, image *metadata.Image) []string {
	body := request.Body.(*kmsg.OffsetDeleteRequest)
	var out []string
	for i := range body.Topics {
		if topic := &body.Topics[i]; len(topic.Partitions) == 0 &&
			(image.Topic(topic.Topic) == nil || h.may(request, access.Describe, access.Topic(topic.Topic)) != nil) {
			out = append(out, topic.Topic)
		}
	}
	return out
}
