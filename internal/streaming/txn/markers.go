package txn

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/statemachine"
	"understudy/internal/streaming/txn/lifecycle"
)

// Marker ends a producer's transaction in some partitions of one leader.
type Marker struct {
	Producer         lifecycle.Producer
	Commit           bool
	CoordinatorEpoch cluster.LeaderEpoch
	Partitions       []cluster.TopicPartition
	Guard            producers.Guard // if the leader itself has decided
}

// MarkerResult is a leader's answer to a Marker.
type MarkerResult struct {
	Errs     []*kerr.Error // for each partition; nil for success
	Receipts lifecycle.Receipts
}

// ReceiptsTag is a tagged field of WriteTxnMarkers. If the request has it, without a value, each producer in the response
// has it with lifecycle.Receipts.
const ReceiptsTag = 10024

// Leaders finds the leaders of partitions, and sends markers to them.
type Leaders interface {
	// LeaderOf returns a partition's leader, or NoBroker if it currently has none. exists is false
	// if the partition was deleted.
	LeaderOf(tp cluster.TopicPartition) (leader cluster.BrokerID, exists bool)
	// WriteMarkers asks a leader to write markers, and calls done once, possibly before it returns.
	// results are in the order of the markers. If err is not nil, none is known.
	WriteMarkers(ctx context.Context, leader cluster.BrokerID, markers []Marker, done func(results []MarkerResult, err error))
}

const (
	// requestsMax limits the requests in flight to one leader. Later markers wait, and share the
	// next request.
	requestsMax = 4
	// markerRetry is the first pause before a marker is sent again, if the partition had no leader or the
	// request failed.
	markerRetry    = 20 * time.Millisecond
	markerRetryMax = 160 * time.Millisecond
)

// MarkerWriter ends transactions in all their partitions. It retries until each leader has written
// the marker, the partition is deleted, or another broker is the coordinator.
type MarkerWriter struct {
	leaders    Leaders
	logger     *slog.Logger
	background background.Runner
	ctx        context.Context
	stop       context.CancelFunc

	mu struct {
		sync.Mutex
		queues map[cluster.BrokerID]*markerQueue
	}
}

// markerQueue has the markers for one leader.
type markerQueue struct {
	waiting  []*ending
	requests int // requests in flight
}

// ending is a transaction that ends in some partitions of one leader.
type ending struct {
	transaction *endingTransaction
	partitions  []cluster.TopicPartition
}

// endingTransaction is a transaction whose partitions do not all have their marker yet.
type endingTransaction struct {
	coordinator       *Coordinator
	lifecycle.Markers                  // MarkerWriter.mu guards its Receipts while left > 0
	left              int              // partitions without their marker; guarded by MarkerWriter.mu
	retry             background.Retry // guarded by MarkerWriter.mu
}

// epoch returns the coordinator's epoch for the markers, or an error if they must not be sent now. A broker
// that is elected again loads the transaction again, and sends markers of its own. These would come on
// top, with the same epoch, and could end the producer's next transaction.
func (t *endingTransaction) epoch() (cluster.LeaderEpoch, *kerr.Error) {
	c := t.coordinator
	epoch, code := c.Epoch(t.TransactionalID) // first, so that it is not that of a later load
	if code != nil {
		return epoch, code
	}
	awaited := false
	code = c.Continue(t.TransactionalID, func(m *lifecycle.Transaction, found bool, _ time.Time, _ *statemachine.Effects) {
		awaited = found && m.Awaits(&t.Markers)
	})
	if code == nil && !awaited {
		code = kerr.NotCoordinator
	}
	return epoch, code
}

// NewMarkerWriter returns a writer. Close stops it, and its runner.
func NewMarkerWriter(leaders Leaders, runner background.Runner, logger *slog.Logger) *MarkerWriter {
	w := &MarkerWriter{leaders: leaders, logger: logger, background: runner}
	w.ctx, w.stop = context.WithCancel(context.Background())
	w.mu.queues = map[cluster.BrokerID]*markerQueue{}
	return w
}

// Close stops writing markers. The next coordinator writes the missing ones.
func (w *MarkerWriter) Close() {
	w.stop()
	w.background.Stop()
	w.background.Join()
}

func (w *MarkerWriter) write(c *Coordinator, m lifecycle.Markers) {
	retry := background.Retry{First: markerRetry, Last: markerRetryMax}
	w.dispatch(&endingTransaction{coordinator: c, Markers: m, left: len(m.Partitions), retry: retry}, m.Partitions)
}

