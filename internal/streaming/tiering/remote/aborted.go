package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// transactions is what a segment's indexes say of them. The other fields are set before done is closed.
type transactions struct {
	done      chan struct{}
	err       error
	aborted   []commitlog.AbortedTransaction // whose markers it has
	firstOpen cluster.Offset                 // no transaction that is open at its end has begun before this
}

// abortedIn lists the aborted transactions that overlap [from, upTo). Their markers can be in later segments of either tier.
// The producer snapshots show when all have ended, which is usually in the same segment.
func (r *Reader) abortedIn(ctx context.Context, log *commitlog.Log, from, upTo cluster.Offset) (all []commitlog.AbortedTransaction, err error) {
	for next := from; ; {
		next = max(next, log.StartOffset())
		if localStart := log.LocalStartOffset(); next >= localStart {
			local, err := log.LocalAborts(localStart, next, upTo)
			if errors.Is(err, kerr.OffsetOutOfRange) {
				continue
			}
			return append(all, local...), err
		}
		span, err := r.Find(log, next)
		if err != nil {
			return nil, err
		}
		t, err := r.transactionsOf(ctx, log, span.Segment)
		if err != nil {
			return nil, err
		}
		for _, one := range overlapping(t.aborted, next, upTo) {
			if one.LastOffset < span.Next {
				all = append(all, one)
			}
		}
		if next = span.Next; next == span.Segment.Next() && t.firstOpen >= upTo {
			return all, nil
		}
	}
}

func overlapping(all []commitlog.AbortedTransaction, from, upTo cluster.Offset) (some []commitlog.AbortedTransaction) {
	for _, one := range all {
		if one.LastOffset >= from && one.FirstOffset < upTo {
			some = append(some, one)
		}
	}
	return some
}

// transactionsOf downloads a segment's transactions once for all its pieces.
func (r *Reader) transactionsOf(ctx context.Context, log *commitlog.Log, s *catalog.Segment) (*transactions, error) {
	r.mu.Lock()
	o := r.objectLocked(log, s)
	first := o.transactions == nil
	if first {
		o.transactions = &transactions{done: make(chan struct{})}
	}
	t, opened := o.transactions, o.opened
	r.mu.Unlock()
	if !first {
		if !r.Runner.Wait(ctx, time.Time{}, t.done) {
			return nil, ctx.Err()
		}
		return t, t.err
	}
	defer close(t.done)
	if opened == nil {
		opened, t.err = r.Archive.Open(ctx, *s)
	}
	if t.err == nil {
		t.err = t.read(ctx, opened, s)
	}
	if t.err != nil {
		r.mu.Lock()
		o.transactions = nil
		r.mu.Unlock()
	}
	return t, t.err
}

func (t *transactions) read(ctx context.Context, opened archive.Object, s *catalog.Segment) error {
	index, err := opened.Index(ctx, archive.TransactionIndex)
	if err != nil {
		return err
	}
	if t.aborted, err = commitlog.IndexedAborts(index, cluster.Offset(s.First)); err != nil {
		return fmt.Errorf("%w: the transaction index of segment %d: %w", archive.ErrDamaged, s.First, err)
	}
	snapshot, err := opened.Index(ctx, archive.ProducerSnapshot)
	if table := new(producers.Table); err == nil && table.Restore(snapshot, 0) == nil { // otherwise any may be open
		t.firstOpen = s.Next()
		for _, producer := range table.List() {
			if producer.TxnFirstOffset != cluster.NoOffset {
				t.firstOpen = min(t.firstOpen, producer.TxnFirstOffset)
			}
		}
	}
	return err
}
