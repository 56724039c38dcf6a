package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// writing has the options of produce.
type writing struct {
	separator, key string
	headers        []string
	partition      int32
	asJSON         bool
}

func produceCommand() *cobra.Command {
	var t target
	w := &writing{}
	cmd := &cobra.Command{
		Use: "produce TOPIC", Short: "Write each line of stdin as a record", Args: cobra.ExactArgs(1), ValidArgsFunction: t.complete(topicNames),
		Example: `  echo '{"total":7}' | understudy produce orders --record-key 42 --header source=shop --partition 0
  printf '42:paid\n43:open\n' | understudy produce orders --key :`,
		RunE: func(cmd *cobra.Command, args []string) error {
			reader, err := w.reader(cmd, args[0])
			if err != nil {
				return err
			}
			options, err := tools.ProducerDefaults()
			if err != nil {
				return err
			}
			named := reader.Common.Partition
			if w.asJSON || named != nil {
				options = append(options, tools.NamedPartitions())
			}
			batchBytes := int32(defaultBatchBytes) // kgo asks for it again after the first record
			options = append(options, kgo.ProducerBatchMaxBytesFn(func(string) int32 { return batchBytes }))
			return t.with(cmd, options, func(ctx context.Context, s *session) error {
				ctx, stop := tools.UntilStopped(ctx)
				defer stop()
				if err := s.checkActive(ctx); err != nil {
					return err
				}
				if topic, err := admin.FindTopic(ctx, s.Client, args[0]); errors.Is(err, kerr.UnknownTopicOrPartition) {
					fmt.Fprintf(s.err, "WARN: there is no topic %s yet: the first record creates it, if the brokers allow that\n", args[0])
				} else if err == nil && named != nil && int(*named) >= len(topic.Partitions) {
					return fmt.Errorf("topic %s has no partition %d", args[0], *named)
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
	flags := cmd.Flags()
	flags.StringVar(&w.key, "record-key", "", "the key of all records; default: none")
	flags.StringVarP(&w.separator, "key", "k", "", "each line begins with its key, up to this `separator`, for example :")
	flags.StringArrayVarP(&w.headers, "header", "H", nil, "NAME=VALUE, a header of all records; can be repeated")
	flags.Int32VarP(&w.partition, "partition", "p", 0, "the partition of all records; default: chosen by the key")
	flags.BoolVar(&w.asJSON, "json", false, `each line is a record as "consume -o json" prints it, with its partition, time, key and headers`)
	cmd.MarkFlagsMutuallyExclusive("key", "json")
	cmd.MarkFlagsMutuallyExclusive("key", "record-key")
	return cmd
}

func (w *writing) reader(cmd *cobra.Command, topic string) (*tools.LineReader, error) {
	format := map[string]string{}
	if w.separator != "" {
		format = map[string]string{"parse.key": "true", "key.separator": w.separator}
	}
	if strings.ContainsFunc(w.separator, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }) { // in kcat, -k is the key
		fmt.Fprintf(cmd.ErrOrStderr(), "WARN: --key names a separator, so each line is cut at %q. To give the key itself, use --record-key.\n", w.separator)
	}
	reader, err := tools.NewLineReader(topic, format)
	if err != nil {
		return nil, err
	}
	reader.AsJSON, reader.AsText = w.asJSON, true
	if cmd.Flags().Changed("record-key") {
		reader.Common.Key = []byte(w.key)
	}
	if cmd.Flags().Changed("partition") {
		if w.partition < 0 {
			return nil, fmt.Errorf("--partition %d: partitions count from 0", w.partition)
		}
		reader.Common.Partition = &w.partition
	}
	for _, header := range w.headers {
		if err := reader.Common.AddHeader(header); err != nil {
			return nil, err
		}
	}
	return reader, nil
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
