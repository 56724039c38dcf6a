package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/bench/rig"
	"understudy/internal/checks/foreign"
	"understudy/internal/tools/fleet"
)

// standbyRun measures a standby. With --peer, Apache's brokers are a source, too.
type standbyRun struct {
	*run
	streamOptions
	only       []string
	partitions int
	roundTrip  time.Duration
	mirror     bool
}

func standbyCommand() *cobra.Command {
	s := &standbyRun{streamOptions: streamOptions{batch: 64 << 10, producers: 1, inFlight: 5}}
	rows := map[string]func(context.Context) error{"cost": s.compareCosts, "distance": s.followFromAfar, "clients": s.moveClients}
	names := slices.Sorted(maps.Keys(rows))
	cmd := benchmark("standby", "Measure a standby: its cost, its lag, and a switch", &s.runOptions, func(ctx context.Context, r *run) error {
		s.run = r
		return measureRows(ctx, rows, s.only)
	})
	cmd.Flags().StringSliceVar(&s.only, "only", names, "what to measure; cost and clients need java and mvn")
	cmd.Flags().Int64Var(&s.volume, "volume", 512, "MiB of record values per measurement of the cost")
	cmd.Flags().IntVar(&s.repeat, "repeat", 3, "how often each cost is measured")
	cmd.Flags().IntVar(&s.partitions, "partitions", 1000, "of the distant source")
	cmd.Flags().DurationVar(&s.roundTrip, "round-trip", 50*time.Millisecond, "to the distant source")
	cmd.Flags().IntVar(&s.pace, "pace", 1000, "records per second at the distant source")
	cmd.Flags().DurationVar(&s.during, "during", 20*time.Second, "how long the lag is measured")
	cmd.Flags().BoolVar(&s.mirror, "mirror-maker", true, "compare the cost with that of MirrorMaker 2, too")
	s.runOptions.register(cmd)
	cmd.PreRunE = requirePositive("volume", "repeat", "partitions", "pace", "during")
	return cmd
}

// withSites runs a source, and a cluster of ours of the same size.
func (s *standbyRun) withSites(ctx context.Context, source *fleet.Program, brokers int, roundTrip time.Duration, measure func(*rig.Sites) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var fleets [2]*fleet.Fleet
	for i, program := range []*fleet.Program{source, s.programs[0]} {
		dir, err := s.folder("standby")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir) // gigabytes
		if fleets[i], err = fleet.New(fleetOptions(dir, program, 1, brokers)); err != nil {
			return err
		}
		defer fleets[i].KillAll()
	}
	sites, err := rig.NewSites(ctx, s.binary, fleets[0], fleets[1], roundTrip)
	if err == nil {
		err = errors.Join(sites.Source.Start(ctx), sites.Standby.Start(ctx))
	}
	if err == nil {
		err = measure(sites)
	}
	if err != nil {
		return err
	}
	return stopFleet(ctx, sites.Standby) // so that it writes its profiles
}

func (s *standbyRun) newStream(ctx context.Context, f *fleet.Fleet, topic string, partitions, replicas int) (*topicStream, error) {
	stream := &topicStream{fleet: f, topic: topic, streamRow: &streamRow{
		options: &s.streamOptions, size: 1024, codecName: "none", client: encodedClient, partitions: partitions, replicas: replicas,
	}}
	return stream, stream.createTopic(ctx)
}

func followAt(ctx context.Context, sites *rig.Sites, addresses []string) error {
	_, err := sites.Command(ctx, nil, "follow", strings.Join(addresses, ","), "--rate", "0")
	return err
}

func (s *standbyRun) compareCosts(ctx context.Context) error {
	fmt.Printf("CPU s per GiB of 1 KiB records, uncompressed in batches of 64 KiB, in one partition; %d MiB, median of %d\n", s.volume, s.repeat)
	var standby, mirror, follower []float64
	ours := s.programs[0]
	err := s.withSites(ctx, ours, 1, 0, func(sites *rig.Sites) (err error) {
		standby, err = s.costOfCopy(ctx, sites.Source, sites.Standby, func(*topicStream) ([]int, error) {
			return processesOf(sites.Standby), followAt(ctx, sites, sites.Source.Bootstrap())
		})
		return err
	})
	if err != nil {
		return err
	}
	err = s.withSites(ctx, ours, 2, 0, func(sites *rig.Sites) (err error) {
		follower, err = s.costOfCopy(ctx, sites.Source, sites.Source, func(stream *topicStream) ([]int, error) {
			return []int{sites.Source.Brokers[2-stream.leader().ID].Process().PID()}, nil
		})
		return err
	})
	if err != nil {
		return err
	}
	pair{standby, follower}.print("a standby, with its coordinator", "a follower")
	if !s.mirror {
		return nil
	}
	return s.withSites(ctx, ours, 1, 0, func(sites *rig.Sites) (err error) {
		var process *fleet.Process
		mirror, err = s.costOfCopy(ctx, sites.Source, sites.Standby, func(*topicStream) (_ []int, err error) {
			if process, err = startMirrorMaker(ctx, sites); err != nil {
				return nil, err
			}
			return append(processesOf(sites.Standby), process.PID()), nil
		})
		if process != nil {
			process.Kill()
		}
		if err == nil {
			pair{standby, mirror}.print("the same", "MirrorMaker 2, target")
		}
		return err
	})
}

