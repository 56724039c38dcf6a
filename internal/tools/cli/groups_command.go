package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

func groupCommand() *cobra.Command {
	var t target
	cmd := &cobra.Command{Use: "group", Short: "List, show, reset and delete consumer groups"}
	t.register(cmd)
	complete := t.complete(groupNames)
	list := &cobra.Command{
		Use: "list", Short: "List the groups", Args: cobra.NoArgs,
		RunE: t.onActive(func(ctx context.Context, s *session, _ []string) error {
			before := admin.CheckCoordinators(ctx, s.Client) // one may return between the listing and the check after it
			groups, err := admin.ListGroups(ctx, s.Client)
			if err != nil && len(groups) == 0 {
				return err
			}
			s.warnOfHiddenGroups(ctx)
			var rows [][]string
			for _, group := range groups {
				rows = append(rows, []string{group.Name, group.State})
			}
			return errors.Join(s.show(groups, "GROUP STATE", rows), err, cmp.Or(before, admin.CheckCoordinators(ctx, s.Client)))
		}),
	}
	show := &cobra.Command{
		Use: "show GROUP", Short: "Show how far a group has read, and who reads", Args: cobra.ExactArgs(1), ValidArgsFunction: complete,
		RunE: t.onActive(func(ctx context.Context, s *session, args []string) error { return showGroup(ctx, s, args[0]) }),
	}
	var topics []string
	var to string
	var dry bool
	reset := &cobra.Command{
		Use: "reset GROUP --to POSITION", Short: "Reset a group's offsets", Args: cobra.ExactArgs(1), ValidArgsFunction: complete,
		RunE: t.onActive(func(ctx context.Context, s *session, args []string) error {
			return resetGroup(ctx, s, args[0], topics, to, dry)
		}),
	}
	reset.Flags().StringArrayVar(&topics, "topic", nil, "TOPIC or TOPIC:0,1,2; can be repeated; default: everything that the group has read")
	t.completeFlag(reset, "topic", topicNames)
	reset.Flags().StringVar(&to, "to", "", "earliest, latest, an offset, a time (2026-12-17T13:00:00Z), or a duration before now (90m)")
	reset.Flags().BoolVar(&dry, "dry-run", false, "only show the new offsets")
	remove := &cobra.Command{
		Use: "delete GROUP…", Short: "Delete groups without members, with their offsets", Args: cobra.MinimumNArgs(1), ValidArgsFunction: complete,
		RunE: t.onActive(func(ctx context.Context, s *session, args []string) error {
			return deleteGroups(ctx, s, distinct(args), dry)
		}),
	}
	remove.Flags().BoolVar(&dry, "dry-run", false, "only show what would be deleted")
	cmd.AddCommand(list, show, reset, remove)
	return cmd
}

// deleteGroups deletes none of the groups unless all can be deleted, and says first what they have.
func deleteGroups(ctx context.Context, s *session, names []string, dry bool) error {
	var contents []string
	for _, name := range names {
		group, err := admin.FindGroup(ctx, s.Client, name)
		switch {
		case err != nil:
			return fmt.Errorf("group %s: %w", name, err)
		case group.State == "Dead":
			return fmt.Errorf("there is no group %s", name)
		case len(group.Members) > 0:
			return fmt.Errorf("group %s has %d member%s: stop them first", name, len(group.Members), admin.Plural(len(group.Members)))
		}
		committed, err := admin.CommittedOffsets(ctx, s.Client, name)
		if err != nil {
			return fmt.Errorf("group %s: %w", name, err)
		}
		var offsets []string
		for _, p := range slices.SortedFunc(maps.Keys(committed), cluster.TopicPartition.Compare) {
			offsets = append(offsets, fmt.Sprintf("%s at %d", p, *committed[p]))
		}
		contents = append(contents, fmt.Sprintf("Group %s, offsets to delete: %s", name, cmp.Or(admin.Some(offsets), "none")))
	}
	for _, text := range contents {
		s.note("%s", text)
	}
	s.warnOfHiddenOffsets(ctx, "more offsets may be deleted")
	if dry {
		return s.wouldDelete(names)
	}
	for i, name := range names {
		// The client repeats a request whose response was lost, and then finds no group.
		if response, err := s.DeleteGroup(ctx, name); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			err = admin.Outcome(admin.Refused(err, response.ErrMessage))
			return errors.Join(fmt.Errorf("group %s: %w", name, err), s.deleted(names[:i]))
		}
	}
	return s.deleted(names)
}

