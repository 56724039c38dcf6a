package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// EndTxn (key 26), versions 0 to 5. v2 PRODUCER_FENCED; v4 as v3; v5 the producer's id and epoch for
// its next transaction (KIP-890). The response leaves when the outcome is durable. The markers of the
// partitions follow.

func (h *transactionHandlers) endTxnAPI() api {
	return api{key: 26, max: 5, handle: h.handleEndTxn, needs: onTransactionalID(access.Write, func(r *kmsg.EndTxnRequest) string { return r.TransactionalID })}
}

func (h *transactionHandlers) handleEndTxn(request *wire.Request) {
	h.unlessLate(request, request.Body.(*kmsg.EndTxnRequest).ProducerID, h.endTxn)
}

func (h *transactionHandlers) endTxn(request *wire.Request) {
	body := request.Body.(*kmsg.EndTxnRequest)
	producer, renew := lifecycle.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch}, request.Version >= 5
	h.stuck.end(producer.ID, body.Commit)
	h.transactions.End(body.TransactionalID, producer, body.Commit, renew, h.newProducerID, func(next lifecycle.Producer, err error) {
		response := respond[*kmsg.EndTxnResponse](request)
		response.ProducerID, response.ProducerEpoch = next.ID, next.Epoch
		if err != nil {
			response.ProducerID, response.ProducerEpoch, response.ErrorCode = -1, -1, fencedCode(refusal.Of(err), request.Version >= 2)
		}
		request.Reply(response)
	})
}
