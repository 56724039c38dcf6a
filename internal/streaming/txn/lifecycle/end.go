package lifecycle

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/statemachine"
)

// EndRequest commits or aborts a producer's transaction (EndTxn).
type EndRequest struct {
	Token    statemachine.Token
	Producer Producer
	Commit   bool
	// Renew gives the producer a new epoch for its next transaction. Then no late batch of this one can
	// become part of that one (KIP-890 part 2).
	Renew bool
	// NewProducerID is as in InitRequest.
	NewProducerID int64
}

// End handles an EndRequest. The reply is a Result, with the producer of the next transaction. If it
// has no error, the outcome is decided, and the markers are written later.
func (t *Transaction) End(now time.Time, r *EndRequest, out *statemachine.Effects) {
	prepare, complete := PrepareAbort, CompleteAbort
	if r.Commit {
		prepare, complete = PrepareCommit, CompleteCommit
	}
	refuse := func(code *kerr.Error) { out.Reply(r.Token, Result{Err: code}) }
	// A restored job of Flink repeats its commit with an older version of the request.
	repeated := t.renewed(r.Producer) && (r.Renew || t.Status == prepare || t.Status == complete)
	code := t.fenced(r.Producer)
	switch {
	case code != nil && !repeated:
		refuse(code)
	case t.writing, t.Status == prepare, r.Renew && !repeated && !t.Status.ended() && t.Status != Ongoing:
		refuse(kerr.ConcurrentTransactions)
	case t.Status == Ongoing, r.Renew && !repeated && !r.Commit && t.Status.ended():
		// Without a transaction, the producer failed before it wrote anything. It gets a new epoch
		// for the next one.
		t.end(now, r, prepare, out)
	case t.Status == complete && (repeated || !r.Renew): // the response to an earlier request was lost
		out.Reply(r.Token, Result{Producer: t.Producer()})
	default:
		refuse(kerr.InvalidTxnState)
	}
}

// end decides the outcome of a transaction.
func (t *Transaction) end(now time.Time, r *EndRequest, prepare Status, out *statemachine.Effects) {
	next := t.Metadata
	if next.Status != Ongoing {
		next.Partitions, next.StartMs = nil, now.UnixMilli()
	}
	next.Status, next.Renewed = prepare, r.Renew
	if r.Renew {
		if t.ProducerEpoch >= lastEpoch {
			if r.NewProducerID == NoProducer {
				out.Reply(r.Token, Result{NeedsProducerID: true})
				return
			}
			next.NextID = r.NewProducerID
		}
		next.ProducerEpoch++
	}
	t.decide(now, next, out, func(code *kerr.Error, out *statemachine.Effects) {
		if code != nil {
			out.Reply(r.Token, Result{Err: code})
			return
		}
		out.Reply(r.Token, Result{Producer: t.successor()})
	})
}

// successor returns the producer of the next transaction.
func (t *Transaction) successor() Producer {
	if t.NextID != NoProducer {
		return Producer{ID: t.NextID}
	}
	return t.Producer()
}

// renewed reports whether the producer got its epoch when p's transaction ended.
func (t *Transaction) renewed(p Producer) bool {
	return t.Renewed && (t.ProducerID == p.ID && t.ProducerEpoch == p.Epoch+1 || t.ProducerEpoch == 0 && p == t.previous)
}
