package txn

import (
	"math"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn/lifecycle"
)

// history passes a partition of Topic to the searches for some transactions. It is a host.Reader.
type history struct {
	searches   []*lifecycle.Search
	byProducer map[int64][]int // indexes of searches
	next       cluster.Offset  // after the last record
	lost       bool            // the searches have yet to learn of unreadable records; the next one dates them
}

func newHistory(open []lifecycle.Open, byProducer map[int64][]int) *history {
	h := &history{byProducer: byProducer}
	for i := range open {
		h.searches = append(h.searches, &lifecycle.Search{Open: open[i]})
	}
	return h
}

// Replay takes the next record.
func (h *history) Replay(batch record.Batch, r *record.Record) error {
	h.reportLoss(batch.MaxTimestamp())
	if r.Offset != h.next {
		for _, s := range h.searches {
			s.Compacted(batch.MaxTimestamp())
		}
	}
	h.next = r.Offset + 1
	if r.Value == nil { // an id expires after its last transaction is complete
		return nil
	}
	m, err := lifecycle.DecodeValue(r.Value)
	if err != nil {
		h.Lost()
		return err
	}
	for _, i := range slices.Concat(h.byProducer[m.ProducerID], h.byProducer[m.PreviousID]) {
		h.searches[i].Take(&m, r.Headers.Get(lifecycle.ReceiptsHeader))
	}
	return nil
}

func (h *history) reportLoss(untilMs int64) {
	if !h.lost {
		return
	}
	h.lost = false
	for _, s := range h.searches {
		s.Unreadable(untilMs)
	}
}

// Lost takes damaged records.
func (h *history) Lost() { h.lost = true }

// EndTransaction does nothing: the topic's own records are not part of transactions.
func (h *history) EndTransaction(int64, bool) {}

// Finish takes the end of the log.
func (h *history) Finish() error {
	h.reportLoss(math.MaxInt64)
	return nil
}
