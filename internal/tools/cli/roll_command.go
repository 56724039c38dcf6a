package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/patience"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/doctor"
)

func rollCommand() *cobra.Command {
	var t target
	var command string
	var only []int32
	var ensemble bool
	r := &roller{}
	cmd := &cobra.Command{
		Use: "roll --run COMMAND", Short: "Rolling restart of all brokers or coordinators, one safe step at a time", Args: cobra.NoArgs,
		Long: `Restarts the brokers one at a time, the controller last. Before each, it waits until the other replicas can take over. After
each, it waits until the broker has registered again, all its replicas are in sync, and it answers at its address for clients.
It stops at the first error.

The command restarts one broker. It finds its id in $BROKER_ID and its host in $BROKER_HOST, which is never a service address:
    understudy roll --run 'ssh "$BROKER_HOST" systemctl restart understudy-broker'

With --coordinators, it restarts the coordinators, the leader last. Each must be in sync before the next. The command finds its
host in $COORDINATOR_HOST and its port for clients in $COORDINATOR_PORT:
    understudy roll --coordinators --run 'ssh "$COORDINATOR_HOST" systemctl restart understudy-coordinator'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := tools.UntilStopped(cmd.Context()) // the operator's command ends with this one
			defer stop()
			cmd.SetContext(ctx)
			r.progress = cmd.ErrOrStderr()
			run := func(ctx context.Context, variables ...string) error {
				if err := checkVariables(variables); err != nil {
					return err
				}
				return runAtTerminal(ctx, cmd.ErrOrStderr(), command, variables...)
			}
			if ensemble {
				return t.rollEnsemble(cmd, r.pace, run)
			}
			znodes, err := t.connectZooKeeper(cmd.Context(), "")
			if err != nil {
				return err
			}
			defer func() { _ = znodes.Close() }() // otherwise the session ends by its timeout
			r.registry = znodes
			r.restart = func(ctx context.Context, broker kadm.BrokerDetail) error {
				host, err := machineOf(ctx, r.znodes(), broker)
				if err != nil {
					return err
				}
				return run(ctx, "BROKER_ID="+strconv.Itoa(int(broker.NodeID)), "BROKER_HOST="+host)
			}
			return t.with(cmd, nil, func(ctx context.Context, s *session) error {
				r.session = s
				return r.run(ctx, only)
			})
		},
	}
	t.register(cmd)
	cmd.Flags().StringVar(&command, "run", "", "the command that restarts one server")
	cmd.Flags().BoolVar(&ensemble, "coordinators", false, "restart the coordinators; --cluster can have their addresses")
	cmd.Flags().Int32SliceVar(&only, "brokers", nil, "the ids of the brokers; default: all")
	t.completeFlag(cmd, "brokers", brokerNames)
	cmd.Flags().BoolVar(&r.downtime, "accept-downtime", false, "also restart servers that no other can replace in the meantime")
	cmd.Flags().DurationVar(&r.limit, "timeout", 10*time.Minute, "how long to wait before and after each restart")
	cmd.Flags().DurationVar(&r.settle, "settle", 3*time.Second, "how long all must be in sync before the next restart")
	_ = cmd.MarkFlagRequired("run") // it exists
	cmd.MarkFlagsMutuallyExclusive("coordinators", "brokers")
	return cmd
}

// pace has the limits of both kinds of roll.
type pace struct {
	downtime bool
	limit    time.Duration // of each wait
	settle   time.Duration // how long all must be healthy, because servers learn late of a change
	progress io.Writer     // for what it waits for
}

// roller restarts brokers one at a time.
type roller struct {
	*session
	pace
	registry *zkclient.Client // for the registrations of the brokers
	restart  func(ctx context.Context, broker kadm.BrokerDetail) error
}

func (r *roller) run(ctx context.Context, only []int32) error {
	state, err := admin.ReadTopicMetadata(ctx, r.Client)
	if err != nil {
		return err
	}
	metadata := state.Metadata
	brokers := slices.DeleteFunc(slices.Clone(metadata.Brokers), func(b kadm.BrokerDetail) bool {
		return len(only) > 0 && !slices.Contains(only, b.NodeID)
	})
	listed := func(id int32) bool { return slices.Contains(metadata.Brokers.NodeIDs(), id) }
	if absent := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(only))), listed); len(absent) > 0 {
		return fmt.Errorf("unknown, down or unresponsive, so not restarted: %s", admin.BrokerList(absent))
	}
	isController := func(b kadm.BrokerDetail) int {
		if b.NodeID == metadata.Controller {
			return 1
		}
		return 0
	}
	slices.SortFunc(brokers, func(a, b kadm.BrokerDetail) int {
		return cmp.Or(isController(a)-isController(b), cmp.Compare(a.NodeID, b.NodeID))
	})
	topics, err := r.topics(ctx)
	if err != nil {
		return err
	}
	for _, broker := range brokers {
		if _, stuck := obstacles(topics, broker.NodeID); len(stuck) > 0 && !r.downtime {
			return fmt.Errorf("clients cannot write to these partitions while broker %d restarts, because they have no replica to spare: %s; add replicas, or use --accept-downtime", broker.NodeID, admin.Some(stuck))
		}
	}
	for i, broker := range brokers {
		if err := r.roll(ctx, broker, fmt.Sprintf("%d of %d", i+1, len(brokers))); err != nil {
			return fmt.Errorf("broker %d: %w", broker.NodeID, err)
		}
	}
	if missed := unlisted(topics, metadata.Brokers); len(only) == 0 && len(missed) > 0 {
		return fmt.Errorf("not restarted, because down or silent when the roll began: %s; name them with --brokers", admin.BrokerList(missed))
	}
	return nil
}

// unlisted returns the brokers that have replicas, and are not in the list.
func unlisted(topics []admin.Topic, list kadm.BrokerDetails) (ids []int32) {
	known := list.NodeIDs()
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			for _, id := range p.Replicas {
				if !slices.Contains(known, id) {
					known, ids = append(known, id), append(ids, id)
				}
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// topics returns all topics with their settings, or an error.
func (r *roller) topics(ctx context.Context) ([]admin.Topic, error) {
	state, err := admin.ReadMetadata(ctx, r.Client)
	if err != nil {
		return nil, err
	}
	sight, err := state.SightByEnsemble(ctx, r.Client, r.znodes())
	if err := cmp.Or(err, sight.Require("which restarts are safe")); err != nil {
		return nil, err
	}
	names := make([]string, len(state.Topics))
	for i := range state.Topics {
		names[i] = state.Topics[i].Name
	}
	topics, err := admin.DescribeTopics(ctx, r.Client, names)
	for _, topic := range topics {
		if topic.Hidden != "" {
			return nil, fmt.Errorf("min.insync.replicas of topic %s, which decides what is safe, is not known: %s", topic.Name, topic.Hidden)
		}
	}
	return topics, err
}

// obstacles returns the partitions that refuse writes with acks=all while a broker is down: those for
// which it helps to wait until other replicas are in sync, and those that have too few replicas.
func obstacles(topics []admin.Topic, id int32) (waiting, stuck []string) {
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			if !slices.Contains(p.Replicas, id) {
				continue
			}
			others := slices.DeleteFunc(slices.Clone(p.InSync), func(other int32) bool { return other == id })
			switch needed := max(topic.MinInSync, 1); {
			case p.Factor() <= needed:
				stuck = append(stuck, p.String())
			case len(others) < needed:
				waiting = append(waiting, p.String())
			}
		}
	}
	return waiting, stuck
}

// behind returns the partitions of which a broker has a replica that is not in sync.
func behind(topics []admin.Topic, id int32) []string {
	var names []string
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			if slices.Contains(p.Replicas, id) && !slices.Contains(p.InSync, id) {
				names = append(names, p.String())
			}
		}
	}
	return names
}

func (r *roller) roll(ctx context.Context, broker kadm.BrokerDetail, progress string) error {
	err := r.await(ctx, func(topics []admin.Topic) string {
		if waiting, _ := obstacles(topics, broker.NodeID); len(waiting) > 0 {
			return strings.Join(append([]string{"other replicas are not in sync: " + admin.Some(waiting)}, admin.ReplacedBrokers(ctx, r.Requests)...), ". ")
		}
		if r.downtime {
			return ""
		}
		return r.checkOthers(ctx, broker.NodeID)
	})
	if err != nil {
		return err
	}
	before, err := r.registration(ctx, broker.NodeID)
	if err != nil {
		return err
	}
	r.say("Broker %d (%s): restarting", broker.NodeID, progress)
	began := time.Now()
	if err := r.restart(ctx, broker); err != nil {
		return fmt.Errorf("the restart failed: %w", err)
	}
	err = r.poll(ctx, 0, func() string {
		if now, err := r.registration(ctx, broker.NodeID); err != nil || now == before {
			return "it has not registered again; if that lasts, read its log"
		}
		return ""
	})
	if err != nil {
		return err
	}
	err = r.await(ctx, func(topics []admin.Topic) string {
		if names := behind(topics, broker.NodeID); len(names) > 0 {
			return "its replicas are not in sync: " + admin.Some(names)
		}
		return firstProblem(doctor.CheckServing(ctx, r.Client, []int32{broker.NodeID}))
	})
	if err != nil {
		return err
	}
	r.say("Broker %d (%s): in sync after %.1f s", broker.NodeID, progress, time.Since(began).Seconds())
	return nil
}

// checkOthers returns why the other running brokers cannot take over from one, or "". That they are in sync does not
// prove it: replication can have a listener of its own, and an idle replica leaves the ISR late.
func (r *roller) checkOthers(ctx context.Context, id int32) string {
	state, err := admin.ReadTopicMetadata(ctx, r.Client)
	if err != nil {
		return firstProblem(nil, err)
	}
	others := slices.DeleteFunc(state.Brokers, func(other int32) bool { return other == id })
	silences, err := r.znodes().Silences(ctx, false)
	silences = slices.DeleteFunc(silences, func(s journal.Silence) bool { return s.Symptom != "" }) // a slow broker can take over
	if problem := firstProblem(doctor.CheckLinks(others, nil, nil, silences), err); problem != "" {
		return problem
	}
	unreachable, err := r.znodes().Unreachable(ctx)
	unreachable = slices.DeleteFunc(unreachable, func(u journal.Unreachable) bool { return int32(u.From) == id || int32(u.To) == id })
	if problem := firstProblem(doctor.CheckConnections(unreachable, nil, nil), err); problem != "" {
		return problem + " If the restarts are the repair, use --accept-downtime."
	}
	return firstProblem(doctor.CheckServing(ctx, r.Client, others))
}

// firstProblem returns "" if a check has found nothing.
func firstProblem(found doctor.Findings, err error) string {
	switch {
	case err != nil:
		return "it is not known whether the brokers answer: " + err.Error()
	case len(found) > 0:
		return found[0].Problem + " " + found[0].Remedy
	}
	return ""
}

func (r *roller) znodes() *registry.Registry {
	return registry.New(r.registry, slog.New(slog.DiscardHandler))
}

// registration returns the zxid that created a broker's registration. Each start of the broker has
// another one.
func (r *roller) registration(ctx context.Context, id int32) (jute.Zxid, error) {
	result := r.registry.Do(ctx, zkclient.Exists("/brokers/ids/"+strconv.Itoa(int(id)), false))
	return result.Stat.Czxid, result.Err
}

// await waits until a function of the topics returns no problem.
func (r *roller) await(ctx context.Context, check func([]admin.Topic) (problem string)) error {
	return r.poll(ctx, r.settle, func() string {
		topics, err := r.topics(ctx)
		if err != nil {
			return "the cluster does not show its topics: " + err.Error()
		}
		if r.LacksController() {
			return "the controller does not say which replicas are in sync"
		}
		return check(topics)
	})
}

// reportEvery is how often poll repeats what it waits for.
const reportEvery = 10 * time.Second

// poll waits until a function has reported no problem for a time, and prints the problem. After the limit,
// the problem is the error.
func (p pace) poll(ctx context.Context, settle time.Duration, check func() (problem string)) error {
	next := time.NewTicker(100 * time.Millisecond)
	defer next.Stop()
	late, cancel := patience.WithTimeout(context.WithoutCancel(ctx), p.limit)
	defer cancel()
	var reported time.Time
	for healthySince := time.Now(); ; {
		problem := check()
		if problem != "" && time.Since(reported) >= reportEvery {
			fmt.Fprintf(p.progress, "Waiting: %s\n", problem)
			reported = time.Now()
		}
		switch {
		case problem != "" && late.Err() != nil:
			return fmt.Errorf("%s (waited for %v)", problem, p.limit)
		case problem != "":
			healthySince = time.Now()
		case time.Since(healthySince) >= settle:
			return nil
		}
		select {
		case <-next.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkVariables refuses a host that ssh would take for an option, or a remote shell for code. Hosts come from znodes,
// which clients may be able to write.
func checkVariables(variables []string) error {
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		if value != "" && len(inert([]string{strings.ReplaceAll(value, "%", "")})) == 0 { // IPv6 has it before a zone
			return fmt.Errorf("%s would be %q, which is no host: check the addresses that the servers advertise", name, value)
		}
	}
	return nil
}
