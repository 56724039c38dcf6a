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

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// PartitionsOf reads TOPIC or TOPIC:0,1,2. The result is sorted, and has each partition once.
func PartitionsOf(ctx context.Context, client *admin.Client, topics []string) ([]cluster.TopicPartition, error) {
	partitions := []cluster.TopicPartition{}
	for _, text := range topics {
		if !strings.Contains(text, ":") {
			topic, err := admin.FindTopic(ctx, client, text)
			if err != nil {
				return nil, fmt.Errorf("topic %q: %w", text, err)
			}
			for _, p := range topic.Partitions {
				partitions = append(partitions, cluster.TopicPartition{Topic: text, Partition: p.Partition})
			}
			continue
		}
		parts := splitList(text, ":")
		if len(parts) != 2 {
			return nil, usageError(fmt.Sprintf("Invalid topic arg '%s', expected topic name and partitions", text))
		}
		ids, err := parseIDs(parts[1], ",")
		if err != nil {
			return nil, usageError(fmt.Sprintf("Invalid partition '%s' specified in topic arg '%s''", parts[1], text))
		}
		for _, id := range ids {
			partitions = append(partitions, cluster.TopicPartition{Topic: parts[0], Partition: id})
		}
	}
	slices.SortFunc(partitions, cluster.TopicPartition.Compare)
	return slices.Compact(partitions), nil
}

func toolDeletesOffsets(ctx context.Context, terminal Terminal, retry *retrier, name string, topics []string) error {
	var set kadm.TopicsSet
	var rows [][]string
	status := func(err error) string {
		if err == nil {
			return "Successful"
		}
		return "Error: :" + javaError(admin.Refused(err, ""))
	}
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		partitions, err := PartitionsOf(ctx, retry.client, []string{topic})
		if errors.As(err, new(*kerr.Error)) {
			rows = append(rows, []string{topic, "Not Provided", status(errors.Unwrap(err))}) // the row names the topic
		} else if err != nil {
			return err
		}
		for _, p := range partitions {
			set.Add(p.Topic, p.Partition)
		}
	}
	var responses kadm.DeleteOffsetsResponses
	refused := retry.do(ctx, func(client *admin.Client) (err error) {
		responses, err = client.DeleteOffsets(ctx, name, set)
		return err
	})
	switch {
	case errors.Is(refused, kerr.GroupIDNotFound):
		fmt.Fprintf(terminal.Out, "\nError: '%s' does not exist.\n", name)
	case errors.Is(refused, kerr.InvalidGroupID):
		fmt.Fprintf(terminal.Out, "\nError: '%s' is not valid.\n", name)
	case refused != nil:
		return refused
	case responses.Error() != nil:
		fmt.Fprintln(terminal.Out, "\nError: Encounter some partition level error, see the follow-up details:")
	default:
		fmt.Fprintf(terminal.Out, "Request succeed for deleting offsets with topic %s group %s\n", strings.Join(topics, ", "), name)
	}
	set.Each(func(topic string, number int32) {
		err, _ := responses.Lookup(topic, number)
		rows = append(rows, []string{topic, numberText(number), status(cmp.Or(refused, err))})
	})
	slices.SortFunc(rows, func(a, b []string) int { return strings.Compare(a[0]+a[1], b[0]+b[1]) })
	fmt.Fprintln(terminal.Out)
	Columns(terminal.Out, append([][]string{{"TOPIC", "PARTITION", "STATUS"}}, rows...), []int{30, 15, 15}, " ")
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

