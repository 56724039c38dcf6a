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
	"sync"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"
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
			if spec.Settings, err = parsePairs(settings, true); err != nil {
				return err
			}
			if spec.Partitions < -1 || spec.Factor < -1 { // -1 is the protocol's default
				return errors.New("--partitions and --replicas cannot be negative")
			}
			spec.Name = args[0]
			if err := admin.CreateTopic(ctx, s.Client, spec); err != nil {
				return err
			}
			return s.done(map[string]string{"created": spec.Name}, "Created topic %s.", spec.Name)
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
			keys := cluster.RulesOf(args[0]).KeyedBy
			if found, err := admin.FindTopic(ctx, s.Client, args[0]); keys != "" || err == nil && found.IsInternal {
				return fmt.Errorf("topic %s belongs to the brokers: with more partitions, they would no longer find %s",
					args[0], cmp.Or(keys, "their records"))
			}
			if err := admin.AddPartitions(ctx, s.Client, args[0], int32(count), nil); err != nil {
				return aboutTopic(args[0], err)
			}
			return s.done(map[string]any{"topic": args[0], "partitions": count}, "Topic %s has %d partitions.", args[0], count)
		}),
	}
	var dry bool
	remove := &cobra.Command{
		Use: "delete TOPIC…", Short: "Delete topics and their records", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.complete(topicNames),
		RunE: t.do(func(ctx context.Context, s *session, args []string) error {
			return deleteTopics(ctx, s, distinct(args), dry)
		}),
	}
	remove.Flags().BoolVar(&dry, "dry-run", false, "only show what would be deleted")
	cmd.AddCommand(list, show, create, grow, remove)
	return cmd
}

// distinct returns each name once, in their order.
func distinct(names []string) (once []string) {
	for _, name := range names {
		if !slices.Contains(once, name) {
			once = append(once, name)
		}
	}
	return once
}

// deleteTopics deletes none of the topics unless all exist, and says first what they have.
func deleteTopics(ctx context.Context, s *session, names []string, dry bool) error {
	var contents []string
	var deletions []*admin.Deletion
	readers, complete := admin.GroupsByTopic(ctx, s.Client)
	for _, name := range names {
		partitions, err := tools.PartitionsOf(ctx, s.Client, []string{name})
		if strings.Contains(name, ":") { // no partition can be deleted
			err = kerr.UnknownTopicOrPartition
		}
		if err != nil {
			return aboutTopic(name, err)
		}
		records, unknown := int64(0), 0
		for _, log := range admin.ReadExtents(ctx, s.Client, partitions) {
			if records += log.End - log.First; log.Err != nil {
				unknown++
			}
		}
		// Compaction and transactions leave offsets without records.
		text := fmt.Sprintf("Topic %s, partitions: %d, records to delete: up to %d", name, len(partitions), records)
		if unknown > 0 {
			text += fmt.Sprintf(", and those of %d partition%s without an answer", unknown, admin.Plural(unknown))
		}
		deletion, err := admin.PlanDeletion(ctx, s.Client, name)
		if err != nil {
			return aboutTopic(name, err)
		}
		if deletion.Internal {
			text += "; the brokers keep " + deletion.InternalContent() + " in it"
		}
		if len(readers[name]) > 0 {
			text += "; groups that read it: " + admin.Some(readers[name])
		}
		if len(deletion.Down) > 0 {
			text += "; down: " + admin.BrokerList(deletion.Down)
		}
		contents, deletions = append(contents, text), append(deletions, deletion)
	}
	for _, text := range contents {
		s.note("%s", text)
	}
	if !complete {
		s.note("WARN: not all groups have answered, so readers may be missing")
	}
	s.warnOfHiddenGroups(ctx)
	if dry {
		return s.wouldDelete(names)
	}
	return s.carryOut(ctx, deletions)
}

