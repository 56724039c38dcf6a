package main

import (
	"context"
	"log"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

// client is a producer with its library's defaults, apart from what its name says.
type client struct {
	name      string // also of its topic
	acks      int
	semantics semantics
	// backoff returns how much later than necessary it may try again after an outage.
	backoff func(outage time.Duration) time.Duration
	// open starts the producer, which lives at least as long as the context.
	open func(context.Context, target) (sender, error)
}

const acksAll = -1

// semantics says how a producer repeats a request. Each value promises more than the one before.
type semantics int

const (
	impatient semantics = iota // it gives a record up within a second
	patient
	idempotent
	transactional
)

// target is where a producer writes. It calls answered once for each record.
type target struct {
	access
	topic      string
	partitions int
	answered   func(value string, acknowledged bool)

	transactionalID    string
	transactionTimeout time.Duration
}

// record is what a producer sends. A header has as many bytes as padding says.
type record struct {
	partition  int32
	key, value string
	padding    int
}

type sender func(record)

var (
	franzDefaults     = &client{"franz-go", acksAll, idempotent, always(5 * time.Second), openFranz} // MetadataMinAge
	franzTransactions = &client{"franz-go-transactions", acksAll, transactional, always(5 * time.Second), openFranzTransactions}
	saramaDefaults    = &client{"sarama", 1, impatient, always(10 * time.Second), openSarama} // its circuit breaker

	librdkafkaDefaults   = &client{"librdkafka", acksAll, patient, doubling, openLibrdkafka()}
	librdkafkaIdempotent = &client{"librdkafka-idempotent", acksAll, idempotent, doubling, openLibrdkafka("enable.idempotence=true")}
	librdkafkaAcks1      = &client{"librdkafka-acks1", 1, patient, doubling, openLibrdkafka("acks=1")}
	librdkafkaAcks0      = &client{"librdkafka-acks0", 0, patient, doubling, openLibrdkafka("acks=0")}

	javaDefaults     = &client{"java", acksAll, idempotent, doubling, openJava("producer")}
	javaAcks1        = &client{"java-acks1", 1, patient, doubling, openJava("producer", "acks=1")}
	javaTransactions = &client{"java-transactions", acksAll, transactional, doubling, openJavaTransactions}
)

func always(d time.Duration) func(time.Duration) time.Duration {
	return func(time.Duration) time.Duration { return d }
}

// doubling is the backoff of librdkafka up to reconnect.backoff.max.ms, and of Java's attempts to connect up to
// socket.connection.setup.timeout.ms. Both look for leaders once a second.
func doubling(outage time.Duration) time.Duration { return min(outage, 10*time.Second) + time.Second }

// noise is padding that compression does not remove.
var noise = sync.OnceValue(func() []byte {
	letters := make([]byte, burstPadding)
	for i := range letters {
		letters[i] = byte('a' + rand.IntN(26))
	}
	return letters
})

func (r record) forFranz(topic string) *kgo.Record {
	headers := []kgo.RecordHeader{{Key: "padding", Value: noise()[:r.padding]}}
	return &kgo.Record{Topic: topic, Partition: r.partition, Key: []byte(r.key), Value: []byte(r.value), Headers: headers}
}

func openFranz(ctx context.Context, t target) (sender, error) {
	producer, err := t.franz(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return func(r record) {
		producer.Produce(ctx, r.forFranz(t.topic), func(_ *kgo.Record, err error) { t.answered(r.value, err == nil) })
	}, err
}

func openSarama(_ context.Context, t target) (sender, error) {
	config := t.sarama()
	config.Producer.Partitioner, config.Producer.Return.Successes = sarama.NewManualPartitioner, true
	producer, err := sarama.NewAsyncProducer(t.bootstrap, config)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			select {
			case message := <-producer.Successes():
				t.answered(message.Metadata.(string), true)
			case failure := <-producer.Errors():
				if value, ours := failure.Msg.Metadata.(string); ours {
					log.Println(t.topic, "refused", value, failure.Err)
					t.answered(value, false)
				}
			}
		}
	}()
	return func(r record) {
		producer.Input() <- &sarama.ProducerMessage{
			Topic: t.topic, Partition: r.partition, Key: sarama.StringEncoder(r.key), Value: sarama.StringEncoder(r.value), Metadata: r.value,
			Headers: []sarama.RecordHeader{{Key: []byte("padding"), Value: noise()[:r.padding]}},
		}
	}, nil
}
