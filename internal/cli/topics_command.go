package cli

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

	"understudy/internal/admin"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func topicCommand() *cobra.Command {
	var t target
	cmd := &cobra.Command{Use: "topic", Short: "List, show, create, enlarge and delete topics"}
	t.register(cmd)
	var internal bool
	list := &cobra.Command{
		Use: "list", Short: "List the topics", Args: cobra.NoArgs,
		RunE: t.do(func(ctx context.Context, s *session, _ []string) error { return showTopics(ctx, s, internal) }),
	}
	list.Flags().BoolVar(&internal, "internal", false, "also list the topics of the brokers themselves")
	show := &cobra.Command{
		Use: "show TOPIC", Short: "Show a topic with its partitions and settings", Args: cobra.ExactArgs(1), ValidArgsFunction: t.complete(topicNames),
		RunE: t.do(func(ctx context.Context, s *session, args []string) error { return showTopic(ctx, s, args[0]) }),
	}
	var spec admin.TopicSpec
	var settings []string
	create := &cobra.Command{
		Use: "create TOPIC", Short: "Create a topic", Args: cobra.ExactArgs(1),
		RunE: t.do(func(ctx context.Context, s *session, args []string) error {
			var err error
			if spec.Settings, err = parsePairs(settings); err != nil {
				return err
			}
			spec.Name = args[0]
			if err := admin.CreateTopic(ctx, s.Client, spec); err != nil {
				return err
			}
			s.say("Created topic %s.", spec.Name)
			return nil
		}),
	}
	create.Flags().Int32VarP(&spec.Partitions, "partitions", "p", 0, "the number of partitions; 0: the cluster's default")
	create.Flags().Int16VarP(&spec.Factor, "replicas", "r", 0, "the number of replicas of each partition; 0: the cluster's default")
	create.Flags().StringArrayVar(&settings, "set", nil, "KEY=VALUE, a setting of the topic; can be repeated")
	grow := &cobra.Command{
		Use: "grow TOPIC PARTITIONS", Short: "Raise the number of partitions", Args: cobra.ExactArgs(2), ValidArgsFunction: t.complete(topicNames),
		RunE: t.do(func(ctx context.Context, s *session, args []string) error {
			count, err := strconv.ParseInt(args[1], 10, 32)
			if err != nil {
				return fmt.Errorf("%s: give the new number of partitions, up to %d", args[1], math.MaxInt32)
			}
			if err := admin.AddPartitions(ctx, s.Client, args[0], int32(count), nil); err != nil {
				return aboutTopic(args[0], err)
			}
			s.say("Topic %s has %d partitions.", args[0], count)
			return nil
		}),
	}
	remove := &cobra.Command{
		Use: "delete TOPIC…", Short: "Delete topics and their records", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.complete(topicNames),
		RunE: t.do(func(ctx context.Context, s *session, args []string) error {
			for _, name := range args {
				if err := admin.DeleteTopics(ctx, s.Client, []string{name}); err != nil {
					return aboutTopic(name, err)
				}
			}
			s.say("Deleted: %s.", strings.Join(args, ", "))
			return nil
		}),
	}
	cmd.AddCommand(list, show, create, grow, remove)
	return cmd
}

// aboutTopic names the topic in an error.
func aboutTopic(name string, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("there is no topic %s", name)
	}
	return fmt.Errorf("topic %s: %w", name, err)
}

// parsePairs reads KEY=VALUE.
func parsePairs(pairs []string) (map[string]string, error) {
	values := map[string]string{}
	for _, pair := range pairs {
		name, value, found := strings.Cut(pair, "=")
		if !found || name == "" {
			return nil, fmt.Errorf("%s: write KEY=VALUE", pair)
		}
		values[name] = value
	}
	return values, nil
}

func showTopics(ctx context.Context, s *session, internal bool) error {
	names, err := admin.ListTopics(ctx, s.Client, internal)
	if err != nil {
		return err
	}
	topics, err := admin.DescribeTopics(ctx, s.Client, names)
	if err != nil {
		return err
	}
	var rows [][]string
	for _, topic := range topics {
		offline, behind := 0, 0
		for _, p := range topic.Partitions {
			if p.Leader < 0 {
				offline++
			} else if p.UnderReplicated() {
				behind++
			}
		}
		var state []string
		if offline > 0 {
			state = append(state, fmt.Sprintf("%d without leader", offline))
		}
		if behind > 0 {
			state = append(state, fmt.Sprintf("%d not in sync", behind))
		}
		rows = append(rows, []string{
			topic.Name, strconv.Itoa(len(topic.Partitions)), strconv.Itoa(topic.Partitions[0].Factor()),
			cmp.Or(strings.Join(state, ", "), "ok"), settingsText(&topic),
		})
	}
	return s.show(append([]admin.Topic{}, topics...), "TOPIC PARTITIONS REPLICAS STATE SETTINGS", rows)
}

func settingsText(t *admin.Topic) string {
	if t.Hidden != "" {
		return "(hidden from this user)"
	}
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(t.Settings)) {
		texts = append(texts, name+"="+t.Settings[name])
	}
	return strings.Join(texts, " ")
}

// storedPartition is a partition with the range of its records.
type storedPartition struct {
	admin.Partition
	First int64 `json:"first"` // the offset of the first record; -1: unknown, without a leader
	End   int64 `json:"end"`   // the offset of the next record
}

func showTopic(ctx context.Context, s *session, name string) error {
	topics, err := admin.DescribeTopics(ctx, s.Client, []string{name})
	if err != nil {
		return aboutTopic(name, err)
	}
	starts, err := s.ListStartOffsets(ctx, name)
	if err != nil {
		return err
	}
	ends, err := s.ListEndOffsets(ctx, name)
	if err != nil {
		return err
	}
	offset := func(listed kadm.ListedOffsets, number int32) int64 {
		if found, ok := listed.Lookup(name, number); ok && found.Err == nil {
			return found.Offset
		}
		return -1
	}
	text := func(offset int64) string {
		if offset < 0 {
			return "-"
		}
		return strconv.FormatInt(offset, 10)
	}
	var rows [][]string
	var partitions []storedPartition
	for _, p := range topics[0].Partitions {
		stored := storedPartition{p, offset(starts, p.Partition), offset(ends, p.Partition)}
		partitions = append(partitions, stored)
		leader := text(int64(p.Leader))
		rows = append(rows, []string{strconv.Itoa(int(p.Partition)), leader, admin.Join(p.Replicas, ","), admin.Join(p.InSync, ","), text(stored.First), text(stored.End)})
	}
	s.say("Topic %s, settings: %s\n", name, cmp.Or(settingsText(&topics[0]), "the cluster's defaults"))
	return s.show(struct {
		admin.Topic
		Partitions []storedPartition `json:"partitions"`
	}{topics[0], partitions}, "PARTITION LEADER REPLICAS IN-SYNC FIRST END", rows)
}
