package tools

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

func deleteRecordsTool() *Tool {
	return &Tool{
		Name: "kafka-delete-records", About: "Delete the records of partitions before an offset.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"offset-json-file", fileValue, `A file with {"partitions":[{"topic":"a","partition":0,"offset":9}],"version":1}.`, ""},
		},
		run: runDeleteRecords,
	}
}

func runDeleteRecords(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := args.require("bootstrap-server", "offset-json-file"); err != nil {
		return err
	}
	partitions, offsets, err := readDeletions(args.text("offset-json-file"))
	if err != nil {
		return err
	}
	retry, err := newRetrier(ctx, terminal, args, time.Minute) // Java's default.api.timeout.ms
	if err != nil {
		return err
	}
	defer retry.close()
	fmt.Fprintln(terminal.Out, "Executing records delete operation")
	results := map[cluster.TopicPartition]kadm.DeleteRecordsResponse{}
	_ = retry.do(ctx, func(client *admin.Client) (pending error) { // the results have the errors
		responses, err := client.DeleteRecords(ctx, offsets)
		for _, asked := range offsets.Sorted() {
			p := cluster.TopicPartition{Topic: asked.Topic, Partition: asked.Partition}
			result, answered := responses.Lookup(p.Topic, p.Partition)
			if !answered {
				result.Err = deletionError(err, p)
			}
			results[p] = result
			if worthRetrying(result.Err) {
				pending = fmt.Errorf("partition %s: %w", p, result.Err)
			} else {
				offsets.Delete(p.Topic, p.Partition) // a repeated -1 would delete newer records
			}
		}
		return pending
	})
	fmt.Fprintln(terminal.Out, "Records delete operation completed:")
	hashOrder(partitions, 16, func(p cluster.TopicPartition) int32 { return hashPartition(p.Topic, p.Partition) })
	for _, p := range partitions {
		if results[p].Err == nil {
			fmt.Fprintf(terminal.Out, "partition: %s\tlow_watermark: %d\n", p, results[p].LowWatermark)
			continue
		}
		fmt.Fprintf(terminal.Out, "partition: %s\terror: %s\n", p, javaError(admin.Refused(results[p].Err, "")))
	}
	return nil
}

// deletionError returns the part of kadm's error that is about a partition.
func deletionError(err error, p cluster.TopicPartition) error {
	var shards *kadm.ShardErrors
	if !errors.As(err, &shards) {
		return err
	}
	isAsked := func(asked kmsg.DeleteRecordsRequestTopicPartition) bool { return asked.Partition == p.Partition }
	for _, shard := range shards.Errs {
		for _, topic := range shard.Req.(*kmsg.DeleteRecordsRequest).Topics {
			if topic.Topic == p.Topic && slices.ContainsFunc(topic.Partitions, isAsked) {
				return shard.Err
			}
		}
	}
	return err
}

func readDeletions(path string) ([]cluster.TopicPartition, kadm.Offsets, error) {
	file, err := readJSON(path)
	if err == nil {
		err = file.checkVersion()
	}
	if err != nil {
		return nil, nil, err
	}
	if !file.has("partitions") {
		return nil, nil, errors.New("Missing partitions field")
	}
	entries, partitions, err := file.partitions()
	if err != nil {
		return nil, nil, err
	}
	offsets := kadm.Offsets{}
	for i, p := range partitions {
		offset, err := jsonField[int64](entries[i], "offset")
		if err != nil {
			return nil, nil, err
		}
		offsets.AddOffset(p.Topic, p.Partition, offset, -1)
	}
	if repeated := duplicates(partitions); len(repeated) > 0 {
		return nil, nil, fmt.Errorf("Offset json file contains duplicate topic partitions: %s", admin.Join(repeated, ","))
	}
	return partitions, offsets, nil
}
