package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// DescribeTransactions (key 65), version 0 (KIP-664). The response leaves out the topics that the
// client may not describe.

func (h *transactionHandlers) describeTransactionsAPI() api {
	return api{key: 65, max: 0, handle: h.handleDescribeTransactions}
}

func (h *transactionHandlers) handleDescribeTransactions(request *wire.Request) {
	body := request.Body.(*kmsg.DescribeTransactionsRequest)
	response := respond[*kmsg.DescribeTransactionsResponse](request)
	for _, id := range body.TransactionalIDs {
		response.TransactionStates = append(response.TransactionStates, h.describeTransaction(request, id))
	}
	request.Reply(response)
}

func (h *transactionHandlers) describeTransaction(request *wire.Request, id string) kmsg.DescribeTransactionsResponseTransactionState {
	answer := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id}
	if err := h.may(request, access.Describe, access.TransactionalID(id)); err != nil {
		answer.ErrorCode = refusal.Code(err)
		return answer
	}
	metadata, found, code := h.transactions.Describe(id)
	switch {
	case id == "":
		code = kerr.InvalidRequest
	case code == nil && !found:
		code = kerr.TransactionalIDNotFound
	}
	if code != nil {
		answer.ErrorCode = code.Code
		return answer
	}
	answer.State, answer.TimeoutMillis, answer.StartTimestamp = metadata.Status.String(), int32(metadata.Timeout.Milliseconds()), metadata.StartMs
	answer.ProducerID, answer.ProducerEpoch = metadata.ProducerID, metadata.ProducerEpoch
	for _, tp := range metadata.Partitions { // sorted
		if h.may(request, access.Describe, access.Topic(tp.Topic)) != nil {
			continue
		}
		if last := len(answer.Topics) - 1; last < 0 || answer.Topics[last].Topic != tp.Topic {
			answer.Topics = append(answer.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: tp.Topic})
		}
		topic := &answer.Topics[len(answer.Topics)-1]
		topic.Partitions = append(topic.Partitions, tp.Partition)
	}
	return answer
}
