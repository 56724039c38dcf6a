package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// AlterPartitionReassignments (key 45), version 0, served by the active controller
// (KIP-455): starts, replaces or, with a null list, cancels reassignments. The answer comes
// when they have been started.

func (h *controlHandlers) alterReassignmentsAPI() api {
	return api{key: 45, max: 0, handle: h.handleAlterPartitionReassignments, needs: onCluster(access.Alter)}
}

func (h *controlHandlers) handleAlterPartitionReassignments(request *wire.Request) {
	body := request.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	body.Topics = merged(body.Topics, func(topic *kmsg.AlterPartitionAssignmentsRequestTopic) (string, *[]kmsg.AlterPartitionAssignmentsRequestTopicPartition) {
		return topic.Topic, &topic.Partitions
	}, func(partition *kmsg.AlterPartitionAssignmentsRequestTopicPartition) int32 { return partition.Partition })
	h.controller.AlterPartitionReassignments(body,
		func(response *kmsg.AlterPartitionAssignmentsResponse) {
			response.ErrorMessage = saidOfReassignments(response.ErrorCode, response.ErrorMessage)
			h.auditReassignments(request, body, response)
			request.Reply(response)
		})
}

// auditReassignments logs the accepted targets. An empty one cancels a move.
func (h *controlHandlers) auditReassignments(request *wire.Request, body *kmsg.AlterPartitionAssignmentsRequest, response *kmsg.AlterPartitionAssignmentsResponse) {
	if response.ErrorCode != 0 {
		return
	}
	targets := map[cluster.TopicPartition][]int32{}
	for _, topic := range body.Topics {
		for _, p := range topic.Partitions {
			targets[cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = p.Replicas
		}
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			h.audit(request, kerr.ErrorForCode(p.ErrorCode), "reassign", "topic", topic.Topic, "partition", p.Partition,
				"replicas", targets[cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}])
		}
	}
}
