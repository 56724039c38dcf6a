package tools

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/admin"

	"understudy/internal/streaming/cluster"
)

// resetPositions are the options that say where a group continues.
var resetPositions = []string{"to-offset", "shift-by", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "from-file"}

func groupsTool() *Tool {
	return &Tool{
		Name: "kafka-consumer-groups", About: "List, describe and delete consumer groups, and reset their offsets.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"timeout", numberValue, "The time limit in milliseconds.", ""},
			{"list", noValue, "List the groups.", ""},
			{"describe", noValue, "Show groups with their offsets and lag.", ""},
			{"delete", noValue, "Delete groups without members.", ""},
			{"reset-offsets", noValue, "Change where a group without members continues.", ""},
			{"delete-offsets", noValue, "Forget a group's offsets of a topic.", ""},
			{"group", manyValues, "The group; can be repeated.", ""},
			{"all-groups", noValue, "Take all groups.", ""},
			{"topic", manyValues, "TOPIC or TOPIC:0,1,2; can be repeated.", ""},
			{"all-topics", noValue, "Take all topics that the group has offsets for.", ""},
			{"members", noValue, "Describe the members.", ""},
			{"offsets", noValue, "Describe the offsets, which is the default.", ""},
			{"state", maybeValue, "Describe the state; with --list, show the states, or groups in these states.", ""},
			{"type", maybeValue, "With --list, show the types, or groups of these types.", ""},
			{"verbose", noValue, "Show the partitions of each member.", ""},
			{"dry-run", noValue, "Show the new offsets only, which is the default.", ""},
			{"execute", noValue, "Change the offsets.", ""},
			{"export", noValue, "Print the new offsets as CSV.", ""},
			{"to-offset", numberValue, "Continue at this offset.", ""},
			{"shift-by", numberValue, "Move the offset; negative: back.", ""},
			{"to-datetime", textValue, "Continue at a time, YYYY-MM-DDTHH:mm:SS.sss.", ""},
			{"by-duration", textValue, "Go back by a duration, PnDTnHnMnS.", ""},
			{"to-earliest", noValue, "Continue at the first record.", ""},
			{"to-latest", noValue, "Continue after the last record.", ""},
			{"to-current", noValue, "Keep the offset.", ""},
			{"from-file", fileValue, "Take the offsets from a file that --export made.", ""},
		},
		run: runGroups,
		// Kafka's tool exits with 0 here, too.
		failed: func(terminal Terminal, _ []string, err error) int {
			fmt.Fprintf(terminal.Out, "\nError: Executing consumer group command failed due to %v\n", err)
			return 0
		},
	}
}

