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

// verification is about a producer whose transaction has no batch in the log yet, or whose first batch
// found no room.
type verification struct {
	guard Guard // 0: no question to the coordinator is open or answered
	epoch int16
	// first is the lowest sequence number that has arrived in this epoch. If the coordinator could not be
	// asked about that batch, the producer sends it again, and the log must not take a later one first
	// (KAFKA-14920).
	first  int32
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

// BeginVerification returns the guard for a producer's next transactional batch, which begins with a
// sequence number. The caller has to ask the coordinator if ask is true, and to call EndVerification
// if the coordinator says no.
func (ps *Producers) BeginVerification(producerID int64, epoch int16, sequence int32) (guard Guard, ask bool) {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	if ps.hasTransaction(producerID, epoch) {
		return GuardOpen, false
	}
	v := ps.await(producerID, epoch, sequence, ps.home.nowMs())
	if v.guard == 0 {
		ps.lastGuard = max(ps.lastGuard+1, firstGuard)
		v.guard = ps.lastGuard
	}
	return v.guard, true
}

// await notes that a batch has arrived which later ones must not overtake.
func (t *producerTable) await(producerID int64, epoch int16, sequence int32, nowMs int64) *verification {
	v := t.verifications[producerID]
	if v == nil {
		v = &verification{epoch: epoch, first: sequence}
		if t.verifications == nil {
			t.verifications = map[int64]*verification{}
		}
		t.verifications[producerID] = v
	}
	if epoch > v.epoch || epoch == v.epoch && sequence < v.first {
		v.epoch, v.first = epoch, sequence
	}
	v.seenMs = nowMs
	return v
}

// postpone notes that a batch was refused for lack of room. The log takes any sequence number from a producer
// that it does not know, so the next batch could otherwise be stored first.
func (t *producerTable) postpone(batch record.Batch, nowMs int64) {
	if t.producers[batch.ProducerID()] == nil {
		t.await(batch.ProducerID(), batch.ProducerEpoch(), batch.BaseSequence(), nowMs)
	}
}

// EndVerification forgets a guard that was not used.
func (ps *Producers) EndVerification(producerID int64, guard Guard) {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	if v := ps.verifications[producerID]; v != nil && v.guard == guard {
		v.guard = 0
	}
}

// overtakes reports whether an earlier batch of a producer has arrived, and is not in the log.
func (t *producerTable) overtakes(batch record.Batch) bool {
	v := t.verifications[batch.ProducerID()]
	return v != nil && batch.ProducerEpoch() == v.epoch && batch.BaseSequence() > v.first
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
