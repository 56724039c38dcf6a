package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/patience"
	"understudy/internal/tools/cli/tools"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	demoTopic      = "encore"
	demoPartitions = 12
	// demoPause is how long the clients work undisturbed before each kill.
	demoPause = 700 * time.Millisecond
	// recoveryBound is how long the cluster may take to recover before the demo gives up.
	recoveryBound = 60 * time.Second
	// demoEvery is the interval between rounds of one record to each partition.
	demoEvery = 5 * time.Millisecond
)

type demoOptions struct {
	input  string
	kills  int
	output string
	keep   bool
	plug   bool
}

func demoCommand() *cobra.Command {
	var options demoOptions
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Kill partition leaders while a producer and a consumer work, and account for every record",
		Long: `Starts three coordinators and three brokers, each as a process, in a temporary directory. An idempotent producer
(acks=all) and a consumer group use them. The demo repeatedly kills a leader with kill -9 and restarts it, and reports
how long the producer had to wait. It ends with what "understudy explain --last" says of the last kill. The exit status
is 1 if an acknowledged record was lost, duplicated or reordered.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return demo(cmd.Context(), options) },
	}
	cmd.Flags().StringVar(&options.input, "input", "", "a file whose lines are produced, repeatedly until the last kill and at least once; default: generated lines")
	cmd.Flags().IntVar(&options.kills, "kills", 3, "how many times a leader is killed")
	cmd.Flags().StringVarP(&options.output, "output", "o", "text", "text or json")
	cmd.Flags().BoolVar(&options.plug, "plug", false, "pull the plug instead: a broker and a coordinator freeze, and close no socket")
	cmd.Flags().BoolVar(&options.keep, "keep", false, "keep the temporary directory")
	return cmd
}

// demoReport is the output of -o json.
type demoReport struct {
	Kills   []trial.Outcome `json:"kills"`
	Records trial.Account   `json:"records"`
	// LastFailover is what "understudy explain --last" says before the servers stop.
	LastFailover string `json:"last_failover,omitempty"`
	Error        string `json:"error,omitempty"`
}

func demo(ctx context.Context, options demoOptions) error {
	if options.output != "text" && options.output != "json" {
		return fmt.Errorf("-o %s: give text or json", options.output)
	}
	if options.kills < 0 {
		return fmt.Errorf("--kills %d: give 0 or more", options.kills)
	}
	stage := &stage{options: options, began: time.Now(), out: os.Stdout}
	next, every, err := stage.input()
	if err != nil {
		return err
	}
	ctx, stop := tools.UntilStopped(ctx)
	defer stop()
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program's own file: %w", err)
	}
	dir, err := os.MkdirTemp("", "understudy-demo-")
	if err != nil {
		return err
	}
	if options.output == "json" {
		stage.out = os.Stderr // only the report goes to stdout
	}
	if options.keep {
		stage.say("data and logs are kept in %s", dir)
	} else {
		defer os.RemoveAll(dir)
	}
	stage.Cluster, err = trial.NewCluster(fleet.Options{Binary: binary, Dir: dir, LogLevel: "debug", ManualTimes: true, ForUser: true})
	if err != nil {
		return err
	}
	defer stage.KillAll() // servers that an error left running
	report := stage.play(ctx, next, every)
	if ctx.Err() != nil {
		report.Error = "interrupted"
	}
	if options.output == "json" {
		encoder := json.NewEncoder(os.Stdout)
		encoder.SetIndent("", "  ")
		if err := encoder.Encode(report); err != nil {
			return err
		}
	} else if stage.accounted {
		stage.print(report)
	}
	if report.Error != "" {
		return errors.New(report.Error)
	}
	if !report.Records.Clean() {
		return exitStatus(1)
	}
	return nil
}

// stage is one run of the demo.
type stage struct {
	*trial.Cluster
	options demoOptions
	began   time.Time
	out     io.Writer
	probe   *trial.Probe    // nil without --plug
	passed  <-chan struct{} // closed when the input file was sent once; nil without one
	// accounted means that the consumer has had its time to read all records.
	accounted bool
}

func (s *stage) say(format string, args ...any) {
	fmt.Fprintf(s.out, "%6.2f s  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// play runs the demo. After an error the report has the error and the measurements made before it.
func (s *stage) play(ctx context.Context, next func() ([]byte, error), every time.Duration) (report demoReport) {
	fail := func(err error) demoReport {
		report.Error = oneLine(err)
		return report
	}
	if err := s.Start(ctx); err != nil {
		return fail(err)
	}
	s.say("3 coordinators and 3 brokers are running, each in a process of its own")
	page, err := openPage(s.ZooKeeperConnect(), "", nil, nil)
	if err != nil {
		return fail(err)
	}
	defer func() { _ = page.Stop(ctx) }() // requests that are still in flight end with the process
	s.say("to watch them, open %s (--kills 100 takes longer)", page.URL())
	err = s.StartLoad(ctx, trial.LoadConfig{
		Topic: demoTopic, Partitions: demoPartitions, Replicas: 3, MinInsync: 2,
		Every: every, Next: next, Group: "audience",
	})
	if err != nil {
		return fail(err)
	}
	s.say("a producer (acks=all) and a consumer use %d partitions with 3 replicas", demoPartitions)
	if s.options.plug {
		if s.probe, err = trial.StartProbe(ctx, s.Bootstrap(), "probe", demoPartitions); err != nil {
			return fail(err)
		}
		defer s.probe.Close()
	}
	for kill := range s.options.kills {
		outcome, err := s.killLeader(ctx, kill)
		if errors.Is(err, context.Canceled) { // after an interrupt, the caller replaces the error
			err = fmt.Errorf("the cluster has not recovered within %v: %w", recoveryBound, err)
		}
		if err != nil {
			report.Error = oneLine(err)
			break
		}
		report.Kills = append(report.Kills, outcome)
	}
	if s.passed != nil && report.Error == "" {
		select {
		case <-s.passed:
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		s.Load.Abandon()
		return report
	}
	s.say("the producer has stopped; the consumer reads the rest")
	finishing, cancel := patience.WithTimeout(ctx, recoveryBound)
	defer cancel()
	records, err := s.Load.Finish(finishing)
	if ctx.Err() != nil { // records that are still unread would count as lost
		return report
	}
	report.Records, s.accounted = records, true
	if err != nil && report.Error == "" {
		report.Error = oneLine(err)
	}
	if len(report.Kills) > 0 {
		report.LastFailover, err = s.explainLast(finishing)
		if err != nil && report.Error == "" {
			report.Error = oneLine(err)
		}
	}
	if err := s.Stop(finishing); err != nil && report.Error == "" {
		report.Error = oneLine(err)
	}
	return report
}

// explainLast waits until all replicas are in sync again, and then explains the last kill.
func (s *stage) explainLast(ctx context.Context) (string, error) {
	for {
		overview, err := readOverview(ctx, zkclient.Config{Servers: s.ZooKeeperConnect()})
		if err != nil {
			return "", err
		}
		if overview.InSync() {
			return overview.ExplainLast(), nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return overview.ExplainLast(), nil
		}
	}
}

// killLeader kills the leader of one partition, which usually leads others, too, and starts it
// again. kill, the number of the kill, selects the partition.
func (s *stage) killLeader(ctx context.Context, kill int) (trial.Outcome, error) {
	bounded, cancel := patience.WithTimeout(ctx, recoveryBound)
	defer cancel()
	if err := s.Load.AwaitInSync(bounded, false); err != nil {
		return trial.Outcome{}, err
	}
	if err := fleet.Sleep(ctx, demoPause); err != nil {
		return trial.Outcome{}, err
	}
	leaders, err := s.Load.Leaders(bounded)
	if err != nil {
		return trial.Outcome{}, err
	}
	victim := leaders[int32(kill)%demoPartitions]
	partitions, err := s.Load.LedBy(bounded, victim)
	if err != nil {
		return trial.Outcome{}, err
	}
	node, ok := s.Broker(victim)
	if !ok {
		return trial.Outcome{}, fmt.Errorf("partition %d is led by broker %d, which the demo did not start", int32(kill)%demoPartitions, victim)
	}
	controller, err := s.Load.Controller(bounded)
	if err != nil {
		return trial.Outcome{}, err
	}
	if s.options.plug {
		return s.pullPlug(bounded, node)
	}
	name := fmt.Sprintf("kill -9 of broker %d", victim)
	role := ""
	if controller == victim {
		name += ", leader and controller"
		role = " and the controller"
	}
	s.say("kill -9 broker %d, the leader of %d partitions of the topic%s", victim, len(partitions), role)
	outcome, err := s.Strike(bounded, name, node, partitions, trial.Kill(node))
	if err != nil {
		return outcome, err
	}
	s.say("    writes continue after %s ms%s", milliseconds(outcome.Gap), phases(outcome))
	if err := node.Start(bounded); err != nil {
		return outcome, err
	}
	s.say("    broker %d runs again", victim)
	return outcome, nil
}

// pullPlug freezes a broker and the coordinator with the same number until writes continue, and then restarts both.
// A probe measures the time: the producer waits for its own timeout at a server that does not answer.
func (s *stage) pullPlug(ctx context.Context, broker *fleet.Node) (trial.Outcome, error) {
	partitions, err := s.probe.AwaitLedBy(ctx, int32(broker.ID))
	if err != nil {
		return trial.Outcome{}, err
	}
	machine := fleet.Nodes{s.Members[broker.ID-1], broker}
	s.say("machine %d freezes, with a coordinator and a broker that leads partitions", broker.ID)
	outcome, err := s.probe.Strike(ctx, fmt.Sprintf("plug of machine %d", broker.ID), partitions, trial.Pause(machine...))
	machine.Kill()
	if err != nil {
		return outcome, err
	}
	s.say("    a client that does not wait for it can write after %s ms", milliseconds(outcome.Gap))
	for _, node := range machine {
		if err := node.Start(ctx); err != nil {
			return outcome, err
		}
	}
	s.say("    machine %d runs again", broker.ID)
	return outcome, nil
}

// input returns the values to produce and the time between rounds. A file is repeated until the
// last kill, and is read at least once. Its lines are sent without their line breaks.
func (s *stage) input() (next func() ([]byte, error), every time.Duration, err error) {
	if s.options.input == "" {
		return nil, demoEvery, nil
	}
	text, err := os.ReadFile(s.options.input)
	if err != nil {
		return nil, 0, fmt.Errorf("--input: %w", err)
	}
	if len(text) == 0 {
		return nil, 0, fmt.Errorf("--input %s: the file is empty", filepath.Clean(s.options.input))
	}
	lines := bytes.Split(bytes.TrimSuffix(text, []byte("\n")), []byte("\n"))
	// One pass should take about as long as the kills, but the pace is never slower than without a
	// file.
	expected := time.Duration(max(1, s.options.kills)) * 2 * time.Second
	every = min(demoEvery, expected*demoPartitions/time.Duration(len(lines)))
	position, passed := 0, make(chan struct{})
	s.passed = passed
	return func() ([]byte, error) {
		line := lines[position%len(lines)]
		if position++; position == len(lines) {
			close(passed)
		}
		return line, nil
	}, every, nil
}

func milliseconds(d time.Duration) string {
	return fmt.Sprintf("%3.0f", float64(d)/float64(time.Millisecond))
}

// phases returns how long each phase of the time without a leader took, if the servers reported it.
func phases(outcome trial.Outcome) string {
	if outcome.Detection == nil || outcome.Election == nil || outcome.Propagation == nil {
		return ""
	}
	return fmt.Sprintf(" (%s to notice, %s to elect, %s to take over)",
		milliseconds(*outcome.Detection), milliseconds(*outcome.Election), milliseconds(*outcome.Propagation))
}

func (s *stage) print(report demoReport) {
	records := report.Records
	fmt.Fprintf(s.out, "\n%d records acknowledged, %d read: %d lost, %d duplicated, %d out of order, %d corrupted\n",
		records.Acknowledged, records.Read, records.Lost, records.Doubled, records.Reordered, records.Corrupted)
	for _, example := range records.Examples {
		fmt.Fprintln(s.out, "   ", example)
	}
	if report.LastFailover != "" {
		fmt.Fprintf(s.out, "\nThe cluster's own account, by \"understudy explain --last\":\n%s", report.LastFailover)
	}
}
