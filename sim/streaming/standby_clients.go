package streaming

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
)

// writer is a producer in Standby. It has one request in flight, and continues at the cluster to which it is led.
type writer struct {
	*sites
	node      node
	id        *string // transactional.id
	producer  lifecycle.Producer
	sequences map[cluster.TopicPartition]int32
	leaders   map[cluster.TopicPartition]*broker // it stays with one until a request fails
	at        *world                             // that has answered last
	serial    int
}

// deal is a transaction in Standby. Its records have its name.
type deal struct {
	name    string
	records int    // that were acknowledged
	begunAt *world // nil: nowhere
	told    fate
	toldAt  time.Duration
}

func (s *sites) startClients() {
	add := func(id *string, work func(*writer)) {
		c := &writer{sites: s, node: firstClient + node(s.busy), id: id, at: s.source, leaders: map[cluster.TopicPartition]*broker{}}
		c.producer.ID = lifecycle.NoProducer
		s.busy++
		s.loops.Go(func() {
			for last := 0; last < 3; s.sleep(context.Background(), 250*time.Millisecond) {
				if s.Calm && s.serving == s.standby {
					last++
				}
				work(c)
			}
			s.busy--
		})
	}
	for _, tp := range []cluster.TopicPartition{tpOf(0), tpOf(0), tpOf(1), disposableAt(0), disposableAt(1)} {
		add(nil, func(c *writer) { c.write(tp) })
	}
	add(new("id-0"), (*writer).transact)
	add(new("id-1"), (*writer).transact)
	s.pump()
}

// call has a loop wait for a broker's response. answered, which may be nil, sees the response when it leaves the broker.
func (s *sites) call(ctx context.Context, me node, to *broker, timeout time.Duration, request kmsg.Request, answered func(kmsg.Response)) (response kmsg.Response, err error) {
	over, ended := make(chan struct{}), false
	fenced := func() bool { return s.fenced && to.w == s.source }
	to.w.network.link(me, node(to.id)).call(timeout, func(reply func(any)) {
		// A late request to a coordinator would count for the next transaction, in Kafka, too.
		if fenced() || ended && answered == nil && me != operatorNode {
			return
		}
		to.serve(request, me, func(response kmsg.Response, err error) {
			if fenced() {
				return
			}
			if err == nil && answered != nil {
				if answered(response); s.OneIn(12) { // so that a takeover finds batches that are sent again
					return
				}
			}
			reply(served{response, err})
		})
	}, func(answer any, failure error) {
		response, err = responseOf[kmsg.Response](answer, failure)
		ended = true
		close(over)
		s.pump()
	})
	if !s.loops.Wait(ctx, time.Time{}, over) {
		return nil, ctx.Err()
	}
	return response, err
}

var errNoTopic = errors.New("there is no such partition") // the operator may fail over in the middle of a new copy

// ask sends a request to a partition's leader until it succeeds, or cannot. Some attempts go to the other cluster.
func (c *writer) ask(tp cluster.TopicPartition, build func() kmsg.Request) (kmsg.Response, error) {
	for ctx := context.Background(); ; c.sleep(ctx, 150*time.Millisecond) {
		site := c.serving
		if c.at == c.standby {
			site = c.standby
		}
		if p := site.check.live[tp]; p == nil || p.deleting || c.id != nil && site.check.live[cluster.TopicPartition{Topic: transactional}] == nil {
			return nil, errNoTopic
		}
		if c.id == nil && c.OneIn(8) && (site == c.source || c.state.Loss == nil) { // a failover does not fence the source
			site = map[*world]*world{c.source: c.standby, c.standby: c.source}[site]
		}
		to := c.leaders[tp]
		if to == nil || to.w != site {
			if to = site.leaderOf(tp); to == nil {
				continue
			}
		}
		request := build()
		var answered func(kmsg.Response)
		if _, writes := request.(*kmsg.ProduceRequest); writes {
			late := c.openedIn > 0
			answered = func(response kmsg.Response) { c.produced(to, tp, response.(*kmsg.ProduceResponse), late) }
		}
		response, err := c.call(ctx, c.node, to, 600*time.Millisecond, request, answered)
		if err == nil {
			if err = transactionError(response); err == nil || isFatal(err) {
				c.at, c.leaders[tp] = site, to
				return response, err
			}
		}
		delete(c.leaders, tp)
	}
}

