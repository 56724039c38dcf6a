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
	committed           bool
	levelChosen         bool // the flag or the client properties say whether to read only committed records
}

func consumeCommand() *cobra.Command {
	var t target
	r := &reading{}
	cmd := &cobra.Command{
		Use: "consume TOPIC", Short: "Print the records of a topic", Args: cobra.ExactArgs(1), ValidArgsFunction: t.complete(topicNames),
		Long: `Prints the values of a topic's records, and waits for more. --last and --to-end end by themselves, and fail if they
have not read everything.

Like Kafka's consumer, it prints the records of aborted and open transactions, too. --committed leaves them out.

--format prints other parts of each record:
    %t topic, %p partition, %o offset, %d time in milliseconds, %k key, %v value, %h{%k=%v } headers, \t a tab
Numbers and texts take a form: %v{hex}, %v{base64}, %d{strftime[%F %T]}.`,
		Example: `  understudy consume orders --last 10 -v
  understudy consume orders --from 15m --to-end --partition 0 --format '%o %k: %v'
  understudy consume orders --committed --to-end -o json | understudy produce copy --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkConsumeFlags(cmd); err != nil {
				return err
			}
			if cmd.Flags().Changed("last") && r.last <= 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "WARN: --last %d sets no limit, so all records are printed. For only new ones, use --from latest.\n", r.last)
			}
			r.levelChosen, t.take = cmd.Flags().Changed("committed"), r.takeIsolationLevel
			return t.with(cmd, nil, func(ctx context.Context, s *session) error {
				ctx, stop := tools.UntilStopped(ctx)
				defer stop()
				err := r.run(ctx, s, args[0])
				switch {
				case ctx.Err() == nil || !errors.Is(err, ctx.Err()):
					return err
				case r.last > 0 || r.toEnd || r.limit >= 0 || r.wait >= 0:
					return errors.New("interrupted before the end")
				}
				return nil // Ctrl-C is the usual end
			})
		},
	}
	t.register(cmd)
	flags := cmd.Flags()
	flags.StringVar(&r.from, "from", "earliest", "earliest, latest, an offset, a time (2026-12-17T13:00:00Z), or a duration before now (90m); a group continues where it was")
	flags.Int64Var(&r.last, "last", 0, "print the last records, this many, and end; 0: all, and wait for more")
	flags.BoolVar(&r.toEnd, "to-end", false, "end after the records that there are now")
	flags.BoolVar(&r.committed, "committed", false, "leave out aborted transactions, and wait or end at an open one; default: isolation.level of the client properties")
	flags.Int32SliceVarP(&r.partitions, "partition", "p", nil, "only these partitions")
	flags.StringVarP(&r.group, "group", "g", "", "read as a member of this group, and commit its offsets")
	t.completeFlag(cmd, "group", groupNames)
	flags.Int64VarP(&r.limit, "number", "n", -1, "end after this many records; default: never")
	flags.DurationVar(&r.wait, "wait", -1, "end if no record comes for this long, for example 2s; default: never")
	flags.BoolVarP(&r.verbose, "verbose", "v", false, "also print time, partition, offset and key")
	flags.BoolVar(&r.headers, "headers", false, "also print headers")
	flags.StringVarP(&r.format, "format", "f", "", "print each record in this form")
	flags.StringVar(&r.registry, "schema-registry", "", "the URL of a schema registry; prints Avro, Protobuf and JSON Schema as JSON; "+
		"default: the one that the brokers report; none: print the records as they are stored")
	return cmd
}

// consumeConflicts are the flags that do not go together, and why.
var consumeConflicts = []struct {
	flag   string
	others []string
	reason string
}{
	{"group", []string{"to-end", "last"}, "a member of a group keeps waiting for records; to end it, use --wait or --number"},
	{"group", []string{"partition"}, "the group assigns the partitions"},
	{"last", []string{"from", "number", "to-end"}, "--last already says where to begin and where to end"},
	{"format", []string{"verbose", "headers", "output"}, "--format already says what to print"},
}

func checkConsumeFlags(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	for _, conflict := range consumeConflicts {
		for _, other := range conflict.others {
			if given(conflict.flag) && given(other) {
				return fmt.Errorf("--%s cannot be used with --%s: %s", other, conflict.flag, conflict.reason)
			}
		}
	}
	return nil
}

// takeIsolationLevel applies isolation.level, unless the flag is given.
func (r *reading) takeIsolationLevel(properties map[string]string) ([]kgo.Opt, error) {
	level := properties["isolation.level"]
	delete(properties, "isolation.level")
	switch level = strings.ToLower(level); {
	case level == "", r.levelChosen:
	case level == "read_committed", level == "read_uncommitted":
		r.committed, r.levelChosen = level == "read_committed", true
	default:
		return nil, fmt.Errorf("isolation.level=%s: use read_committed or read_uncommitted", level)
	}
	return []kgo.Opt{r.isolation()}, nil
}

func (r *reading) isolation() kgo.Opt {
	if r.committed {
		return kgo.FetchIsolationLevel(kgo.ReadCommitted())
	}
	return kgo.FetchIsolationLevel(kgo.ReadUncommitted())
}

// joinWait outlasts the session of a member that has died, which is 45 s by default.
const joinWait = time.Minute

// run reads a topic.
func (r *reading) run(ctx context.Context, s *session, topic string) (err error) {
	printer, err := r.printer(s)
	if err == nil && r.group != "" {
		err = s.checkActive(ctx)
	}
	if err != nil {
		return err
	}
	defer func() {
		if printer.Transactional && s.json && !r.levelChosen { // "produce --json" would commit them
			s.note("WARN: %s has transactions, and records of aborted or open ones are printed like all others. "+
				"To copy the topic, add --committed.", topic)
		}
		if err == nil && printer.Undecoded > 0 {
			err = fmt.Errorf("keys or values that were printed without being decoded: %d", printer.Undecoded)
		}
	}()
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
	if from.Name == "offset" && r.group == "" {
		warnOfMissingOffset(ctx, s, partitions, from.Number)
	}
	if r.last > 0 || r.toEnd {
		return r.printExisting(ctx, s, printer, found.TopicID, partitions, from)
	}
	start := map[string]kgo.Offset{
		"earliest": kgo.NewOffset().AtStart(), "latest": kgo.NewOffset().AtEnd(), "offset": kgo.NewOffset().At(from.Number), "time": kgo.NewOffset().AfterMilli(max(from.Number, 0)),
	}[from.Name]
	options, at := []kgo.Opt{kgo.ConsumeResetOffset(start)}, &tools.Positions{}
	switch {
	case r.group != "":
		ctx = kgo.PreCommitFnContext(ctx, func(*kmsg.OffsetCommitRequest) error { return checkSameTopic(s.Client, topic, found.TopicID) })
		// A group whose next record is deleted continues with the first one that is left, whatever --from says.
		options = []kgo.Opt{kgo.ConsumeStartOffset(start), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.WithContext(context.WithoutCancel(ctx))}
		options = append(options, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(r.group), tools.GroupBalancers())
		options, at.JoinWait = append(options, at.InGroup(start, from)...), joinWait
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
		for number, left := range unread.scan.Ranges {
			if r.group == "" {
				at.Set(cluster.TopicPartition{Topic: topic, Partition: number}, left.First)
			}
		}
	}
	consumer, err := s.to.ConnectUntil(ctx, io.Discard, append(options, kgo.KeepControlRecords(), r.isolation())...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	_, err = tools.PrintRecords(ctx, tools.Terminal{Out: s.out, Err: s.err}, consumer.Requests, at, printer, r.limit, r.wait)
	if errors.Is(err, tools.ErrIdle) {
		err = r.checkIdle(ctx, s.Client, unread, at, len(found.Partitions))
	}
	if err == nil && at.Skipped && r.group == "" {
		return errors.New("records were deleted before they were read")
	}
	return err
}

func warnOfMissingOffset(ctx context.Context, s *session, partitions []cluster.TopicPartition, offset int64) {
	logs := admin.ReadExtents(ctx, s.Client, partitions)
	var shorter []cluster.TopicPartition
	for _, p := range partitions {
		if log := logs[p]; log.First > offset {
			s.note("WARN: partition %s begins at offset %d: the earlier records are deleted", p, log.First)
		} else if log.Err == nil && log.End < offset {
			shorter = append(shorter, p)
		}
	}
	if len(shorter) > 0 {
		s.note("WARN: partitions that end before offset %d: %d, such as %s at %d. For a time, write 2026-12-17T13:00:00Z or 90m.",
			offset, len(shorter), shorter[0], logs[shorter[0]].End)
	}
}

// checkIdle returns an error if no record has come for another reason than that there is none: a broker can be down
// or slow, and the consumer does not notice immediately that the topic has changed. It had so many partitions.
func (r *reading) checkIdle(ctx context.Context, client *admin.Client, unread *backlog, at *tools.Positions, partitions int) error {
	topic := unread.scan.Topic
	if err := checkSameTopic(client, topic, unread.scan.TopicID); err != nil {
		return errors.Join(unread.failed, err)
	}
	if r.group != "" {
		if _, err := admin.FindGroup(ctx, client, r.group); err != nil {
			return errors.Join(unread.failed, err)
		}
		unread.narrow(ctx, client, at.All())
	} else if now, err := admin.FindTopic(ctx, client, topic); err == nil && len(r.partitions) == 0 {
		var added []cluster.TopicPartition
		for number := partitions; number < len(now.Partitions); number++ {
			added = append(added, cluster.TopicPartition{Topic: topic, Partition: int32(number)})
		}
		read := at.All()
		for p, log := range admin.ReadExtents(ctx, client, added) {
			if log.End > max(log.First, read[p]) {
				return fmt.Errorf("partition %s was added in the meantime, and has unread records", p)
			}
		}
	}
	return unread.check(ctx, client)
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
	switch r.registry {
	case noRegistry:
	case "": // a URL in the client properties alone must not change what scripts get
		printer.FindRegistry = func(ctx context.Context) *schemaregistry.Client {
			found, err := reportedRegistry(ctx, s.Client)
			if err != nil && ctx.Err() == nil {
				s.note("WARN: cannot find out whether the cluster has a schema registry, so records are printed as they are stored: %v", err)
			}
			return found
		}
	default:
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

// noRegistry is the value of --schema-registry that turns off the registry that the brokers report.
const noRegistry = "none"

// reportedRegistry does not let a broker that hangs hold up a command for long.
func reportedRegistry(ctx context.Context, client *admin.Client) (*schemaregistry.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return admin.FindSchemaRegistry(ctx, client)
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
