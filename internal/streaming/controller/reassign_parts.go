package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// movesAtOnce bounds the time for which an election waits behind a request for reassignments. Each part of the request can
// have to wait for a drain, so the parts are larger than a chunk.
const movesAtOnce = 5000

// AlterPartitionReassignments starts, replaces or cancels reassignments (KIP-455). It passes a large request to the core
// in parts of whole topics, one after the other. One with a cancellation stays whole: in the time between the parts, the
// later moves could end.
func (c *Controller) AlterPartitionReassignments(req *kmsg.AlterPartitionAssignmentsRequest, done func(*kmsg.AlterPartitionAssignmentsResponse)) {
	var count, moves int
	for ; count < len(req.Topics) && moves < movesAtOnce; count++ {
		moves += len(req.Topics[count].Partitions)
	}
	if slices.ContainsFunc(req.Topics, cancels) {
		count = len(req.Topics)
	}
	first := *req
	first.Topics = req.Topics[:count]
	rest := *req
	rest.Topics = req.Topics[count:]
	c.submit(alterReassignments{&first}, func(r kmsg.Response) {
		response := r.(*kmsg.AlterPartitionAssignmentsResponse)
		if response.ErrorCode != 0 || len(rest.Topics) == 0 {
			done(response)
			return
		}
		c.AlterPartitionReassignments(&rest, func(later *kmsg.AlterPartitionAssignmentsResponse) {
			if later.ErrorCode == 0 {
				later.Topics = append(response.Topics, later.Topics...)
			}
			done(later)
		})
	}, notControllerFor(req))
}

func cancels(topic kmsg.AlterPartitionAssignmentsRequestTopic) bool {
	return slices.ContainsFunc(topic.Partitions, func(p kmsg.AlterPartitionAssignmentsRequestTopicPartition) bool { return p.Replicas == nil })
}
