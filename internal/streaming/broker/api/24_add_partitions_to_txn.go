package api

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/txn/leaders"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// AddPartitionsToTxn (key 24), versions 0 to 5. v2 PRODUCER_FENCED; v4 several transactions, from
// brokers only, which may ask without adding (KIP-890); v5 as v4.

func (h *transactionHandlers) addPartitionsToTxnAPI() api {
	return api{key: 24, max: 5, handle: h.handleAddPartitionsToTxn, needs: mayAddBatched}
}

func mayAddBatched(n *node, request *wire.Request) error {
	if request.Version < leaders.BatchedAddPartitions {
		return nil // addPartitions asks for each topic
	}
	return n.may(request, access.ClusterAction, access.Cluster)
}

func (h *transactionHandlers) handleAddPartitionsToTxn(request *wire.Request) {
	body := request.Body.(*kmsg.AddPartitionsToTxnRequest)
	if request.Version >= leaders.BatchedAddPartitions {
		request.Exempt = true // other brokers ask, for producers whose requests are counted there
		h.addBatched(request, body)
		return
	}
	var partitions []cluster.TopicPartition
	for _, topic := range body.Topics {
		for _, partition := range topic.Partitions {
			partitions = append(partitions, cluster.TopicPartition{Topic: topic.Topic, Partition: partition})
		}
	}
	producer := lifecycle.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch}
	h.connections.note(producer.ID, request.Connection)
	h.addPartitions(request, body.TransactionalID, producer, partitions, false, func(errs []*kerr.Error) {
		h.stuck.watch(request, producer.ID) // librdkafka adds partitions in the background, also while it is stuck
		response := respond[*kmsg.AddPartitionsToTxnResponse](request)
		refused := slices.Contains(errs, kerr.UnknownTopicOrPartition) || slices.Contains(errs, kerr.TopicAuthorizationFailed)
		for _, topic := range body.Topics {
			answer := kmsg.AddPartitionsToTxnResponseTopic{Topic: topic.Topic}
			for _, partition := range topic.Partitions {
				answer.Partitions = append(answer.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{
					Partition: partition, ErrorCode: fencedCode(errs[0], request.Version >= 2),
				})
				errs = errs[1:]
			}
			response.Topics = append(response.Topics, answer)
		}
		if refused { // then Apache's broker has the errors in a map, and names each partition once
			response.Topics = merged(response.Topics,
				func(topic *kmsg.AddPartitionsToTxnResponseTopic) (string, *[]kmsg.AddPartitionsToTxnResponseTopicPartition) {
					return topic.Topic, &topic.Partitions
				}, func(partition *kmsg.AddPartitionsToTxnResponseTopicPartition) int32 { return partition.Partition })
		}
		request.Reply(response)
	})
}

// addPartitions adds partitions to a transaction, or only verifies that it has them. One that does
// not exist, or that the client may not write to, fails them all.
func (h *transactionHandlers) addPartitions(
	request *wire.Request, id string, p lifecycle.Producer, partitions []cluster.TopicPartition, verifyOnly bool, done func(errs []*kerr.Error),
) {
	image := h.metadata.Image()
	errs := slices.Repeat([]*kerr.Error{kerr.OperationNotAttempted}, len(partitions))
	failed := false
	for i, tp := range partitions {
		var denied error
		if request.Version < leaders.BatchedAddPartitions {
			denied = cmp.Or(h.may(request, access.Write, access.TransactionalID(id)), h.may(request, access.Write, access.Topic(tp.Topic)))
		}
		switch {
		case denied != nil:
			errs[i], failed = refusal.Of(denied), true
		case !known(image, tp):
			errs[i], failed = kerr.UnknownTopicOrPartition, true
		}
	}
	switch {
	case failed:
		done(errs)
		return
	case verifyOnly:
		done(h.transactions.Verify(id, p, partitions))
		return
	}
	h.transactions.AddPartitions(id, p, partitions, func(code *kerr.Error) {
		done(slices.Repeat([]*kerr.Error{code}, len(partitions)))
	})
}

func (h *transactionHandlers) addBatched(request *wire.Request, body *kmsg.AddPartitionsToTxnRequest) {
	response := respond[*kmsg.AddPartitionsToTxnResponse](request)
	response.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(body.Transactions))
	left := newCountdown(len(body.Transactions), func() { request.Reply(response) })
	for i := range body.Transactions {
		asked, answer := &body.Transactions[i], &response.Transactions[i]
		answer.TransactionalID = asked.TransactionalID
		var partitions []cluster.TopicPartition
		for _, topic := range asked.Topics {
			for _, partition := range topic.Partitions {
				partitions = append(partitions, cluster.TopicPartition{Topic: topic.Topic, Partition: partition})
			}
		}
		finish := func(errs []*kerr.Error) {
			for _, topic := range asked.Topics {
				out := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: topic.Topic}
				for _, partition := range topic.Partitions {
					out.Partitions = append(out.Partitions,
						kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: partition, ErrorCode: refusal.Code(errs[0])})
					errs = errs[1:]
				}
				answer.Topics = append(answer.Topics, out)
			}
			left.one()
		}
		producer := lifecycle.Producer{ID: asked.ProducerID, Epoch: asked.ProducerEpoch}
		h.addPartitions(request, asked.TransactionalID, producer, partitions, asked.VerifyOnly, finish)
	}
	left.one()
}

// fencedCode returns an error's code: INVALID_PRODUCER_EPOCH for producers that do not know
// PRODUCER_FENCED.
func fencedCode(code *kerr.Error, knowsFenced bool) int16 {
	if code == kerr.ProducerFenced && !knowsFenced {
		code = kerr.InvalidProducerEpoch
	}
	return refusal.Code(code)
}
