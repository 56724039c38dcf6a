package commitlog

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// Guard proves that the transaction coordinator was asked about a producer's transaction (KIP-890).
//
// A batch that a producer sent before its transaction was aborted can arrive after the abort's
// marker. It would begin a transaction that no marker ends, and the last stable offset would stay
// there forever. So the leader asks the coordinator before it accepts the first batch of a
// transaction. A marker that is written in the meantime voids the guard.
//
// Newer producers need no guard: their marker has a higher epoch than their batches, which the log
// refuses after it. The coordinator adds the partition before the log accepts the first batch.
type Guard uint64

const (
	// Unguarded batches are not checked: their epoch is for one transaction,
	// transaction.partition.verification.enable is false, or a coordinator of this broker writes.
	Unguarded Guard = iota
	// GuardOpen means that the transaction already has a batch in this log.
	GuardOpen
	firstGuard
)

// verification is about a producer whose transaction has no batch in the log yet.
type verification struct {
	guard  Guard
	seenMs int64
}

// Knows reports whether the log checks the sequence numbers of a producer.
func (ps *Producers) Knows(producerID int64) bool {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	return ps.producers[producerID] != nil
}

// HasTransaction reports whether a producer has a transaction open in this log.
func (ps *Producers) HasTransaction(producerID int64, epoch int16) bool {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	return ps.hasTransaction(producerID, epoch)
}

func (t *producerTable) hasTransaction(producerID int64, epoch int16) bool {
	known := t.producers[producerID]
	return known != nil && known.epoch == epoch && known.txnFirst != cluster.NoOffset
}

// BeginVerification returns the guard for a producer's next transactional batch. The caller has to ask
// the coordinator if ask is true, and to call EndVerification if the coordinator says no.
func (ps *Producers) BeginVerification(producerID int64, epoch int16) (guard Guard, ask bool) {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	if ps.hasTransaction(producerID, epoch) {
		return GuardOpen, false
	}
	v := ps.verifications[producerID]
	if v == nil {
		if ps.verifications == nil {
			ps.verifications = map[int64]*verification{}
		}
		ps.lastGuard = max(ps.lastGuard+1, firstGuard)
		v = &verification{guard: ps.lastGuard}
		ps.verifications[producerID] = v
	}
	v.seenMs = ps.home.nowMs()
	return v.guard, true
}

// EndVerification forgets a guard that was not used.
func (ps *Producers) EndVerification(producerID int64, guard Guard) {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	if v := ps.verifications[producerID]; v != nil && v.guard == guard {
		delete(ps.verifications, producerID)
	}
}

// checkGuard refuses a batch that would begin a transaction without a valid guard.
func (t *producerTable) checkGuard(batch record.Batch, guard Guard) error {
	if guard == Unguarded || !batch.Transactional() || batch.Control() {
		return nil
	}
	id := batch.ProducerID()
	if known := t.producers[id]; known != nil && known.txnFirst != cluster.NoOffset {
		return nil
	}
	if v := t.verifications[id]; guard >= firstGuard && v != nil && v.guard == guard {
		return nil
	}
	return fmt.Errorf("the transaction of producer %d has ended: %w", id, kerr.InvalidTxnState)
}
