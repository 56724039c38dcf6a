package tools

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"understudy/internal/tools/admin"

	"understudy/internal/streaming/cluster"

	"github.com/twmb/franz-go/pkg/kerr"
)

func reassignTool() *Tool {
	return &Tool{
		Name: "kafka-reassign-partitions", About: "Move partitions to other brokers.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"generate", noValue, "Propose other brokers for topics. This changes nothing.", ""},
			{"execute", noValue, "Start to move partitions.", ""},
			{"verify", noValue, "Show how far it is; at the end, remove the limits of --throttle.", ""},
			{"cancel", noValue, "Return to the old brokers.", ""},
			{"list", noValue, "Show all partitions that move.", ""},
			{"reassignment-json-file", fileValue, "The file with partitions and brokers, as --generate prints it.", ""},
			{"topics-to-move-json-file", fileValue, `A file with {"topics":[{"topic":"TOPIC"}],"version":1}.`, ""},
			{"broker-list", textValue, "The brokers for --generate, for example 1,2,3.", ""},
			{"disable-rack-aware", noValue, "Do not spread the replicas over racks.", ""},
			{"throttle", numberValue, "Limit the traffic of the moves, in bytes per second.", ""},
			{"additional", noValue, "Move these partitions in addition to others.", ""},
			{"preserve-throttles", noValue, "Keep the limits.", ""},
			{"replica-alter-log-dirs-throttle", numberValue, "Limit the moves between log directories, in bytes per second.", ""},
			{"timeout", numberValue, "How long to wait for new replicas that get a log directory, in ms.", ""},
		},
		run: runReassign,
		failed: func(terminal Terminal, _ []string, err error) int {
			fmt.Fprintln(terminal.Out, "Error:", err)
			return 1
		},
	}
}

// reassignOptions are the options of each action, except --bootstrap-server and --command-config.
var reassignOptions = map[string]struct{ required, allowed []string }{
	"generate": {[]string{"topics-to-move-json-file", "broker-list"}, []string{"disable-rack-aware"}},
	"execute":  {[]string{"reassignment-json-file"}, []string{"additional", "throttle", "replica-alter-log-dirs-throttle", "timeout"}},
	"verify":   {[]string{"reassignment-json-file"}, []string{"preserve-throttles"}},
	"cancel":   {[]string{"reassignment-json-file"}, []string{"preserve-throttles", "timeout"}},
	"list":     {},
}

func runReassign(ctx context.Context, terminal Terminal, args *arguments) error {
	action := args.one("generate", "execute", "verify", "cancel", "list")
	if action == "" {
		return usageError("Command must include exactly one action: --generate, --execute, --verify, --cancel, --list")
	}
	if !args.has("bootstrap-server") {
		return usageError("Please specify --bootstrap-server")
	}
	options := reassignOptions[action]
	if err := args.require(options.required...); err != nil {
		return err
	}
	for _, given := range args.given {
		if !slices.Contains(slices.Concat([]string{action, "bootstrap-server", "command-config"}, options.required, options.allowed), given.name) {
			return usageError(fmt.Sprintf("Option \"[%s]\" can't be used with action \"[%s]\"", given.name, action))
		}
	}
	var target admin.Assignment
	dirs := logDirs{}
	if args.has("reassignment-json-file") {
		var err error
		if target, err = readAssignment(args.text("reassignment-json-file"), dirs); err != nil {
			return err
		}
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	switch action {
	case "generate":
		return toolProposesMoves(ctx, terminal, args, client)
	case "execute":
		return toolStartsMoves(ctx, terminal, args, client, target, dirs)
	case "verify":
		return toolVerifiesMoves(ctx, terminal, args, client, target, dirs)
	case "cancel":
		return toolCancelsMoves(ctx, terminal, args, client, target, dirs)
	}
	return toolListsMoves(ctx, terminal, client)
}

// assignmentFile is the file format of Kafka's tool.
type assignmentFile struct {
	Version    int                 `json:"version"`
	Partitions []assignedPartition `json:"partitions"`
}

type assignedPartition struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Replicas  []int32  `json:"replicas"`
	LogDirs   []string `json:"log_dirs"`
}