// carryOut reports only those topics as deleted whose replicas all brokers have dropped.
func (s *session) carryOut(ctx context.Context, deletions []*admin.Deletion) error {
	var failed error
	var waiting sync.WaitGroup
	unconfirmed := make([][]int32, len(deletions))
	for i, d := range deletions {
		if err := d.Begin(ctx, s.Client); err != nil {
			failed, deletions = aboutTopic(d.Name, err), deletions[:i]
			break
		}
		waiting.Go(func() { unconfirmed[i] = d.Await(ctx, s.Client) })
	}
	waiting.Wait()
	var gone []string
	for i, d := range deletions {
		var awaited []string
		if len(d.Down) > 0 {
			awaited = append(awaited, "the start of "+admin.BrokerList(d.Down))
		}
		if len(unconfirmed[i]) > 0 {
			awaited = append(awaited, "a confirmation from "+admin.BrokerList(unconfirmed[i]))
		}
		if len(awaited) == 0 {
			gone = append(gone, d.Name)
			continue
		}
		failed = errors.Join(failed, fmt.Errorf("topic %s is gone for clients, but its deletion waits for %s. %s",
			d.Name, strings.Join(awaited, ", and for "), admin.DeletionRemedy))
	}
	return errors.Join(failed, s.deleted(gone))
}

func (s *session) deleted(names []string) error {
	if len(names) == 0 {
		return nil
	}
	return s.done(map[string][]string{"deleted": names}, "Deleted: %s.", strings.Join(names, ", "))
}

func (s *session) wouldDelete(names []string) error {
	return s.done(map[string][]string{"wouldDelete": names}, "Would delete: %s.", strings.Join(names, ", "))
}

// aboutTopic names the topic in an error.
func aboutTopic(name string, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("there is no topic %s", name)
	}
	if name == "" {
		return err
	}
	return fmt.Errorf("topic %s: %w", name, err)
}

