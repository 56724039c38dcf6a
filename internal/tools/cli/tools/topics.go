package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/process/profile"
	"understudy/internal/tools/admin"
)

const movedToConfigs = "use kafka-configs --alter --entity-type topics --entity-name TOPIC"

func topicsTool() *Tool {
	return &Tool{
		Name: "kafka-topics", About: "Create, delete, describe, or change topics.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"list", noValue, "List the topics.", ""},
			{"create", noValue, "Create a topic.", ""},
			{"delete", noValue, "Delete topics.", ""},
			{"alter", noValue, "Change the number of partitions.", ""},
			{"describe", noValue, "Show topics with their partitions.", ""},
			{"topic", textValue, "The topic; a regular expression, except with --create.", ""},
			{"topic-id", textValue, "", "name the topic with --topic"},
			{"config", manyValues, "KEY=VALUE, a setting of the new topic; can be repeated.", ""},
			{"delete-config", textValue, "", movedToConfigs + " --delete-config NAME"},
			{"partitions", intValue, "The number of partitions.", ""},
			{"replication-factor", intValue, "The number of replicas of each partition.", ""},
			{"replica-assignment", textValue, "The brokers of each partition, for example 1:2,2:3.", ""},
			{"under-replicated-partitions", noValue, "Show only partitions with fewer in-sync replicas than replicas.", ""},
			{"unavailable-partitions", noValue, "Show only partitions whose leader is not available.", ""},
			{"under-min-isr-partitions", noValue, "Show only partitions that refuse writes with acks=all.", ""},
			{"at-min-isr-partitions", noValue, "Show only partitions that refuse them after one more loss.", ""},
			{"topics-with-overrides", noValue, "Show only topics with settings of their own.", ""},
			{"if-exists", noValue, "Succeed if there is no such topic.", ""},
			{"if-not-exists", noValue, "Succeed if the topic exists.", ""},
			{"exclude-internal", noValue, "Leave internal topics out.", ""},
			{"partition-size-limit-per-response", numberValue, "", "leave it out; the answer is not divided"},
		},
		run: runTopics,
		failed: func(terminal Terminal, _ []string, err error) int {
			fmt.Fprintln(terminal.Out, "Error while executing topic command :", err)
			return 1
		},
	}
}

func checkTopics(args *arguments) error {
	action := args.one("create", "list", "alter", "describe", "delete")
	if action == "" {
		return usageError("Command must include exactly one action: --list, --describe, --create, --alter or --delete")
	}
	if !args.has("bootstrap-server") {
		return usageError("--bootstrap-server must be specified")
	}
	switch action {
	case "create", "delete":
		if err := args.require("topic"); err != nil {
			return err
		}
	case "alter":
		if err := args.require("topic", "partitions"); err != nil {
			return err
		}
	case "describe":
		if args.has("if-exists") && !args.has("topic") {
			return usageError("--topic or --topic-id is required to describe a topic")
		}
	}
	reports := []string{"under-replicated-partitions", "under-min-isr-partitions", "at-min-isr-partitions", "unavailable-partitions"}
	for _, rule := range []struct {
		option string
		others []string
	}{
		{"config", []string{"alter", "list", "describe", "delete"}},
		{"partitions", []string{"list", "describe", "delete"}},
		{"replication-factor", []string{"alter", "list", "describe", "delete"}},
		{"replica-assignment", []string{"list", "describe", "delete"}},
		{"topics-with-overrides", append([]string{"create", "alter", "list", "delete"}, reports...)},
		{"if-exists", []string{"create", "list"}},
		{"if-not-exists", []string{"alter", "list", "describe", "delete"}},
		{"exclude-internal", []string{"create", "alter", "delete"}},
	} {
		if err := args.exclude(rule.option, rule.others...); err != nil {
			return err
		}
	}
	for _, report := range reports {
		if err := args.exclude(report, "create", "alter", "list", "delete"); err != nil {
			return err
		}
	}
	if args.has("create") {
		return args.exclude("replica-assignment", "partitions", "replication-factor")
	}
	return nil
}