// produce stores a batch with one record for each name. The first has a new key, and the others delete earlier ones.
func (c *writer) produce(tp cluster.TopicPartition, names ...string) error {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence, options.Transactional = c.producer.ID, c.producer.Epoch, c.sequences[tp], c.id != nil
	key := len(c.deals)
	_, err := c.ask(tp, func() kmsg.Request {
		builder := record.NewBuilder(options)
		for i, name := range names {
			value := []byte("content")
			if i > 0 {
				value = nil
			}
			builder.Append(c.clock().UnixMilli(), fmt.Append(nil, key-4*i), value, record.Header{Value: []byte(name)})
		}
		batch, err := builder.Build()
		if err != nil {
			panic(err)
		}
		parts := []kmsg.ProduceRequestTopicPartition{{Partition: tp.Partition, Records: batch}}
		return &kmsg.ProduceRequest{Version: 11, Acks: -1, TimeoutMillis: 400, TransactionID: c.id, Topics: []kmsg.ProduceRequestTopic{{Topic: tp.Topic, Partitions: parts}}}
	})
	c.sequences[tp] += int32(len(names))
	return err
}

// write is the work of an idempotent producer.
func (c *writer) write(tp cluster.TopicPartition) {
	if c.producer.ID == lifecycle.NoProducer {
		c.source.producerIDs++
		c.producer, c.sequences = lifecycle.Producer{ID: c.source.producerIDs}, map[cluster.TopicPartition]int32{}
	}
	var names []string
	for range 1 + c.Rand.IntN(3) {
		c.serial++
		names = append(names, fmt.Sprintf("%d/%d", c.node, c.serial))
	}
	if err := c.produce(tp, names...); err != nil {
		if c.producer.ID = lifecycle.NoProducer; c.at == c.standby && !errors.Is(err, errNoTopic) {
			c.refused(tp, names, err)
		}
	}
}

// transact writes to all partitions of the transactional topic. Some transactions stay open until they time out.
func (c *writer) transact() {
	coordinate := func(request kmsg.Request) (kmsg.Response, error) {
		return c.ask(homeOf(txn.Topic, *c.id, c.ofSource.statePartitions), func() kmsg.Request { return request })
	}
	if c.producer.ID == lifecycle.NoProducer {
		response, err := coordinate(&kmsg.InitProducerIDRequest{
			Version: 4, TransactionalID: c.id, TransactionTimeoutMillis: int32(transactionTimeout.Milliseconds()), ProducerID: -1, ProducerEpoch: -1,
		})
		if err != nil {
			return
		}
		given := response.(*kmsg.InitProducerIDResponse)
		c.producer, c.sequences = lifecycle.Producer{ID: given.ProducerID, Epoch: given.ProducerEpoch}, map[cluster.TopicPartition]int32{}
	}
	x, partitions := &deal{name: fmt.Sprint("deal-", len(c.deals))}, []int32{0, 1}
	c.deals = append(c.deals, x)
	_, err := coordinate(&kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: *c.id, ProducerID: c.producer.ID, ProducerEpoch: c.producer.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: transactional, Partitions: partitions}},
	})
	x.begunAt = c.at
	for i := 0; i < len(partitions) && err == nil; i++ {
		if err = c.produce(cluster.TopicPartition{Topic: transactional, Partition: partitions[i]}, x.name, x.name); err == nil {
			x.records += 2
		}
	}
	if err == nil {
		c.sleep(context.Background(), []time.Duration{20 * time.Millisecond, 200 * time.Millisecond, 2 * time.Second}[c.Rand.IntN(5)/2])
		outcome := []fate{aborted, committed, committed}[c.Rand.IntN(3)]
		if _, err = coordinate(&kmsg.EndTxnRequest{
			Version: 3, TransactionalID: *c.id, ProducerID: c.producer.ID, ProducerEpoch: c.producer.Epoch, Commit: outcome == committed,
		}); err == nil {
			c.told(x, c.at, outcome)
		}
	}
	if err != nil {
		c.producer.ID = lifecycle.NoProducer
	}
}
