package api

import (
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// ListTransactions (key 66), versions 0 to 1 (KIP-664): the transactional ids of which this broker
// is the coordinator. v1 only those that run for longer than a duration (KIP-994).

func (h *transactionHandlers) listTransactionsAPI() api {
	return api{key: 66, max: 1, waits: true, handle: h.handleListTransactions}
}

func (h *transactionHandlers) handleListTransactions(request *wire.Request) {
	body := request.Body.(*kmsg.ListTransactionsRequest)
	response := respond[*kmsg.ListTransactionsResponse](request)
	if question, asked := cluster.Tagged(&body.UnknownTags, txn.ClaimsTag); asked {
		response.ErrorCode = refusal.Code(h.addClaims(request, question, response))
		request.Reply(response)
		return
	}
	for _, state := range body.StateFilters {
		if !lifecycle.IsStatus(state) && !slices.Contains(response.UnknownStateFilters, state) {
			response.UnknownStateFilters = append(response.UnknownStateFilters, state)
		}
	}
	list, code := h.transactions.List()
	if code != nil {
		response.ErrorCode = code.Code
		request.Reply(response)
		return
	}
	now := h.runner.Now().UnixMilli()
	for _, t := range list {
		if !matchesFilters(body, &t, now) || h.may(request, access.Describe, access.TransactionalID(t.ID)) != nil {
			continue
		}
		response.TransactionStates = append(response.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
			TransactionalID: t.ID, ProducerID: t.ProducerID, TransactionState: t.Status.String(),
		})
	}
	request.Reply(response)
}

// addClaims answers another broker's txn.ClaimsTag.
func (h *transactionHandlers) addClaims(request *wire.Request, question []byte, response *kmsg.ListTransactionsResponse) error {
	if err := h.may(request, access.ClusterAction, access.Cluster); err != nil {
		return err
	}
	var asked txn.Question
	if json.Unmarshal(question, &asked) != nil {
		return kerr.InvalidRequest
	}
	claims, err := h.transactions.Answer(h.runner.Now(), asked)
	if err != nil {
		return err
	}
	answer, err := json.Marshal(claims)
	request.AddPrivate(&response.UnknownTags, txn.ClaimsTag, answer)
	return err
}

func matchesFilters(body *kmsg.ListTransactionsRequest, t *txn.Listed, nowMs int64) bool {
	return (len(body.StateFilters) == 0 || slices.Contains(body.StateFilters, t.Status.String())) &&
		(len(body.ProducerIDFilters) == 0 || slices.Contains(body.ProducerIDFilters, t.ProducerID)) &&
		(body.DurationFilterMillis < 0 || body.Version < 1 || t.StartMs >= 0 && nowMs-t.StartMs > body.DurationFilterMillis)
}
