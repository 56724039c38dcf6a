package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"sync"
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
	during time.Duration
}

// diskLoad is the load of the benchmark disk; its producers send batches of 1 MB.
var diskLoad = streamOptions{batch: 1_000_000, producers: 2, inFlight: 5}

const (
	diskRecordBytes = 1024
	readingFor      = 15 * time.Second // so that a single pause does not decide the p99
)

func diskCommand() *cobra.Command {
	var options diskOptions
	cmd := benchmark("disk", "Measure writes, reads of old segments and a replica that catches up, with more data than page cache", &options.runOptions, options.run)
	cmd.Flags().StringVar(&options.cgroup, "cgroup", "", "the folder of a cgroup with a memory limit, for the leader; without it, --volume must exceed the machine's memory")
	cmd.Flags().Int64Var(&options.volume, "volume", 5120, "MiB that are written, read and copied")
	cmd.Flags().Int64Var(&options.rate, "rate", 200, "MB/s at which the first half is written; the second is written at full speed")
	cmd.Flags().IntVar(&options.pace, "pace", 1000, "records per second of the producer whose acknowledgements are timed")
	cmd.Flags().DurationVar(&options.during, "during", 0, "only write at full speed, for so long; retention keeps about --volume")
	options.register(cmd)
	cmd.PreRunE = requirePositive("volume", "rate", "pace")
	return cmd
}

func (o *diskOptions) run(ctx context.Context, r *run) error {
	fmt.Printf("%d MiB in %d partitions; another producer writes %d records per second to them\n", o.volume, streamPartitions, o.pace)
	_, rate, err := measureDisk(r.dir, streamPartitions, 16<<20, max(5*time.Second, o.during/5))
	if err != nil {
		return err
	}
	fmt.Printf("the disk alone, with write and fdatasync: %.0f MB/s\n", rate)
	brokers, measure := 1, o.endure
	if o.during == 0 {
		brokers, measure = 2, o.onBroker
		if err := withFloor(ctx, r.dir, func(f floor) error { return o.onFloor(ctx, f, r.dir) }); err != nil {
			return err
		}
	}
	return r.each("disk", func(dir string, program *fleet.Program) error {
		options := fleetOptions(dir, program, 1, brokers)
		options.BrokerProperties["min.insync.replicas"] = "1"
		options.BrokerProperties["auto.leader.rebalance.enable"] = "false"
		if o.during > 0 {
			maps.Copy(options.BrokerProperties, map[string]string{
				"log.retention.bytes": fmt.Sprint(o.volume << 20 / streamPartitions), "log.segment.bytes": fmt.Sprint(diskFileBytes),
				"log.retention.check.interval.ms": "1000", "log.segment.delete.delay.ms": "0", "log.initial.task.delay.ms": "0",
			})
		}
		return errors.Join(withTopic(ctx, options, func(s *topicStream) (err error) {
			s.size, s.codecName, s.options = diskRecordBytes, "none", &diskLoad
			if s.encoded, err = s.encode(); err != nil {
				return err
			}
			return measure(ctx, s, program.Name)
		}), os.RemoveAll(dir))
	})
}

// diskServer is a broker or the floor.
type diskServer struct {
	name string
	pid  int
	used clock
	send sender // of the producer whose acknowledgements are timed
}

// diskStep is a row. It returns the bytes that it has moved.
type diskStep struct {
	name  string
	do    func() (int64, error)
	cache int64 // bytes of page cache that it fills outside the cgroup
}

func (s *topicStream) asDiskServer(ctx context.Context, name string) diskServer {
	return diskServer{name, s.fleet.Brokers[0].Process().PID(), clockOf(s.fleet), sendingBy(ctx, s.admin, s.size)}
}

// joinCgroup moves a process into the cgroup with the folder dir.
func joinCgroup(dir string, pid int) error {
	path := filepath.Join(dir, "cgroup.procs")
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("--cgroup must be the folder of a cgroup: %w", err)
	}
	return os.WriteFile(path, fmt.Append(nil, pid), 0o644)
}

