package cli

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

func partitionCommand() *cobra.Command {
	var t target
	cmd := &cobra.Command{Use: "partition", Short: "Elect preferred leaders, and move partitions to other brokers"}
	t.register(cmd)
	elect := &cobra.Command{
		Use: "elect [TOPIC…]", Short: "Let the preferred brokers lead; without a topic, everywhere", ValidArgsFunction: t.complete(topicNames),
		RunE: t.do(electPreferred),
	}
	var move mover
	var to []int32
	moving := &cobra.Command{
		Use: "move TOPIC… --to BROKER,BROKER", Short: "Spread the replicas of topics over the given brokers", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.complete(topicNames),
		Long: `Spreads the replicas of topics evenly over the given brokers, with few moves, and waits until they have moved. Each
partition keeps its number of replicas, and clients can use it all the time.`,
		RunE: t.do(func(ctx context.Context, s *session, topics []string) error {
			return move.spread(ctx, s, topics, to, 0)
		}),
	}
	moving.Flags().Int32SliceVar(&to, "to", nil, "the ids of the brokers")
	t.completeFlag(moving, "to", brokerNames)
	move.register(moving, 0)
	_ = moving.MarkFlagRequired("to") // it exists
	wait := &cobra.Command{
		Use: "wait", Short: "Wait until no partition moves, and remove the limits of the moves", Args: cobra.NoArgs,
		RunE: t.do(func(ctx context.Context, s *session, _ []string) error { return awaitAllMoves(ctx, s) }),
	}
	cancel := &cobra.Command{
		Use: "cancel [TOPIC…]", Short: "Return moving partitions to their brokers; without a topic, all", ValidArgsFunction: t.complete(topicNames),
		RunE: t.do(cancelMoves),
	}
	cmd.AddCommand(elect, moving, wait, cancel)
	return cmd
}

func electPreferred(ctx context.Context, s *session, topics []string) error {
	var partitions []cluster.TopicPartition // none: all
	if len(topics) > 0 {
		var err error
		if partitions, err = tools.PartitionsOf(ctx, s.Client, topics); err != nil {
			return err
		}
	}
	results, err := admin.ElectLeaders(ctx, s.Client, partitions, false)
	if err != nil {
		return err
	}
	var rows [][]string
	changed := []string{}
	var waiting []string
	var failures []error
	for _, result := range results {
		switch {
		case result.Err == nil:
			changed = append(changed, result.Partition.String())
			rows = append(rows, []string{result.Partition.String()})
		case admin.IsAny(result.Err, kerr.PreferredLeaderNotAvailable, kerr.EligibleLeadersNotAvailable):
			waiting = append(waiting, result.Partition.String())
		case !errors.Is(result.Err, kerr.ElectionNotNeeded):
			failures = append(failures, fmt.Errorf("partition %s: %w", result.Partition, result.Err))
		}
	}
	if len(waiting) > 0 {
		failures = append(failures, fmt.Errorf("the preferred brokers of these partitions are down or not in sync: %s", admin.Some(waiting)))
	} else if len(rows) == 0 && len(failures) == 0 {
		s.say("The preferred brokers lead already.")
	}
	if len(rows) > 0 || s.json {
		if err := s.show(changed, "ELECTED", rows); err != nil {
			return err
		}
	}
	return errors.Join(failures...)
}
