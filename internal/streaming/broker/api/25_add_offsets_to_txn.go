package api

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// AddOffsetsToTxn (key 25), versions 0 to 4: adds the partition of the offsets topic that a group
// belongs to. v2 PRODUCER_FENCED; v4 as v3.

func (h *transactionHandlers) addOffsetsToTxnAPI() api {
	return api{key: 25, max: 4, handle: h.handleAddOffsetsToTxn, needs: mayAddOffsets}
}

func mayAddOffsets(n *node, request *wire.Request) error {
	body := request.Body.(*kmsg.AddOffsetsToTxnRequest)
	return cmp.Or(n.may(request, access.Write, access.TransactionalID(body.TransactionalID)), n.may(request, access.Read, access.Group(body.Group)))
}

func (h *transactionHandlers) handleAddOffsetsToTxn(request *wire.Request) {
	if h.metadata.Image().Topic(group.Topic) == nil { // nobody has looked for a group's coordinator yet
		h.autoCreate([]string{group.Topic}, func(map[string]error) { h.addOffsets(request) })
		return
	}
	h.addOffsets(request)
}

func (h *transactionHandlers) addOffsets(request *wire.Request) {
	body := request.Body.(*kmsg.AddOffsetsToTxnRequest)
	partition := cluster.TopicPartition{Topic: group.Topic, Partition: h.groups.PartitionOf(body.Group)}
	reply := func(code *kerr.Error) {
		request.DisconnectIfLast(stuckProducerWait, func() bool { return h.mayHaveMoved(partition) })
		response := respond[*kmsg.AddOffsetsToTxnResponse](request)
		response.ErrorCode = fencedCode(code, request.Version >= 2)
		request.Reply(response)
	}
	if partition.Partition < 0 {
		reply(kerr.CoordinatorNotAvailable) // the producer tries again
		return
	}
	producer := lifecycle.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch}
	h.transactions.AddPartitions(body.TransactionalID, producer, []cluster.TopicPartition{partition}, reply)
}

// After this request, librdkafka 2.16 sends the offsets to the group's coordinator that it remembers. If that broker has
// left the metadata, it waits until any of its connections changes (its issue 5511), and then looks again if a second
// has passed. So the connection is closed if nothing follows for stuckProducerWait. Other producers just connect again.
const stuckProducerWait = 1500 * time.Millisecond

// mayHaveMoved reports whether a partition shows signs of a failover.
func (h *transactionHandlers) mayHaveMoved(tp cluster.TopicPartition) bool {
	p, found := h.metadata.Image().Partition(tp)
	return found && len(p.Replicas) > 0 && (p.Leader != p.Replicas[0] || len(p.ISR) < len(p.Replicas))
}