// measure puts a server into the cgroup, and prints a row for each step.
func (o *diskOptions) measure(server diskServer, steps ...diskStep) error {
	if o.cgroup != "" {
		if err := joinCgroup(o.cgroup, server.pid); err != nil {
			return err
		}
	}
	fmt.Printf("\n%-44s %8s %8s %32s\n", server.name, "MB/s", "CPU s", "ms to ack: p50, p99, p99.9")
	alone := func() (int64, error) { return 0, lasting(5 * time.Second)() }
	for _, step := range append([]diskStep{{name: "warm-up", do: alone}, {name: "the producer alone", do: alone}}, steps...) {
		if err := settleMachine(step.cache); err != nil {
			return err
		}
		var moved int64
		var took []time.Duration
		cpu, wall, err := costBy(server.used, func() (err error) {
			took, err = paced(server.send, o.pace, func() (err error) { moved, err = step.do(); return err })
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		q := summarise(took)
		fmt.Printf("%-44s %8.0f %8.2f %32s\n", step.name, megabytesPerSecond(moved, wall), cpu.Seconds(), ms2(q.median)+"  "+ms2(q.p99)+"  "+ms2(q.p999))
	}
	return nil
}

// steps fills a server by write, and then lets a consumer and a replica read everything.
func (o *diskOptions) steps(write func(volume int64) error, read, replicate func() error) []diskStep {
	const round = streamPartitions << 20 // a batch for each partition
	all := o.volume << 20
	return []diskStep{
		{name: "write steadily", do: func() (done int64, err error) {
			for began := time.Now(); done < all/2 && err == nil; done += round {
				time.Sleep(time.Until(began.Add(time.Duration(done/o.rate) * time.Microsecond)))
				err = write(round)
			}
			return done, err
		}},
		{name: "write at full speed", do: func() (int64, error) { return all / 2, write(all / 2) }},
		{name: "read from the beginning, repeatedly", do: repeatedly(readingFor, func() (int64, error) { return all, read() })},
		{name: "start a replica, until it is in sync", cache: all, do: func() (int64, error) { return all, replicate() }},
	}
}

// repeatedly makes a step that lasts for at least some time.
func repeatedly(during time.Duration, do func() (int64, error)) func() (int64, error) {
	return func() (total int64, err error) {
		for began := time.Now(); time.Since(began) < during && err == nil; {
			var moved int64
			moved, err = do()
			total += moved
		}
		return total, err
	}
}

// onBroker fills the first broker while the second one is stopped.
func (o *diskOptions) onBroker(ctx context.Context, s *topicStream, name string) error {
	follower := s.fleet.Brokers[1]
	if err := errors.Join(follower.Stop(ctx), s.awaitInSync(ctx, 1)); err != nil {
		return err
	}
	return o.measure(s.asDiskServer(ctx, name), o.steps(
		func(volume int64) error { _, err := s.produceEncoded(ctx, volume); return err },
		func() error { _, err := s.consume(ctx); return err },
		func() error { return errors.Join(follower.Start(ctx), s.awaitInSync(ctx, 2)) })...)
}

func (o *diskOptions) endure(ctx context.Context, s *topicStream, name string) error {
	write := func() (int64, error) {
		// A disk that discards freed blocks may delete more slowly than it writes. It must not fill up.
		for bytesBelow(s.fleet.Brokers[0].Dir()) > 2*o.volume<<20 && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		part, err := s.produceEncoded(ctx, 1<<30)
		return part.bytes, err
	}
	return o.measure(s.asDiskServer(ctx, name), diskStep{name: fmt.Sprint("write at full speed for ", o.during), do: repeatedly(o.during, write)})
}

// bytesBelow ignores errors: the broker deletes files in the meantime.
func bytesBelow(dir string) (total int64) {
	_ = filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil {
			total += info.Size()
		}
		return nil
	})
	return total
}

func (o *diskOptions) onFloor(ctx context.Context, f floor, dir string) error {
	sessions, err := f.connect(1 + diskLoad.producers)
	if err != nil {
		return err
	}
	timed, producers, frames := sessions[0], sessions[1:], [][]byte{floorFrame(floorAppend, 1<<20)}
	send, stop := timed.sending(floorFrame(floorAppend, diskRecordBytes))
	defer stop()
	write := func(volume int64) error {
		load := &producing{inFlight: diskLoad.inFlight, total: volume >> 20}
		return inParallel(len(producers), func(i int) error { return load.run(ctx, producers[i].conn, frames) })
	}
	replica, err := os.CreateTemp(dir, "replica")
	if err != nil {
		return err
	}
	read := func() error { return f.download(io.Discard, o.volume<<20) }
	replicate := func() error { return errors.Join(f.download(replica, o.volume<<20), replica.Sync()) }
	err = o.measure(diskServer{"sockets and files alone", f.PID(), f.used, send}, o.steps(write, read, replicate)...)
	return errors.Join(err, replica.Close(), os.Remove(replica.Name()))
}

// sending returns a sender of a frame. It does not wait for the earlier answers.
func (s *rawSession) sending(frame []byte) (send sender, stop func()) {
	due := make(chan func(error), 1<<16) // when it is full, the sender waits
	var reading sync.WaitGroup
	reading.Go(func() {
		for done := range due {
			var err error
			s.buffer, err = readAnswer(s.reader, s.buffer)
			done(err)
		}
	})
	return func(done func(error)) {
		if _, err := s.conn.Write(frame); err != nil {
			done(err)
			return
		}
		due <- done
	}, func() { close(due); reading.Wait() }
}