// AssignmentJSON writes an assignment in the format of Kafka's tool.
func AssignmentJSON(a admin.Assignment) string {
	file := assignmentFile{1, []assignedPartition{}}
	for _, p := range a.Sorted() {
		file.Partitions = append(file.Partitions, assignedPartition{p.Topic, p.Partition, a[p], slices.Repeat([]string{"any"}, len(a[p]))})
	}
	text, _ := json.Marshal(file) // it has only texts and numbers
	return string(text)
}

// readAssignment reads the file of --execute, --verify and --cancel. It adds the log directories to dirs.
func readAssignment(path string, dirs logDirs) (admin.Assignment, error) {
	file, err := readJSON(path)
	if err == nil {
		err = file.checkVersion()
	}
	if err != nil {
		return nil, err
	}
	var entries []jsonObject
	var partitions []cluster.TopicPartition
	if file.has("partitions") {
		if entries, partitions, err = file.partitions(); err != nil {
			return nil, err
		}
	}
	if len(partitions) == 0 {
		return nil, errors.New("Partition reassignment list cannot be empty")
	}
	target := admin.Assignment{}
	for i, p := range partitions {
		if target[p], err = readReplicas(entries[i], p, dirs); err != nil {
			return nil, err
		}
	}
	if repeated := duplicates(partitions); len(repeated) > 0 {
		return nil, fmt.Errorf("Partition reassignment contains duplicate topic partitions: %s", admin.Join(repeated, ","))
	}
	return target, nil
}

func readReplicas(entry jsonObject, p cluster.TopicPartition, wanted logDirs) ([]int32, error) {
	replicas, err := jsonList[int32](entry, "replicas")
	if err != nil {
		return nil, err
	}
	if entry.has("log_dirs") {
		switch dirs, err := jsonList[string](entry, "log_dirs"); {
		case err != nil:
			return nil, err
		case len(dirs) != len(replicas):
			return nil, fmt.Errorf("Size of replicas list [%s] is different from size of log dirs list [%s] for partition %s",
				admin.Join(replicas, ", "), strings.Join(dirs, ", "), p)
		default:
			for i, dir := range dirs {
				if dir != "any" {
					wanted[replica{p, replicas[i]}] = dir
				}
			}
		}
	}
	if len(replicas) == 0 {
		return nil, errors.New("Partition replica list cannot be empty")
	}
	if repeated := duplicates(replicas); len(repeated) > 0 {
		return nil, fmt.Errorf("Partition replica lists may not contain duplicate entries: %s contains multiple entries for %s",
			p, admin.Join(repeated, ","))
	}
	return replicas, nil
}

// readTopics reads the file of --generate.
func readTopics(path string) ([]string, error) {
	file, err := readJSON(path)
	if err == nil {
		err = file.checkVersion()
	}
	if err != nil || !file.has("topics") {
		return nil, err
	}
	entries, err := jsonList[jsonObject](file, "topics")
	names := make([]string, len(entries))
	for i := 0; err == nil && i < len(entries); i++ {
		names[i], err = jsonField[string](entries[i], "topic")
	}
	return names, err
}

func toolProposesMoves(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	names, err := readTopics(args.text("topics-to-move-json-file"))
	if err != nil {
		return err
	}
	if repeated := duplicates(names); len(repeated) > 0 {
		return fmt.Errorf("List of topics to reassign contains duplicate entries: [%s]", strings.Join(repeated, ", "))
	}
	ids, err := parseIDs(args.text("broker-list"), ",")
	if err != nil {
		return err
	}
	if repeated := duplicates(ids); len(repeated) > 0 {
		return fmt.Errorf("Broker list contains duplicate entries: [%s]", admin.Join(repeated, ", "))
	}
	current, err := admin.CurrentAssignment(ctx, client, names)
	if err != nil {
		return err
	}
	brokers, err := client.ListBrokers(ctx)
	if err != nil {
		return err
	}
	proposed, err := admin.Spread(current, brokers, ids, !args.has("disable-rack-aware"))
	if err != nil {
		return err
	}
	fmt.Fprintf(terminal.Out, "Current partition replica assignment\n%s\n\nProposed partition reassignment configuration\n%s\n", AssignmentJSON(current), AssignmentJSON(proposed))
	return nil
}