func runTopics(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := checkTopics(args); err != nil {
		return err
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	if args.has("create") {
		return toolCreatesTopic(ctx, terminal, args, client)
	}
	matches, err := args.topics()
	if err != nil {
		return err
	}
	names, err := admin.ListTopics(ctx, client, !args.has("exclude-internal"))
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !matches(name) })
	if args.has("topic") && args.text("topic") == "" {
		fmt.Fprintln(terminal.Err, "WARN: --topic is empty, and matches no topic")
	}
	if args.has("list") {
		fmt.Fprintln(terminal.Out, strings.Join(names, "\n"))
		return nil
	}
	if len(names) == 0 && args.text("topic") != "" && !args.has("if-exists") {
		// Kafka's text has the name in this form.
		return fmt.Errorf("Topic 'Optional[%s]' does not exist as expected", args.text("topic"))
	}
	switch {
	case len(names) == 0:
		return nil
	case args.has("delete"):
		return admin.DeleteTopics(ctx, client, names)
	case args.has("alter"):
		return toolAddsPartitions(ctx, args, client, names)
	}
	return toolDescribesTopics(ctx, terminal, args, client, names)
}

// connectTool connects to the brokers of --bootstrap-server, with the properties of a file that
// another option names.
func connectTool(ctx context.Context, terminal Terminal, args *arguments, file string) (*admin.Client, error) {
	properties, err := profile.Read(args.text(file))
	if err != nil {
		return nil, err
	}
	return admin.Connection{Servers: args.text("bootstrap-server"), Properties: properties}.ConnectUntil(ctx, terminal.Err)
}

// warnOfRole is for the tools that would wait, or find nothing, in a standby or a fenced cluster.
func warnOfRole(ctx context.Context, terminal Terminal, client *admin.Client) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := admin.CheckActive(ctx, client); err != nil {
		fmt.Fprintln(terminal.Err, "WARN:", err)
	}
}

