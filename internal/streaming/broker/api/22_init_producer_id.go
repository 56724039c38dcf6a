package api

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// InitProducerId (key 22), versions 0 to 5. v3 the producer's present id and epoch (of
// transactional producers, KIP-360); v4 PRODUCER_FENCED; v5 as v4. A producer without a
// transactional id gets a new id and epoch 0.

func (h *transactionHandlers) initProducerIDAPI() api {
	return api{key: 22, max: 5, handle: h.handleInitProducerID, needs: mayInitProducerID}
}

// mayInitProducerID: without a transactional id it is enough that the client may write to some
// topic.
func mayInitProducerID(n *node, request *wire.Request) error {
	if id := request.Body.(*kmsg.InitProducerIDRequest).TransactionalID; id != nil {
		return n.may(request, access.Write, access.TransactionalID(*id))
	}
	err := n.may(request, access.IdempotentWrite, access.Cluster)
	if err != nil && n.authorizer.AllowsAny(request.Origin, access.Write, access.TopicKind) {
		return nil
	}
	return err
}

func (h *transactionHandlers) handleInitProducerID(request *wire.Request) {
	body := request.Body.(*kmsg.InitProducerIDRequest)
	switch {
	case (body.ProducerID == -1) != (body.ProducerEpoch == -1) && request.Version >= 3:
		h.replyInitProducerID(request, lifecycle.Producer{}, kerr.InvalidRequest)
		return
	case body.TransactionalID == nil:
		h.newProducerID(func(id int64, err error) { h.replyInitProducerID(request, lifecycle.Producer{ID: id}, err) })
		return
	}
	known := lifecycle.Producer{ID: lifecycle.NoProducer, Epoch: -1}
	if request.Version >= 3 {
		known = lifecycle.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch}
	}
	timeout := time.Duration(body.TransactionTimeoutMillis) * time.Millisecond
	h.transactions.InitProducerID(*body.TransactionalID, timeout, known, h.newProducerID, func(producer lifecycle.Producer, err error) {
		if request.Version < 4 && errors.Is(err, kerr.ProducerFenced) {
			err = kerr.InvalidProducerEpoch
		}
		h.replyInitProducerID(request, producer, err)
	})
}

func (h *transactionHandlers) replyInitProducerID(request *wire.Request, producer lifecycle.Producer, err error) {
	response := respond[*kmsg.InitProducerIDResponse](request)
	response.ProducerID, response.ProducerEpoch = producer.ID, producer.Epoch
	if err != nil {
		response.ProducerID, response.ProducerEpoch, response.ErrorCode = -1, -1, h.code(err)
	}
	request.Reply(response)
}
