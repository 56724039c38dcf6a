package lifecycle

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/statemachine"
)

// Status is the state of the latest transaction of an id. The numbers are Kafka's.
type Status int8

const (
	Empty Status = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
)

var statusNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}

// String returns the name that clients see.
func (s Status) String() string { return statusNames[s] }

// IsStatus reports whether Kafka has a state of that name. Two of Kafka's states never occur here.
func IsStatus(name string) bool {
	return slices.Contains(statusNames[:], name) || name == "Dead" || name == "PrepareEpochFence"
}

// ended reports whether a new transaction may begin.
func (s Status) ended() bool { return s == Empty || s == CompleteCommit || s == CompleteAbort }

const (
	// NoProducer is the producer id of a producer without one.
	NoProducer int64 = -1
	noEpoch    int16 = -1
	// lastEpoch is the highest epoch that a producer gets. The next one is reserved for fencing it.
	lastEpoch int16 = math.MaxInt16 - 1
)

// nobody is the producer of an id that has none.
var nobody = Producer{ID: NoProducer, Epoch: noEpoch}

// Settings are the same for all ids.
type Settings struct {
	// Expiration is how long an unused id is remembered (transactional.id.expiration.ms).
	Expiration time.Duration
	// Markers is the token for requests to write markers. It gets a reply with a Markers for each
	// transaction whose outcome is decided.
	Markers statemachine.Token
}

const (
	// writeRetry is the pause before a record that no client waits for is written again.
	writeRetry = 100 * time.Millisecond
	// takeoverGrace is the least time that producers have to continue their transaction at a new
	// coordinator, even if its timeout ended during the change.
	takeoverGrace = 10 * time.Second
)

// Metadata is the state of a transactional id that is stored in the log.
type Metadata struct {
	ProducerID    int64
	ProducerEpoch int16
	Timeout       time.Duration
	Status        Status
	Partitions    []cluster.TopicPartition // of the latest transaction, sorted; never changed in place
	StartMs       int64                    // of the latest transaction, -1 if there was none
	UpdateMs      int64

	// Renewed reports that the producer got its epoch when the latest transaction ended.
	Renewed bool
	// NextID is the producer id after the current transaction, if the epochs of ProducerID are used
	// up, and PreviousID is the one before that happened. Otherwise, they are NoProducer.
	NextID, PreviousID int64
}

// Producer returns the producer that may use the id.
func (m *Metadata) Producer() Producer { return Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch} }

// Transaction is one transactional id. Its host calls it from one goroutine at a time.
type Transaction struct {
	id       string
	settings *Settings

	Metadata // the durable state
	// previous is the producer before the latest change of the producer id or epoch, if that producer
	// continues with the new ones. If the response was lost, it sends its request again, still with
	// this id and epoch (KIP-360).
	previous Producer

	writing   bool        // a record is being written
	abandoned *kerr.Error // why requests fail: another broker is the coordinator
	outdated  bool        // see Distrust
	marked    bool        // all markers are written: the Complete record is next
	// restored: the state is from the log, where its record may not be replicated. Another broker
	// may yet become the coordinator without it. So no answer and no marker depends on it before this
	// coordinator has written the state again.
	restored  bool
	decisions int // counts the requests for markers by this process
	wake      time.Time
	held      *held

	loadedAt time.Time // see Claims
	receipts Receipts  // for the Complete record; nil unless that is the next one
}

// New returns the state of an id that no producer has used yet.
func New(id string, settings *Settings, _ time.Time) *Transaction {
	return &Transaction{id: id, settings: settings, previous: nobody, Metadata: unused(nobody, 0)}
}

// unused is the state of an id whose producer has not begun a transaction.
func unused(p Producer, timeout time.Duration) Metadata {
	return Metadata{ProducerID: p.ID, ProducerEpoch: p.Epoch, Timeout: timeout, Status: Empty, StartMs: -1, NextID: NoProducer, PreviousID: NoProducer}
}