func toolStartsMoves(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, target admin.Assignment, dirs logDirs) error {
	moves, err := admin.ListMoves(ctx, client)
	if err != nil {
		return err
	}
	if len(moves) > 0 && !args.has("additional") {
		fmt.Fprintln(terminal.Out, "Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a new partition assignment in addition to the existing one. The --additional flag can also be used to change the throttle by resubmitting the current reassignment.")
		return ExitStatus(1)
	}
	brokers, err := client.ListBrokers(ctx)
	if err != nil {
		return err
	}
	for _, p := range target.Sorted() {
		for _, id := range target[p] {
			if !slices.Contains(brokers.NodeIDs(), id) {
				return fmt.Errorf("Unknown broker id %d", id)
			}
		}
	}
	current, err := admin.CurrentAssignment(ctx, client, target.Topics())
	if err != nil {
		return err
	}
	before := admin.Assignment{}
	for _, p := range target.Sorted() {
		if before[p] = current[p]; before[p] == nil {
			return fmt.Errorf("Unable to find partition: %s", p)
		}
	}
	fmt.Fprintf(terminal.Out, "Current partition replica assignment\n\n%s\n\nSave this to use as the --reassignment-json-file option during rollback\n", AssignmentJSON(before))
	rate, dirRate := args.number("throttle", -1), args.number("replica-alter-log-dirs-throttle", -1)
	if rate >= 0 || dirRate >= 0 {
		fmt.Fprintln(terminal.Out, "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.")
	}
	if rate >= 0 {
		if err := admin.LimitMoves(ctx, client, before, target, moves, rate); err != nil {
			return err
		}
		fmt.Fprintf(terminal.Out, "The inter-broker throttle limit was set to %d B/s\n", rate)
	}
	if dirRate >= 0 {
		if err := dirs.limit(ctx, client, dirRate); err != nil {
			return err
		}
		fmt.Fprintf(terminal.Out, "The replica-alter-dir throttle limit was set to %d B/s\n", dirRate)
	}
	failed, err := admin.Move(ctx, client, target)
	if err != nil {
		return err
	}
	if len(failed) > 0 {
		return printRefusedMoves(terminal, "Error reassigning partition(s):", failed)
	}
	fmt.Fprintf(terminal.Out, "Successfully started partition reassignment%s for %s\n", admin.Plural(len(target)), admin.Join(target.Sorted(), ","))
	return dirs.start(ctx, terminal, args, client)
}

func printRefusedMoves(terminal Terminal, heading string, failed map[cluster.TopicPartition]error) error {
	fmt.Fprintln(terminal.Out, heading)
	for _, p := range slices.SortedFunc(maps.Keys(failed), cluster.TopicPartition.Compare) {
		fmt.Fprintf(terminal.Out, "%s: %v\n", p, failed[p])
	}
	return ExitStatus(1)
}

func toolVerifiesMoves(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, target admin.Assignment, dirs logDirs) error {
	moves, err := admin.ListMoves(ctx, client)
	if err != nil {
		return err
	}
	current := admin.Assignment{}
	for _, name := range target.Topics() {
		replicas, err := admin.CurrentAssignment(ctx, client, []string{name})
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) { // a deleted topic must not keep the limits of others
			return err
		}
		maps.Copy(current, replicas)
	}
	for _, p := range target.Sorted() {
		if first := (cluster.TopicPartition{Topic: p.Topic}); current[p] == nil && current[first] != nil {
			return fmt.Errorf("Unable to find partition: %s", p)
		}
	}
	fmt.Fprintln(terminal.Out, "Status of partition reassignment:")
	for _, p := range target.Sorted() {
		_, moving := moves[p]
		switch {
		case moving:
			fmt.Fprintf(terminal.Out, "Reassignment of partition %s is still in progress.\n", p)
		case slices.Equal(current[p], target[p]):
			fmt.Fprintf(terminal.Out, "Reassignment of partition %s is completed.\n", p)
		default:
			fmt.Fprintf(terminal.Out, "There is no active reassignment of partition %s, but replica set is %s rather than %s.\n", p, admin.Join(current[p], ","), admin.Join(target[p], ","))
		}
	}
	warnOfLeaderless(ctx, terminal, client, target)
	copying, err := dirs.verify(ctx, terminal, client)
	if err != nil {
		return err
	}
	if len(moves) > 0 || copying || args.has("preserve-throttles") {
		return nil
	}
	return toolEndsLimits(ctx, terminal, client, target)
}