// dispatch queues partitions for their leaders.
func (w *MarkerWriter) dispatch(t *endingTransaction, partitions []cluster.TopicPartition) {
	byLeader := map[cluster.BrokerID][]cluster.TopicPartition{}
	var leaderless []cluster.TopicPartition
	deleted := 0
	for _, tp := range partitions {
		switch leader, exists := w.leaders.LeaderOf(tp); {
		case !exists:
			deleted++
		case leader < 0:
			leaderless = append(leaderless, tp)
		default:
			byLeader[leader] = append(byLeader[leader], tp)
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		w.mu.Lock()
		queue := w.mu.queues[leader]
		if queue == nil {
			queue = &markerQueue{}
			w.mu.queues[leader] = queue
		}
		queue.waiting = append(queue.waiting, &ending{t, byLeader[leader]})
		w.mu.Unlock()
		w.sendWaiting(leader, queue)
	}
	w.retry(t, leaderless)
	w.written(t, deleted)
}

// retry dispatches partitions again after a pause.
func (w *MarkerWriter) retry(t *endingTransaction, partitions []cluster.TopicPartition) {
	if len(partitions) > 0 {
		w.later(t, func() { w.dispatch(t, partitions) })
	}
}

func (w *MarkerWriter) later(t *endingTransaction, do func()) {
	w.mu.Lock()
	pause := t.retry.Next()
	w.mu.Unlock()
	w.background.Alarm(func() {
		if w.ctx.Err() == nil {
			do()
		}
	}).Set(w.background.Now().Add(pause))
}

// written counts partitions that no longer need a marker. After the last one, it completes the
// transaction.
func (w *MarkerWriter) written(t *endingTransaction, count int) {
	w.mu.Lock()
	t.left -= count
	last := t.left == 0 && (count > 0 || len(t.Partitions) == 0)
	w.mu.Unlock()
	if last {
		w.complete(t)
	}
}

// complete completes a transaction. If another broker has become the coordinator, that one sends the
// markers again.
func (w *MarkerWriter) complete(t *endingTransaction) {
	code := t.coordinator.Continue(t.TransactionalID, func(m *lifecycle.Transaction, found bool, now time.Time, out *statemachine.Effects) {
		if found {
			m.MarkersWritten(now, &t.Markers, out)
		}
	})
	if code == kerr.CoordinatorNotAvailable { // nobody knows yet who the coordinator is
		w.later(t, func() { w.complete(t) })
	}
}

// sendWaiting sends all waiting markers of a leader in one request, unless enough requests are in
// flight.
func (w *MarkerWriter) sendWaiting(leader cluster.BrokerID, queue *markerQueue) {
	w.mu.Lock()
	if len(queue.waiting) == 0 || queue.requests >= requestsMax || w.ctx.Err() != nil {
		w.mu.Unlock()
		return
	}
	endings := queue.waiting
	queue.waiting = nil
	queue.requests++
	w.mu.Unlock()
	w.background.Do(func() {
		w.send(leader, endings, func() {
			w.mu.Lock()
			queue.requests--
			w.mu.Unlock()
			w.sendWaiting(leader, queue)
		})
	})
}

// send sends one request, and calls done when its outcome is known.
func (w *MarkerWriter) send(leader cluster.BrokerID, endings []*ending, done func()) {
	markers := make([]Marker, 0, len(endings))
	endings = slices.DeleteFunc(endings, func(e *ending) bool {
		epoch, code := e.transaction.epoch()
		switch code {
		case nil:
			markers = append(markers, Marker{Producer: e.transaction.Producer, Commit: e.transaction.Commit, CoordinatorEpoch: epoch, Partitions: e.partitions})
		case kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress: // it is not decided yet which coordinator writes them
			w.retry(e.transaction, e.partitions)
		}
		return code != nil // otherwise the next coordinator writes the markers
	})
	if len(markers) == 0 {
		done()
		return
	}
	w.leaders.WriteMarkers(w.ctx, leader, markers, func(results []MarkerResult, err error) {
		for i, e := range endings {
			if err != nil {
				w.retry(e.transaction, e.partitions)
				continue
			}
			w.answered(leader, e, results[i])
		}
		done()
	})
}

// answered handles the leader's result for each partition: the marker is written or unnecessary, another
// coordinator writes it, or it must be sent again (TransactionMarkerRequestCompletionHandler).
func (w *MarkerWriter) answered(leader cluster.BrokerID, e *ending, result MarkerResult) {
	var again []cluster.TopicPartition
	written := 0
	for i, tp := range e.partitions {
		switch code := result.Errs[i]; {
		case code == nil, errors.Is(code, kerr.UnsupportedForMessageFormat), errors.Is(code, kerr.UnsupportedVersion):
			written++
		case errors.Is(code, kerr.InvalidProducerEpoch):
			// A later transaction of this id has written to the partition, so this one has ended there.
			// The coordinator may not know of it, if records of the id are lost.
			written++
		case errors.Is(code, kerr.TransactionCoordinatorFenced):
			w.logger.Info("transaction marker refused; another coordinator has ended the transaction",
				"transactionalId", e.transaction.TransactionalID, "partition", tp, "leader", leader, "error", code)
			return
		default:
			again = append(again, tp)
		}
	}
	w.mu.Lock()
	e.transaction.Receipts = append(e.transaction.Receipts, result.Receipts...)
	w.mu.Unlock()
	w.retry(e.transaction, again)
	w.written(e.transaction, written)
}