// Restore returns the state of an id from its last record.
func Restore(id string, settings *Settings, metadata Metadata, now time.Time) *Transaction {
	t := New(id, settings, now)
	t.Metadata, t.restored, t.loadedAt = metadata, true, now
	t.StartMs = min(t.StartMs, now.UnixMilli()) // the clock of the coordinator before may be ahead
	if metadata.PreviousID != NoProducer {
		t.previous = Producer{ID: metadata.PreviousID, Epoch: lastEpoch}
	}
	switch metadata.Status {
	case Ongoing:
		t.wake = t.deadline()
		if grace := now.Add(takeoverGrace); t.wake.Before(grace) {
			t.wake = grace
		}
	case PrepareCommit, PrepareAbort:
		t.wake = now // the former coordinator may not have written all markers
	}
	return t
}

// ID returns the transactional id.
func (t *Transaction) ID() string { return t.id }

// Over reports whether the id has no state left to remember.
func (t *Transaction) Over() bool { return t.ProducerEpoch == noEpoch && !t.writing }

// Distrust is called after Restore if later records of the id are lost. Its producer may have had a
// higher epoch, or more partitions. So it is fenced, and the next one gets a new producer id: leaders
// could mistake batches of an epoch that was used before for retries.
func (t *Transaction) Distrust() { t.outdated = true }

// Wake returns the time of the next Tick: when the transaction times out, its completion has to
// continue, or a request has waited too long.
func (t *Transaction) Wake() time.Time {
	if t.held != nil && (t.wake.IsZero() || t.held.until.Before(t.wake)) {
		return t.held.until
	}
	return t.wake
}

// Postpone extends the timeout by the time in which this process could not receive requests from
// producers.
func (t *Transaction) Postpone(pause statemachine.Pause) { t.wake = pause.Extend(t.wake) }

// Abandon is called when another broker becomes the coordinator. The held request fails with code.
// A request whose record is being written is answered when the write ends.
func (t *Transaction) Abandon(code *kerr.Error, out *statemachine.Effects) {
	t.abandoned = code
	t.refuseHeld(code, out)
}

func (t *Transaction) deadline() time.Time { return time.UnixMilli(t.StartMs).Add(t.Timeout) }

// Tick aborts a transaction that has timed out, and continues one whose outcome is decided.
func (t *Transaction) Tick(now time.Time, out *statemachine.Effects) {
	if t.held != nil && !t.held.until.After(now) {
		t.refuseHeld(kerr.ConcurrentTransactions, out)
	}
	if t.wake.IsZero() || t.wake.After(now) {
		return
	}
	t.wake = time.Time{}
	switch {
	case t.writing: // the end of the write schedules what follows
	case t.Status == Ongoing:
		t.timeOut(now, nil, out)
	case t.Status.ended():
	case t.marked:
		t.complete(now, out)
	case t.restored:
		t.decide(now, t.Metadata, out, func(*kerr.Error, *statemachine.Effects) {})
	default:
		t.sendMarkers(out)
	}
}

// Expire deletes an id that has not been used for Settings.Expiration.
func (t *Transaction) Expire(now time.Time, out *statemachine.Effects) {
	if t.writing || !t.Status.ended() || now.Sub(time.UnixMilli(t.UpdateMs)) < t.settings.Expiration {
		return
	}
	t.writing = true
	out.Write(statemachine.Write{Records: []statemachine.Record{{Key: EncodeKey(t.id)}}, Acknowledged: true,
		OnComplete: func(now time.Time, err error, out *statemachine.Effects) {
			t.writing = false
			if err == nil {
				t.Metadata, t.previous, t.restored = unused(nobody, 0), nobody, false
			}
			t.release(now, out) // a producer has come back in the meantime
		},
	})
}

// write writes next to the log. When next is durable, it becomes the current state. done gets the
// error for the client, if any.
func (t *Transaction) write(now time.Time, next Metadata, out *statemachine.Effects, done func(now time.Time, code *kerr.Error, out *statemachine.Effects)) {
	next.UpdateMs = now.UnixMilli()
	t.writing = true
	state := statemachine.Record{Key: EncodeKey(t.id), Value: encodeValue(&next)}
	if len(t.receipts) > 0 {
		state.Headers = []record.Header{{Key: ReceiptsHeader, Value: t.receipts}}
	}
	out.Write(statemachine.Write{Records: []statemachine.Record{state}, Acknowledged: true,
		OnComplete: func(now time.Time, err error, out *statemachine.Effects) {
			t.writing = false
			began := t.Status != Ongoing
			if err == nil {
				t.Metadata, t.restored = next, false
			}
			switch {
			case t.Status != Ongoing:
				t.wake = time.Time{}
			case began || t.wake.IsZero(): // else Restore or Postpone may have extended the timeout
				if t.wake = t.deadline(); t.wake.Before(now) {
					t.wake = now // an earlier time would look like a pause of the process
				}
			}
			done(now, writeError(err), out)
			t.release(now, out)
		},
	})
}

