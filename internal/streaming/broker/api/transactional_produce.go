package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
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
		log   *commitlog.Log
		guard commitlog.Guard
	}
	var producer lifecycle.Producer
	var partitions, unhosted []cluster.TopicPartition
	questions := map[cluster.TopicPartition]question{}
	for i := range p.parts {
		part, batch := &p.parts[i], p.batches[i]
		log := p.h.logs.Get(part.TP)
		if log == nil {
			unhosted = append(unhosted, part.TP)
		}
		if batch == nil || log == nil || !batch.Transactional() {
			continue // the append returns the error
		}
		producer = lifecycle.Producer{ID: batch.ProducerID(), Epoch: batch.ProducerEpoch()}
		guard, ask := log.Producers().BeginVerification(producer.ID, producer.Epoch, batch.BaseSequence())
		if !add {
			part.Guard = guard
		}
		if ask {
			partitions = append(partitions, part.TP)
			questions[part.TP] = question{log, guard}
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	return func() {
		for _, tp := range unhosted { // after the wait, it may have a log that nobody has asked about
			p.noteRefusal(tp, kerr.NotLeaderForPartition)
		}
		for i, code := range p.h.verifier.Verify(*p.body.TransactionID, producer, partitions, add) {
			if code != nil {
				asked := questions[partitions[i]]
				asked.log.Producers().EndVerification(producer.ID, asked.guard)
				p.refuseVerified(partitions[i], code)
			}
		}
		p.parts = slices.DeleteFunc(p.parts, func(part replication.AppendPart) bool { return p.refused[part.TP] != nil })
	}
}

// refuseVerified refuses a partition's batch with an error that its producer understands
// (AddPartitionsToTxnManager, ReplicaManager.maybeStartTransactionVerificationForPartition).
func (p *produce) refuseVerified(tp cluster.TopicPartition, code *kerr.Error) {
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
	p.noteRefusal(tp, code)
}
