package api

import (
	"errors"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// earlyBatches keeps the order of a producer's first batches while this broker becomes the leader.
//
// A log accepts any sequence number from a producer that it does not know, because the producer's state may
// have expired. So if the first of several batches in flight arrives a moment too early and is refused, the
// second one would be stored, and the first one never.
type earlyBatches struct {
	until atomic.Int64 // in Unix milliseconds; all entries are older than earlyBatchLife after that
	mu    sync.Mutex
	first map[producerAt]earlyBatch
}

type producerAt struct {
	tp    cluster.TopicPartition
	id    int64
	epoch int16
}

type earlyBatch struct {
	sequence int32
	untilMs  int64
}

const (
	// earlyBatchLife is how long later batches are refused if the producer does not repeat the early one.
	earlyBatchLife = 10 * time.Second
	// earlyBatchesMax bounds the entries. When there are more, all are dropped.
	earlyBatchesMax = 10_000
	topicNameMax    = 249
)

// overtakes reports whether an earlier batch of the producer was refused, and has not come again. If leads is
// false, this one is refused, too.
func (e *earlyBatches) overtakes(at producerAt, sequence int32, leads bool, nowMs int64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if first := e.first[at]; nowMs < first.untilMs && sequence != first.sequence && (sequence-first.sequence)&math.MaxInt32 < 1<<30 { // sequences wrap
		return true
	}
	if !leads && len(at.tp.Topic) <= topicNameMax {
		if len(e.first) >= earlyBatchesMax || nowMs >= e.until.Load() {
			e.first = map[producerAt]earlyBatch{}
		}
		at.tp.Topic = strings.Clone(at.tp.Topic) // the request's buffer is used again
		until := nowMs + earlyBatchLife.Milliseconds()
		e.first[at] = earlyBatch{sequence, until}
		e.until.Store(until)
	}
	return false
}

// keepOrder returns an error for a batch that would overtake an early one. refused is why the batch is
// refused anyway, or nil.
func (h *partitionHandlers) keepOrder(tp cluster.TopicPartition, batch record.Batch, refused error) error {
	if refused == nil && h.replicas.StandsAside(tp) { // without the log's lock, which a write that hangs may hold
		if batch != nil && batch.ProducerID() >= 0 {
			h.early.overtakes(producerAt{tp, batch.ProducerID(), batch.ProducerEpoch()}, batch.BaseSequence(), false, h.runner.Now().UnixMilli())
		}
		return kerr.NotLeaderForPartition
	}
	if batch == nil || batch.ProducerID() < 0 || refused != nil && !errors.Is(refused, kerr.UnknownTopicOrPartition) {
		return refused
	}
	leads, nowMs := refused == nil && h.replicas.MayLead(tp), h.runner.Now().UnixMilli()
	if leads && nowMs >= h.early.until.Load() {
		return nil
	}
	if log := h.logs.Get(tp); log != nil && log.Producers().Knows(batch.ProducerID()) {
		return refused
	}
	if h.early.overtakes(producerAt{tp, batch.ProducerID(), batch.ProducerEpoch()}, batch.BaseSequence(), leads, nowMs) && leads {
		return kerr.NotLeaderForPartition // as for the early one, so the producer repeats both
	}
	return refused
}