func showGroup(ctx context.Context, s *session, name string) error {
	group, err := admin.DescribeGroup(ctx, s.Client, name, admin.AllOffsets)
	if err != nil {
		return err
	}
	if group.State == "Dead" {
		return fmt.Errorf("there is no group %s", name)
	}
	for _, err := range group.Unknown {
		s.note("WARN: %v", err)
	}
	s.warnOfHiddenOffsets(ctx, "partitions and their lag can be missing here")
	var rows [][]string
	var total, uncommitted int64
	for _, offset := range group.Offsets {
		committed, behind, reader := "-", "-", "-"
		if offset.Committed != nil {
			committed = tools.OffsetText(*offset.Committed)
		} else {
			uncommitted += offset.End - offset.First
		}
		if left, deleted, known := offset.Unread(); known {
			total += left
			behind = strconv.FormatInt(left, 10)
			if deleted > 0 {
				s.note("WARN: partition %s-%d: the offsets %d to %d were deleted before the group read them; records: up to %d",
					offset.Topic, offset.Partition, *offset.Committed, offset.First-1, deleted)
			} else if *offset.Committed > offset.End {
				s.note("WARN: partition %s-%d: the committed offset is after the end of the log", offset.Topic, offset.Partition)
			}
		}
		if offset.Member != nil {
			reader = offset.Member.Client + " " + strings.TrimPrefix(offset.Member.Host, "/")
		}
		rows = append(rows, []string{offset.Topic, strconv.Itoa(int(offset.Partition)), committed, tools.OffsetText(offset.End), behind, reader})
	}
	amount := strconv.FormatInt(total, 10)
	if len(group.Unknown) > 0 {
		amount = "at least " + amount
	}
	if uncommitted > 0 {
		amount += fmt.Sprintf(", and up to %d in partitions without a committed offset", uncommitted)
	}
	s.say("Group %s: %s, members: %d, records to read: %s\n", name, strings.ToLower(group.State), len(group.Members), amount)
	return s.show(group, "TOPIC PARTITION COMMITTED END LAG READER", rows)
}

// parsePosition reads the value of a flag that has a place in the log.
func parsePosition(flag, text string) (admin.Position, error) {
	if text == "earliest" || text == "latest" {
		return admin.Position{Name: text}, nil
	}
	if offset, err := strconv.ParseInt(text, 10, 64); err == nil {
		if strings.ContainsAny(text, "+-") {
			return admin.Position{}, fmt.Errorf("--%s %s: an offset has no sign; kafka-consumer-groups --shift-by moves a group by a distance", flag, text)
		}
		return admin.Position{Name: "offset", Number: offset}, nil
	}
	if back, err := time.ParseDuration(text); err == nil {
		return admin.Position{Name: "time", Number: time.Now().Add(-back.Abs()).UnixMilli()}, nil
	}
	at, err := admin.ParseTime(text)
	if err != nil {
		return admin.Position{}, fmt.Errorf("--%s %q: use earliest, latest, an offset, a time (2026-12-17T13:00:00Z), or a duration before now (90m)", flag, text)
	}
	return admin.Position{Name: "time", Number: at.UnixMilli()}, nil
}

// resetOffset is the change of a group's offset of a partition.
type resetOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      *int64 `json:"from"` // nil: nothing was committed
	To        int64  `json:"to"`
}

