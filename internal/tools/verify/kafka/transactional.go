package kafka

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// transactional is a producer that sends its records in transactions, and aborts some of them. The
// outcome of a record is that of its transaction.
type transactional struct {
	run    *Run
	name   string
	id     string // transactional.id
	random *rand.Rand
	client *kgo.Client // nil: a new one is needed

	number  int // of the transaction, from 1 on
	left    int // records that the transaction still gets; 0: none is open
	entries []*Entry
	records []*kgo.Record
	refused *kgo.FirstErrPromise // the first record that was not written
}

const (
	transactionalProducers = 2
	transactionRecordsMax  = 10
	abortedOneIn           = 4
	// transactionTimeout bounds how long a transaction that nobody ends keeps consumers waiting.
	transactionTimeout = 10 * time.Second
)

func (r *Run) newTransactional(number int) *transactional {
	return &transactional{
		run: r, name: fmt.Sprintf("%stransactional-%d", r.prefix, number), id: fmt.Sprintf("%s-%d", r.history.Setting.Group, number),
		random: rand.New(rand.NewPCG(r.options.Seed, uint64(2000+number))),
	}
}

// connect waits until the producer has an id. If this is the cluster's first transaction, that can
// take longer than a short run.
func (p *transactional) connect(ctx context.Context) {
	if !p.open() {
		return
	}
	if _, _, err := p.client.ProducerID(ctx); err != nil {
		p.replace(err)
	}
}

func (p *transactional) open() bool {
	client, err := kgo.NewClient(append(p.run.idempotentOptions(), kgo.TransactionalID(p.id), kgo.TransactionTimeout(transactionTimeout))...)
	if err != nil {
		p.run.add(&Entry{Kind: kindTrouble, Client: p.name, Text: err.Error()})
		return false
	}
	p.client = client
	return true
}

func (p *transactional) send(ctx context.Context, topic string, partition int32) {
	if p.left == 0 && !p.begin() {
		return
	}
	p.add(ctx, topic, partition)
	if p.left == 0 {
		p.end(ctx, p.random.IntN(abortedOneIn) > 0)
	}
}

// add sends a record in the open transaction.
func (p *transactional) add(ctx context.Context, topic string, partition int32) {
	e := p.run.begin(p.name, topic, partition, true)
	p.run.finish(func() { e.Transaction = p.number })
	record := &kgo.Record{Topic: topic, Partition: partition, Value: pack(e.Value, p.run.options.RecordBytes)}
	p.entries, p.records = append(p.entries, e), append(p.records, record)
	p.client.Produce(context.WithoutCancel(ctx), record, p.refused.Promise())
	p.left--
}

func (p *transactional) begin() bool {
	if p.client == nil && !p.open() {
		return false
	}
	if err := p.client.BeginTransaction(); err != nil {
		p.replace(err)
		return false
	}
	p.number++
	p.left, p.entries, p.records, p.refused = 1+p.random.IntN(transactionRecordsMax), nil, nil, &kgo.FirstErrPromise{}
	return true
}

// end ends the transaction and enters its outcome. An abort without an answer is certain: nobody
// will commit the transaction.
func (p *transactional) end(ctx context.Context, commit bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.run.options.Settle)
	defer cancel()
	p.left = 0
	if p.client.Flush(ctx) != nil || p.refused.Err() != nil {
		commit = false
	}
	err := p.client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	now := p.run.clock.Now()
	p.run.finish(func() {
		for i, e := range p.entries {
			switch {
			case !commit:
				e.Return, e.Outcome, e.Text = now, outcomeRefused, "aborted"
			case err == nil:
				e.Return, e.Outcome, e.Offset = now, outcomeOK, p.records[i].Offset
			default:
				e.Text = err.Error()
			}
		}
	})
	if err != nil {
		p.replace(err)
	}
}

// replace ends the client after an error. The next one with the same id ends its transaction.
func (p *transactional) replace(err error) {
	p.run.add(&Entry{Kind: kindTrouble, Client: p.name, Text: err.Error()})
	p.client.Close()
	p.client = nil
}

// close commits a last transaction, and ends the producer. So the transactions of a run have to
// recover from its last fault.
func (p *transactional) close(ctx context.Context) {
	if p.left > 0 || p.begin() {
		p.add(ctx, p.run.history.Setting.Topics[0], 0)
		p.end(ctx, true)
	}
	if p.client != nil {
		p.client.Close()
	}
}
