package api

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// TxnOffsetCommit (key 28), versions 0 to 5: offsets that become visible when the producer's
// transaction commits. v2 leader epoch; v3 the member (KIP-447); v4 TRANSACTION_ABORTABLE; v5 also adds
// the group's partition to the transaction (KIP-890).

func (h *transactionHandlers) txnOffsetCommitAPI() api {
	return api{key: 28, max: 5, waits: true, handle: h.handleTxnOffsetCommit}
}

func (h *transactionHandlers) handleTxnOffsetCommit(request *wire.Request) {
	body := request.Body.(*kmsg.TxnOffsetCommitRequest)
	producer := lifecycle.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch}
	commit := &offsets.CommitRequest{MemberID: body.MemberID, InstanceID: body.InstanceID, Generation: body.Generation, Producer: &producer}
	refused := cmp.Or(h.may(request, access.Write, access.TransactionalID(body.TransactionalID)), h.may(request, access.Read, access.Group(body.Group)))
	commits := newOffsetCommits(h.metadata.Image())
	for i := range body.Topics {
		denied := cmp.Or(refused, h.may(request, access.Read, access.Topic(body.Topics[i].Topic)))
		for _, asked := range body.Topics[i].Partitions {
			commits.add(denied, offsets.CommitOffset{
				TP:     cluster.TopicPartition{Topic: body.Topics[i].Topic, Partition: asked.Partition},
				Offset: asked.Offset, LeaderEpoch: asked.LeaderEpoch, Metadata: textOrEmpty(asked.Metadata), Retention: -1,
			})
		}
	}
	reply := func() {
		response := respond[*kmsg.TxnOffsetCommitResponse](request)
		for _, topic := range commits.topics {
			answer := kmsg.TxnOffsetCommitResponseTopic{Topic: topic.name}
			for _, p := range topic.partitions {
				answer.Partitions = append(answer.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.number, ErrorCode: p.code})
			}
			response.Topics = append(response.Topics, answer)
		}
		request.Reply(response)
	}
	if commit.Offsets = commits.offsets; len(commit.Offsets) == 0 { // the group coordinator does not see such a request
		reply()
		return
	}
	guard, code := h.verifyOffsets(body, producer, request.Version >= addingTxnOffsetCommit)
	if code != nil {
		for i := range commits.offsets {
			commits.answer(i, txnCommitCode(code, request.Version))
		}
		reply()
		return
	}
	commit.Guard = uint64(guard)
	h.groups.Commit(body.Group, commit, func(result offsets.CommitResult) {
		for i, code := range result.Errs {
			commits.answer(i, txnCommitCode(code, request.Version))
		}
		reply()
	})
}

// verifyOffsets asks the transaction coordinator whether the group's partition belongs to the
// producer's transaction, or with add, has it added. The guard has the log refuse the offsets if the
// transaction ends before they are written.
func (h *transactionHandlers) verifyOffsets(body *kmsg.TxnOffsetCommitRequest, p lifecycle.Producer, add bool) (producers.Guard, *kerr.Error) {
	if !add && !h.verifier.Enabled.Load() {
		return producers.Unguarded, nil
	}
	if code := h.groups.Prepare(body.Group); code != nil {
		return producers.Unguarded, code
	}
	partition := cluster.TopicPartition{Topic: group.Topic, Partition: h.groups.PartitionOf(body.Group)}
	log := h.logs.Get(partition)
	if log == nil {
		return producers.Unguarded, kerr.NotCoordinator
	}
	var ask bool
	guard := producers.Unguarded
	if add {
		ask = !log.Producers().HasTransaction(p.ID, p.Epoch)
	} else {
		guard, ask = log.Producers().BeginVerification(p.ID, p.Epoch)
	}
	if !ask {
		return guard, nil
	}
	code := h.verifier.Verify(body.TransactionalID, p, []cluster.TopicPartition{partition}, add)[0]
	if code != nil {
		log.Producers().EndVerification(p.ID, guard)
	}
	if code == kerr.ProducerFenced {
		code = kerr.InvalidProducerEpoch
	}
	return guard, code
}

// txnCommitCode returns the code that a version of the request has for an error.
func txnCommitCode(code *kerr.Error, version int16) int16 {
	switch {
	case code == kerr.TransactionAbortable && version < 4:
		code = kerr.InvalidTxnState
	case code == kerr.CoordinatorLoadInProgress && version < 2:
		code = kerr.CoordinatorNotAvailable
	}
	return refusal.Code(code)
}