func checkGroups(args *arguments) error {
	action := args.one("list", "describe", "delete", "reset-offsets", "delete-offsets")
	if action == "" {
		return usageError("Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets")
	}
	if err := args.require("bootstrap-server"); err != nil {
		return err
	}
	if err := args.exclude("group", "all-groups", "list"); err != nil {
		return err
	}
	if action != "list" && action != "delete-offsets" && !args.has("group") && !args.has("all-groups") {
		return usageError(fmt.Sprintf("Option [%s] takes one of these options: [all-groups], [group]", action))
	}
	switch action {
	case "describe":
		if args.has("members") || args.has("offsets") || args.has("state") {
			if args.one("members", "offsets", "state") == "" {
				return usageError("Option [describe] takes at most one of these options: [members], [offsets], [state]")
			}
		}
		if args.text("state") != "" {
			return usageError("Option [describe] does not take a value for [state]")
		}
		return args.exclude("topic", "describe")
	case "delete":
		if args.has("topic") {
			return usageError("The consumer does not support topic-specific offset deletion from a consumer group.")
		}
	case "delete-offsets":
		return args.require("group", "topic")
	case "reset-offsets":
		if args.has("dry-run") && args.has("execute") {
			return usageError("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
		}
		if args.one(resetPositions...) == "" {
			return usageError("Option '[reset-offsets]' requires one of the following scenarios: [" + strings.Join(resetPositions, "], [") + "]")
		}
		if !args.has("topic") && !args.has("all-topics") && !args.has("from-file") {
			return usageError("One of the reset scopes should be defined: --all-topics, --topic.")
		}
	}
	return nil
}

func runGroups(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := checkGroups(args); err != nil {
		return err
	}
	if args.has("timeout") {
		limited, cancel := context.WithTimeout(ctx, time.Duration(args.number("timeout", 0))*time.Millisecond)
		defer cancel()
		ctx = limited
	}
	client, err := connectTool(terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	if args.has("list") {
		return toolListsGroups(ctx, terminal, args, client)
	}
	names := args.all("group")
	if args.has("all-groups") {
		listed, err := admin.ListGroups(ctx, client)
		if err != nil {
			return err
		}
		for _, group := range listed {
			names = append(names, group.Name)
		}
	}
	switch {
	case args.has("delete"):
		return toolDeletesGroups(ctx, terminal, client, names)
	case args.has("delete-offsets"):
		return toolDeletesOffsets(ctx, terminal, client, names[0], args.all("topic"))
	case args.has("reset-offsets"):
		return toolResetsOffsets(ctx, terminal, args, client, names)
	}
	slices.Sort(names)
	for _, name := range names {
		group, err := admin.DescribeGroup(ctx, client, name, !args.has("members") && !args.has("state"))
		if err != nil {
			return err
		}
		if !groupHeading(terminal, group) {
			continue
		}
		switch {
		case args.has("members"):
			printMembers(terminal, group, args.has("verbose"))
		case args.has("state"):
			printGroupState(terminal, group)
		default:
			printGroupOffsets(terminal, group)
		}
	}
	return nil
}

func toolListsGroups(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	groups, err := admin.ListGroups(ctx, client)
	if err != nil {
		return err
	}
	hashOrder(groups, 16, func(g admin.ListedGroup) int32 { return hashText(g.Name) })
	wanted := func(option, value string) bool {
		filter := strings.ReplaceAll(args.text(option), " ", "")
		return filter == "" || slices.ContainsFunc(strings.Split(filter, ","), func(s string) bool { return strings.EqualFold(s, value) })
	}
	groups = slices.DeleteFunc(groups, func(g admin.ListedGroup) bool { return !wanted("state", g.State) || !wanted("type", g.Type) })
	width := 15
	for _, group := range groups {
		width = max(width, len(group.Name))
	}
	line := func(g admin.ListedGroup) {
		if !args.has("state") && !args.has("type") {
			fmt.Fprintln(terminal.Out, Printable(g.Name))
			return
		}
		fmt.Fprintf(terminal.Out, "%-*s", width+10, Printable(g.Name))
		if args.has("type") {
			fmt.Fprintf(terminal.Out, " %-20s", g.Type)
		}
		if args.has("state") {
			fmt.Fprintf(terminal.Out, " %-20s", g.State)
		}
		fmt.Fprintln(terminal.Out)
	}
	if args.has("state") || args.has("type") {
		line(admin.ListedGroup{Name: "GROUP", State: "STATE", Type: "TYPE"})
	}
	for _, group := range groups {
		line(group)
	}
	return nil
}

// groupHeading prints what there is to say about a group's state. It reports whether the group has
// more to show.
func groupHeading(terminal Terminal, group *admin.Group) bool {
	switch group.State {
	case "Dead":
		fmt.Fprintf(terminal.Out, "\nError: Consumer group '%s' does not exist.\n", group.Name)
		return false
	case "Empty":
		fmt.Fprintf(terminal.Err, "\nConsumer group '%s' has no active members.\n", group.Name)
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
		fmt.Fprintf(terminal.Err, "\nWarning: Consumer group '%s' is rebalancing.\n", group.Name)
	}
	return true
}

func printGroupOffsets(terminal Terminal, group *admin.Group) {
	if len(group.Offsets) == 0 {
		return
	}
	// Members with more partitions come first; partitions without a member come last.
	partitions := func(o admin.GroupOffset) int {
		if o.Member == nil {
			return 0
		}
		return len(o.Member.Partitions)
	}
	hashOrder(group.Offsets, 16, func(o admin.GroupOffset) int32 { return hashPartition(o.Topic, o.Partition) })
	slices.SortStableFunc(group.Offsets, func(a, b admin.GroupOffset) int {
		order := partitions(b) - partitions(a)
		if order == 0 && a.Member != nil {
			order = strings.Compare(a.Member.ID, b.Member.ID)
		}
		return order
	})
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"}}
	for _, o := range group.Offsets {
		committed, lag, reader := "-", "-", admin.Member{ID: "-", Host: "-", Client: "-"}
		if behind, known := o.Lag(); known {
			committed, lag = strconv.FormatInt(*o.Committed, 10), strconv.FormatInt(behind, 10)
		}
		if o.Member != nil {
			reader = *o.Member
		}
		rows = append(rows, []string{group.Name, o.Topic, strconv.Itoa(int(o.Partition)), committed, strconv.FormatInt(o.End, 10), lag, reader.ID, reader.Host, reader.Client})
	}
	fmt.Fprintln(terminal.Out)
	Columns(terminal.Out, rows, []int{15, 15, 10, 15, 15, 15, 15, 15, 0}, " ")
}

func printMembers(terminal Terminal, group *admin.Group, verbose bool) {
	if len(group.Members) == 0 && group.State != "Empty" {
		return
	}
	static := slices.ContainsFunc(group.Members, func(m admin.Member) bool { return m.Instance != "" })
	heading := []string{"GROUP", "CONSUMER-ID", "GROUP-INSTANCE-ID", "HOST", "CLIENT-ID", "#PARTITIONS", ""}
	widths := []int{15, 15, 17, 15, 15, 15, 0}
	if verbose {
		heading[6] = "ASSIGNMENT"
	}
	rows := [][]string{heading}
	for _, m := range group.Members {
		row := []string{group.Name, m.ID, m.Instance, m.Host, m.Client, strconv.Itoa(len(m.Partitions)), ""}
		if verbose {
			row[6] = assignmentText(m.Partitions)
		}
		rows = append(rows, row)
	}
	if !static {
		widths = slices.Delete(widths, 2, 3)
		for i := range rows {
			rows[i] = slices.Delete(rows[i], 2, 3)
		}
	}
	fmt.Fprintln(terminal.Out)
	Columns(terminal.Out, rows, widths, " ")
}

// assignmentText lists the partitions of each topic: (0,1), (2).
func assignmentText(partitions []cluster.TopicPartition) string {
	byTopic := map[string][]string{}
	for _, p := range partitions {
		byTopic[p.Topic] = append(byTopic[p.Topic], strconv.Itoa(int(p.Partition)))
	}
	var texts []string
	for _, numbers := range byTopic {
		slices.Sort(numbers)
		texts = append(texts, "("+strings.Join(numbers, ",")+")")
	}
	slices.Sort(texts)
	return cmp.Or(strings.Join(texts, ", "), "-")
}

func printGroupState(terminal Terminal, group *admin.Group) {
	coordinator := fmt.Sprintf("%s  (%d)", group.Coordinator, group.Broker)
	fmt.Fprintln(terminal.Out)
	Columns(terminal.Out, [][]string{
		{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS"},
		{group.Name, coordinator, group.Assignor, group.State, strconv.Itoa(len(group.Members))},
	}, []int{max(25, len(coordinator)), 25, 20, 15, 0}, " ")
}

func toolDeletesGroups(ctx context.Context, terminal Terminal, client *admin.Client, names []string) error {
	responses, err := client.DeleteGroups(ctx, names...)
	if err != nil {
		return err
	}
	var deleted, failures []string
	for _, response := range responses.Sorted() {
		if response.Err == nil {
			deleted = append(deleted, response.Group)
			continue
		}
		failures = append(failures, fmt.Sprintf("* Group '%s' could not be deleted due to: java.util.concurrent.ExecutionException: %s",
			response.Group, javaError(admin.Refused(response.Err, response.ErrMessage))))
	}
	if len(failures) == 0 {
		fmt.Fprintf(terminal.Out, "Deletion of requested consumer groups ('%s') was successful.\n", strings.Join(deleted, ", "))
		return nil
	}
	fmt.Fprintf(terminal.Out, "\nError: Deletion of some consumer groups failed:\n%s\n", strings.Join(failures, "\n"))
	if len(deleted) > 0 {
		fmt.Fprintf(terminal.Out, "\nThese consumer groups were deleted successfully: '%s', '\n", strings.Join(deleted, "'"))
	}
	return nil
}

// PartitionsOf reads TOPIC or TOPIC:0,1,2.
func PartitionsOf(ctx context.Context, client *admin.Client, topics []string) ([]cluster.TopicPartition, error) {
	var partitions []cluster.TopicPartition
	for _, text := range topics {
		name, numbers, found := strings.Cut(text, ":")
		if found {
			ids, err := parseIDs(numbers, ",")
			if err != nil {
				return nil, usageError(fmt.Sprintf("Invalid partition '%s' specified in topic arg '%s''", numbers, text))
			}
			for _, id := range ids {
				partitions = append(partitions, cluster.TopicPartition{Topic: name, Partition: id})
			}
			continue
		}
		metadata, err := client.Metadata(ctx, name)
		if err == nil {
			err = admin.Refused(metadata.Topics[name].Err, "")
		}
		if err != nil {
			return nil, err
		}
		for _, p := range metadata.Topics[name].Partitions.Sorted() {
			partitions = append(partitions, cluster.TopicPartition{Topic: name, Partition: p.Partition})
		}
	}
	return partitions, nil
}

func toolDeletesOffsets(ctx context.Context, terminal Terminal, client *admin.Client, name string, topics []string) error {
	partitions, err := PartitionsOf(ctx, client, topics)
	if err != nil {
		return err
	}
	set := map[string]map[int32]struct{}{}
	for _, p := range partitions {
		if set[p.Topic] == nil {
			set[p.Topic] = map[int32]struct{}{}
		}
		set[p.Topic][p.Partition] = struct{}{}
	}
	responses, err := client.DeleteOffsets(ctx, name, set)
	if err != nil {
		return err
	}
	if responses.Error() == nil {
		fmt.Fprintf(terminal.Out, "Request succeed for deleting offsets with topic %s group %s\n", strings.Join(topics, ", "), name)
	} else {
		fmt.Fprintln(terminal.Out, "\nError: Encounter some partition level error, see the follow-up details:")
	}
	rows := [][]string{{"TOPIC", "PARTITION", "STATUS"}}
	for _, p := range partitions {
		status := "Successful"
		if err, _ := responses.Lookup(p.Topic, p.Partition); err != nil {
			status = "Error: :" + javaError(admin.Refused(err, ""))
		}
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition)), status})
	}
	fmt.Fprintln(terminal.Out)
	Columns(terminal.Out, rows, []int{30, 15, 15}, " ")
	return nil
}