// writeError converts the error of a write to the error that the producer gets
// (TransactionStateManager.appendTransactionToLog).
func writeError(err error) *kerr.Error {
	code := refusal.Of(err)
	switch code {
	case kerr.UnknownTopicOrPartition, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend, kerr.RequestTimedOut:
		return kerr.CoordinatorNotAvailable
	case kerr.NotLeaderForPartition, kerr.KafkaStorageError:
		return kerr.NotCoordinator
	case kerr.MessageTooLarge, kerr.RecordListTooLarge:
		return kerr.UnknownServerError
	}
	return code
}

// Producer is the id and epoch of the producer that sent a request.
type Producer = statemachine.Producer

// fenced returns why a producer may no longer use the id, nil if it may.
func (t *Transaction) fenced(p Producer) *kerr.Error {
	switch {
	case t.outdated:
		return kerr.ProducerFenced
	case t.NextID != NoProducer && p == t.successor():
		return nil // it has to wait until the current transaction has ended
	case t.ProducerID != p.ID:
		return kerr.InvalidProducerIDMapping
	case t.ProducerEpoch != p.Epoch:
		return kerr.ProducerFenced
	}
	return nil
}

// Add adds partitions to the producer's transaction, and begins one if none is open. The reply is
// a *kerr.Error, nil for success.
func (t *Transaction) Add(now time.Time, token statemachine.Token, p Producer, partitions []cluster.TopicPartition, out *statemachine.Effects) {
	code := t.fenced(p)
	if code == nil && t.changing() {
		t.hold(held{
			until: now.Add(holdMax),
			again: func(now time.Time, out *statemachine.Effects) { t.Add(now, token, p, partitions, out) },
			fail:  func(code *kerr.Error, out *statemachine.Effects) { out.Reply(token, code) },
		}, out)
		return
	}
	if code != nil || t.Status == Ongoing && t.holds(partitions) && !t.restored {
		out.Reply(token, code)
		return
	}
	next := t.Metadata
	if next.Status != Ongoing {
		next.Status, next.Partitions, next.StartMs, next.Renewed = Ongoing, nil, now.UnixMilli(), false
	}
	next.Partitions = slices.Concat(next.Partitions, partitions)
	slices.SortFunc(next.Partitions, cluster.TopicPartition.Compare)
	next.Partitions = slices.Compact(next.Partitions)
	t.write(now, next, out, func(_ time.Time, code *kerr.Error, out *statemachine.Effects) { out.Reply(token, code) })
}

func (t *Transaction) holds(partitions []cluster.TopicPartition) bool {
	return !slices.ContainsFunc(partitions, func(tp cluster.TopicPartition) bool { return !t.has(tp) })
}

func (t *Transaction) has(tp cluster.TopicPartition) bool {
	_, found := slices.BinarySearchFunc(t.Partitions, tp, cluster.TopicPartition.Compare)
	return found
}

// Verify checks that the producer's open transaction includes the partitions. It returns an error,
// or nil, for each. Leaders ask for this before they accept the first batch of a transaction
// (KIP-890).
func (t *Transaction) Verify(p Producer, partitions []cluster.TopicPartition) []*kerr.Error {
	code := t.fenced(p)
	if code == nil && (t.Status == PrepareCommit || t.Status == PrepareAbort) {
		code = kerr.ConcurrentTransactions
	}
	errs := slices.Repeat([]*kerr.Error{code}, len(partitions))
	for i, tp := range partitions {
		if code == nil && (t.Status != Ongoing || !t.has(tp)) {
			errs[i] = kerr.TransactionAbortable
		}
	}
	return errs
}