// warnOfLeaderless names the partitions whose replicas may be where they belong, but without the records.
func warnOfLeaderless(ctx context.Context, terminal Terminal, client *admin.Client, target admin.Assignment) {
	state, err := admin.ReadMetadata(ctx, client)
	if err != nil {
		fmt.Fprintf(terminal.Err, "WARN: it is not known whether the partitions have leaders: %v\n", err)
		return
	}
	var names []string
	for _, p := range target.Sorted() {
		if topic := state.Topic(p.Topic); topic != nil && int(p.Partition) < len(topic.Partitions) && topic.Partitions[p.Partition].Leader < 0 {
			names = append(names, p.String())
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(terminal.Err, "WARN: these partitions have no leader, and their replicas may lack records: %s. "+
			"Keep the old disks, and run \"understudy doctor\".\n", admin.Some(names))
	}
}

func toolEndsLimits(ctx context.Context, terminal Terminal, client *admin.Client, target admin.Assignment) error {
	known, err := client.ListBrokers(ctx)
	if err != nil {
		return err
	}
	brokers := known.NodeIDs()
	for _, replicas := range target {
		brokers = append(brokers, replicas...)
	}
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	fmt.Fprintf(terminal.Out, "Clearing broker-level throttles on broker%s %s\n", admin.Plural(len(brokers)), admin.Join(brokers, ","))
	topics := target.Topics()
	hashOrder(topics, 16, hashText)
	fmt.Fprintf(terminal.Out, "Clearing topic-level throttles on topic%s %s\n", admin.Plural(len(topics)), strings.Join(topics, ","))
	if err := admin.EndLimits(ctx, client, known.NodeIDs(), topics); err != nil {
		return err
	}
	if down := slices.DeleteFunc(brokers, func(id int32) bool { return slices.Contains(known.NodeIDs(), id) }); len(down) > 0 {
		return fmt.Errorf("the throttles are cleared, except on brokers that are down: repeat the command after the start of %s", admin.BrokerList(down))
	}
	return nil
}

func toolCancelsMoves(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, target admin.Assignment, dirs logDirs) error {
	moves, err := admin.ListMoves(ctx, client)
	if err != nil {
		return err
	}
	cancelled := admin.Assignment{}
	for p := range target {
		if _, moving := moves[p]; moving {
			cancelled[p] = nil
		}
	}
	if len(cancelled) == 0 {
		fmt.Fprintln(terminal.Out, "None of the specified partition reassignments are active.")
	} else {
		failed, err := admin.Move(ctx, client, cancelled)
		if err != nil {
			return err
		}
		if len(failed) > 0 {
			return printRefusedMoves(terminal, fmt.Sprintf("Error cancelling partition reassignment%s for:", admin.Plural(len(failed))), failed)
		}
		fmt.Fprintf(terminal.Out, "Successfully cancelled partition reassignment%s for: %s\n", admin.Plural(len(cancelled)), admin.Join(cancelled.Sorted(), ","))
	}
	if err := dirs.cancel(ctx, terminal, args, client); err != nil {
		return err
	}
	if args.has("preserve-throttles") {
		return nil
	}
	return toolEndsLimits(ctx, terminal, client, target)
}

func toolListsMoves(ctx context.Context, terminal Terminal, client *admin.Client) error {
	moves, err := admin.ListMoves(ctx, client)
	if err != nil {
		return err
	}
	if len(moves) == 0 {
		fmt.Fprintln(terminal.Out, "No partition reassignments found.")
		return nil
	}
	fmt.Fprintln(terminal.Out, "Current partition reassignments:")
	for _, p := range slices.SortedFunc(maps.Keys(moves), cluster.TopicPartition.Compare) {
		text := fmt.Sprintf("%s: replicas: %s.", p, admin.Join(moves[p].Replicas, ","))
		if len(moves[p].Adding) > 0 {
			text += fmt.Sprintf(" adding: %s.", admin.Join(moves[p].Adding, ","))
		}
		if len(moves[p].Removing) > 0 {
			text += fmt.Sprintf(" removing: %s.", admin.Join(moves[p].Removing, ","))
		}
		fmt.Fprintln(terminal.Out, text)
	}
	return nil
}
