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

// verification is about a producer whose transaction has no batch in the log yet, or is watched.
type verification struct {
	guard   Guard
	watched cluster.Offset // the first offset of that transaction
	seenMs  int64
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
	return t.verification(producerID, nowMs).guard, true
}

func (t *Table) verification(producerID int64, nowMs int64) *verification {
	v := t.verifications[producerID]
	if v == nil {
		if t.verifications == nil {
			t.verifications = map[int64]*verification{}
		}
		t.lastGuard = max(t.lastGuard+1, firstGuard)
		v = &verification{guard: t.lastGuard, watched: cluster.NoOffset}
		t.verifications[producerID] = v
	}
	v.seenMs = nowMs
	return v
}

// Watched is an open transaction. Its guard admits a marker until the log gets another batch of the producer.
type Watched struct {
	ProducerID       int64
	Epoch            int16
	CoordinatorEpoch int32 // of the producer's last marker, or -1
	First            cluster.Offset
	LastTimestampMs  int64
	Guard            Guard
}

// Watch returns the open transactions, the oldest first. One that has not changed since the last call is equal.
func (t *Table) Watch(nowMs int64) (open []Watched) {
	for _, x := range t.transactions {
		if p := t.producers[x.producerID]; p != nil && p.txnFirst == x.first {
			v := t.verification(p.id, nowMs)
			v.watched = x.first
			open = append(open, Watched{p.id, p.epoch, p.coordinatorEpoch, x.first, p.lastTimestamp, v.guard})
		}
	}
	return open
}

// EndVerification forgets a guard that was not used.
func (t *Table) EndVerification(producerID int64, guard Guard) {
	if v := t.verifications[producerID]; v != nil && v.guard == guard {
		delete(t.verifications, producerID)
	}
}

// checkGuard refuses a batch that would begin a transaction without a valid guard, and a marker whose
// transaction has changed since Watch.
func (t *Table) checkGuard(batch record.Batch, guard Guard) error {
	if guard == Unguarded || !batch.Transactional() {
		return nil
	}
	id := batch.ProducerID()
	known, v := t.producers[id], t.verifications[id]
	open, valid := known != nil && known.txnFirst != cluster.NoOffset, guard >= firstGuard && v != nil && v.guard == guard
	switch {
	case !batch.Control() && (open || valid), open && valid && v.watched == known.txnFirst:
		return nil
	case batch.Control():
		return fmt.Errorf("the transaction of producer %d has changed: %w", id, kerr.InvalidTxnState)
	}
	return fmt.Errorf("the transaction of producer %d has ended: %w", id, kerr.InvalidTxnState)
}
