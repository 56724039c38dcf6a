package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

func tierCommand() *cobra.Command {
	var t target
	cmd := &cobra.Command{Use: "tier", Short: "List, restore and take over the topics in tiered storage"}
	t.register(cmd)
	list := &cobra.Command{Use: "list [TOPIC…]", Short: "List the topics in the object store, also deleted ones and those of other clusters", RunE: t.do(listStored)}

	var r restoreOptions
	restore := &cobra.Command{
		Use: "restore [TOPIC…]", Short: "Bring topics or deleted records back from the object store; without a topic, list them",
		Long: `Creates a topic that the cluster lacks, with its offsets and settings, and its remote segments.
A topic that exists gets the remote segments that the cluster has forgotten; with --undelete, also those of deleted records.

TOPIC is a name, or an id from "tier list". A retention that would delete restored records within a day is lifted.
The records stay where they are in the object store. The command can be repeated.`,
		RunE: t.do(r.restoreAll),
	}
	restore.Flags().BoolVar(&r.dry, "dry-run", false, "only show the plan")
	restore.Flags().BoolVar(&r.undelete, "undelete", false, "also bring back records that retention or kafka-delete-records has deleted")
	restore.Flags().BoolVar(&r.force, "force", false, "also restore if the object store does not list the last segments, and give those up")
	restore.Flags().StringVar(&r.as, "as", "", "another name for the topic")
	restore.Flags().Int16Var(&r.replicas, "replicas", 0, "the replicas of each partition; by default as before, as far as there are brokers")

	var dry, force bool
	claim := &cobra.Command{
		Use: "claim [TOPIC…]", Short: "Hand the remote segments of topics over to this cluster; without a topic, all",
		Long: `After a restore, and in a clone, the brokers read their remote segments, but upload and delete none. This command
makes the cluster their owner, and stops the former one. Never run it in a clone whose original is still in use.`,
		ValidArgsFunction: t.complete(topicNames),
		RunE: t.do(func(ctx context.Context, s *session, topics []string) error {
			if !force {
				if err := checkUpToDate(ctx, s, topics); err != nil {
					return fmt.Errorf("nothing was handed over: %w; name the other topics to claim only those; --force claims without this check", err)
				}
			}
			return claimStored(ctx, s, topics, dry)
		}),
	}
	claim.Flags().BoolVar(&dry, "dry-run", false, "only show what would change its owner")
	claim.Flags().BoolVar(&force, "force", false, "also claim if the object store has later records than this cluster, and give those up")
	cmd.AddCommand(list, restore, claim)
	return cmd
}

// perform runs a task of tiered storage, and shows its progress.
func (s *session) perform(ctx context.Context, broker int32, task cluster.TierTask) (cluster.TierResult, error) {
	shown := time.Now()
	return admin.PerformTierTask(ctx, s.Client, broker, task, func(segments int64) {
		if time.Since(shown) >= 2*time.Second {
			shown = time.Now()
			s.note("%s: broker %d has examined %d segments", task.Action, broker, segments)
		}
	})
}

// storedTopics asks the first broker that knows how.
func storedTopics(ctx context.Context, s *session, words []string) (*admin.ClusterState, []cluster.StoredTopic, error) {
	state, err := admin.ReadMetadata(ctx, s.Client)
	if err != nil {
		return nil, nil, err
	}
	for _, broker := range state.Brokers {
		result, err := s.perform(ctx, broker, cluster.TierTask{Action: cluster.TierList, Names: words})
		if errors.Is(err, admin.ErrNoTierTasks) {
			continue
		}
		for _, word := range words {
			if err == nil && !slices.ContainsFunc(result.Topics, func(t cluster.StoredTopic) bool { return t.IsCalled(word) }) {
				err = fmt.Errorf(`the object store has no topic %s; see "understudy tier list", and check the brokers' bucket and key.prefix`, word)
			}
		}
		return state, result.Topics, err
	}
	return nil, nil, errors.New("no broker knows this command; it needs this version of understudy")
}

func topicWithID(state *admin.ClusterState, id string) *admin.Topic {
	if at := slices.IndexFunc(state.Topics, func(t admin.Topic) bool { return t.ID == id }); at >= 0 {
		return &state.Topics[at]
	}
	return nil
}

