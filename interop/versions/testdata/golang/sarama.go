package main

import (
	"errors"
	"fmt"
	"log"
	"reflect"
	"strconv"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

var (
	codecs = map[string]sarama.CompressionCodec{
		"none": sarama.CompressionNone, "gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy,
		"lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD,
	}
	producers = map[string]sarama.SyncProducer{}
	admin     = sync.OnceValue(func() sarama.ClusterAdmin { return must(sarama.NewClusterAdmin(servers, config())) })
	copier    = sync.OnceValue(newCopier)
	consumer  sarama.ConsumerGroup
	arrivals  = make(inbox)
	session   sarama.ConsumerGroupSession // of the last polled record
)

func init() { sarama.Logger = log.Default() }

// config keeps the release's default of Version, which chooses the versions of all requests.
func config() *sarama.Config {
	c := sarama.NewConfig()
	c.Producer.RequiredAcks, c.Producer.Return.Successes = sarama.WaitForAll, true
	c.Producer.Partitioner, c.Producer.Retry.Max, c.Metadata.Retry.Max = sarama.NewManualPartitioner, 100, 100
	c.Consumer.Offsets.Initial, c.Consumer.Offsets.AutoCommit.Enable = sarama.OffsetOldest, false
	return c
}

// transactional is the producer from 1.37 on. This file has to compile with earlier versions, too.
type transactional interface {
	sarama.SyncProducer
	BeginTxn() error
	AddMessageToTxn(read *sarama.ConsumerMessage, group string, metadata *string) error
	CommitTxn() error
	AbortTxn() error
}

func newCopier() transactional {
	c := config()
	c.Producer.Idempotent, c.Net.MaxOpenRequests = true, 1
	reflect.ValueOf(&c.Producer).Elem().FieldByName("Transaction").FieldByName("ID").SetString("copier")
	return must(sarama.NewSyncProducer(servers, c)).(transactional)
}

type arrival struct {
	session sarama.ConsumerGroupSession
	message *sarama.ConsumerMessage
}

// inbox hands the records to poll.
type inbox chan arrival

func (inbox) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (inbox) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (in inbox) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		in <- arrival{s, message}
	}
	return nil
}

func consume(group sarama.ConsumerGroup) {
	for !errors.Is(group.Consume(ctx, []string{"input"}, arrivals), sarama.ErrClosedConsumerGroup) {
		time.Sleep(pollTime) // each rebalance and each error ends the call
	}
}

func send(producer sarama.SyncProducer, topic string, values []string) {
	for i, value := range values {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Partition: int32(i % 3), Value: sarama.StringEncoder(value)})
		check(err)
	}
}

func transact(end string, offset int64, values []string) error {
	check(copier().BeginTxn())
	send(copier(), "output", values)
	check(copier().AddMessageToTxn(&sarama.ConsumerMessage{Topic: "input", Offset: offset - 1}, "readers", nil))
	if end == "commit" {
		return copier().CommitTxn()
	}
	return copier().AbortTxn()
}

func run(command string, words []string) []string {
	switch command {
	case "produce":
		if producers[words[0]] == nil {
			c := config()
			c.Producer.Compression = codecs[words[0]]
			producers[words[0]] = must(sarama.NewSyncProducer(servers, c))
		}
		send(producers[words[0]], "input", words[1:])
	case "join":
		consumer = must(sarama.NewConsumerGroup(servers, "readers", config()))
		go consume(consumer)
	case "poll":
		select {
		case next := <-arrivals:
			session = next.session
			session.MarkMessage(next.message, "")
			return []string{string(next.message.Value)}
		case <-time.After(pollTime):
		}
	case "commit":
		session.Commit()
	case "leave":
		check(consumer.Close())
	case "transact":
		check(transact(words[0], must(strconv.ParseInt(words[1], 10, 64)), words[2:]))
	case "create":
		check(admin().CreateTopic(words[0], &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 3}, false))
	case "describe":
		brokers, _, err := admin().DescribeCluster()
		check(err)
		return []string{fmt.Sprint(len(brokers)), must(admin().DescribeConsumerGroups([]string{"readers"}))[0].State}
	default:
		panic(command)
	}
	return nil
}
