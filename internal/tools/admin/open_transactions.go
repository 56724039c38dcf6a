package admin

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// OpenTransaction is a transaction that has written to a partition and not ended. Consumers with read_committed
// get no record of the partition from its first offset on.
type OpenTransaction struct {
	Topic      string
	Partition  int32
	From, End  int64 // its first offset, and the partition's high watermark
	ProducerID int64 // -1: not known
	// ID is the transactional id. It is "" if no coordinator knows the producer, or the user may not see it.
	ID       string
	Began    time.Time // without an ID, the time of its last record; zero: not known
	Deadline time.Time // when the coordinator aborts it; zero: not known
	// Decided is set if its coordinator has committed or aborted it, and has not written all markers.
	Decided     bool
	Coordinator int32 // only with an ID
}

// ReadTransactions returns the open transactions of some topics, by partition. ends has high watermarks that were
// read before.
func ReadTransactions(ctx context.Context, client *Client, topics []Topic, ends LogOffsets) []OpenTransaction {
	return transactionsBetween(ctx, client, topics, ReadOffsets(ctx, client, topics, StableOffsets), ends)
}

// transactionsBetween leaves out the partitions of which an offset is not known.
func transactionsBetween(ctx context.Context, client *Client, topics []Topic, stable, ends LogOffsets) []OpenTransaction {
	var held []OpenTransaction
	var asked kadm.TopicsSet
	for i := range topics {
		for _, p := range topics[i].Partitions {
			if from, end := stable.Of(p.Topic, p.Partition), ends.Of(p.Topic, p.Partition); from >= 0 && from < end {
				held = append(held, OpenTransaction{Topic: p.Topic, Partition: p.Partition, From: from, End: end, ProducerID: -1})
				asked.Add(p.Topic, p.Partition)
			}
		}
	}
	if len(held) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	producers, _ := client.DescribeProducers(ctx, asked) // the transactions are listed without their producers
	var open []OpenTransaction
	for _, one := range held {
		described, answered := producers[one.Topic].Partitions[one.Partition]
		if !answered || described.Err != nil {
			open = append(open, one)
			continue
		}
		for _, producer := range described.ActiveProducers.Sorted() {
			if producer.CurrentTxnStartOffset >= 0 && producer.CurrentTxnStartOffset < one.End {
				one.From, one.ProducerID, one.Began = producer.CurrentTxnStartOffset, producer.ProducerID, time.UnixMilli(producer.LastTimestamp)
				open = append(open, one)
			}
		}
	}
	nameTransactions(ctx, client, open)
	return open
}

// nameTransactions adds what the coordinators know. kadm takes an empty list for all producers or transactions.
func nameTransactions(ctx context.Context, client *Client, open []OpenTransaction) {
	producers := map[int64]bool{}
	for _, one := range open {
		producers[one.ProducerID] = true
	}
	if delete(producers, -1); len(producers) == 0 {
		return
	}
	listed, _ := client.ListTransactions(ctx, slices.Collect(maps.Keys(producers)), nil) // others stay without a name
	if len(listed) == 0 {
		return
	}
	described, _ := client.DescribeTransactions(ctx, listed.TransactionalIDs()...) // likewise
	byProducer := map[int64]kadm.DescribedTransaction{}
	for _, one := range described {
		if one.Err == nil && one.StartTimestamp > 0 && !slices.Contains([]string{"Empty", "CompleteCommit", "CompleteAbort"}, one.State) {
			byProducer[one.ProducerID] = one
		}
	}
	for i := range open {
		if known, found := byProducer[open[i].ProducerID]; found {
			open[i].ID, open[i].Began = known.TxnID, time.UnixMilli(known.StartTimestamp)
			open[i].Deadline = open[i].Began.Add(time.Duration(known.TimeoutMillis) * time.Millisecond)
			open[i].Decided, open[i].Coordinator = known.State == "PrepareCommit" || known.State == "PrepareAbort", known.Coordinator
		}
	}
}
