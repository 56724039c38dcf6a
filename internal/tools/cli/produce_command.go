package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func produceCommand() *cobra.Command {
	var t target
	var separator string
	var asJSON bool
	cmd := &cobra.Command{
		Use: "produce TOPIC", Short: "Write each line of stdin as a record", Args: cobra.ExactArgs(1), ValidArgsFunction: t.complete(topicNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			format := map[string]string{}
			if separator != "" {
				format = map[string]string{"parse.key": "true", "key.separator": separator}
			}
			reader, err := tools.NewLineReader(args[0], format)
			if err != nil {
				return err
			}
			options, err := tools.ProducerDefaults()
			if err != nil {
				return err
			}
			if reader.AsJSON = asJSON; asJSON {
				options = append(options, kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(namedPartition)))
			}
			batchBytes := int32(defaultBatchBytes) // kgo asks for it again after the first record
			options = append(options, kgo.ProducerBatchMaxBytesFn(func(string) int32 { return batchBytes }))
			return t.with(cmd, options, func(ctx context.Context, s *session) error {
				ctx, stop := tools.UntilStopped(ctx)
				defer stop()
				if _, err := admin.FindTopic(ctx, s.Client, args[0]); errors.Is(err, kerr.UnknownTopicOrPartition) {
					fmt.Fprintf(s.err, "WARN: there is no topic %s yet: the first record creates it, if the brokers allow that\n", args[0])
				}
				batchBytes = batchBytesOf(ctx, s.Client, args[0])
				count, err := tools.ProduceLines(ctx, tools.Terminal{In: cmd.InOrStdin(), Out: s.out, Err: s.err}, reader, s.Requests, false)
				if err != nil || !s.json {
					return err
				}
				return PrintJSON(s.out, map[string]any{"topic": args[0], "records": count})
			})
		},
	}
	t.register(cmd)
	cmd.Flags().StringVarP(&separator, "key", "k", "", "the text between key and value, for example : ; default: records have no key")
	cmd.Flags().BoolVar(&asJSON, "json", false, `each line is a record as "consume -o json" prints it, with its partition, time, key and headers`)
	cmd.MarkFlagsMutuallyExclusive("key", "json")
	return cmd
}

// namedPartition keeps the partition that a record names, and otherwise chooses one by the key.
func namedPartition(topic string) func(*kgo.Record, int) int {
	byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	return func(record *kgo.Record, partitions int) int {
		if record.Partition >= 0 {
			return int(record.Partition)
		}
		return byKey.Partition(record, partitions)
	}
}

const defaultBatchBytes = 1_000_012 // kgo's

// batchBytesOf returns the size of the largest batch that a topic accepts, within the limits of kgo.
func batchBytesOf(ctx context.Context, client *admin.Client, topic string) int32 {
	settings, _ := admin.DescribeSettings(ctx, client, admin.Resource{Kind: "topic", Name: topic}, true) // not every writer may see them
	for _, setting := range settings {
		if size, err := strconv.ParseInt(setting.MaybeValue(), 10, 32); err == nil && setting.Key == "max.message.bytes" {
			return int32(min(max(size, 512), 64<<20))
		}
	}
	return defaultBatchBytes
}
