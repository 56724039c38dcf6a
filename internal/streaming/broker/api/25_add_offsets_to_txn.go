package api

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/metadata"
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
		h.autoCreate([]string{group.Topic}, nil, func(map[string]error) { h.addOffsets(request) })
		return
	}
	h.addOffsets(request)
}

func (h *transactionHandlers) addOffsets(request *wire.Request) {
	body := request.Body.(*kmsg.AddOffsetsToTxnRequest)
	partition := cluster.TopicPartition{Topic: group.Topic, Partition: h.groups.PartitionOf(body.Group)}
	producer := lifecycle.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch}
	h.connections.note(producer.ID, request.Connection)
	h.stuck.begin(producer.ID, partition.Partition, func() (metadata.Partition, bool) { return h.metadata.Image().Partition(partition) })
	reply := func(code *kerr.Error) {
		h.stuck.watch(request, producer.ID)
		response := respond[*kmsg.AddOffsetsToTxnResponse](request)
		response.ErrorCode = fencedCode(code, request.Version >= 2)
		request.Reply(response)
	}
	if partition.Partition < 0 {
		reply(kerr.CoordinatorNotAvailable) // the producer tries again
		return
	}
	h.transactions.AddPartitions(body.TransactionalID, producer, []cluster.TopicPartition{partition}, reply)
}