// costOfCopy measures the processes that begin returns, while records are written and copied. Two rounds warm up.
func (s *standbyRun) costOfCopy(ctx context.Context, from, to *fleet.Fleet, begin func(*topicStream) ([]int, error)) (costs []float64, err error) {
	stream, err := s.newStream(ctx, from, "copied", 1, len(from.Brokers))
	if err != nil {
		return nil, err
	}
	defer stream.admin.Close()
	if stream.encoded, err = stream.encode(); err != nil {
		return nil, err
	}
	pids, err := begin(stream)
	if err != nil {
		return nil, err
	}
	target, err := kadm.NewOptClient(kgo.SeedBrokers(to.Bootstrap()...), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer target.Close()
	const warmUps = 2
	for range warmUps + s.repeat {
		if err := settleMachine(2 * s.volume << 20); err != nil {
			return nil, err
		}
		var written sent
		cpu, _, err := costBy(func() (time.Duration, error) { return timeOfAll(pids) }, func() (err error) {
			if written, err = stream.produce(ctx, s.volume<<20); err != nil {
				return err
			}
			stream.stored += written.bytes
			return fleet.Poll(ctx, 200*time.Millisecond, func() error {
				ends, err := target.ListEndOffsets(ctx, stream.topic)
				if copied := ends[stream.topic][0].Offset * int64(stream.size); copied < stream.stored {
					return errors.Join(fmt.Errorf("%d of %d bytes are copied", copied, stream.stored), err)
				}
				return nil
			})
		})
		if err != nil {
			return nil, err
		}
		costs = append(costs, perGiB(cpu, written.bytes))
	}
	return costs[warmUps:], nil
}

// mirrorMakerSettings copy only records, in large batches.
const mirrorMakerSettings = `clusters=a,b
a->b.enabled=true
a->b.topics=copied
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
offset.lag.max=1000000
sync.topic.acls.enabled=false
replication.factor=1
offset-syncs.topic.replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
b.producer.batch.size=1000000
b.producer.linger.ms=50
b.producer.send.buffer.bytes=-1
a->b.consumer.max.poll.records=5000
a->b.consumer.max.partition.fetch.bytes=4194304
a->b.consumer.receive.buffer.bytes=-1
`

func startMirrorMaker(ctx context.Context, sites *rig.Sites) (*fleet.Process, error) {
	jars, err := foreign.Jars(foreign.MirrorMaker)
	if err != nil {
		return nil, err
	}
	dir := sites.Standby.Brokers[0].Dir()
	settings := fmt.Appendf(nil, "%sa.bootstrap.servers=%s\nb.bootstrap.servers=%s\n", mirrorMakerSettings, sites.Source.Brokers[0].Addr, sites.Standby.Brokers[0].Addr)
	if err := os.WriteFile(filepath.Join(dir, "mirror.properties"), settings, 0o644); err != nil {
		return nil, err
	}
	return fleet.Start(ctx, fleet.ProcessSpec{
		Name: "MirrorMaker 2", Dir: dir, LogFile: filepath.Join(dir, "mirror.log"), Await: func(context.Context) error { return nil },
		Command: []string{
			"java", "-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", "-XX:-UseDynamicNumberOfCompilerThreads",
			"-Dlog4j.configuration=file:" + filepath.Join(jars, "log4j.properties"), "-cp", filepath.Join(jars, "libs", "*"),
			"org.apache.kafka.connect.mirror.MirrorMaker", "mirror.properties", "--clusters", "b",
		},
	})
}

// switchOver returns the time from the fence until the standby is open.
func switchOver(ctx context.Context, sites *rig.Sites) (took time.Duration, err error) {
	var fenced time.Time
	hooks, usual := sites.Hooks(ctx), sites.Hooks(ctx)
	hooks["--fence"] = func() error {
		if fenced = time.Now(); sites.Source.Brokers[0].Program().IsUnderstudy() {
			return nil // it fences itself next
		}
		return usual["--fence"]()
	}
	hooks["--redirect"] = func() error {
		took = time.Since(fenced)
		return usual["--redirect"]()
	}
	_, err = sites.Command(ctx, hooks, "switch")
	return took, err
}

func (s *standbyRun) eachSource(ctx context.Context, roundTrip time.Duration, measure func(*rig.Sites) error) error {
	for _, program := range s.programs {
		fmt.Printf("  source: %s\n", s.nameOf(program))
		if err := s.withSites(ctx, program, 3, roundTrip, measure); err != nil {
			return err
		}
	}
	return nil
}

func (s *standbyRun) followFromAfar(ctx context.Context) error {
	fmt.Printf("%d partitions with 3 replicas on each side, a round trip of %v, %d records/s; ms\n", s.partitions, s.roundTrip, s.pace)
	return s.eachSource(ctx, s.roundTrip, func(sites *rig.Sites) error {
		stream, err := s.newStream(ctx, sites.Source, "distant", s.partitions, 3)
		if err != nil {
			return err
		}
		defer stream.admin.Close()
		if err := followAt(ctx, sites, sites.Link.Addrs()); err != nil {
			return err
		}
		producer, err := kgo.NewClient(kgo.SeedBrokers(sites.Clients.Addrs()...), kgo.DefaultProduceTopic(stream.topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		if err != nil {
			return err
		}
		defer producer.Close()
		send := func(done func(error)) {
			producer.Produce(ctx, kgo.SliceRecord(binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixMicro()))), func(_ *kgo.Record, err error) { done(err) })
		}
		_, err = paced(send, s.pace, func() error {
			lags, err := s.readLags(ctx, sites.Standby, stream.topic)
			if err != nil {
				return err
			}
			lag := summarise(lags)
			fmt.Printf("    from the producer to the standby's consumer: median %s, p99 %s, at most %s\n", ms(lag.median), ms(lag.p99), ms(lag.maximum))
			took, err := switchOver(ctx, sites)
			if err == nil {
				fmt.Printf("    from the fence until the standby is open: %s\n", ms(took))
			}
			return err
		})
		return err
	})
}

// readLags begins to count a while after it has had a record of each partition.
func (s *standbyRun) readLags(ctx context.Context, standby *fleet.Fleet, topic string) (lags []time.Duration, err error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(standby.Bootstrap()...), kgo.ConsumeTopics(topic), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	const settling = 5 * time.Second
	var from time.Time
	for seen, ended := map[int32]bool{}, map[int32]bool{}; len(ended) < s.partitions && ctx.Err() == nil; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if seen[r.Partition] = true; len(seen) == s.partitions {
				from = cmp.Or(from, time.Now().Add(settling))
			}
			switch sent := time.UnixMicro(int64(binary.BigEndian.Uint64(r.Value))); {
			case from.IsZero() || sent.Before(from):
			case sent.Sub(from) < s.during:
				lags = append(lags, time.Since(sent))
			default:
				ended[r.Partition] = true
			}
		})
	}
	return lags, ctx.Err()
}

