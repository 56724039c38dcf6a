package upgrade

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

const (
	pace     = 25 * time.Millisecond // between two steps of a client
	liveKeys = 5                     // of the topic "table"
)

// numbered are the topics in which each record has its offset as its value.
var numbered = []string{"kept", "expired", "deleted", "tiered"}

// load has clients that run through all restarts, and must get no error.
type load struct {
	pause                       sync.RWMutex // each step holds it shared
	rounds, transactions, reads atomic.Int64 // finished steps
}

func numberRecord(topic string, n int64) *kgo.Record {
	return &kgo.Record{Topic: topic, Value: strconv.AppendInt(nil, n, 10)}
}

func commits(transaction int64) bool { return transaction%3 != 0 }

func startLoad(t *testing.T, brokers kgo.Opt) *load {
	l := &load{}
	writer := harness.Client(t, brokers, kgo.MetadataMinAge(pace))
	l.repeat(t, &l.rounds, func(ctx context.Context, n int64) error {
		row := numberRecord("table", n)
		row.Key = row.Value
		records := []*kgo.Record{row, {Topic: "table", Key: strconv.AppendInt(nil, n-liveKeys, 10)}}
		for _, topic := range numbered {
			records = append(records, numberRecord(topic, n))
		}
		return writer.ProduceSync(ctx, records...).FirstErr()
	})
	payer := harness.Client(t, brokers, kgo.MetadataMinAge(pace), kgo.TransactionalID("payer"), kgo.TransactionTimeout(harness.MaxWait))
	l.repeat(t, &l.transactions, func(ctx context.Context, n int64) error {
		if err := payer.BeginTransaction(); err != nil {
			return err
		}
		if err := payer.ProduceSync(ctx, numberRecord("debit", n), numberRecord("credit", n)).FirstErr(); err != nil {
			return err
		}
		return payer.EndTransaction(ctx, kgo.TransactionEndTry(commits(n)))
	})
	reader := harness.Client(t, brokers, kgo.MetadataMinAge(pace), kgo.ConsumeTopics("kept"), kgo.ConsumerGroup("readers"), kgo.DisableAutoCommit())
	committed := int64(0)
	l.repeat(t, &l.reads, func(ctx context.Context, _ int64) error {
		if committed >= l.rounds.Load() {
			return nil
		}
		fetches := reader.PollFetches(ctx)
		for _, r := range fetches.Records() {
			if r.Offset != committed {
				return fmt.Errorf("the group gets offset %d, not %d", r.Offset, committed)
			}
			committed++
		}
		if err := fetches.Err(); err != nil {
			return err
		}
		return reader.CommitUncommittedOffsets(ctx)
	})
	return l
}

// repeat runs numbered steps until the test ends, or one fails.
func (l *load) repeat(t *testing.T, count *atomic.Int64, step func(ctx context.Context, n int64) error) {
	once := func() error {
		l.pause.RLock()
		defer l.pause.RUnlock()
		defer count.Add(1)
		ctx, cancel := context.WithTimeout(t.Context(), harness.MaxWait)
		defer cancel()
		return step(ctx, count.Load())
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for fleet.Sleep(t.Context(), pace) == nil {
			if err := once(); err != nil && t.Context().Err() == nil {
				t.Errorf("a client fails: %v", err)
				return
			}
		}
	})
}

// awaitProgress returns when each client has made further steps.
func (l *load) awaitProgress(t *testing.T) {
	t.Helper()
	for _, count := range []*atomic.Int64{&l.rounds, &l.transactions, &l.reads} {
		for goal := count.Load() + 3; count.Load() < goal; {
			if t.Failed() {
				t.FailNow()
			}
			must.NoError(t, fleet.Sleep(t.Context(), pace))
		}
	}
}