// parsePairs reads KEY=VALUE. Two values for a key are an error, unless the last one counts.
func parsePairs(pairs []string, lastCounts bool) (map[string]string, error) {
	values := map[string]string{}
	for _, pair := range pairs {
		name, value, found := strings.Cut(pair, "=")
		if !found || name == "" {
			return nil, fmt.Errorf("%s: write KEY=VALUE", pair)
		}
		if earlier, repeated := values[name]; repeated && earlier != value && !lastCounts {
			return nil, fmt.Errorf("%s has two values; give it once", name)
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
	names = slices.DeleteFunc(names, func(name string) bool { return !internal && cluster.RulesOf(name).Internal() })
	topics, err := admin.DescribeTopics(ctx, s.Client, names)
	if err != nil {
		return err
	}
	admin.RevealPartitions(ctx, s.Client, topics)
	running, err := admin.ReadTopicMetadata(ctx, s.Client)
	if err != nil {
		return err
	}
	if sight := running.ReadSight(ctx, s.Client, nil); !sight.Whole() {
		s.note("WARN: %s", sight.Gap())
	}
	silent := running.Probe(ctx, s.Client) // one that hangs stays the leader of partitions without other replicas
	if len(silent) > 0 {
		s.note("WARN: there is no answer from %s", admin.BrokerList(slices.Collect(maps.Keys(silent))))
	}
	s.warnOfUnresponsive(running)
	var rows [][]string
	for _, topic := range topics {
		offline, unanswered, behind, moving := 0, 0, 0, 0
		for _, p := range topic.Partitions {
			if p.Moves() {
				moving++
			}
			switch {
			case p.Leader < 0:
				offline++
			case silent[p.Leader] != nil, running.Replaced(p.Leader) != nil, !running.Runs(p.Leader): // it may have gone since
				unanswered++
			case p.UnderReplicated():
				behind++
			}
		}
		var state []string
		if offline > 0 {
			state = append(state, fmt.Sprintf("%d without leader", offline))
		}
		if unanswered > 0 {
			state = append(state, fmt.Sprintf("%d without an answer", unanswered))
		}
		if behind > 0 {
			state = append(state, fmt.Sprintf("%d under-replicated", behind))
		}
		if moving > 0 {
			state = append(state, fmt.Sprintf("%d moving", moving))
		}
		rows = append(rows, []string{
			topic.Name, strconv.Itoa(len(topic.Partitions)), strconv.Itoa(topic.Factor()),
			cmp.Or(strings.Join(state, ", "), "ok"), settingsText(&topic),
		})
	}
	s.noteInherited(topics...)
	return s.show(append([]admin.Topic{}, topics...), "TOPIC PARTITIONS REPLICAS STATE SETTINGS", rows)
}

// noteInherited says which of the settings that are shown change with those of the brokers.
func (s *session) noteInherited(topics ...admin.Topic) {
	byKey := map[string][]string{}
	for _, topic := range topics {
		for _, key := range topic.Inherited {
			byKey[key] = append(byKey[key], topic.Name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if !s.json {
			s.note("%s is the brokers' value in %s.", key, admin.Some(byKey[key]))
		}
	}
}

func (s *session) warnUnequalRetention(ctx context.Context, topic string) {
	for _, text := range admin.UnequalRetention(ctx, s.Client, topic) {
		s.note("WARN: %s", text)
	}
}

func settingsText(t *admin.Topic) string {
	if strings.HasPrefix(t.Hidden, admin.SettingsUnread) {
		return "(not known; check the coordinators)"
	}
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

	Tiers *admin.Tiers `json:"tiers,omitempty"`
}

func showTopic(ctx context.Context, s *session, name string) error {
	topics, err := admin.DescribeTopics(ctx, s.Client, []string{name})
	if err != nil {
		return aboutTopic(name, err)
	}
	admin.RevealPartitions(ctx, s.Client, topics)
	var all []cluster.TopicPartition
	for _, p := range topics[0].Partitions {
		all = append(all, cluster.TopicPartition{Topic: name, Partition: p.Partition})
	}
	extents := admin.ReadExtents(ctx, s.Client, all)
	silent := map[int32]error{}
	for i, p := range topics[0].Partitions {
		silent[p.Leader] = cmp.Or(silent[p.Leader], extents[all[i]].Err)
	}
	tiers := admin.ReadTiers(ctx, s.Client, admin.WithoutLeaders(topics, silent)...)[name]
	if err := ctx.Err(); err != nil {
		return err
	}
	var rows [][]string
	var partitions []storedPartition
	for i, p := range topics[0].Partitions {
		log := extents[all[i]]
		if p.Undescribed() {
			s.note("WARN: partition %s has no leader yet: none of its brokers has run since it was created", all[i])
		} else if log.Err != nil {
			s.note("WARN: %v", log.Err)
		}
		if p.Moves() {
			s.note("Partition %s moves from %s to %s.", all[i], admin.Join(p.Origin(), ","), admin.Join(p.Target(), ","))
		}
		partitions = append(partitions, storedPartition{p, log.First, log.End, nil})
		rows = append(rows, []string{
			strconv.Itoa(int(p.Partition)), tools.OffsetText(int64(p.Leader)), admin.Join(p.Replicas, ","), admin.Join(p.InSync, ","),
			tools.OffsetText(log.First), tools.OffsetText(log.End),
		})
	}
	heading := "PARTITION LEADER REPLICAS IN-SYNC FIRST END"
	if tiers != nil {
		heading += " " + tiersHeading
		for i := range tiers {
			partitions[i].Tiers, rows[i] = &tiers[i], append(rows[i], tiersCells(tiers[i])...)
		}
	}
	s.noteInherited(topics[0])
	if topics[0].Hidden == "" {
		s.warnUnequalRetention(ctx, name)
	}
	s.say("Topic %s, settings: %s\n", name, cmp.Or(settingsText(&topics[0]), "the cluster's defaults"))
	return s.show(struct {
		admin.Topic
		Partitions []storedPartition `json:"partitions"`
	}{topics[0], partitions}, heading, rows)
}
