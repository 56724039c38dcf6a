package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
)

// idleFor is how long the server is left alone before its memory is read.
const idleFor = 10 * time.Second

func startCommand() *cobra.Command {
	var options runOptions
	count, peerCount := 20, 5
	cmd := benchmark("start", "Measure the cold start of `understudy start` and its idle memory", &options, func(ctx context.Context, r *run) error { return start(ctx, r, count, peerCount) })
	cmd.Flags().IntVar(&count, "count", count, "how many cold starts")
	cmd.Flags().BoolVar(&options.peer, "peer", false, "measure Apache's servers, too (needs java and mvn)")
	cmd.Flags().IntVar(&peerCount, "peer-count", peerCount, "how many cold starts of Apache's servers")
	cmd.PreRunE = requirePositive("count")
	return cmd
}

// aStart is one cold start.
type aStart struct {
	ready, record time.Duration // since the first process was started
	// KiB of all processes. own leaves out the pages of files, which processes share and the system
	// can take back.
	memory, own int
}

func start(ctx context.Context, r *run, count, peerCount int) error {
	fmt.Printf("in an empty directory: from starting the first process to the first acknowledged record (acks=all, topic created on the way); times in ms\n")
	fmt.Printf("`understudy start` is one process; Apache's coordinator and broker are one each, the broker started once the coordinator serves\n")
	fmt.Printf("durability: records in the page cache (Kafka's default), the coordinator fsyncs every write\n\n")
	fmt.Printf("%-52s %8s %8s %8s %8s   %s\n", "", "min", "median", "p99", "max", "target")
	err := startRows("understudy start", "< 150", "< 50", count, func(i int, idle time.Duration) (aStart, error) {
		return coldStart(ctx, r.binary, filepath.Join(r.dir, fmt.Sprint("data", i)), idle)
	})
	if err == nil {
		err = withFloor(ctx, r.dir, func(f floor) error {
			var least aStart
			err := least.readMemory(time.Second, f.Process)
			fmt.Printf("%-52s %8.1f MiB, %.1f without the pages of files\n", "a Go program that only listens: memory", float64(least.memory)/1024, float64(least.own)/1024)
			return err
		})
	}
	if apache := r.peer(); err == nil && apache != nil {
		err = startRows(apache.Name, "", "", peerCount, func(i int, idle time.Duration) (aStart, error) {
			return coldStartOfFleet(ctx, apache, filepath.Join(r.dir, fmt.Sprint("peer", i)), idle)
		})
	}
	return err
}

// startRows starts the servers count times and prints a row for each figure. Only the last start
// waits until the servers are idle, to read their memory.
func startRows(name, target, memoryTarget string, count int, once func(i int, idle time.Duration) (aStart, error)) error {
	var ready, record []time.Duration
	var last aStart
	for i := range count {
		idle := time.Duration(0)
		if i == count-1 {
			idle = idleFor
		}
		one, err := once(i, idle)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		ready, record, last = append(ready, one.ready), append(record, one.record), one
	}
	for _, row := range []struct {
		what   string
		values []time.Duration
		target string
	}{{"serving", ready, ""}, {"first acknowledged record", record, target}} {
		q := summarise(row.values)
		fmt.Printf("%-52s %8s %8s %8s %8s   %s\n", name+": "+row.what, ms(q.minimum), ms(q.median), ms(q.p99), ms(q.maximum), row.target)
	}
	fmt.Printf("%-52s %8.1f MiB   %s\n", fmt.Sprintf("  %d starts; memory (VmRSS) %v after the last", count, idleFor), float64(last.memory)/1024, memoryTarget)
	fmt.Printf("%-52s %8.1f MiB\n", "  without the pages of files (RssAnon)", float64(last.own)/1024)
	return nil
}

// coldStart starts everything in one process in a new directory and produces one record.
func coldStart(ctx context.Context, binary, dir string, idle time.Duration) (one aStart, err error) {
	began := time.Now()
	bounded, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	process, err := fleet.Start(bounded, fleet.ProcessSpec{
		Name:    "understudy start",
		Command: []string{binary, "start", "--kafka", "127.0.0.1:0", "--zookeeper", "127.0.0.1:0", "--data", dir},
	})
	if err != nil {
		return one, err
	}
	defer func() { err = errors.Join(err, process.Stop(bounded)) }()
	one.ready = time.Since(began)
	if err := produceOne(bounded, process.Field("kafka")); err != nil {
		return one, err
	}
	one.record = time.Since(began)
	return one, one.readMemory(idle, process)
}

// coldStartOfFleet starts a member and then a broker.
func coldStartOfFleet(ctx context.Context, program *fleet.Program, dir string, idle time.Duration) (one aStart, err error) {
	f, err := fleet.New(fleetOptions(dir, program, 1, 1))
	if err != nil {
		return one, err
	}
	defer f.KillAll()
	began := time.Now()
	if err := f.Start(ctx); err != nil {
		return one, err
	}
	one.ready = time.Since(began)
	bounded, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := produceOne(bounded, f.Bootstrap()...); err != nil {
		return one, err
	}
	one.record = time.Since(began)
	if err := one.readMemory(idle, f.Members[0].Process(), f.Brokers[0].Process()); err != nil {
		return one, err
	}
	return one, f.Stop(bounded)
}

func produceOne(ctx context.Context, bootstrap ...string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		err := client.ProduceSync(ctx, &kgo.Record{Topic: "first", Value: []byte("the curtain rises")}).FirstErr()
		if !errors.Is(err, kerr.InvalidReplicationFactor) {
			return err
		}
		select { // Apache's broker listens before it counts itself among the brokers for a new topic
		case <-ctx.Done():
			return err
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func (s *aStart) readMemory(idle time.Duration, processes ...*fleet.Process) (err error) {
	if s.memory, err = idleMemory(idle, processes...); err == nil {
		s.own, err = totalKiB("RssAnon", processes)
	}
	return err
}

// idleMemory waits, and returns the memory of the processes in KiB.
func idleMemory(idle time.Duration, processes ...*fleet.Process) (total int, err error) {
	<-time.After(idle)
	return totalKiB("VmRSS", processes)
}

func totalKiB(figure string, processes []*fleet.Process) (total int, err error) {
	for _, process := range processes {
		resident, err := statusFigure(process.PID(), figure)
		if err != nil {
			return 0, err
		}
		total += resident
	}
	return total, nil
}

// statusFigure returns a figure of a process's status. Those of memory are in KiB.
func statusFigure(pid int, figure string) (int, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		var value int
		if _, err := fmt.Sscanf(line, figure+": %d", &value); err == nil {
			return value, nil
		}
	}
	return 0, fmt.Errorf("no %s in the process's status", figure)
}
