package streaming

import (
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

const (
	steadyEvery = 100 * time.Millisecond
	// steadyBytes gives six partitions 240 kB in a second.
	steadyBytes = 4000
	// batchBytesMax is about the default limit of a message.
	batchBytesMax = 900_000
)

// steadyProducer is an idempotent one with acks=all, whose records come at a fixed rate, however slow the answers are. Its
// requests cross the links of sick machines. It has one batch in flight, and sends that again as soon as another broker leads.
type steadyProducer struct {
	w     *world
	part  *partitionTruth
	me    node
	bytes int // of a record; 0: it takes no more

	madeAt  []time.Duration // by the records' values
	ackedAt []time.Duration // the same
	batch   []byte          // it begins with the first record that is not acknowledged; nil: there is none
	count   int             // of its records
	conn    *conn           // to the leader
	waits   bool            // for an answer on conn
}

func newSteadyProducer(w *world, part *partitionTruth) *steadyProducer {
	part.data = false // its values have no serials
	p := &steadyProducer{w: w, part: part, me: firstClient + node(part.tp.Partition), bytes: steadyBytes}
	w.After(w.Between(0, steadyEvery), p.tick)
	return p
}

func (p *steadyProducer) tick() {
	if p.bytes > 0 {
		p.madeAt = append(p.madeAt, p.w.Now())
	}
	p.send()
	p.w.After(steadyEvery, p.tick)
}

func (p *steadyProducer) send() {
	leader := p.w.processOf(node(p.part.state().Leader))
	if leader == nil || !leader.listening() {
		return
	}
	if old := p.conn; old == nil || old.server != node(leader.id) || old.born != leader.incarnation {
		if old != nil {
			old.abandoned = true
		}
		p.conn, p.waits = p.w.network.connect(p.me, node(leader.id)), false
	}
	if p.waits || len(p.ackedAt) == len(p.madeAt) {
		return
	}
	if p.batch == nil {
		p.build()
	}
	p.waits = true
	c, request := p.conn, &kmsg.ProduceRequest{Version: 11, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: p.part.tp.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.part.tp.Partition, Records: slices.Clone(p.batch)}}},
	}}
	c.carry(c.client, c.server, request, func() {
		p.w.inProcess(leader, 0, func() {
			if leader.incarnation != c.born {
				return
			}
			leader.serveOn(c.id, request, clientIDOf(p.me), func(response kmsg.Response, err error) {
				stored := err == nil && response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0
				c.carry(c.server, c.client, nil, func() { p.answered(c, stored) })
			})
		})
	})
}

func (p *steadyProducer) build() {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence = producerID(int(p.me)), 0, int32(len(p.ackedAt))
	builder, key := record.NewBuilder(options), make([]byte, max(p.bytes, steadyBytes))
	p.count = min(len(p.madeAt)-len(p.ackedAt), batchBytesMax/len(key))
	for i := range p.count {
		builder.Append(1_700_000_000_000, key, strconv.AppendInt(nil, int64(len(p.ackedAt)+i), 10))
	}
	var err error
	if p.batch, err = builder.Build(); err != nil {
		panic(err)
	}
}

func (p *steadyProducer) answered(c *conn, stored bool) {
	if c != p.conn {
		return
	}
	p.waits = false
	if stored {
		p.ackedAt = append(p.ackedAt, slices.Repeat([]time.Duration{p.w.Now()}, p.count)...)
		p.batch = nil
		p.send()
	}
}

// waitsSince returns how long the records from a time on have waited for their acknowledgements, or have so far.
func (p *steadyProducer) waitsSince(from time.Duration) (waits []time.Duration) {
	for i, made := range p.madeAt {
		acked := p.w.Now()
		if i < len(p.ackedAt) {
			acked = p.ackedAt[i]
		}
		if made >= from {
			waits = append(waits, acked-made)
		}
	}
	return waits
}

// judgeRecords is called when all records are acknowledged.
func (p *steadyProducer) judgeRecords() {
	for offset, e := range p.part.ledger {
		if e.value != strconv.Itoa(offset) {
			p.w.Fail("duplicate", "%v has record %s at offset %d", p.part, e.value, offset)
		}
	}
	if len(p.part.ledger) != len(p.ackedAt) {
		p.w.Fail("committed-lost", "%v has %d of %d records", p.part, len(p.part.ledger), len(p.ackedAt))
	}
}

func (p *steadyProducer) leader() cluster.BrokerID { return p.part.state().Leader }
