package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
)

type everydayOptions struct {
	runOptions
	only                []string
	partitions          []int
	pace, repeat, count int
	during              time.Duration
}

func everydayCommand() *cobra.Command {
	var o everydayOptions
	cmd := benchmark("everyday", "Measure three brokers at an ordinary rate, two failovers, and the fsyncs of a small test", &o.runOptions, o.run)
	cmd.Flags().StringSliceVar(&o.only, "only", []string{"records", "leader", "controller", "fsyncs"}, "the tables; fsyncs needs strace")
	cmd.Flags().IntSliceVar(&o.partitions, "partitions", []int{6, 600}, "partitions of the topic")
	cmd.Flags().IntVar(&o.pace, "pace", 300, "records per second")
	cmd.Flags().DurationVar(&o.during, "during", 4*time.Second, "how long each turn of a row lasts")
	cmd.Flags().IntVar(&o.repeat, "repeat", 3, "turns of each row, and kills of the controller")
	cmd.Flags().IntVar(&o.count, "count", 11, "kills of a leader; one of Apache's")
	o.register(cmd)
	o.registerBefore(cmd)
	cmd.PreRunE = requirePositive("partitions", "pace", "during", "repeat", "count")
	return cmd
}

func (o *everydayOptions) run(ctx context.Context, r *run) error {
	tables := map[string]func(context.Context, *run) error{"records": o.records, "leader": o.leader, "controller": o.controller, "fsyncs": countFsyncs}
	for _, name := range o.only {
		if tables[name] == nil {
			return fmt.Errorf("--only: there is no table %q", name)
		}
		if err := tables[name](ctx, r); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// records runs a cluster of each program. They take turns, so other load hits them alike.
func (o *everydayOptions) records(ctx context.Context, r *run) error {
	var fleets []*fleet.Fleet
	defer func() {
		for _, f := range fleets {
			f.KillAll()
		}
	}()
	err := r.each("everyday", func(dir string, program *fleet.Program) error {
		f, err := startFleet(ctx, fleetOptions(dir, program, 1, flushReplicas))
		if err != nil {
			return err
		}
		if fleets = append(fleets, f); program != r.peer() {
			return nil
		}
		return warmBrokers(ctx, f, diskLoad)
	})
	for _, partitions := range o.partitions {
		if err == nil {
			err = o.recordsTable(ctx, r, fleets, partitions)
		}
	}
	for _, f := range fleets {
		if err == nil && o.profile != "" { // servers write their profiles when they stop
			err = stopFleet(ctx, f)
		}
	}
	return err
}

// pacedRow is a topic with a producer and a consumer. Its figures have a value for each turn.
type pacedRow struct {
	name     string
	pids     []int
	producer *kgo.Client
	consume  func(context.Context) (stop func() (read int64), _ error)

	cpu, switches, medians, p99s []float64
}

const pacedRecordBytes = 100

func (o *everydayOptions) recordsTable(ctx context.Context, r *run, fleets []*fleet.Fleet, partitions int) error {
	// Each partition gets its first record, and a JVM compiles this path.
	warmUp := func(row pacedRow) error { return row.turn(ctx, max(partitions, 2000), 1500*time.Millisecond) }
	var rows []*pacedRow
	for i, f := range fleets {
		shape := &streamRow{options: &diskLoad, replicas: flushReplicas, partitions: partitions}
		s := &topicStream{streamRow: shape, fleet: f, topic: fmt.Sprint("everyday-", partitions)}
		if err := s.createTopic(ctx); err != nil {
			return err
		}
		defer s.admin.Close()
		row := &pacedRow{name: r.nameOf(r.programs[i]), pids: processesOf(f), producer: s.admin, consume: s.follow}
		if err := warm(f, func() error { return warmUp(*row) }); err != nil {
			return err
		}
		rows = append(rows, row)
	}
	floor, err := startRelays(ctx, r, partitions, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer floor.close()
	if err == nil {
		rows, err = append(rows, floor.row()), warmUp(*floor.row())
	}
	for _, row := range slices.Repeat(rows, o.repeat) {
		if err == nil {
			err = row.turn(ctx, o.pace, o.during)
		}
	}
	if err != nil {
		return err
	}
	fmt.Printf("\n%d partitions, 3 replicas, acks=all, %d records of %d bytes per second, a consumer; median of %d turns\n", partitions, o.pace, pacedRecordBytes, o.repeat)
	fmt.Printf("%-32s %20s %20s %10s %10s\n", "", "CPU ms per record", "wake-ups per record", "median ms", "p99 ms")
	for _, row := range rows {
		fmt.Printf("%-32s %20.3f %20.1f %10.2f %10.2f\n", row.name, middle(row.cpu), middle(row.switches), middle(row.medians), middle(row.p99s))
	}
	return nil
}

// follow reads the new records of the topic.
func (s *topicStream) follow(ctx context.Context) (stop func() (read int64), _ error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(s.fleet.Bootstrap()...), kgo.ConsumeTopics(s.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	if err != nil {
		return nil, err
	}
	read := make(chan int64, 1)
	go func() {
		var count int64
		for fetches := consumer.PollFetches(ctx); !fetches.IsClientClosed() && ctx.Err() == nil; fetches = consumer.PollFetches(ctx) {
			count += int64(fetches.NumRecords())
		}
		read <- count
	}()
	return func() int64 { consumer.Close(); return <-read }, nil
}

func (p *pacedRow) turn(ctx context.Context, pace int, during time.Duration) error {
	stopConsumer, err := p.consume(ctx)
	if err != nil {
		return err
	}
	send := sendingBy(ctx, p.producer, pacedRecordBytes)
	_, leadErr := paced(send, pace, lasting(time.Second)) // the fsyncs of the last turn end, and those of this one begin
	var took []time.Duration
	before := wakeUpsOf(p.pids)
	cpu, _, err := costBy(func() (time.Duration, error) { return timeOfAll(p.pids) }, func() (err error) {
		took, err = paced(send, pace, lasting(during))
		return err
	})
	switches := wakeUpsOf(p.pids) - before
	if stopConsumer() == 0 {
		err = errors.Join(err, errors.New("the consumer has read nothing"))
	}
	q, records := summarise(took), float64(len(took))
	p.cpu, p.switches = append(p.cpu, 1000*cpu.Seconds()/records), append(p.switches, float64(switches)/records)
	p.medians, p.p99s = append(p.medians, 1000*q.median.Seconds()), append(p.p99s, 1000*q.p99.Seconds())
	return errors.Join(leadErr, err)
}

// wakeUpsOf counts how often the servers' threads have waited.
func wakeUpsOf(pids []int) (total int) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
		for _, thread := range threads {
			text, _ := os.ReadFile(thread) // it may have ended
			_, rest, _ := strings.Cut(string(text), "\nvoluntary_ctxt_switches:")
			var count int
			_, _ = fmt.Sscan(rest, &count)
			total += count
		}
	}
	return total
}

// leader is a row of the command failover for each program, and for the floor. The servers log at their default
// level, which lacks the last phase.
func (o *everydayOptions) leader(ctx context.Context, r *run) error {
	kill := faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == "leader" })]
	fmt.Println()
	printFailoverHeader(kill.what + ", ms without an acknowledgement")
	for _, program := range r.programs {
		c := cast{members: program, brokers: program, title: r.nameOf(program), count: 1}
		if program != r.peer() {
			c.count = o.count
		}
		if _, err := measure(ctx, r, kill, c, zones{}, 0); err != nil {
			return err
		}
	}
	var gaps []time.Duration
	for range o.count {
		outcome, err := killRelay(ctx, r)
		if err != nil {
			return err
		}
		gaps = append(gaps, outcome.Gap)
	}
	gap := summarise(gaps)
	fmt.Printf("  %-60s %8s %8s %8s %8s\n", relayTitle, ms(gap.minimum), ms(gap.median), ms(gap.p99), ms(gap.maximum))
	return nil
}