func toolResetsOffsets(ctx context.Context, terminal Terminal, args *arguments, retry *retrier, names []string) error {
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
	widths := []int{30, 30, 10, 15}
	hashOrder(names, 16, hashText)
	var changed []string
	for i, name := range names {
		failed := func(err error) error {
			if len(changed) == 0 {
				return err
			}
			fmt.Fprintln(terminal.Err, "These offsets were set before the error:") // which has room for only a few names
			Columns(terminal.Err, rows, widths, " ")
			if i+1 < len(names) {
				err = fmt.Errorf("%w; not tried: %s", err, admin.Some(names[i+1:]))
			}
			return admin.Partly("reset the offsets of %s", changed, []string{name}, err)
		}
		var group *admin.Group
		err := retry.do(ctx, func(client *admin.Client) (err error) {
			group, err = admin.FindGroup(ctx, client, name)
			return err
		})
		if err != nil {
			return failed(err)
		}
		if group.State != "Empty" && group.State != "Dead" {
			fmt.Fprintf(terminal.Out, "\nError: Assignments can only be reset if the group '%s' is inactive, but the current state is %s.\n", name, group.State)
			continue
		}
		offsets, planned := plan[name]
		switch {
		case args.has("from-file") && !planned:
			fmt.Fprintf(terminal.Out, "\nError: No reset plan for group %s found\n", name)
		case planned:
			err = retry.do(ctx, func(client *admin.Client) error { return keepWithinLogs(ctx, terminal, client, offsets) })
		default:
			err = retry.do(ctx, func(client *admin.Client) (err error) {
				offsets, err = toolPlansOffsets(ctx, terminal, args, client, name, to)
				return err
			})
		}
		if err == nil && args.has("execute") && len(offsets) > 0 {
			// A step of its own: a new plan would shift offsets that a failed commit has changed.
			err = retry.do(ctx, func(client *admin.Client) error { return admin.CommitOffsets(ctx, client, name, offsets) })
			if err == nil {
				changed = append(changed, name)
			}
		}
		if err != nil {
			return failed(err)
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
	Columns(terminal.Out, rows, widths, " ")
	return nil
}

// keepWithinLogs replaces offsets outside their logs. A consumer would reset such an offset as it likes.
func keepWithinLogs(ctx context.Context, terminal Terminal, client *admin.Client, offsets map[cluster.TopicPartition]int64) error {
	partitions := slices.SortedFunc(maps.Keys(offsets), cluster.TopicPartition.Compare)
	extents := admin.ReadExtents(ctx, client, partitions)
	for _, p := range partitions {
		if err := extents[p].Err; err != nil {
			return err
		}
		if nearest := extents[p].Nearest(offsets[p]); nearest != offsets[p] {
			fmt.Fprintf(terminal.Err, "WARN: New offset (%d) is outside the log of partition %s. Value will be set to %d\n", offsets[p], p, nearest)
			offsets[p] = nearest
		}
	}
	return nil
}

func toolPlansOffsets(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, name string, to admin.Position) (map[cluster.TopicPartition]int64, error) {
	partitions, err := PartitionsOf(ctx, client, args.all("topic"))
	if args.has("all-topics") {
		var committed map[cluster.TopicPartition]*int64
		committed, err = admin.CommittedOffsets(ctx, client, name)
		partitions = slices.Collect(maps.Keys(committed))
	}
	if err != nil {
		return nil, err
	}
	offsets, err := admin.NewOffsets(ctx, client, name, partitions, to)
	if errors.Is(err, admin.ErrNotCommitted) {
		return nil, usageError(err.Error())
	}
	if err == nil && to.Name == "time" {
		later := admin.OffsetsAt(ctx, client, partitions, max(to.Number, 0))
		hashOrder(partitions, 16, func(p cluster.TopicPartition) int32 { return hashPartition(p.Topic, p.Partition) })
		for _, p := range partitions {
			if later[p] == (admin.Listed{Offset: -1}) && !args.has("export") { // the warning would be a line of the file
				fmt.Fprintf(terminal.Out, "\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", p.Partition, p.Topic)
			}
		}
	}
	return offsets, err
}

// readOffsets reads a file that --export has made: [GROUP,]TOPIC,PARTITION,OFFSET in each line.
func readOffsets(path string, names []string) (map[string]map[cluster.TopicPartition]int64, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	table := csv.NewReader(strings.NewReader(strings.TrimPrefix(string(text), "\ufeff"))) // spreadsheets write a byte order mark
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
		if offset < 0 {
			return nil, usageError(fmt.Sprintf("%s, line %d: Invalid negative offset", path, line))
		}
		if plan[fields[0]] == nil {
			plan[fields[0]] = map[cluster.TopicPartition]int64{}
		}
		plan[fields[0]][cluster.TopicPartition{Topic: fields[1], Partition: int32(partition)}] = offset
	}
}
