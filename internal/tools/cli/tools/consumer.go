package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kgo"
)

func consumerTool() *Tool {
	return &Tool{
		Name: "kafka-console-consumer", About: "Print the records of a topic.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"consumer.config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"consumer-property", manyValues, "KEY=VALUE, a client property; can be repeated.", ""},
			{"topic", textValue, "The topic.", ""},
			{"include", textValue, "A regular expression for the names of several topics.", ""},
			{"whitelist", textValue, "The old name of --include.", ""},
			{"group", textValue, "Read as a member of this group, and commit its offsets.", ""},
			{"partition", intValue, "Read only this partition.", ""},
			{"offset", textValue, "Begin there: earliest, latest or an offset; only with --partition.", ""},
			{"from-beginning", noValue, "Begin at the first record, unless the group has committed an offset.", ""},
			{"max-messages", intValue, "End after this many records.", ""},
			{"timeout-ms", numberValue, "End if no record comes for this long.", ""},
			{"isolation-level", textValue, "read_committed leaves out records of aborted transactions.", ""},
			{"property", manyValues, "KEY=VALUE: print.timestamp, print.partition, print.offset, print.headers, print.key, print.value, key.separator, line.separator, headers.separator, null.literal, key.deserializer, value.deserializer.", ""},
			{"formatter-config", fileValue, "A file with these properties.", ""},
			{"key-deserializer", textValue, "Kafka's class for numbers: LongDeserializer, IntegerDeserializer.", ""},
			{"value-deserializer", textValue, "The same for values.", ""},
			{"skip-message-on-error", noValue, noEffect, ""},
			{"formatter", textValue, "", "leave it out; it names a Java class"},
			{"enable-systest-events", noValue, "", "leave it out; it is for Kafka's own tests"},
		},
		run: runConsumer,
	}
}

func checkConsumer(args *arguments) error {
	args.given = slices.DeleteFunc(args.given, func(g given) bool { return g == given{name: "group"} }) // an empty one is none
	if args.has("topic") == (args.has("include") || args.has("whitelist")) {
		return usageError("Exactly one of --include/--topic is required.")
	}
	for _, name := range []string{"topic", "include", "whitelist", "group", "offset", "isolation-level"} {
		if args.has(name) && strings.TrimSpace(args.text(name)) == "" {
			return usageError("--" + name + " is empty")
		}
	}
	switch {
	case args.number("partition", 0) < 0:
		return usageError("--partition is negative")
	case args.number("max-messages", 0) < -1:
		return usageError("--max-messages is negative; only -1 means no limit")
	case args.has("partition") && !args.has("topic"):
		return usageError("The topic is required when partition is specified.")
	case args.has("partition") && args.has("group"):
		return usageError("Options group and partition cannot be specified together.")
	case args.has("from-beginning") && args.has("offset"):
		return usageError("Options from-beginning and offset cannot be specified together.")
	case args.has("offset") && !args.has("partition"):
		return usageError("The partition is required when offset is specified.")
	}
	return args.require("bootstrap-server")
}

func runConsumer(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := checkConsumer(args); err != nil {
		return err
	}
	format, err := args.properties("formatter-config", "property")
	if err != nil {
		return err
	}
	for _, name := range []string{"key.deserializer", "value.deserializer"} {
		format[name] = cmp.Or(format[name], args.text(strings.ReplaceAll(name, ".", "-")))
	}
	printer, err := NewRecordPrinter(terminal, format)
	if err != nil {
		return err
	}
	properties, err := args.properties("consumer.config", "consumer-property")
	if err != nil {
		return err
	}
	at := &Positions{}
	options, err := consumerOptions(args, properties, at)
	if err != nil {
		return err
	}
	client, err := admin.Connection{Servers: args.text("bootstrap-server"), Properties: properties}.ConnectUntil(ctx, terminal.Err, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	warnOfRole(ctx, terminal, client)
	count, err := PrintRecords(ctx, terminal, client.Requests, at, printer, args.number("max-messages", -1), time.Duration(args.number("timeout-ms", -1))*time.Millisecond)
	if errors.Is(err, ErrIdle) {
		fmt.Fprintln(terminal.Err, "Error processing message, terminating consumer process:", err)
		err = nil
	}
	fmt.Fprintf(terminal.Err, "Processed a total of %d messages\n", count)
	return err
}

func consumerOptions(args *arguments, properties map[string]string, positions *Positions) ([]kgo.Opt, error) {
	properties["client.id"] = cmp.Or(properties["client.id"], "console-consumer")
	start, from := kgo.NewOffset().AtEnd(), "latest"
	at := strings.ToLower(args.text("offset"))
	reset, err := takeChoice(properties, "auto.offset.reset", "earliest", "latest", "none")
	switch {
	case err != nil:
		return nil, err
	case args.has("from-beginning") && reset != "" && reset != "earliest":
		return nil, usageError("Can't simultaneously specify --from-beginning and 'auto.offset.reset=" + reset + "', please remove one option")
	case args.has("from-beginning"), at == "earliest", reset == "earliest" && !args.has("partition"):
		start, from = kgo.NewOffset().AtStart(), "earliest"
	case reset == "none" && !args.has("partition"):
		start, from = kgo.NewOffset().AtCommitted(), ""
	}
	if at != "" && at != "earliest" && at != "latest" {
		offset, err := strconv.ParseInt(at, 10, 64)
		if err != nil || offset < 0 {
			return nil, usageError(fmt.Sprintf("The provided offset value '%s' is incorrect. Valid values are 'earliest', 'latest', or a non-negative long.", at))
		}
		start = kgo.NewOffset().At(offset)
	}
	if args.has("isolation-level") {
		properties["isolation.level"] = args.text("isolation-level")
	}
	options, commits, err := takeConsumerProperties(properties)
	if err != nil {
		return nil, err
	}
	options = append(options, kgo.ConsumeResetOffset(start), kgo.KeepControlRecords())
	pattern := cmp.Or(args.text("include"), args.text("whitelist"))
	switch {
	case args.has("partition"):
		options = append(options, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{args.text("topic"): {int32(args.number("partition", 0)): start}}))
	case pattern != "":
		options = append(options, kgo.ConsumeRegex(), kgo.ConsumeTopics("^(?:"+pattern+")$"))
	default:
		options = append(options, kgo.ConsumeTopics(args.text("topic")))
	}
	group := take(properties, "group.id")
	if args.has("group") && group != "" && group != args.text("group") {
		return nil, usageError(fmt.Sprintf("The group ids provided in different places do not match: '%s', '%s'", args.text("group"), group))
	}
	if group = cmp.Or(args.text("group"), group); group != "" && !args.has("partition") {
		options = append(options, kgo.ConsumerGroup(group), GroupBalancers())
		if commits {
			options = append(options, positions.InGroup(start, admin.Position{Name: from})...)
		} else {
			options = append(options, kgo.DisableAutoCommit())
		}
	}
	return options, nil
}

// takeConsumerProperties takes the properties of a Java consumer that decide what it reads, and what it changes.
func takeConsumerProperties(properties map[string]string) (options []kgo.Opt, commits bool, err error) {
	commits, err1 := takeSwitch(properties, "enable.auto.commit")
	creates, err2 := takeSwitch(properties, "allow.auto.create.topics")
	level, err3 := takeChoice(properties, "isolation.level", "read_committed", "read_uncommitted")
	if creates {
		options = append(options, kgo.AllowAutoTopicCreation())
	}
	if level == "read_committed" {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return options, commits, cmp.Or(err1, err2, err3)
}
