package config

import "time"

// Transactions configures the transaction coordinator and its topic.
type Transactions struct {
	MaxTimeout             time.Duration
	Expiration             time.Duration
	ExpirationInterval     time.Duration
	TopicPartitions        int32
	TopicReplicationFactor int16
	TopicMinISR            int
	TopicSegmentBytes      int
	LoadBufferBytes        int
}

func (s *settings) transactions(b *Broker) {
	b.Transactions = Transactions{
		MaxTimeout:             s.ms("transaction.max.timeout.ms"),
		Expiration:             s.ms("transactional.id.expiration.ms"),
		ExpirationInterval:     s.ms("transaction.remove.expired.transaction.cleanup.interval.ms"),
		TopicPartitions:        s.int32("transaction.state.log.num.partitions"),
		TopicReplicationFactor: s.int16("transaction.state.log.replication.factor"),
		TopicMinISR:            s.int("transaction.state.log.min.isr"),
		TopicSegmentBytes:      s.int("transaction.state.log.segment.bytes"),
		LoadBufferBytes:        s.int("transaction.state.log.load.buffer.size"),
	}
}