// decide writes a Prepare record, and then requests the markers.
func (t *Transaction) decide(now time.Time, next Metadata, out *statemachine.Effects, done func(*kerr.Error, *statemachine.Effects)) {
	t.marked = false
	t.write(now, next, out, func(now time.Time, code *kerr.Error, out *statemachine.Effects) {
		done(code, out)
		switch {
		case t.abandoned != nil:
		case code == nil:
			t.sendMarkers(out)
		case !t.wake.After(now): // the transaction has timed out, so its abort must be retried
			t.wake = now.Add(writeRetry)
		}
	})
}

// fence aborts the open transaction with a raised producer epoch, which fences its producer.
func (t *Transaction) fence(now time.Time, out *statemachine.Effects, done func(*kerr.Error, *statemachine.Effects)) {
	next := t.Metadata
	next.Status = PrepareAbort
	if next.ProducerEpoch < math.MaxInt16 {
		next.ProducerEpoch++
	}
	t.decide(now, next, out, done)
}

// TimeOut aborts the open transaction as Tick does after its timeout. The reply is a *kerr.Error, nil
// when the outcome is decided.
func (t *Transaction) TimeOut(now time.Time, token statemachine.Token, out *statemachine.Effects) {
	switch {
	case t.writing:
		out.Reply(token, kerr.ConcurrentTransactions)
	case t.Status != Ongoing:
		out.Reply(token, kerr.InvalidTxnState)
	default:
		t.timeOut(now, token, out)
	}
}

// timeOut logs the abort, because the producer is only told that it is fenced, as if a second instance ran.
func (t *Transaction) timeOut(now time.Time, token statemachine.Token, out *statemachine.Effects) {
	t.fence(now, out, func(code *kerr.Error, out *statemachine.Effects) {
		if code == nil {
			out.Note("transaction timed out: it is aborted, and its producer is fenced",
				"transactionalId", t.id, "producerId", t.ProducerID, "timeout", t.Timeout)
		}
		out.Reply(token, code)
	})
}

// Markers is a request to end a transaction in its partitions.
type Markers struct {
	TransactionalID string
	Producer        Producer
	Commit          bool
	Partitions      []cluster.TopicPartition
	Receipts        Receipts // the writer of the markers adds them

	of       *Transaction
	decision int
}

func (t *Transaction) sendMarkers(out *statemachine.Effects) {
	t.decisions++
	out.Reply(t.settings.Markers, Markers{t.id, t.Producer(), t.Status == PrepareCommit, t.Partitions, nil, t, t.decisions})
}

// Awaits reports whether markers are those of the decision that is being carried out.
func (t *Transaction) Awaits(m *Markers) bool {
	return !t.Status.ended() && t.Status != Ongoing && m.of == t && m.decision == t.decisions
}

// MarkersWritten is the event that a transaction has ended in all its partitions. It can arrive
// late, even from an earlier time when this broker was the coordinator. It must not complete the
// next transaction, which can have the same producer.
func (t *Transaction) MarkersWritten(now time.Time, m *Markers, out *statemachine.Effects) {
	if !t.Awaits(m) {
		return
	}
	t.marked, t.receipts = true, m.Receipts
	if !t.writing {
		t.complete(now, out)
	}
}

func (t *Transaction) complete(now time.Time, out *statemachine.Effects) {
	next := t.Metadata
	next.Partitions = nil
	next.Status = CompleteAbort
	if t.Status == PrepareCommit {
		next.Status = CompleteCommit
	}
	if t.NextID != NoProducer {
		successor := t.successor()
		next.ProducerID, next.ProducerEpoch, next.PreviousID, next.NextID = successor.ID, successor.Epoch, t.ProducerID, NoProducer
	}
	t.write(now, next, out, func(now time.Time, code *kerr.Error, _ *statemachine.Effects) {
		if code == nil || code == kerr.UnknownServerError { // they may have made the record too large
			t.receipts = nil
		}
		switch {
		case code != nil:
			t.wake = now.Add(writeRetry)
		case next.ProducerEpoch == 0 && next.PreviousID != NoProducer:
			t.previous = Producer{ID: next.PreviousID, Epoch: lastEpoch}
		}
	})
}