// positionOf returns where the options of --reset-offsets point.
func positionOf(args *arguments) (admin.Position, error) {
	option := args.one(resetPositions...)
	switch option {
	case "to-offset":
		return admin.Position{Name: "offset", Number: args.number(option, 0)}, nil
	case "shift-by":
		return admin.Position{Name: "shift", Number: args.number(option, 0)}, nil
	case "to-datetime":
		at, err := admin.ParseTime(args.text(option))
		return admin.Position{Name: "time", Number: at.UnixMilli()}, err
	case "by-duration":
		back, err := admin.ParseDuration(args.text(option))
		return admin.Position{Name: "time", Number: time.Now().Add(-back).UnixMilli()}, err
	}
	return admin.Position{Name: strings.TrimPrefix(option, "to-")}, nil
}

func toolResetsOffsets(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, names []string) error {
	if !args.has("dry-run") && !args.has("execute") {
		fmt.Fprintln(terminal.Err, "WARN: No action will be performed as the --execute option is missing.")
	}
	to, err := positionOf(args)
	if err != nil {
		return err
	}
	plan := map[string]map[cluster.TopicPartition]int64{}
	if args.has("from-file") {
		if plan, err = readOffsets(args.text("from-file"), names); err != nil {
			return err
		}
	}
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"}}
	for _, name := range names {
		group, err := admin.DescribeGroup(ctx, client, name, false)
		if err != nil {
			return err
		}
		if group.State != "Empty" && group.State != "Dead" {
			fmt.Fprintf(terminal.Out, "\nError: Assignments can only be reset if the group '%s' is inactive, but the current state is %s.\n", name, group.State)
			continue
		}
		offsets, planned := plan[name]
		switch {
		case args.has("from-file") && !planned:
			fmt.Fprintf(terminal.Out, "\nError: No reset plan for group %s found\n", name)
		case !planned:
			offsets, err = toolPlansOffsets(ctx, args, client, name, to)
		}
		if err == nil && args.has("execute") && len(offsets) > 0 {
			err = admin.CommitOffsets(ctx, client, name, offsets)
		}
		if err != nil {
			return err
		}
		partitions := slices.SortedFunc(maps.Keys(offsets), cluster.TopicPartition.Compare)
		hashOrder(partitions, 16, func(p cluster.TopicPartition) int32 { return hashPartition(p.Topic, p.Partition) })
		for _, p := range partitions {
			rows = append(rows, []string{name, p.Topic, strconv.Itoa(int(p.Partition)), strconv.FormatInt(offsets[p], 10)})
		}
	}
	if args.has("export") {
		table := csv.NewWriter(terminal.Out)
		for _, row := range rows[1:] {
			if len(args.all("group")) == 1 {
				row = row[1:]
			}
			_ = table.Write(row)
		}
		table.Flush()
		fmt.Fprintln(terminal.Out)
		return table.Error()
	}
	fmt.Fprintln(terminal.Out)
	Columns(terminal.Out, rows, []int{30, 30, 10, 15}, " ")
	return nil
}

