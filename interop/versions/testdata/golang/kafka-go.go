package main

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/segmentio/kafka-go"
)

var (
	writers = map[string]*kafka.Writer{
		"none": writer(0), "gzip": writer(kafka.Gzip), "snappy": writer(kafka.Snappy), "lz4": writer(kafka.Lz4), "zstd": writer(kafka.Zstd),
	}
	admin  = &kafka.Client{Addr: kafka.TCP(servers...)}
	reader *kafka.Reader
	polled = map[int]kafka.Message{} // the last of each partition
)

func writer(codec kafka.Compression) *kafka.Writer {
	return &kafka.Writer{
		Addr: kafka.TCP(servers...), Topic: "input", Compression: codec, RequiredAcks: kafka.RequireAll, BatchTimeout: pollTime,
		MaxAttempts: 100, Balancer: kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return int(m.Key[0]) }),
	}
}

func run(command string, words []string) []string {
	switch command {
	case "produce":
		var messages []kafka.Message
		for i, value := range words[1:] {
			messages = append(messages, kafka.Message{Key: []byte{byte(i % 3)}, Value: []byte(value)})
		}
		check(writers[words[0]].WriteMessages(ctx, messages...))
	case "join":
		reader = kafka.NewReader(kafka.ReaderConfig{
			Brokers: servers, GroupID: "readers", Topic: "input", MaxWait: 5 * pollTime, ErrorLogger: log.Default(),
		})
	case "poll":
		short, cancel := context.WithTimeout(ctx, pollTime)
		defer cancel()
		if message, err := reader.FetchMessage(short); !errors.Is(err, context.DeadlineExceeded) {
			check(err)
			polled[message.Partition] = message
			return []string{string(message.Value)}
		}
	case "commit":
		for _, message := range polled {
			check(reader.CommitMessages(ctx, message))
		}
	case "leave":
		check(reader.Close())
	case "create":
		topics := []kafka.TopicConfig{{Topic: words[0], NumPartitions: 2, ReplicationFactor: 3}}
		check(must(admin.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: topics})).Errors[words[0]])
	case "describe":
		brokers := must(admin.Metadata(ctx, &kafka.MetadataRequest{})).Brokers
		groups := must(admin.DescribeGroups(ctx, &kafka.DescribeGroupsRequest{GroupIDs: []string{"readers"}})).Groups
		return []string{fmt.Sprint(len(brokers)), groups[0].GroupState}
	default:
		panic(command)
	}
	return nil
}
