package tools

import (
	"cmp"
	"context"
	"fmt"
	"github.com/twmb/franz-go/pkg/kmsg"
	"math"
	"regexp"
	"slices"
	"strconv"

	"understudy/internal/tools/admin"

	"understudy/internal/streaming/cluster"
)

func offsetsTool() *Tool {
	return &Tool{
		Name: "kafka-get-offsets", About: "Print offsets of partitions, as TOPIC:PARTITION:OFFSET.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"broker-list", textValue, "The old name of --bootstrap-server.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"topic", textValue, "A regular expression for the names of topics; default: all.", ""},
			{"partitions", textValue, "Only these partitions: 0,1,2.", ""},
			{"topic-partitions", textValue, "Topics with partitions: a:1,b:0-3,c,d:5-,e:-3.", ""},
			{"time", textValue, "latest, earliest, max-timestamp, earliest-local, latest-tiered, or a time in milliseconds.", ""},
			{"exclude-internal-topics", noValue, "Leave internal topics out.", ""},
		},
		run: runOffsets,
		failed: func(terminal Terminal, _ []string, err error) int {
			fmt.Fprintln(terminal.Err, "Error occurred:", err)
			return 1
		},
	}
}

// offsetTimes are the times that a ListOffsets request has for places in the log.
var offsetTimes = map[string]int64{"latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4, "latest-tiered": -5}

// laterTimes has the version of ListOffsets that has added each of those. An older broker takes them for timestamps.
var laterTimes = map[int64]int16{-3: 7, -4: 8, -5: 9}

func runOffsets(ctx context.Context, terminal Terminal, args *arguments) error {
	if !args.has("bootstrap-server") && args.has("broker-list") {
		args.given = append(args.given, given{"bootstrap-server", args.text("broker-list")})
	}
	if err := args.require("bootstrap-server"); err != nil {
		return err
	}
	if args.has("topic-partitions") && (args.has("topic") || args.has("partitions")) {
		return fmt.Errorf("--topic-partitions cannot be used with --topic or --partitions")
	}
	text := "latest"
	if args.has("time") {
		text = args.text("time")
	}
	at, named := offsetTimes[text]
	if !named {
		var err error
		if at, err = strconv.ParseInt(text, 10, 64); err != nil {
			return fmt.Errorf("Malformed time argument %s. Please use -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or earliest-local / -5 or latest-tiered, or a specified long format timestamp", text)
		}
	}
	wanted, err := partitionFilter(args)
	if err != nil {
		return err
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	if version, later := laterTimes[at]; later {
		if err := client.Require(ctx, kmsg.ListOffsets, version, "--time "+text); err != nil {
			return err
		}
	}
	topics, err := client.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	var partitions []cluster.TopicPartition
	for name, topic := range topics {
		for number := range topic.Partitions {
			if p := (cluster.TopicPartition{Topic: name, Partition: number}); wanted(p) && !(topic.IsInternal && args.has("exclude-internal-topics")) {
				partitions = append(partitions, p)
			}
		}
	}
	if len(partitions) == 0 {
		return fmt.Errorf("Could not match any topic-partitions with the specified filters")
	}
	slices.SortFunc(partitions, func(a, b cluster.TopicPartition) int { return cmp.Compare(a.String(), b.String()) })
	listed := admin.OffsetsAt(ctx, client, partitions, at)
	for _, p := range partitions {
		if err := listed[p].Err; err != nil {
			fmt.Fprintf(terminal.Err, "Skip getting offsets for topic-partition %s due to error: %s\n", p, javaError(err))
		} else if listed[p].Offset >= 0 {
			fmt.Fprintf(terminal.Out, "%s:%d:%d\n", p.Topic, p.Partition, listed[p].Offset)
		}
	}
	return nil
}

// partitionRule is one of --topic-partitions: TOPIC, and a number, a range without its end, or nothing.
var partitionRule = regexp.MustCompile(`^([^:,]*)(?::(?:([0-9]*)|([0-9]*)-([0-9]*)))?$`)

func partitionFilter(args *arguments) (func(cluster.TopicPartition) bool, error) {
	if !args.has("topic-partitions") {
		matches, err := args.topics()
		if err != nil || args.text("partitions") == "" {
			return func(p cluster.TopicPartition) bool { return matches(p.Topic) }, err
		}
		numbers, err := parseIDs(args.text("partitions"), ",")
		if err != nil {
			return nil, fmt.Errorf("--partitions expects a comma separated list of numeric partition ids, but received: %s", args.text("partitions"))
		}
		return func(p cluster.TopicPartition) bool { return matches(p.Topic) && slices.Contains(numbers, p.Partition) }, nil
	}
	var rules []func(cluster.TopicPartition) bool
	for _, text := range splitList(args.text("topic-partitions"), ",") {
		parts := partitionRule.FindStringSubmatch(text)
		if parts == nil {
			return nil, fmt.Errorf("Invalid rule specification: %s", text)
		}
		matches, err := topicFilter(cmp.Or(parts[1], ".*"))
		if err != nil {
			return nil, err
		}
		number := func(text string, fallback int64) int64 {
			if text == "" {
				return fallback
			}
			n, tooLarge := strconv.ParseInt(text, 10, 32)
			if tooLarge != nil {
				err = fmt.Errorf("%s is too large for the number of a partition", text)
			}
			return n
		}
		first, end := number(parts[3], 0), number(parts[4], math.MaxInt32)
		if parts[2] != "" {
			first = number(parts[2], math.MaxInt32)
			end = first + 1
		}
		if err != nil {
			return nil, err
		}
		rules = append(rules, func(p cluster.TopicPartition) bool {
			return matches(p.Topic) && int64(p.Partition) >= first && int64(p.Partition) < end
		})
	}
	return func(p cluster.TopicPartition) bool {
		return slices.ContainsFunc(rules, func(rule func(cluster.TopicPartition) bool) bool { return rule(p) })
	}, nil
}