func toolPlansOffsets(ctx context.Context, args *arguments, client *admin.Client, name string, to admin.Position) (map[cluster.TopicPartition]int64, error) {
	partitions, err := PartitionsOf(ctx, client, args.all("topic"))
	if args.has("all-topics") {
		var committed map[cluster.TopicPartition]*int64
		committed, err = admin.CommittedOffsets(ctx, client, name)
		partitions = slices.Collect(maps.Keys(committed))
	}
	if err != nil {
		return nil, err
	}
	return admin.NewOffsets(ctx, client, name, partitions, to)
}

// readOffsets reads a file that --export has made: [GROUP,]TOPIC,PARTITION,OFFSET in each line.
func readOffsets(path string, names []string) (map[string]map[cluster.TopicPartition]int64, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	table := csv.NewReader(file)
	table.FieldsPerRecord = -1
	plan := map[string]map[cluster.TopicPartition]int64{}
	for {
		fields, err := table.Read()
		if errors.Is(err, io.EOF) {
			return plan, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		line, _ := table.FieldPos(0)
		for i := range fields {
			fields[i] = strings.TrimSpace(fields[i])
		}
		if len(fields) == 1 && fields[0] == "" {
			continue
		}
		if len(fields) == 3 && len(names) == 1 {
			fields = append([]string{names[0]}, fields...)
		}
		if len(fields) != 4 {
			return nil, fmt.Errorf("%s, line %d: write GROUP,TOPIC,PARTITION,OFFSET", path, line)
		}
		partition, err1 := strconv.ParseInt(fields[2], 10, 32)
		offset, err2 := strconv.ParseInt(fields[3], 10, 64)
		if err := errors.Join(err1, err2); err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", path, line, err)
		}
		if plan[fields[0]] == nil {
			plan[fields[0]] = map[cluster.TopicPartition]int64{}
		}
		plan[fields[0]][cluster.TopicPartition{Topic: fields[1], Partition: int32(partition)}] = offset
	}
}
