package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

type tailOptions struct {
	runOptions
	consumers, pace int
	during          time.Duration
}

const tailRecordBytes = 1024

func tailCommand() *cobra.Command {
	var options tailOptions
	cmd := benchmark("tail", "Measure many consumers at the end of one partition: CPU time, and the time from write to read", &options.runOptions, options.run)
	cmd.Flags().IntVar(&options.consumers, "consumers", 200, "consumers, each with a connection")
	cmd.Flags().IntVar(&options.pace, "pace", 100, "records per second")
	cmd.Flags().DurationVar(&options.during, "during", 10*time.Second, "how long the measurement lasts, after a warm-up of the same length")
	options.register(cmd)
	cmd.PreRunE = requirePositive("consumers", "pace", "during")
	return cmd
}

func (o *tailOptions) run(ctx context.Context, r *run) error {
	fmt.Printf("%d consumers without fetch sessions, %d records of %d B per second, one replica\n\n", o.consumers, o.pace, tailRecordBytes)
	fmt.Printf("%-44s %28s %32s\n", "", "CPU µs per record and reader", "ms from write to read: p50, p99")
	if err := withFloor(ctx, r.dir, func(f floor) error { return o.onFloor(ctx, f) }); err != nil {
		return err
	}
	return r.each("tail", func(dir string, program *fleet.Program) error {
		return withTopic(ctx, fleetOptions(dir, program, 1, 1), func(s *topicStream) error { return o.onBroker(ctx, s, program.Name) })
	})
}

// withTopic starts servers, and creates a topic with a replica on each broker.
func withTopic(ctx context.Context, options fleet.Options, use func(*topicStream) error) error {
	return withFleet(ctx, options, func(f *fleet.Fleet) error {
		s := &topicStream{streamRow: &streamRow{options: &streamOptions{}, replicas: options.Brokers}, fleet: f, topic: "bench"}
		if err := s.createTopic(ctx); err != nil {
			return err
		}
		defer s.close(ctx)
		return use(s)
	})
}

func (o *tailOptions) onFloor(ctx context.Context, f floor) error {
	publisher, subscribers, err := f.subscribe(o.consumers)
	if err != nil {
		return err
	}
	publish, more := floorFrame(floorPublish, tailRecordBytes), floorFrame(floorNothing, 0)
	return o.measure(ctx, "sockets alone", f.used, func() error { return publisher.do(publish) },
		func(ctx context.Context, i int, end int64, arrived func(int64)) error {
			defer context.AfterFunc(ctx, func() { subscribers[i].conn.Close() })()
			for offset := range end {
				if err := subscribers[i].do(more); err != nil {
					return err
				}
				arrived(offset)
			}
			return nil
		})
}

func (o *tailOptions) onBroker(ctx context.Context, s *topicStream, name string) error {
	batch, _, err := batchOf(rand.New(rand.NewPCG(1, 1)), tailRecordBytes, 0, record.None)
	if err != nil {
		return err
	}
	broker, frames := s.fleet.Brokers[0], [][]byte{produceFrame(s.topic, 0, batch)}
	return s.connected(broker, func(producer net.Conn) error {
		return o.measure(ctx, name, clockOf(s.fleet),
			func() error { return (&producing{inFlight: 1, total: 1}).run(ctx, producer, frames) },
			func(ctx context.Context, _ int, end int64, arrived func(int64)) error {
				c := consuming{topic: s.topic, partitionMax: 1 << 20, partitions: []int32{0}, next: []int64{0}, end: []int64{end}, arrived: arrived}
				return s.connected(broker, func(conn net.Conn) error { return c.run(ctx, conn) })
			})
	})
}

// measure writes records while each consumer follows them up to an end, and prints a row about the
// second half of them.
func (o *tailOptions) measure(ctx context.Context, name string, used clock, write func() error,
	follow func(ctx context.Context, consumer int, end int64, arrived func(offset int64)) error,
) error {
	half, began := max(1, int64(o.during.Seconds()*float64(o.pace))), time.Now()
	written, delays := make([]atomic.Int64, 2*half), make([][]time.Duration, o.consumers)
	group, ctx := errgroup.WithContext(ctx)
	for i := range o.consumers {
		group.Go(func() error {
			return follow(ctx, i, 2*half, func(offset int64) {
				if offset >= half {
					delays[i] = append(delays[i], time.Since(began)-time.Duration(written[offset].Load()))
				}
			})
		})
	}
	writeHalf := func(from int64) (err error) {
		for offset := from; offset < from+half && err == nil; offset++ {
			time.Sleep(time.Until(began.Add(time.Duration(offset) * time.Second / time.Duration(o.pace))))
			written[offset].Store(int64(time.Since(began)))
			err = write()
		}
		return err
	}
	var cpu time.Duration
	group.Go(func() (err error) {
		if err = writeHalf(0); err == nil {
			cpu, _, err = costBy(used, func() error { return writeHalf(half) })
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return err
	}
	q := summarise(slices.Concat(delays...))
	fmt.Printf("%-44s %28.1f %32s\n", name, float64(cpu.Microseconds())/float64(half)/float64(o.consumers), ms2(q.median)+"  "+ms2(q.p99))
	return nil
}
