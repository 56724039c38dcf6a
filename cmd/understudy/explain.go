package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli"
	"understudy/internal/tools/doctor"
)

const (
	// explainBound is how long explain may take to read the ensemble.
	explainBound = 15 * time.Second
	// examineBound is how long it may take to examine the brokers. One that hangs costs some seconds in each step.
	examineBound = 45 * time.Second
	// recordBound limits how long a controller may need to write the record of an election.
	recordBound = 3 * time.Second
)

type explainOptions struct {
	program string // as the user has called it
	server  string
	asJSON  bool
	last    bool
	since   time.Duration
}

func explainCommand() *cobra.Command {
	var options explainOptions
	var cluster, format *string
	cmd := &cobra.Command{
		Use:   "explain TOPIC[-PARTITION] | --last",
		Short: "Tell who led a partition, what ended it, and why the next leader was chosen",
		Long: `Prints the elections of a topic or a partition as a timeline. With --last it tells the latest failover of the cluster: what
happened, who took over, how long producers had no leader, and what is left to do.`,
		Args: func(_ *cobra.Command, args []string) error {
			if options.last != (len(args) == 0) || len(args) > 1 {
				return errors.New("give a topic, a partition (TOPIC-PARTITION), or --last")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if *format != "text" && *format != "json" {
				return fmt.Errorf("--output %s: use text or json", *format)
			}
			options.asJSON, options.program = *format == "json", cli.Program(cmd)
			if !cmd.Flags().Changed("server") && *cluster != "" {
				options.server = *cluster
			}
			return explain(cmd.Context(), cmd.OutOrStdout(), options, strings.Join(args, ""))
		},
	}
	cluster, format = cli.Flags(cmd)
	cmd.PersistentFlags().Lookup("cluster").Usage = "brokers or coordinators, HOST:PORT,HOST:PORT; a file with client properties, or a profile; $UNDERSTUDY_CLUSTER changes the default, 127.0.0.1:2181"
	cmd.Flags().StringVar(&options.server, "server", "127.0.0.1:2181", "the same as --cluster")
	cmd.MarkFlagsMutuallyExclusive("server", "cluster")
	cmd.Flags().BoolVar(&options.last, "last", false, "tell the latest failover of the cluster")
	cmd.Flags().DurationVar(&options.since, "since", 0, "leave out what is older, for example 1h; default: everything")
	return cmd
}

func explain(ctx context.Context, out io.Writer, options explainOptions, subject string) error {
	ensemble, err := admin.FindEnsemble(ctx, options.server)
	if err != nil {
		return err
	}
	overview, err := readOverview(ctx, ensemble)
	if err != nil {
		return fmt.Errorf("read the journal from %s: %w", ensemble.Servers, err)
	}
	if overview.ClusterID == "" {
		return fmt.Errorf("no Kafka cluster has its znodes at %s: give --cluster a broker, or the brokers' zookeeper.connect with its chroot",
			ensemble.Servers)
	}
	if options.last {
		return explainLast(ctx, out, options, overview)
	}
	states := subjectOf(overview, subject)
	if len(states) == 0 {
		return fmt.Errorf("there is no topic and no partition %s", subject)
	}
	var since time.Time
	if options.since > 0 {
		since = overview.At.Add(-options.since)
	}
	if options.asJSON {
		return printJSON(out, elections(overview, states, since), overview)
	}
	found, err := brokerFindings(ctx, options, overview)
	overview.Evidence.Silent = errors.Is(err, admin.ErrNoBroker)
	if _, err := io.WriteString(out, overview.Explain(states, since)+unasked(overview, err)); err != nil {
		return err
	}
	return printAfter(out, slices.DeleteFunc(found, func(f doctor.Finding) bool {
		return f.Topic != states[0].Partition.Topic && f.Kind != doctor.Incomplete
	}))
}

// subjectOf returns the partitions that the user has named: those of a topic, or else the one
// partition TOPIC-PARTITION.
func subjectOf(overview *journal.Overview, name string) []journal.State {
	if states := overview.Topic(name); len(states) > 0 {
		return states
	}
	dash := strings.LastIndexByte(name, '-')
	number, err := strconv.ParseInt(name[dash+1:], 10, 32)
	if dash < 0 || err != nil {
		return nil
	}
	if state := overview.Partition(cluster.TopicPartition{Topic: name[:dash], Partition: int32(number)}); state != nil {
		return []journal.State{*state}
	}
	return nil
}

// readOverview reads the state of the cluster. If the record of an election is still being written,
// it waits for it.
func readOverview(ctx context.Context, ensemble zkclient.Config) (*journal.Overview, error) {
	ctx, cancel := context.WithTimeout(ctx, explainBound)
	defer cancel()
	ensemble.SessionTimeout = explainBound
	client, err := zkclient.Connect(ctx, ensemble)
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }() // otherwise the session ends by its timeout
	cluster := registry.New(client, slog.New(slog.DiscardHandler))
	for {
		overview, err := cluster.Overview(ctx)
		if err != nil || !overview.Awaits(recordBound) {
			return overview, err
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return overview, nil
		}
	}
}
