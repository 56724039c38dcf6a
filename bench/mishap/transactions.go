package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
)

// A transactional producer writes all rounds that wait in one transaction. Sometimes it first writes them with a
// prefix, and aborts. After an error it refuses those rounds, and starts again with a new client.
const (
	abortedPrefix = "!"
	abortEvery    = 4
	dwell         = 50 * time.Millisecond // in a transaction and between two, so that a fault finds both states
)

func openJavaTransactions(ctx context.Context, t target) (sender, error) {
	timeout := fmt.Sprint("transaction.timeout.ms=", t.transactionTimeout.Milliseconds())
	return openJava("transactions", "transactional.id="+t.transactionalID, timeout)(ctx, t)
}

func openFranzTransactions(ctx context.Context, t target) (sender, error) {
	queue := make(chan record, 1<<16) // more than a job sends
	go func() {
		for fleet.Sleep(ctx, dwell) == nil {
			log.Println(t.topic, "starts again:", t.transact(ctx, queue))
		}
	}()
	return func(r record) { queue <- r }, nil
}

// transact returns the first error.
func (t target) transact(ctx context.Context, queue <-chan record) error {
	producer, err := t.franz(kgo.WithContext(ctx), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionalID(t.transactionalID), kgo.TransactionTimeout(t.transactionTimeout))
	if err != nil {
		return err
	}
	defer producer.Close()
	_, _, err = producer.ProducerID(ctx)
	for n := 1; err == nil; n++ {
		var batch []record
		for len(batch) == 0 || len(batch)%t.partitions != 0 || len(queue) > 0 {
			select {
			case r := <-queue:
				batch = append(batch, r)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if n%abortEvery == 0 {
			err = t.write(ctx, producer, batch, kgo.TryAbort)
		}
		if err == nil {
			err = t.write(ctx, producer, batch, kgo.TryCommit)
		}
		for _, r := range batch {
			t.answered(r.value, err == nil)
		}
		time.Sleep(dwell)
	}
	return err
}

func (t target) write(ctx context.Context, producer *kgo.Client, batch []record, end kgo.TransactionEndTry) error {
	var records []*kgo.Record
	for _, r := range batch {
		if end == kgo.TryAbort {
			r.value = abortedPrefix + r.value
		}
		records = append(records, r.forFranz(t.topic))
	}
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	time.Sleep(dwell)
	return producer.EndTransaction(ctx, end)
}
