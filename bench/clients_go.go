package main

import (
	"context"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

// pace calls send for each partition, again and again, until ctx ends.
func pace(ctx context.Context, send func(partition int32)) {
	ticker := time.NewTicker(clientsEvery)
	defer ticker.Stop()
	for ctx.Err() == nil {
		for partition := range int32(clientsPartitions) {
			send(partition)
		}
		<-ticker.C
	}
}

func franzOptions(bootstrap []string, short bool, more ...kgo.Opt) []kgo.Opt {
	if short {
		more = append(more, kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(500*time.Millisecond),
			kgo.FetchMaxWait(500*time.Millisecond), kgo.DialTimeout(time.Second), kgo.MetadataMinAge(250*time.Millisecond))
	}
	return append(more, kgo.SeedBrokers(bootstrap...))
}

func franzProducer(short bool) runClient {
	return func(ctx context.Context, bootstrap []string, tick func(int32)) error {
		client, err := kgo.NewClient(franzOptions(bootstrap, short, kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()))...) // kafkajs cannot read snappy
		if err != nil {
			return err
		}
		defer client.Close()
		pace(ctx, func(partition int32) {
			client.Produce(ctx, &kgo.Record{Topic: clientsTopic, Partition: partition, Value: []byte("x")}, func(_ *kgo.Record, err error) {
				if err == nil {
					tick(partition)
				}
			})
		})
		return nil
	}
}

func franzConsumer(short bool) runClient {
	return func(ctx context.Context, bootstrap []string, tick func(int32)) error {
		client, err := kgo.NewClient(franzOptions(bootstrap, short, kgo.ConsumeTopics(clientsTopic), kgo.ConsumerGroup("franz-go"))...)
		if err != nil {
			return err
		}
		defer client.Close()
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(record *kgo.Record) { tick(record.Partition) })
		}
		return nil
	}
}

func saramaConfig(short bool) *sarama.Config {
	config := sarama.NewConfig()
	if short {
		config.Net.DialTimeout, config.Net.ReadTimeout, config.Net.WriteTimeout = time.Second, 1500*time.Millisecond, 1500*time.Millisecond
		config.Producer.Timeout, config.Consumer.Retry.Backoff = time.Second, 250*time.Millisecond
	}
	return config
}

func saramaProducer(short bool) runClient {
	return func(ctx context.Context, bootstrap []string, tick func(int32)) error {
		config := saramaConfig(short)
		config.Producer.Partitioner, config.Producer.Return.Successes, config.Producer.Return.Errors = sarama.NewManualPartitioner, true, false
		producer, err := sarama.NewAsyncProducer(bootstrap, config)
		if err != nil {
			return err
		}
		defer producer.AsyncClose()
		go func() {
			for message := range producer.Successes() {
				tick(message.Partition)
			}
		}()
		pace(ctx, func(partition int32) {
			select {
			case producer.Input() <- &sarama.ProducerMessage{Topic: clientsTopic, Partition: partition, Value: sarama.StringEncoder("x")}:
			case <-ctx.Done():
			}
		})
		return nil
	}
}

func saramaConsumer(short bool) runClient {
	return func(ctx context.Context, bootstrap []string, tick func(int32)) error {
		group, err := sarama.NewConsumerGroup(bootstrap, "sarama", saramaConfig(short))
		if err != nil {
			return err
		}
		for ctx.Err() == nil {
			if group.Consume(ctx, []string{clientsTopic}, saramaHandler(tick)) != nil {
				time.Sleep(clientsEvery) // an application joins again
			}
		}
		return group.Close()
	}
}

type saramaHandler func(partition int32)

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (tick saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		tick(message.Partition)
		session.MarkMessage(message, "")
	}
	return nil
}
