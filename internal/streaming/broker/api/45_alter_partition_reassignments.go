package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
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
			request.Reply(response)
		})
}