func resetGroup(ctx context.Context, s *session, name string, topics []string, text string, dry bool) error {
	to, err := parsePosition("to", text)
	if err != nil {
		return err
	}
	if name == "" {
		return errors.New("the name of the group is empty")
	}
	group, err := admin.FindGroup(ctx, s.Client, name)
	if err != nil {
		return err
	}
	if len(group.Members) > 0 {
		return fmt.Errorf("group %s has %d member%s, which would overwrite the offsets: stop them first",
			name, len(group.Members), admin.Plural(len(group.Members)))
	}
	committed, err := admin.CommittedOffsets(ctx, s.Client, name)
	if err != nil {
		return err
	}
	partitions := slices.Collect(maps.Keys(committed))
	if len(topics) > 0 {
		if partitions, err = tools.PartitionsOf(ctx, s.Client, topics); err != nil {
			return err
		}
	} else {
		s.warnOfHiddenOffsets(ctx, "the reset can leave out offsets")
	}
	if len(partitions) == 0 {
		return fmt.Errorf("group %s has read nothing yet: name a topic with --topic", name)
	}
	offsets, err := admin.NewOffsets(ctx, s.Client, name, partitions, to)
	if err != nil {
		return err
	}
	skipped, repeated := int64(0), int64(0)
	var uncommitted []cluster.TopicPartition
	for p, offset := range offsets {
		if from := committed[p]; from != nil {
			skipped, repeated = skipped+max(offset-*from, 0), repeated+max(*from-offset, 0)
		} else {
			uncommitted = append(uncommitted, p)
		}
	}
	for p, log := range admin.ReadExtents(ctx, s.Client, uncommitted) { // the group may have been about to read from the first
		skipped += max(offsets[p]-max(log.First, 0), 0)
	}
	if skipped+repeated > 0 {
		s.note("Group %s, records to skip unread: up to %d, to read again: up to %d", name, skipped, repeated)
	}
	outside := slices.DeleteFunc(partitions, func(p cluster.TopicPartition) bool { return offsets[p] == to.Number })
	if to.Name == "offset" && len(outside) > 0 {
		s.note("WARN: partitions that do not have offset %d get the nearest one: %d, such as %s", to.Number, len(outside), outside[0])
	}
	if group.State == "Dead" {
		s.note("WARN: there is no group %s yet: the reset creates it", name)
	}
	if len(topics) == 0 {
		left, err := group.Uncommitted(ctx, s.Client, committed)
		if err != nil {
			return err
		}
		if len(left) > 0 {
			s.note("WARN: partitions without a committed offset get none unless --topic names them: %d, such as %s", len(left), left[0])
		}
	}
	if !dry {
		if err := admin.CommitOffsets(ctx, s.Client, name, offsets); err != nil {
			return err
		}
	}
	var changes []resetOffset
	var rows [][]string
	for _, p := range slices.SortedFunc(maps.Keys(offsets), cluster.TopicPartition.Compare) {
		from := "-"
		if committed[p] != nil {
			from = strconv.FormatInt(*committed[p], 10)
		}
		changes = append(changes, resetOffset{p.Topic, p.Partition, committed[p], offsets[p]})
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition)), from, strconv.FormatInt(offsets[p], 10)})
	}
	return s.show(changes, "TOPIC PARTITION FROM TO", rows)
}

func (s *session) warnOfHiddenGroups(ctx context.Context) {
	if gap := admin.GroupsGap(ctx, s.Client); gap != "" {
		s.note("WARN: %s", gap)
	}
}

// warnOfHiddenOffsets says what follows if the user may not describe all topics: brokers leave out a group's offsets in those.
func (s *session) warnOfHiddenOffsets(ctx context.Context, consequence string) {
	if sight := new(admin.ClusterState).ReadSight(ctx, s.Client, nil); !sight.Whole() {
		s.note("WARN: %s, because %s", consequence, sight.Gap())
	}
}