// controller has steps of the command partitions. It leaves out Apache's servers, which need many minutes.
func (o *everydayOptions) controller(ctx context.Context, r *run) error {
	many := &partitionsOptions{runOptions: o.runOptions, count: 10_000, brokers: 3, replicas: 3, maxWait: 5 * time.Minute}
	return r.each("controller", func(dir string, program *fleet.Program) error {
		if program == r.peer() {
			return nil
		}
		fmt.Printf("\n%-60s %9s %9s\n", fmt.Sprintf("%s, %d partitions", r.nameOf(program), many.count), "s", "CPU s")
		return partitionsOn(ctx, many, dir, program, func(p *partitionsRun) []step {
			return append([]step{p.populate}, slices.Repeat([]step{p.loseController}, o.repeat)...)
		})
	})
}

var fsyncCall = regexp.MustCompile(`(?m)^\d+ +f(data)?sync\(`)

// countFsyncs traces servers from their first start to their stop.
func countFsyncs(ctx context.Context, r *run) error {
	if _, err := exec.LookPath("strace"); err != nil {
		return err
	}
	fmt.Printf("\nfsyncs of a coordinator and three brokers for a start, a transaction with one record, a group that reads it, and a stop\n")
	return r.each("fsyncs", func(dir string, program *fleet.Program) error {
		calls, traced := filepath.Join(dir, "calls"), *program
		traced.Command = func(role, config string) []string { // with -D, the server is the child that gets the signals
			return append([]string{"strace", "-D", "-f", "--seccomp-bpf", "-e", "trace=fsync,fdatasync", "-A", "-o", calls}, program.Command(role, config)...)
		}
		options := fleetOptions(dir, &traced, 1, 3)
		options.BrokerProperties["offsets.topic.num.partitions"] = "50" // Kafka's defaults; a fleet has fewer
		options.BrokerProperties["transaction.state.log.num.partitions"] = "50"
		if err := withFleet(ctx, options, func(f *fleet.Fleet) error { return smallTest(ctx, f) }); err != nil {
			return err
		}
		text, err := os.ReadFile(calls)
		fmt.Printf("%-32s %8d\n", r.nameOf(program), len(fsyncCall.FindAllIndex(text, -1)))
		return err
	})
}

func smallTest(ctx context.Context, f *fleet.Fleet) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	s := &topicStream{streamRow: &streamRow{replicas: 3, partitions: 1}, fleet: f, topic: "small"}
	if err := s.createTopic(ctx); err != nil {
		return err
	}
	s.admin.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(f.Bootstrap()...), kgo.TransactionalID("small"), kgo.DefaultProduceTopic(s.topic),
		kgo.ConsumerGroup("small"), kgo.ConsumeTopics(s.topic))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr(); err != nil {
		return err
	}
	if err := client.PollRecords(ctx, 1).Err(); err != nil {
		return err
	}
	return errors.Join(client.EndTransaction(ctx, kgo.TryCommit), client.CommitUncommittedOffsets(ctx))
}
