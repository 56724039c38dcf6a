package main

import (
	"context"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	producers = map[string]*kgo.Client{
		"none": producer(kgo.NoCompression()), "gzip": producer(kgo.GzipCompression()), "snappy": producer(kgo.SnappyCompression()),
		"lz4": producer(kgo.Lz4Compression()), "zstd": producer(kgo.ZstdCompression()),
	}
	admin = producers["none"]
	// session is consumer and transactional producer in one. Its transactions have the offsets that it has polled.
	session *kgo.GroupTransactSession
)

func options(more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(servers...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, nil)))
}

func producer(codec kgo.CompressionCodec) *kgo.Client {
	return must(kgo.NewClient(options(kgo.ProducerBatchCompression(codec))...))
}

func send(client *kgo.Client, topic string, values []string) {
	var records []*kgo.Record
	for i, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % 3), Value: []byte(value)})
	}
	check(client.ProduceSync(ctx, records...).FirstErr())
}

func run(command string, words []string) (results []string) {
	switch command {
	case "produce":
		send(producers[words[0]], "input", words[1:])
	case "join":
		session = must(kgo.NewGroupTransactSession(options(
			kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("input"), kgo.TransactionalID("copier"))...))
	case "poll":
		short, cancel := context.WithTimeout(ctx, pollTime)
		defer cancel()
		session.PollFetches(short).EachRecord(func(r *kgo.Record) { results = append(results, string(r.Value)) })
	case "commit":
		check(session.Client().CommitUncommittedOffsets(ctx))
	case "leave":
		session.Close()
	case "transact":
		check(session.Begin())
		send(session.Client(), "output", words[2:])
		if commit := words[0] == "commit"; must(session.End(ctx, kgo.TransactionEndTry(commit))) != commit {
			panic("the transaction was aborted")
		}
	case "create":
		request := kmsg.NewPtrCreateTopicsRequest()
		request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: words[0], NumPartitions: 2, ReplicationFactor: 3}}
		check(kerr.ErrorForCode(must(request.RequestWith(ctx, admin)).Topics[0].ErrorCode))
	case "describe":
		brokers := must(kmsg.NewPtrMetadataRequest().RequestWith(ctx, admin)).Brokers
		groups := must((&kmsg.DescribeGroupsRequest{Groups: []string{"readers"}}).RequestWith(ctx, admin)).Groups
		return []string{fmt.Sprint(len(brokers)), groups[0].State}
	default:
		panic(command)
	}
	return results
}
