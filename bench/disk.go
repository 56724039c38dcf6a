package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/tools/fleet"
)

type diskOptions struct {
	runOptions
	cgroup string
	volume int64 // MiB
	pace   int
	rate   int64 // MB/s
}

func diskCommand() *cobra.Command {
	var options diskOptions
	cmd := &cobra.Command{
		Use:   "disk",
		Short: "Measure writes, reads of old segments and a replica that catches up, with more data than page cache",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return options.disk(cmd.Context()) },
	}
	cmd.Flags().StringVar(&options.cgroup, "cgroup", "", "the folder of a cgroup with a memory limit, for the leader; without it, --volume must exceed the machine's memory")
	cmd.Flags().Int64Var(&options.volume, "volume", 5120, "MiB that are written, read and copied")
	cmd.Flags().Int64Var(&options.rate, "rate", 200, "MB/s at which the first half is written; the second is written at full speed")
	cmd.Flags().IntVar(&options.pace, "pace", 1000, "records per second of the producer whose acknowledgements are timed")
	options.register(cmd)
	return cmd
}

func (o *diskOptions) disk(ctx context.Context) error {
	r, err := openRun(ctx, o.runOptions)
	if err != nil {
		return err
	}
	defer r.close()
	fmt.Printf("%d MiB in %d partitions; another producer writes %d records per second to them\n", o.volume, streamPartitions, o.pace)
	return r.each("disk", func(dir string, program *fleet.Program) error {
		_, rate, err := measureDisk(r.dir, streamPartitions, 16<<20, 2*time.Second)
		if err != nil {
			return err
		}
		fmt.Printf("\n%-44s %8s %8s %32s\n", program.Name, "MB/s", "CPU s", "ms to ack: p50, p99, p99.9")
		fmt.Printf("%-44s %8.0f\n", "the disk alone: write and fdatasync", rate)
		options := fleetOptions(dir, program, 1, 2)
		options.BrokerProperties["min.insync.replicas"] = "1"
		options.BrokerProperties["auto.leader.rebalance.enable"] = "false"
		return errors.Join(withTopic(ctx, options, func(s *topicStream) error { return o.measure(ctx, s) }), os.RemoveAll(dir))
	})
}

// measure fills the first broker while the second one is stopped.
func (o *diskOptions) measure(ctx context.Context, s *topicStream) (err error) {
	leader, follower := s.fleet.Brokers[0], s.fleet.Brokers[1]
	if err := errors.Join(follower.Stop(ctx), s.awaitInSync(ctx, 1)); err != nil {
		return err
	}
	if o.cgroup != "" {
		if err := os.WriteFile(filepath.Join(o.cgroup, "cgroup.procs"), fmt.Append(nil, leader.Process().PID()), 0o644); err != nil {
			return err
		}
	}
	s.size, s.codecName, s.options = 1024, "none", &streamOptions{batch: 1_000_000, producers: 2, inFlight: 5}
	if s.encoded, err = s.encode(); err != nil {
		return err
	}
	const alone = 3 * time.Second
	half := o.volume << 20 / 2
	for _, step := range []struct {
		name  string
		moves int64 // bytes
		do    func() error
	}{
		{"warm-up", 0, lasting(alone)},
		{"the producer alone", 0, lasting(alone)},
		{"write steadily", half, func() error { return s.produceSteadily(ctx, half, o.rate*1e6) }},
		{"write at full speed", half, func() error { _, err := s.produceEncoded(ctx, half); return err }},
		{"read from the beginning", o.volume << 20, func() error { _, err := s.consume(ctx); return err }},
		{"start a replica, until it is in sync", o.volume << 20, func() error { return errors.Join(follower.Start(ctx), s.awaitInSync(ctx, 2)) }},
	} {
		syncDisks()
		var took []time.Duration
		cpu, wall, err := costOf(s.fleet, func() (err error) {
			took, err = paced(ctx, s.admin, s.size, o.pace, step.do)
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		q := summarise(took)
		fmt.Printf("%-44s %8.0f %8.2f %32s\n", step.name, megabytesPerSecond(step.moves, wall), cpu.Seconds(), ms2(q.median)+"  "+ms2(q.p99)+"  "+ms2(q.p999))
	}
	return nil
}

// produceSteadily sends so many bytes a second, with a batch for each partition at a time.
func (s *topicStream) produceSteadily(ctx context.Context, volume, rate int64) error {
	return s.everyLeader(1, func(conn net.Conn, leader int32) (err error) {
		frames, began := s.encoded.frames[leader], time.Now()
		for done := int64(0); done < volume && err == nil; done += int64(len(frames)) * s.encoded.bytes {
			time.Sleep(time.Until(began.Add(time.Duration(float64(done) / float64(rate) * float64(time.Second)))))
			err = (&producing{inFlight: s.options.inFlight, total: int64(len(frames))}).run(ctx, conn, frames)
		}
		return err
	})
}
