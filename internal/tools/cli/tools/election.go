package tools

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

func electionTool() *Tool {
	return &Tool{
		Name: "kafka-leader-election", About: "Elect leaders: the preferred replicas, or any live ones.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"admin.config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"election-type", textValue, "preferred, or unclean: also replicas that lack records.", ""},
			{"topic", textValue, "The topic.", ""},
			{"partition", intValue, "The partition of the topic.", ""},
			{"all-topic-partitions", noValue, "Take all partitions.", ""},
			{"path-to-json-file", fileValue, `A file with {"partitions":[{"topic":"TOPIC","partition":0}]}.`, ""},
		},
		run: runElection,
	}
}

func checkElection(args *arguments) error {
	var missing []string
	for _, name := range []string{"bootstrap-server", "election-type"} {
		if !args.has(name) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return usageError("Missing required option(s): " + strings.Join(missing, ", "))
	}
	if kind := strings.ToLower(args.text("election-type")); kind != "preferred" && kind != "unclean" {
		return usageError("--election-type " + kind + ": use preferred or unclean")
	}
	if args.one("topic", "all-topic-partitions", "path-to-json-file") == "" {
		return usageError("One and only one of the following options is required: topic, all-topic-partitions, path-to-json-file")
	}
	if args.has("topic") && !args.has("partition") {
		return usageError("Missing required option(s): partition")
	}
	if args.has("partition") && !args.has("topic") {
		return usageError("Option partition is only allowed if topic is used")
	}
	return nil
}

func runElection(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := checkElection(args); err != nil {
		return err
	}
	var partitions []cluster.TopicPartition
	if args.has("topic") {
		partitions = []cluster.TopicPartition{{Topic: args.text("topic"), Partition: int32(args.number("partition", 0))}}
	}
	if args.has("path-to-json-file") {
		var err error
		if partitions, err = readPartitions(args.text("path-to-json-file")); err != nil {
			return err
		}
	}
	client, err := connectTool(ctx, terminal, args, "admin.config")
	if err != nil {
		return err
	}
	defer client.Close()
	kind := strings.ToUpper(args.text("election-type"))
	results, err := admin.ElectLeaders(ctx, client, partitions, kind == "UNCLEAN")
	if err != nil {
		return err
	}
	hashOrder(results, 16, func(e admin.Elected) int32 { return hashPartition(e.Partition.Topic, e.Partition.Partition) })
	var changed, right, failures []string
	for _, result := range results {
		switch {
		case result.Err == nil:
			changed = append(changed, result.Partition.String())
		case errors.Is(result.Err, kerr.ElectionNotNeeded):
			right = append(right, result.Partition.String())
		default:
			failures = append(failures, fmt.Sprintf("Error completing leader election (%s) for partition: %s: %s", kind, result.Partition, javaError(result.Err)))
		}
	}
	if len(changed) > 0 {
		fmt.Fprintf(terminal.Out, "Successfully completed leader election (%s) for partitions %s\n", kind, strings.Join(changed, ", "))
	}
	if len(right) > 0 {
		fmt.Fprintf(terminal.Out, "Valid replica already elected for partitions %s\n", strings.Join(right, ", "))
	}
	if len(failures) > 0 {
		fmt.Fprintln(terminal.Out, strings.Join(failures, "\n"))
		return fmt.Errorf("%d replica(s) could not be elected", len(failures))
	}
	return nil
}

func readPartitions(path string) ([]cluster.TopicPartition, error) {
	file, err := readJSON(path)
	if err != nil {
		return nil, err
	}
	if !file.has("partitions") {
		return nil, errors.New(`Replica election data is missing "partitions" field`)
	}
	_, partitions, err := file.partitions()
	if repeated := duplicates(partitions); err == nil && len(repeated) > 0 {
		return nil, fmt.Errorf("Replica election data contains duplicate partitions: [%s]", admin.Join(repeated, ", "))
	}
	return partitions, err
}
