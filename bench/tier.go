package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/process/config"
	"understudy/internal/tools/fleet"
)

// tierRun measures tiered storage. Each row compares two figures of the same run.
type tierRun struct {
	*run
	streamOptions
	only     []string
	baseline string
}

func tierCommand() *cobra.Command {
	t := &tierRun{streamOptions: streamOptions{batch: 250_000, producers: 1, inFlight: 5, pace: 1000}}
	rows := map[string]func(context.Context) error{
		"bucket": t.readBucket, "directory": t.readDirectory, "producer": t.disturbProducer,
		"failover": t.failOver, "replica": t.addReplica, "unused": t.compareUnused,
		"catalog": t.startWithLargeCatalog, "replay": t.replaySlowly, "denied": t.denyUploads, "restore": t.restoreMany,
	}
	names := slices.Sorted(maps.Keys(rows))
	cmd := benchmark("tier", "Measure tiered storage", &t.runOptions, func(ctx context.Context, r *run) error {
		t.run = r
		fmt.Printf("%d MiB in records of 1 KiB, fetches of 1 MiB per partition; the store's files are in the page cache; median of %d\n", t.volume, t.repeat)
		return measureRows(ctx, rows, t.only)
	})
	cmd.Flags().StringSliceVar(&t.only, "only", names, "what to measure")
	cmd.Flags().Int64Var(&t.volume, "volume", 1024, "MiB of record values per measurement")
	cmd.Flags().IntVar(&t.repeat, "repeat", 3, "how often each figure is measured")
	cmd.Flags().StringVar(&t.baseline, "baseline", "", "another build of understudy, to compare a cluster that does not tier")
	t.runOptions.register(cmd)
	cmd.PreRunE = requirePositive("volume", "repeat")
	return cmd
}

// pair has the repeated measurements of a figure, and of the one that it is compared with.
type pair [2][]float64

func (p *pair) add(side int, value float64) { p[side] = append(p[side], value) }

func (p pair) print(what, other string) {
	median := func(side int) float64 { return slices.Sorted(slices.Values(p[side]))[len(p[side])/2] }
	fmt.Printf("  %-44s %8.2f", what, median(0))
	if len(p[1]) > 0 {
		fmt.Printf("   %-22s %8.2f   ratio %.2f", other, median(1), median(0)/median(1))
	}
	fmt.Println()
}

// tierCluster is a fleet with a directory for its store.
type tierCluster struct {
	*fleet.Fleet
	options *streamOptions
	store   string
	streams []*topicStream
}

// with runs brokers during a measurement. settings returns their keys for a store's directory.
func (t *tierRun) with(ctx context.Context, program *fleet.Program, brokers int, settings func(store string) map[string]string, measure func(*tierCluster) error) error {
	dir, err := t.folder("tier")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) // gigabytes
	c := &tierCluster{options: &t.streamOptions, store: filepath.Join(dir, "store")}
	if err := os.Mkdir(c.store, 0o755); err != nil {
		return err
	}
	options := fleetOptions(dir, program, 1, brokers)
	if settings != nil {
		maps.Copy(options.BrokerProperties, settings(c.store))
		options.BrokerProperties["rlmm.config.remote.log.metadata.topic.replication.factor"] = fmt.Sprint(brokers)
		options.BrokerProperties["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	}
	return withFleet(ctx, options, func(f *fleet.Fleet) error {
		c.Fleet = f
		err := measure(c)
		for _, s := range c.streams {
			s.admin.Close()
		}
		return err
	})
}

func (t *tierRun) withOurs(ctx context.Context, brokers int, measure func(*tierCluster) error) error {
	return t.with(ctx, t.programs[0], brokers, config.TierInto, measure)
}

// topic creates a topic that is not tiered yet, and writes so many MiB to it.
func (c *tierCluster) topic(ctx context.Context, partitions, replicas int, segmentMiB, volume int64) (s *topicStream, err error) {
	s = &topicStream{fleet: c.Fleet, topic: fmt.Sprint("topic", len(c.streams)), streamRow: &streamRow{
		options: c.options, size: 1024, codecName: "none", client: encodedClient, partitions: partitions, replicas: replicas,
		configs: map[string]*string{"segment.bytes": new(fmt.Sprint(segmentMiB << 20)), "min.insync.replicas": new("1"), "file.delete.delay.ms": new("0")},
	}}
	if err := s.createTopic(ctx); err != nil {
		return nil, err
	}
	c.streams = append(c.streams, s)
	if s.encoded, err = s.encode(); err != nil || volume == 0 {
		return s, err
	}
	written, err := s.produce(ctx, volume<<20)
	s.stored = written.bytes
	return s, err
}

// remoteTopic creates a topic with one replica, whose records are all remote.
func (c *tierCluster) remoteTopic(ctx context.Context, partitions int) (*topicStream, error) {
	s, err := c.topic(ctx, partitions, 1, 256, c.options.volume)
	if err != nil {
		return nil, err
	}
	return s, s.tier(ctx, 0)
}

// tier turns tiering on, and waits until no partition has more than a share of its records on the leader's disk.
func (s *topicStream) tier(ctx context.Context, localShare float64) error {
	retention := kadm.AlterConfig{Name: "local.retention.ms", Value: new("1")}
	if localShare > 0 { // retention keeps up to a segment more
		segment, _ := strconv.ParseInt(*s.configs["segment.bytes"], 10, 64)
		retention = kadm.AlterConfig{Name: "local.retention.bytes", Value: new(fmt.Sprint(max(1, int64(localShare*float64(s.stored))-segment)))}
	}
	admin := kadm.NewClient(s.admin)
	answers, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("true")}, retention}, s.topic)
	if err == nil {
		err = answers[0].Err
	}
	if err != nil {
		return err
	}
	return persist(ctx, func() error {
		starts, startErr := admin.ListLocalLogStartOffsets(ctx, s.topic)
		ends, endErr := admin.ListEndOffsets(ctx, s.topic)
		for partition, end := range ends[s.topic] {
			if local := end.Offset - starts[s.topic][partition].Offset; float64(local) > localShare*float64(end.Offset) {
				return fmt.Errorf("%s-%d has %d local records", s.topic, partition, local)
			}
		}
		return errors.Join(startErr, endErr, starts.Error(), ends.Error())
	})
}

// measureRows measures the rows that --only names, one after the other.
func measureRows(ctx context.Context, rows map[string]func(context.Context) error, only []string) error {
	for _, name := range only {
		if rows[name] == nil {
			return fmt.Errorf("--only %s: choose among %s", name, strings.Join(slices.Sorted(maps.Keys(rows)), ", "))
		}
		bounded, cancel := context.WithTimeout(ctx, 10*time.Minute)
		err := rows[name](bounded)
		if cancel(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
