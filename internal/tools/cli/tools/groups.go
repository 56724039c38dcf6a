package tools

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/tools/admin"

	"understudy/internal/streaming/cluster"

	"github.com/twmb/franz-go/pkg/kadm"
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
	for _, only := range [][]string{{"members", "describe"}, {"verbose", "describe"}, {"offsets", "describe"}, {"state", "describe", "list"}, {"type", "list"}} {
		if args.has(only[0]) && !slices.Contains(only[1:], action) {
			return usageError(fmt.Sprintf("Option(s) [%s] are unavailable given other options on the command line", only[0]))
		}
	}
	if action != "list" && action != "delete-offsets" && !args.has("group") && !args.has("all-groups") {
		return usageError(fmt.Sprintf("Option [%s] takes one of these options: [all-groups], [group]", action))
	}
	if args.has("dry-run") && strings.HasPrefix(action, "delete") {
		return usageError("--dry-run is only for --reset-offsets; --" + action + " has no preview")
	}
	for _, option := range append([]string{"export"}, resetPositions...) {
		if args.has(option) && strings.HasPrefix(action, "delete") {
			return usageError("--" + option + " is only for --reset-offsets; --" + action + " would ignore it")
		}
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
	case "list":
		return cmp.Or(args.exclude("topic", "list"), checkChoices(args, "state", groupStates), checkChoices(args, "type", groupTypes))
	case "delete-offsets":
		if len(args.all("group")) > 1 {
			return usageError("Found multiple arguments for option group, but you asked for only one")
		}
		return args.require("group", "topic")
	case "reset-offsets":
		if args.has("dry-run") && args.has("execute") {
			return usageError("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
		}
		if args.one(resetPositions...) == "" {
			return usageError("Option '[reset-offsets]' requires one of the following scenarios: [" + strings.Join(resetPositions, "], [") + "]")
		}
		if args.has("topic") && args.has("all-topics") {
			return usageError("--topic and --all-topics contradict each other: give one of them")
		}
		if !args.has("topic") && !args.has("all-topics") && !args.has("from-file") {
			return usageError("One of the reset scopes should be defined: --all-topics, --topic.")
		}
	}
	return nil
}

var (
	groupStates = []string{"PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling"}
	groupTypes  = []string{"Consumer", "Classic", "Share"}
)

// checkChoices returns an error if the list that an option has names something else than the choices.
func checkChoices(args *arguments, option string, choices []string) error {
	for _, item := range splitList(args.text(option), ",") {
		known := slices.ContainsFunc(choices, func(choice string) bool { return strings.EqualFold(choice, strings.TrimSpace(item)) })
		if !known && args.text(option) != "" {
			return usageError(fmt.Sprintf("Invalid %s list '%s'. Valid %[1]ss are: %[3]s", option, args.text(option), strings.Join(choices, ", ")))
		}
	}
	return nil
}

func runGroups(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := checkGroups(args); err != nil {
		return err
	}
	limit, unlimited := admin.RequestTimeout, ctx // a failure to connect has its own message
	if args.has("timeout") {
		limit = time.Duration(args.number("timeout", 0)) * time.Millisecond
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		ctx = limited
	}
	retry, err := newRetrier(unlimited, terminal, args, limit)
	if err != nil {
		return err
	}
	defer retry.close()
	warnOfRole(ctx, terminal, retry.client)
	if args.has("list") {
		return toolListsGroups(ctx, terminal, args, retry.client)
	}
	names := args.all("group")
	if args.has("all-groups") {
		var listed []admin.ListedGroup
		err := retry.do(ctx, func(client *admin.Client) (err error) {
			listed, err = listGroups(ctx, terminal, client)
			return err
		})
		if err != nil {
			return err
		}
		for _, group := range listed {
			names = append(names, group.Name)
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	switch {
	case args.has("delete"):
		return toolDeletesGroups(ctx, terminal, retry, names)
	case args.has("delete-offsets"):
		return toolDeletesOffsets(ctx, terminal, retry, names[0], args.all("topic"))
	case args.has("reset-offsets"):
		return toolResetsOffsets(ctx, terminal, args, retry, names)
	}
	detail := admin.UsedOffsets
	if args.has("members") || args.has("state") {
		detail = admin.NoOffsets
	}
	for _, name := range names {
		group, err := admin.DescribeGroup(ctx, retry.client, name, detail)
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

// listGroups warns of groups without a coordinator, which Apache's tool leaves out silently.
func listGroups(ctx context.Context, terminal Terminal, client *admin.Client) ([]admin.ListedGroup, error) {
	if err := admin.CheckCoordinators(ctx, client); err != nil {
		fmt.Fprintln(terminal.Err, "WARN:", err)
	}
	return admin.ListGroups(ctx, client)
}

func toolListsGroups(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	groups, err := listGroups(ctx, terminal, client)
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
	for _, err := range group.Unknown {
		fmt.Fprintln(terminal.Err, "WARN:", err)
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
		if o.Committed != nil {
			committed = OffsetText(*o.Committed)
		}
		if behind, known := o.Lag(); known {
			lag = strconv.FormatInt(behind, 10)
		}
		if o.Member != nil {
			reader = *o.Member
		}
		rows = append(rows, []string{group.Name, o.Topic, strconv.Itoa(int(o.Partition)), committed, OffsetText(o.End), lag, reader.ID, reader.Host, reader.Client})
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

func toolDeletesGroups(ctx context.Context, terminal Terminal, retry *retrier, names []string) error {
	responses := kadm.DeleteGroupResponses{}
	err := retry.do(ctx, func(client *admin.Client) error {
		answers, err := client.DeleteGroups(ctx, names...) // kgo retries the errors in the answers
		maps.Copy(responses, answers)
		names = slices.DeleteFunc(names, func(name string) bool { _, answered := answers[name]; return answered })
		return err
	})
	if err != nil && len(responses) == 0 {
		return err
	}
	for _, name := range names {
		responses[name] = kadm.DeleteGroupResponse{Group: name, Err: cmp.Or(err, admin.ErrOutcomeUnknown)}
	}
	var deleted, failures []string
	sorted := responses.Sorted()
	hashOrder(sorted, 16, func(r kadm.DeleteGroupResponse) int32 { return hashText(r.Group) })
	for _, response := range sorted {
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
