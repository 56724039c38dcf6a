package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	largeTopic    = "large"
	largeDisks    = 4
	largeBatchKiB = 16
	largeRead     = 4 * time.Millisecond
	largeSession  = 10 * time.Second
)

func largeCommand() *cobra.Command {
	var options runOptions
	partitions, batches := 4000, 4
	cmd := benchmark("large", "Count what the start of a large broker costs after a reboot (needs root)", &options, func(ctx context.Context, r *run) error {
		fmt.Printf("%d partitions on %d disks with empty caches and %v for a read, until the broker serves\n", partitions, largeDisks, largeRead)
		fmt.Print("KiB and reads of the devices are for one partition\n\n")
		fmt.Printf("%-24s %-26s %10s %8s %9s %8s %11s %8s\n", "", "after", "stored KiB", "reads", "read KiB", "threads", "memory MiB", "seconds")
		return r.each("large", func(dir string, program *fleet.Program) error {
			return (&largeBroker{run: r, partitions: partitions}).measure(ctx, dir, program, batches)
		})
	})
	options.register(cmd)
	options.registerBefore(cmd)
	cmd.Flags().IntVar(&partitions, "partitions", partitions, "how many partitions")
	cmd.Flags().IntVar(&batches, "batches", batches, "batches of 16 KiB in each, and then ten times as many; the disks hold 7 GB")
	cmd.PreRunE = requirePositive("partitions", "batches")
	return cmd
}

// largeBroker is a broker on slow disks that count their reads.
type largeBroker struct {
	run        *run
	node       *fleet.Node
	program    *fleet.Program // for its next start
	disks      []rig.Disk
	slow       rig.SlowDisks
	partitions int
	batches    int // in each partition
}

func (b *largeBroker) measure(ctx context.Context, dir string, program *fleet.Program, batches int) (err error) {
	if b.slow, err = rig.NewSlowDisks(); err != nil {
		return err
	}
	defer b.slow.Remove()
	var paths []string
	for i := range largeDisks {
		disk, err := rig.MountDisk(ctx, filepath.Join(dir, fmt.Sprint("disk", i)))
		if err != nil {
			return err
		}
		defer disk.Remove()
		b.disks, paths = append(b.disks, disk), append(paths, string(disk))
	}
	options := fleetOptions(dir, program, 1, 1)
	options.StartTimeout = 10 * time.Minute
	options.BrokerProperties["log.dirs"] = strings.Join(paths, ",")
	options.BrokerProperties["zookeeper.session.timeout.ms"] = fmt.Sprint(largeSession.Milliseconds())
	return withFleet(ctx, options, func(f *fleet.Fleet) error {
		b.node, b.program = f.Brokers[0], program
		for _, size := range []int{batches, 10 * batches} {
			if err := b.stopAndKill(ctx, size); err != nil {
				return err
			}
		}
		if program.IsUnderstudy() {
			return nil
		}
		if err := b.node.Stop(ctx); err != nil {
			return err
		}
		b.program = b.run.programs[0]
		return b.reboot(ctx, "a stop of Apache's broker")
	})
}

// stopAndKill prints the rows for one size.
func (b *largeBroker) stopAndKill(ctx context.Context, batches int) error {
	if err := errors.Join(b.growTo(ctx, batches), b.node.Stop(ctx)); err != nil {
		return err
	}
	if err := b.reboot(ctx, "a clean stop"); err != nil {
		return err
	}
	if err := b.growTo(ctx, batches+1); err != nil {
		return err
	}
	b.node.Kill()
	if !b.program.IsUnderstudy() { // it exits if it finds its old registration
		if err := fleet.Sleep(ctx, largeSession+time.Second); err != nil {
			return err
		}
	}
	return b.reboot(ctx, "one more batch, kill -9")
}

// growTo writes with an idempotent producer until each partition has so many batches.
func (b *largeBroker) growTo(ctx context.Context, batches int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.node.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.BrokerMaxWriteBytes(4<<20), kgo.RecordDeliveryTimeout(5*time.Minute))
	if err != nil {
		return err
	}
	defer client.Close()
	if b.batches == 0 {
		err = trial.CreateTopic(ctx, client, largeTopic, slices.Repeat([][]int32{{1}}, b.partitions), nil)
		if errors.Is(err, kerr.RequestTimedOut) { // the broker continues, and the producer waits for it
			err = nil
		}
	}
	value, records := make([]byte, largeBatchKiB<<10), make([]*kgo.Record, b.partitions)
	for ; err == nil && b.batches < batches; b.batches++ {
		for i := range records {
			records[i] = &kgo.Record{Topic: largeTopic, Partition: int32(i), Value: value}
		}
		err = client.ProduceSync(ctx, records...).FirstErr()
	}
	return err
}

// reboot starts the broker with empty caches, and prints a row.
func (b *largeBroker) reboot(ctx context.Context, after string) error {
	for _, disk := range b.disks {
		if err := errors.Join(disk.Remount(ctx), b.slow.Limit(disk, largeRead)); err != nil {
			return err
		}
	}
	b.node.Use(b.slow.For(b.program))
	began := time.Now()
	readsBefore, bytesBefore, err := rig.Reads(b.disks)
	if err = errors.Join(err, b.node.Start(ctx)); err != nil {
		return err
	}
	reads, bytes, err := rig.Reads(b.disks)
	threads, noThreads := statusFigure(b.node.Process().PID(), "Threads")
	memory, noMemory := statusFigure(b.node.Process().PID(), "VmRSS")
	if err = errors.Join(err, noThreads, noMemory); err != nil {
		return err
	}
	each := func(total int64) float64 { return float64(total) / float64(b.partitions) }
	fmt.Printf("%-24s %-26s %10d %8.1f %9.0f %8d %11d %8.0f\n", b.run.nameOf(b.program), after, b.batches*largeBatchKiB,
		each(reads-readsBefore), each(bytes-bytesBefore)/1024, threads, memory>>10, time.Since(began).Seconds())
	return nil
}
