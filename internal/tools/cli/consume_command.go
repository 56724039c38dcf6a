package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/schemaregistry"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// reading has the options of consume.
type reading struct {
	from, group, format string
	registry            string
	partitions          []int32
	last, limit         int64
	wait                time.Duration
	toEnd               bool
	verbose, headers    bool
}

func consumeCommand() *cobra.Command {
	var t target
	r := &reading{}
	cmd := &cobra.Command{
		Use: "consume TOPIC", Short: "Print the records of a topic", Args: cobra.ExactArgs(1), ValidArgsFunction: t.complete(topicNames),
		Long: `Prints the values of a topic's records, and waits for more. --last and --to-end end by themselves, and fail if they
have not read everything.

--format prints other parts of each record:
    %t topic, %p partition, %o offset, %d time in milliseconds, %k key, %v value, %h{%k=%v } headers, \t a tab
Numbers and texts take a form: %v{hex}, %v{base64}, %d{strftime[%F %T]}.`,
		Example: `  understudy consume orders --last 10 -v
  understudy consume orders --from 15m --to-end --partition 0 --format '%o %k: %v'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("last") && r.last < 1 {
				return fmt.Errorf("--last %d: give a number of records, at least 1", r.last)
			}
			if r.limit < -1 {
				return fmt.Errorf("--number %d: give a number of records", r.limit)
			}
			return t.with(cmd, nil, func(ctx context.Context, s *session) error {
				err := r.run(ctx, s, args[0])
				switch {
				case ctx.Err() == nil || !errors.Is(err, ctx.Err()):
					return err
				case r.last > 0 || r.toEnd:
					return errors.New("interrupted before the end")
				}
				return nil // Ctrl-C is the usual end
			})
		},
	}
	t.register(cmd)
	flags := cmd.Flags()
	flags.StringVar(&r.from, "from", "earliest", "earliest, latest, an offset, a time (2026-12-17T13:00:00Z), or a duration before now (90m); a group continues where it was")
	flags.Int64Var(&r.last, "last", 0, "print the last records, this many, and end")
	flags.BoolVar(&r.toEnd, "to-end", false, "end after the records that there are now")
	flags.Int32SliceVarP(&r.partitions, "partition", "p", nil, "only these partitions")
	flags.StringVarP(&r.group, "group", "g", "", "read as a member of this group, and commit its offsets")
	flags.Int64VarP(&r.limit, "number", "n", -1, "end after this many records; default: never")
	flags.DurationVar(&r.wait, "wait", -1, "end if no record comes for this long, for example 2s; default: never")
	flags.BoolVarP(&r.verbose, "verbose", "v", false, "also print time, partition, offset and key")
	flags.BoolVar(&r.headers, "headers", false, "also print headers")
	flags.StringVarP(&r.format, "format", "f", "", "print each record in this form")
	flags.StringVar(&r.registry, "schema-registry", "", "the URL of a schema registry; prints Avro, Protobuf and JSON Schema as JSON")
	for _, other := range []string{"partition", "last", "to-end"} {
		cmd.MarkFlagsMutuallyExclusive("group", other)
	}
	for _, other := range []string{"from", "number", "to-end"} {
		cmd.MarkFlagsMutuallyExclusive("last", other)
	}
	for _, other := range []string{"verbose", "headers", "output"} {
		cmd.MarkFlagsMutuallyExclusive("format", other)
	}
	return cmd
}

// run reads a topic.
func (r *reading) run(ctx context.Context, s *session, topic string) error {
	printer, err := r.printer(s)
	if err != nil {
		return err
	}
	from, err := parsePosition("from", r.from)
	if err != nil {
		return err
	}
	found, err := admin.FindTopic(ctx, s.Client, topic)
	if err != nil {
		return aboutTopic(topic, err)
	}
	partitions, err := r.choose(topic, found.Partitions)
	if err != nil {
		return err
	}
	if r.last > 0 || r.toEnd {
		return r.printExisting(ctx, s.Client, printer, found.TopicID, partitions, from)
	}
	start := map[string]kgo.Offset{
		"earliest": kgo.NewOffset().AtStart(), "latest": kgo.NewOffset().AtEnd(), "offset": kgo.NewOffset().At(from.Number), "time": kgo.NewOffset().AfterMilli(max(from.Number, 0)),
	}[from.Name]
	options := []kgo.Opt{kgo.ConsumeResetOffset(start)}
	switch {
	case r.group != "":
		ctx = kgo.PreCommitFnContext(ctx, func(*kmsg.OffsetCommitRequest) error { return checkSameTopic(s.Client, topic, found.TopicID) })
		// A group whose next record is deleted continues with the first one that is left, whatever --from says.
		options = []kgo.Opt{kgo.ConsumeStartOffset(start), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.WithContext(context.WithoutCancel(ctx))}
		options = append(options, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(r.group), kgo.AutoCommitMarks(), tools.GroupBalancers())
	case len(r.partitions) > 0:
		offsets := map[int32]kgo.Offset{}
		for _, p := range partitions {
			offsets[p.Partition] = start
		}
		options = append(options, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets}))
	default:
		options = append(options, kgo.ConsumeTopics(topic))
	}
	var unread *backlog
	if r.wait >= 0 {
		if unread, err = readBacklog(ctx, s.Client, found.TopicID, partitions, from); err != nil {
			return err
		}
		options = append(options, kgo.WithHooks(unread))
	}
	consumer, err := s.to.Connect(io.Discard, options...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	count, err := tools.PrintRecords(ctx, tools.Terminal{Out: s.out, Err: s.err}, consumer.Requests, printer, r.limit, r.wait)
	if err != nil || count == r.limit {
		return err
	}
	// No record has come for --wait, which can also mean that a broker is down or slow.
	if r.group != "" { // other members can have the records
		_, err = admin.FindGroup(ctx, s.Client, r.group)
		return errors.Join(unread.failed, err)
	}
	return unread.check(ctx, s.Client)
}

// checkSameTopic returns an error if another topic has got the name. Commits go by name, so the group would skip its records.
func checkSameTopic(client *admin.Client, name string, id [16]byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), admin.RequestTimeout)
	defer cancel()
	found, err := admin.FindTopic(ctx, client, name)
	if err != nil {
		return aboutTopic(name, err)
	}
	if found.TopicID != id {
		return fmt.Errorf("topic %s was deleted, and created again", name)
	}
	return nil
}

func (r *reading) printer(s *session) (*tools.RecordPrinter, error) {
	details := strconv.FormatBool(r.verbose)
	printer, err := tools.NewRecordPrinter(tools.Terminal{Out: s.out, Err: s.err}, map[string]string{
		"print.timestamp": details, "print.partition": details, "print.offset": details, "print.key": details, "print.headers": strconv.FormatBool(r.headers),
	})
	if err != nil {
		return nil, err
	}
	printer.AsJSON = s.json
	if r.registry != "" { // a URL in the client properties alone must not change what scripts get
		if printer.Registry, err = schemaregistry.New(r.registry, s.to.Properties); err != nil {
			return nil, err
		}
	}
	if r.format != "" {
		if printer.Layout, err = kgo.NewRecordFormatter(strings.TrimSuffix(r.format, `\n`) + `\n`); err != nil {
			return nil, fmt.Errorf("--format %q: %w", r.format, err)
		}
	}
	return printer, nil
}

// choose returns the partitions to read. It is an error if one of them does not exist.
func (r *reading) choose(topic string, all []kmsg.MetadataResponseTopicPartition) ([]cluster.TopicPartition, error) {
	var partitions []cluster.TopicPartition
	for _, p := range all {
		if len(r.partitions) == 0 || slices.Contains(r.partitions, p.Partition) {
			partitions = append(partitions, cluster.TopicPartition{Topic: topic, Partition: p.Partition})
		}
	}
	for _, number := range r.partitions {
		if !slices.Contains(partitions, cluster.TopicPartition{Topic: topic, Partition: number}) {
			return nil, fmt.Errorf("topic %s has no partition %d", topic, number)
		}
	}
	return partitions, nil
}
