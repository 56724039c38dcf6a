package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
)

type compactionOptions struct {
	runOptions
	sizes  []int
	keys   int
	volume int64 // MiB of record values
	repeat int
	pace   int // records per second of the other producer
}

func compactionCommand() *cobra.Command {
	var options compactionOptions
	cmd := benchmark("compaction", "Measure the log cleaner's CPU time, and how long other producers wait while it works", &options.runOptions, options.run)
	cmd.Flags().IntSliceVar(&options.sizes, "size", []int{1024, 100}, "bytes of a record's value")
	cmd.Flags().IntVar(&options.keys, "keys", 20_000, "keys that are updated in turn")
	cmd.Flags().Int64Var(&options.volume, "volume", 1024, "MiB of record values to clean each time")
	cmd.Flags().IntVar(&options.repeat, "repeat", 3, "how often each size is measured")
	cmd.Flags().IntVar(&options.pace, "pace", 1000, "records per second of the producer whose latency is measured")
	options.register(cmd)
	cmd.PreRunE = requirePositive("size", "keys", "volume", "repeat", "pace")
	return cmd
}

func (o *compactionOptions) run(ctx context.Context, r *run) error {
	fmt.Printf("1 broker; %d MiB of values for %d keys, in one partition with segments of 64 MiB; median of %d (lowest-highest) after one that is not counted;\n", o.volume, o.keys, o.repeat)
	fmt.Printf("latency is of a producer that sends %d records per second to another topic, for as long with the cleaner at rest as while it works\n\n", o.pace)
	fmt.Printf("%-34s %26s %10s %18s %18s\n", "", "MB cleaned per CPU second", "MB/s", "p99 at rest, ms", "p99 cleaning, ms")
	return r.eachFleet(ctx, "compaction", 1, o.measure)
}

func (o *compactionOptions) measure(ctx context.Context, f *fleet.Fleet, name string) error {
	const otherTopic = "other"
	client, err := kgo.NewClient(kgo.SeedBrokers(f.Bootstrap()...), kgo.ProducerLinger(0), kgo.DefaultProduceTopic(otherTopic), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, otherTopic); err != nil {
		return err
	}
	// The cleaner soon notices a topic that has become due.
	if err := altered(admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.cleaner.backoff.ms", Value: kadm.StringPtr("100")}})); err != nil {
		return err
	}
	for _, size := range o.sizes {
		var cleaned figures
		var resting, working []time.Duration
		for i := range o.repeat + 1 {
			c := compaction{options: o, fleet: f, client: client, topic: fmt.Sprintf("compacted-%d-%d", size, i)}
			if err := c.fill(ctx, size); err != nil {
				return err
			}
			if err := c.measure(ctx); err != nil {
				return err
			}
			if _, err := admin.DeleteTopic(ctx, c.topic); err != nil {
				return err
			}
			if i > 0 { // the first one warms up
				cleaned.add(float64(c.bytes)/1e6/c.cpu.Seconds(), megabytesPerSecond(c.bytes, c.took))
				resting, working = append(resting, c.resting...), append(working, c.working...)
			}
		}
		fmt.Printf("%-34s %6s %s %18s %18s\n", fmt.Sprintf("%s, %d B", name, size), "", &cleaned, ms2(summarise(resting).p99), ms2(summarise(working).p99))
	}
	return nil
}

// compaction is one cleaning of one topic.
type compaction struct {
	options *compactionOptions
	fleet   *fleet.Fleet
	client  *kgo.Client // of the other producer
	topic   string

	bytes            int64         // that the cleaner has to read
	cpu, took        time.Duration // of the cleaning
	resting, working []time.Duration
}

// fill makes a topic that the cleaner leaves alone, and updates every key in turn.
func (c *compaction) fill(ctx context.Context, size int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.fleet.Bootstrap()...), kgo.DefaultProduceTopic(c.topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(16<<10), kgo.MetadataMinAge(100*time.Millisecond)) // 16 KiB is the default of Java's client
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(ctx, 1, 1, map[string]*string{
		"cleanup.policy": kadm.StringPtr("compact"), "min.cleanable.dirty.ratio": kadm.StringPtr("1"), "segment.bytes": kadm.StringPtr(fmt.Sprint(64 << 20)),
	}, c.topic)
	if err != nil {
		return err
	}
	value := valueOf(rand.New(rand.NewPCG(1, uint64(size))), size)
	var failed error
	for i := range c.options.volume << 20 / int64(size) {
		key := fmt.Appendf(nil, "key-%d", i%int64(c.options.keys))
		client.Produce(ctx, &kgo.Record{Key: key, Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed = err
			}
		})
	}
	if err := errors.Join(client.Flush(ctx), failed); err != nil {
		return err
	}
	c.bytes, err = c.closedBytes()
	return err
}

// closedBytes returns the size of all segments but the active one, which no cleaner touches.
func (c *compaction) closedBytes() (total int64, err error) {
	logs, err := filepath.Glob(filepath.Join(c.fleet.Brokers[0].DataDir(), c.topic+"-0", "*.log")) // sorted
	for _, log := range logs[:max(0, len(logs)-1)] {
		info, statErr := os.Stat(log)
		if statErr != nil {
			return 0, statErr
		}
		total += info.Size()
	}
	return total, err
}

// measure lets the cleaner work, and then rest for as long. The difference of the processor times is
// the cleaner's.
func (c *compaction) measure(ctx context.Context) error {
	syncDisks()
	produce := func(something func() error) (took []time.Duration, cpu, wall time.Duration, err error) {
		cpu, wall, err = costOf(c.fleet, func() (err error) {
			took, err = paced(sendingBy(ctx, c.client, 100), c.options.pace, something)
			return err
		})
		return took, cpu, wall, err
	}
	var err error
	if c.working, c.cpu, c.took, err = produce(func() error { return c.clean(ctx) }); err != nil {
		return err
	}
	syncDisks()
	var idle time.Duration
	c.resting, idle, _, err = produce(lasting(c.took))
	c.cpu -= idle
	return err
}

// clean makes the topic due, and waits until the cleaner has written down that it is done.
func (c *compaction) clean(ctx context.Context) error {
	due := []kadm.AlterConfig{{Name: "min.cleanable.dirty.ratio", Value: kadm.StringPtr("0.01")}}
	if err := altered(kadm.NewClient(c.client).AlterTopicConfigs(ctx, due, c.topic)); err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return fleet.Poll(bounded, 10*time.Millisecond, func() error {
		checkpoint, err := os.ReadFile(filepath.Join(c.fleet.Brokers[0].DataDir(), "cleaner-offset-checkpoint"))
		if !strings.Contains(string(checkpoint), c.topic+" 0 ") {
			return errors.Join(fmt.Errorf("%s is not clean", c.topic), err)
		}
		return nil
	})
}

func altered(responses kadm.AlterConfigsResponses, err error) error {
	for _, response := range responses {
		err = errors.Join(err, response.Err)
	}
	return err
}