func (s *standbyRun) moveClients(ctx context.Context) error {
	fmt.Printf("the longest pause of default clients in a switch, with a round trip of %v; ms\n", s.roundTrip)
	return s.eachSource(ctx, s.roundTrip, func(sites *rig.Sites) error {
		stream, err := s.newStream(ctx, sites.Source, clientsTopic, clientsPartitions, 3)
		if err != nil {
			return err
		}
		defer stream.admin.Close()
		complaints, err := os.Create(filepath.Join(s.dir, "clients.log"))
		if err != nil {
			return err
		}
		defer complaints.Close()
		clients, err := theClients(s.dir, complaints, nil)
		if err != nil {
			return err
		}
		stop := startClients(ctx, clients, sites.Clients.Addrs())
		defer stop()
		return pausesInSwitch(ctx, sites, clients)
	})
}

func pausesInSwitch(ctx context.Context, sites *rig.Sites, clients []*watchedClient) error {
	if err := followAt(ctx, sites, sites.Link.Addrs()); err != nil {
		return err
	}
	awaitAll := func(ctx context.Context, client *watchedClient, after time.Time) (err error) {
		for partition := range int32(clientsPartitions) {
			err = cmp.Or(err, client.await(ctx, partition, after))
		}
		return err
	}
	for _, rest := range []time.Duration{0, clientsRest} {
		after := time.Now().Add(rest)
		for _, client := range clients {
			if err := awaitAll(ctx, client, after); err != nil {
				return err
			}
			for i := range client.progress {
				client.progress[i].Begin()
			}
		}
	}
	took, err := switchOver(ctx, sites)
	if err != nil {
		return err
	}
	fmt.Printf("    %-24s %8s\n", "fence until open", ms(took))
	steady := time.Now().Add(clientsSteady)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, client := range clients {
		err = errors.Join(err, awaitAll(ctx, client, steady))
		var longest time.Duration
		for i := range client.progress {
			longest = max(longest, client.progress[i].Longest())
		}
		fmt.Printf("    %-24s %8s\n", client.name, ms(longest))
	}
	return err
}
