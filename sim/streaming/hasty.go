package streaming

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

const (
	hastyTopic = "h"
	hastyEvery = 20 * time.Millisecond
	// hastyLossMax is the time whose records a leader may lose that is cut off from all its followers.
	hastyLossMax = 50 * time.Millisecond
)

// hastyProducer writes with acks=1, and repeats nothing. It stays with a leader until that refuses a record.
type hastyProducer struct {
	s      *site
	tp     cluster.TopicPartition
	links  links
	leader cluster.BrokerID

	acked, refused []hastyRecord
}

type hastyRecord struct {
	sentAt      time.Duration // also its value
	by          cluster.BrokerID
	offset      cluster.Offset
	accompanied bool // a follower was cut off together with the leader
}

func newHastyProducer(s *site, partition int32) *hastyProducer {
	h := &hastyProducer{s: s, tp: cluster.TopicPartition{Topic: hastyTopic, Partition: partition}, links: newLinks(s.world, firstConsumer+node(partition))}
	s.After(1500*time.Millisecond, h.send)
	return h
}

func (h *hastyProducer) send() {
	s, p := h.s, h.s.check.live[h.tp]
	s.After(hastyEvery, h.send)
	if h.leader < 1 {
		h.leader = p.state().Leader
		return
	}
	sent := hastyRecord{sentAt: s.Now(), by: h.leader}
	sent.accompanied = slices.ContainsFunc(s.lasting, func(m *mishap) bool {
		others := slices.DeleteFunc(slices.Clone(p.replicas), func(id cluster.BrokerID) bool { return slices.Contains(m.victims, s.brokers[id-1]) })
		return len(m.cuts) > 0 && len(others) < len(p.replicas)-1
	})
	builder := record.NewBuilder(record.DefaultOptions())
	builder.Append(1_700_000_000_000, nil, []byte(sent.sentAt.String()))
	records, err := builder.Build()
	if err != nil {
		panic(err)
	}
	request := &kmsg.ProduceRequest{Version: 11, Acks: 1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: hastyTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: h.tp.Partition, Records: records}}},
	}}
	ask(&h.links, h.leader, 30*time.Second, request, func(response *kmsg.ProduceResponse, err error) {
		if err != nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
			h.leader, h.refused = cluster.NoBroker, append(h.refused, sent)
			return
		}
		sent.offset = cluster.Offset(response.Topics[0].Partitions[0].BaseOffset)
		h.acked = append(h.acked, sent)
	})
}

// checkLosses is called when the cluster is whole again.
func (h *hastyProducer) checkLosses() {
	s, p, acked := h.s, h.s.check.live[h.tp], h.acked
	s.write(time.Second)
	s.Counts["records with acks=1"] += len(acked)
	inRow := map[cluster.BrokerID]time.Duration{}
	for _, r := range acked {
		if int(r.offset) < len(p.ledger) && p.ledger[r.offset].value == r.sentAt.String() {
			inRow[r.by] = 0
			continue
		}
		s.Counts["records with acks=1 kept aside"]++
		limit := hastyLossMax
		if r.accompanied {
			limit = silenceBound
		}
		if inRow[r.by] > limit {
			s.Fail("acks-1-lost", "%v: broker %d has lost the records of %v, up to %v", p, r.by, inRow[r.by], r.sentAt)
		}
		inRow[r.by] += hastyEvery
		keeps := func(t commitlog.Truncation) bool { return t.Path != "" && t.From <= r.offset && r.offset < t.End }
		if !slices.ContainsFunc(p.logOf(s.brokers[r.by-1]).Truncations(), keeps) {
			s.Fail("acks-1-lost", "%v: broker %d has no copy of offset %d, from %v", p, r.by, r.offset, r.sentAt)
		}
	}
}
