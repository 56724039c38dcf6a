package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
)

type transactionsOptions struct {
	runOptions
	sizes   []int
	brokers int
	time    time.Duration
}

func transactionsCommand() *cobra.Command {
	var options transactionsOptions
	cmd := benchmark("transactions", "Measure transactions one after another: their rate, and how long a commit takes", &options.runOptions, options.run)
	cmd.Flags().IntSliceVar(&options.sizes, "size", []int{1, 100, 10_000}, "records of 100 bytes in a transaction")
	cmd.Flags().IntVar(&options.brokers, "brokers", 3, "brokers; as many replicas, up to 3")
	cmd.Flags().DurationVar(&options.time, "time", 10*time.Second, "for each size")
	options.register(cmd)
	return cmd
}

func (o *transactionsOptions) run(ctx context.Context, r *run) error {
	fmt.Printf("One franz-go producer, 6 partitions, %d broker(s), no fsync; %v for each size\n\n", o.brokers, o.time)
	fmt.Printf("%-28s %10s %16s %14s %14s\n", "", "records", "transactions/s", "commit p50, ms", "commit p99, ms")
	return r.eachFleet(ctx, "transactions", o.brokers, o.measure)
}

func (o *transactionsOptions) measure(ctx context.Context, f *fleet.Fleet, name string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(f.Bootstrap()...), kgo.TransactionalID("bench"), kgo.DefaultProduceTopic("transactions"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 6, int16(min(3, o.brokers)), nil, "transactions"); err != nil {
		return err
	}
	for _, size := range o.sizes {
		if err := warm(f, func() error {
			_, _, err := transact(ctx, client, size, o.time/5)
			return err
		}); err != nil {
			return err
		}
		commits, took, err := transact(ctx, client, size, o.time)
		if err != nil {
			return err
		}
		q := summarise(commits)
		fmt.Printf("%-28s %10d %16.0f %14s %14s\n", name, size, float64(len(commits))/took.Seconds(), ms(q.median), ms(q.p99))
	}
	return nil
}

// transact commits transactions for a while, and returns how long each commit took.
func transact(ctx context.Context, client *kgo.Client, size int, maxWait time.Duration) (commits []time.Duration, took time.Duration, err error) {
	value := make([]byte, 100)
	began := time.Now()
	for time.Since(began) < maxWait {
		if err := client.BeginTransaction(); err != nil {
			return nil, 0, err
		}
		for range size {
			client.Produce(ctx, &kgo.Record{Value: value}, nil) // a failure ends the commit
		}
		if err := client.Flush(ctx); err != nil {
			return nil, 0, err
		}
		committing := time.Now()
		if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return nil, 0, err
		}
		commits = append(commits, time.Since(committing))
	}
	return commits, time.Since(began), nil
}
