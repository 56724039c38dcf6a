package tools

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"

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
	client, err := connectTool(terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	fmt.Fprintln(terminal.Out, "Executing records delete operation")
	responses, err := client.DeleteRecords(ctx, offsets)
	if err != nil && !errors.As(err, new(*kadm.ShardErrors)) {
		return err
	}
	fmt.Fprintln(terminal.Out, "Records delete operation completed:")
	hashOrder(partitions, 16, func(p cluster.TopicPartition) int32 { return hashPartition(p.Topic, p.Partition) })
	for _, p := range partitions {
		response, answered := responses.Lookup(p.Topic, p.Partition)
		failed := response.Err
		if !answered {
			failed = err
		}
		if failed == nil {
			fmt.Fprintf(terminal.Out, "partition: %s\tlow_watermark: %d\n", p, response.LowWatermark)
			continue
		}
		fmt.Fprintf(terminal.Out, "partition: %s\terror: %s\n", p, javaError(admin.Refused(failed, "")))
	}
	return nil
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
