package producers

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

// HasTransaction reports whether a producer has a transaction open in this log.
func (t *Table) HasTransaction(producerID int64, epoch int16) bool {
	known := t.producers[producerID]
	return known != nil && known.epoch == epoch && known.txnFirst != cluster.NoOffset
}

// BeginVerification returns the guard for a producer's next transactional batch. The caller has to ask
// the coordinator if ask is true, and to call EndVerification if the coordinator says no.
func (t *Table) BeginVerification(producerID int64, epoch int16, nowMs int64) (guard Guard, ask bool) {
	if t.HasTransaction(producerID, epoch) {
		return GuardOpen, false
	}
	v := t.verifications[producerID]
	if v == nil {
		if t.verifications == nil {
			t.verifications = map[int64]*verification{}
		}
		t.lastGuard = max(t.lastGuard+1, firstGuard)
		v = &verification{guard: t.lastGuard}
		t.verifications[producerID] = v
	}
	v.seenMs = nowMs
	return v.guard, true
}

// EndVerification forgets a guard that was not used.
func (t *Table) EndVerification(producerID int64, guard Guard) {
	if v := t.verifications[producerID]; v != nil && v.guard == guard {
		delete(t.verifications, producerID)
	}
}

// checkGuard refuses a batch that would begin a transaction without a valid guard.
func (t *Table) checkGuard(batch record.Batch, guard Guard) error {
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