func storedState(state *admin.ClusterState, stored *cluster.StoredTopic) string {
	switch live := topicWithID(state, stored.ID); {
	case live != nil && live.Name != stored.Name():
		return "in use as " + live.Name
	case live != nil:
		return "in use"
	case stored.DeletedMs != 0:
		return "deleted " + admin.TimeText(time.UnixMilli(stored.DeletedMs))
	}
	return "not in this cluster"
}

func listStored(ctx context.Context, s *session, words []string) error {
	state, topics, err := storedTopics(ctx, s, words)
	if err != nil {
		return err
	}
	var rows [][]string
	for _, t := range topics {
		owner := cmp.Or(t.Owner, "unknown")
		if t.Ours {
			owner = "this cluster"
		}
		rows = append(rows, []string{t.Name(), t.ID, fmt.Sprint(t.Partitions), fmt.Sprint(t.Segments), storedState(state, &t), owner})
	}
	return s.show(append([]cluster.StoredTopic{}, topics...), "TOPIC ID PARTITIONS SEGMENTS STATE OWNER", rows)
}

// checkUpToDate returns an error if the copies of this cluster would replace records that the former owner has copied since.
func checkUpToDate(ctx context.Context, s *session, words []string) error {
	state, stored, err := storedTopics(ctx, s, nil)
	for _, t := range stored {
		live := topicWithID(state, t.ID)
		if t.Ours || (t.Segments == 0 && t.Owner == "") || live == nil || (len(words) > 0 && !slices.Contains(words, live.Name)) {
			continue
		}
		r, err := new(restoreOptions).choose(s, state, stored, t.ID)
		if err == nil {
			r.Partitions, err = r.revive(ctx, true)
		}
		if err == nil && slices.ContainsFunc(r.Partitions, func(p cluster.RestoredPartition) bool { return p.Diverged > 0 }) {
			err = errors.New(laterCopies)
		}
		if err != nil {
			return fmt.Errorf("topic %s: %w", live.Name, err)
		}
	}
	return err
}

func claimStored(ctx context.Context, s *session, words []string, dry bool) error {
	state, err := admin.ReadMetadata(ctx, s.Client)
	if err != nil {
		return err
	}
	changed, reached := []cluster.TierClaimed{}, map[string]bool{}
	var rows [][]string
	var failures []error
	for _, broker := range state.Brokers {
		result, err := s.perform(ctx, broker, cluster.TierTask{Action: cluster.TierClaim, Names: words, DryRun: dry})
		if err != nil {
			failures = append(failures, err)
			continue
		}
		for _, one := range result.Claims {
			name := fmt.Sprintf("%s-%d", one.Topic, one.Partition)
			if one.From != "" && !reached[name] {
				topic := one.Topic
				if one.Deleted {
					topic += " (deleted here)"
				}
				changed, rows = append(changed, one), append(rows, []string{topic, fmt.Sprint(one.Partition), one.From})
			}
			reached[name], reached[one.Topic] = true, true
		}
	}
	if len(changed) > 0 || s.json {
		failures = append(failures, s.show(changed, "TOPIC PARTITION FORMER-OWNER", rows))
	}
	if err := cmp.Or(errors.Join(failures...), checkClaimed(ctx, s, words, reached)); err != nil {
		return err
	}
	switch {
	case len(changed) == 0:
		s.say("Nothing has to be handed over.")
	case dry:
		s.say("Nothing was changed.")
	default:
		s.say("This cluster owns these remote segments now.")
	}
	return nil
}

// checkClaimed returns an error for the topics and partitions for which no broker has answered.
func checkClaimed(ctx context.Context, s *session, words []string, reached map[string]bool) error {
	names, err := admin.ListTopics(ctx, s.Client, false)
	if err != nil {
		return err
	}
	topics, err := admin.DescribeTopics(ctx, s.Client, names)
	missed := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return reached[word] })
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			if topic.Tiered() && !reached[p.String()] && (len(words) == 0 || reached[topic.Name]) {
				missed = append(missed, p.String())
			}
		}
	}
	if len(missed) > 0 {
		return fmt.Errorf("these are not tiered or have no leader, and were not handed over: %s", admin.Some(missed))
	}
	return err
}