func toolCreatesTopic(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	spec := admin.TopicSpec{Name: args.text("topic"), Settings: map[string]string{}}
	for _, setting := range args.all("config") {
		name, value, found := strings.Cut(setting, "=")
		if !found || strings.TrimSpace(value) == "" || strings.Contains(value, "=") {
			return errors.New(`requirement failed: Invalid topic config: all configs to be added must be in the format "key=val".`)
		}
		spec.Settings[strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	factor, partitions := args.number("replication-factor", -1), args.number("partitions", -1)
	if args.has("replication-factor") && (factor < 1 || factor > math.MaxInt16) {
		return fmt.Errorf("The replication factor must be between 1 and %d inclusive", math.MaxInt16)
	}
	if args.has("partitions") && (partitions < 1 || partitions > math.MaxInt32) {
		return errors.New("The partitions must be greater than 0")
	}
	spec.Factor, spec.Partitions = int16(factor), int32(partitions)
	var err error
	if spec.Assignment, err = parseAssignment(args.text("replica-assignment")); err != nil {
		return err
	}
	err = admin.CreateTopic(ctx, client, spec)
	if strings.ContainsAny(spec.Name, "._") && !errors.Is(err, kerr.InvalidConfig) { // which Apache's tool finds before
		fmt.Fprintln(terminal.Out, "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is best to use either, but not both.")
	}
	if errors.Is(err, kerr.TopicAlreadyExists) && args.has("if-not-exists") {
		return nil
	}
	if err == nil {
		fmt.Fprintf(terminal.Out, "Created topic %s.\n", spec.Name)
	}
	return err
}

// parseAssignment reads the replicas of each partition: 1:2,2:3.
func parseAssignment(text string) ([][]int32, error) {
	if text == "" {
		return nil, nil
	}
	var assignment [][]int32
	for i, partition := range splitList(text, ",") {
		replicas, err := parseIDs(partition, ":")
		if err != nil {
			return nil, err
		}
		if repeated := duplicates(replicas); len(repeated) > 0 {
			return nil, fmt.Errorf("Partition replica lists may not contain duplicate entries: %s", admin.Join(repeated, ","))
		}
		assignment = append(assignment, replicas)
		if len(replicas) != len(assignment[0]) {
			return nil, fmt.Errorf("Partition %d has different replication factor: [%s]", i, admin.Join(replicas, ", "))
		}
	}
	return assignment, nil
}

// parseIDs reads the ids of brokers.
func parseIDs(text, separator string) ([]int32, error) {
	var ids []int32
	for _, field := range splitList(text, separator) {
		id, err := strconv.ParseInt(strings.TrimSpace(field), 10, 32)
		if err != nil {
			return nil, fmt.Errorf("For input string: %q", strings.TrimSpace(field)) // Java's text
		}
		ids = append(ids, int32(id))
	}
	if len(ids) == 0 { // only separators; no ids would mean all to some callers
		return nil, fmt.Errorf("For input string: %q", text)
	}
	return ids, nil
}

func toolAddsPartitions(ctx context.Context, args *arguments, client *admin.Client, names []string) error {
	assignment, err := parseAssignment(args.text("replica-assignment"))
	if err != nil {
		return err
	}
	topics, err := admin.DescribeTopics(ctx, client, names)
	if err != nil {
		return err
	}
	var grown, failed []string
	var first error // one topic's error does not spare the others, as with one request for all
	for _, topic := range topics {
		// The option has the replicas of the partitions that exist, too.
		added := assignment[min(len(topic.Partitions), len(assignment)):]
		err := admin.AddPartitions(ctx, client, topic.Name, int32(args.number("partitions", 0)), added)
		if err == nil {
			grown = append(grown, topic.Name)
		} else {
			failed, first = append(failed, topic.Name), cmp.Or(first, err)
		}
	}
	return admin.Partly("added partitions to %s", grown, failed, first)
}

func toolDescribesTopics(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, names []string) error {
	topics, err := admin.DescribeTopics(ctx, client, names)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if topic.Hidden != "" { // Apache's tool shows nothing then
			return errors.New(topic.Hidden)
		}
	}
	brokers, err := client.ListBrokers(ctx)
	if err != nil {
		return err
	}
	reports := map[string]func(*admin.Topic, *admin.Partition) bool{
		"under-replicated-partitions": func(_ *admin.Topic, p *admin.Partition) bool { return p.UnderReplicated() },
		"unavailable-partitions": func(_ *admin.Topic, p *admin.Partition) bool {
			return !slices.Contains(brokers.NodeIDs(), p.Leader)
		},
		"under-min-isr-partitions": func(t *admin.Topic, p *admin.Partition) bool { return p.Leader < 0 || len(p.InSync) < t.MinInSync },
		"at-min-isr-partitions":    func(t *admin.Topic, p *admin.Partition) bool { return len(p.InSync) == t.MinInSync },
	}
	maps.DeleteFunc(reports, func(name string, _ func(*admin.Topic, *admin.Partition) bool) bool { return !args.has(name) })
	hashOrder(topics, len(topics), func(t admin.Topic) int32 { return hashText(t.Name) })
	for _, topic := range topics {
		topic.Partitions = slices.DeleteFunc(topic.Partitions, func(p admin.Partition) bool { return p.Undescribed() }) // as Apache's tool
		if len(reports) == 0 && (len(topic.Settings) > 0 || !args.has("topics-with-overrides")) {
			printTopic(terminal, &topic)
		}
		for _, partition := range topic.Partitions {
			shown := len(reports) == 0
			for _, report := range reports {
				shown = shown || report(&topic, &partition)
			}
			if shown && !args.has("topics-with-overrides") {
				printPartition(terminal, &partition)
			}
		}
	}
	return nil
}

func printTopic(terminal Terminal, topic *admin.Topic) {
	names := slices.Sorted(maps.Keys(topic.Settings))
	hashOrder(names, 64, hashText) // a topic has so many settings that Java's map grows to 64
	for i, name := range names {
		names[i] = name + "=" + topic.Settings[name]
	}
	id := ""
	if topic.ID != "" {
		id = "\tTopicId: " + topic.ID
	}
	fmt.Fprintf(terminal.Out, "Topic: %s%s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
		topic.Name, id, len(topic.Partitions), topic.Factor(), strings.Join(names, ","))
}

func printPartition(terminal Terminal, p *admin.Partition) {
	leader := "none"
	if p.Leader >= 0 {
		leader = strconv.Itoa(int(p.Leader))
	}
	move := ""
	if p.Moves() {
		move = fmt.Sprintf("\tAdding Replicas: %s\tRemoving Replicas: %s", admin.Join(p.Adding, ","), admin.Join(p.Removing, ","))
	}
	fmt.Fprintf(terminal.Out, "\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s%s\tElr: N/A\tLastKnownElr: N/A\n",
		p.Topic, p.Partition, leader, admin.Join(p.Replicas, ","), admin.Join(p.InSync, ","), move)
}
