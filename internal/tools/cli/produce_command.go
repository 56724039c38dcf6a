package cli

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
)

func produceCommand() *cobra.Command {
	var t target
	var separator string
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
			return t.with(cmd, options, func(ctx context.Context, s *session) error {
				if _, err := admin.FindTopic(ctx, s.Client, args[0]); errors.Is(err, kerr.UnknownTopicOrPartition) {
					fmt.Fprintf(s.err, "WARN: there is no topic %s yet: the first record creates it, if the brokers allow that\n", args[0])
				}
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
	return cmd
}
