package api

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/txn/lifecycle"
)

// Producers that use these versions do not add partitions to their transactions themselves (KIP-890
// part 2). They only use them if the cluster has the feature transaction.version 2.
const addingProduce, addingTxnOffsetCommit = 12, 5

// beginVerification returns nil unless a transaction has no batch in a partition's log yet. Then verify asks
// the coordinator, and waits for the answer. It refuses batches whose partition does not belong to the
// transaction, or has the partition added, depending on the version.
func (p *produce) beginVerification() (verify func()) {
	add := p.request.Version >= addingProduce
	if p.body.TransactionID == nil || !add && !p.h.verifier.Enabled.Load() {
		return nil
	}
	type question struct {
		part  *replication.AppendPart
		log   *commitlog.Log
		guard producers.Guard
	}
	var producer lifecycle.Producer
	var questions []question
	var partitions []cluster.TopicPartition
	var unhosted []*replication.AppendPart
	for i := range p.parts {
		part := &p.parts[i]
		batch, log := part.Sequenced, p.h.logs.Get(part.TP)
		switch {
		case log == nil:
			unhosted = append(unhosted, part)
		case batch == nil || !batch.Transactional():
		case p.h.replicas.StandsAside(part.TP), // a write that hangs may hold the log's lock
			p.h.replicas.Follows(part.TP): // it may have been replaced because it does not reach the coordinator
			p.refuse(part, kerr.NotLeaderForPartition)
		default:
			if err := p.h.replicas.CheckOrder(part, log); err != nil {
				p.setError(part.TP, err)
				continue
			}
			producer = lifecycle.Producer{ID: batch.ProducerID(), Epoch: batch.ProducerEpoch()}
			guard, ask := log.Producers().BeginVerification(producer.ID, producer.Epoch)
			if !add {
				part.Guard = guard
			}
			if ask {
				questions, partitions = append(questions, question{part, log, guard}), append(partitions, part.TP)
			}
		}
	}
	if len(questions) == 0 {
		return nil
	}
	return func() {
		for _, part := range unhosted { // after the wait, it may have a log that no question was about
			p.refuse(part, kerr.NotLeaderForPartition)
		}
		for i, code := range p.h.verifier.Verify(*p.body.TransactionID, producer, partitions, add) {
			if code != nil {
				questions[i].log.Producers().EndVerification(producer.ID, questions[i].guard)
				p.refuseVerified(questions[i].part, code)
			}
		}
	}
}

// refuseVerified refuses a partition's batch with an error that its producer understands
// (AddPartitionsToTxnManager, ReplicaManager.maybeStartTransactionVerificationForPartition).
func (p *produce) refuseVerified(part *replication.AppendPart, code *kerr.Error) {
	switch code {
	case kerr.TransactionAbortable:
		if p.request.Version < 11 {
			code = kerr.InvalidTxnState
		}
	case kerr.ProducerFenced:
		code = kerr.InvalidProducerEpoch
	case kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator:
		code = kerr.NotEnoughReplicas // after which a producer retries
	}
	p.refuse(part, code)
}
