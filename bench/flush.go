package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/platform/port"
	"understudy/internal/tools/fleet"
)

type flushOptions struct {
	streamOptions
	partitions []int
	flood      time.Duration
	before     string
	metrics    string // the first broker's HTTP address
}

const (
	flushReplicas = 3
	// encodedBytesMax bounds the requests that are encoded beforehand, one for each partition.
	encodedBytesMax = 64 << 20
	flushRow        = "%-32s %20s %10s %8s %8s %8s\n"
)

func flushCommand() *cobra.Command {
	o := flushOptions{streamOptions: diskLoad}
	cmd := benchmark("flush", "Measure the cost of fsync, the age of unflushed records, and pauses in a flood; TMPDIR chooses the disk", &o.runOptions, o.run)
	cmd.Flags().IntSliceVar(&o.partitions, "partitions", []int{6, 600}, "partitions of the topic")
	cmd.Flags().Int64Var(&o.volume, "volume", 512, "MiB of record values per measurement of the rate")
	cmd.Flags().IntVar(&o.repeat, "repeat", 3, "how often the rate is measured, after one time to warm up")
	cmd.Flags().IntVar(&o.pace, "pace", 1000, "records per second of the producer whose acknowledgements are timed")
	cmd.Flags().DurationVar(&o.during, "during", 5*time.Second, "how long they are timed, after as long a warm-up")
	cmd.Flags().DurationVar(&o.flood, "flood", 20*time.Second, "how long the flood lasts; 0 leaves it out")
	cmd.Flags().StringVar(&o.before, "before", "", "another binary of understudy, to measure it, too")
	o.runOptions.register(cmd)
	cmd.PreRunE = requirePositive("partitions", "volume", "repeat", "pace", "during")
	return cmd
}

func (o *flushOptions) run(ctx context.Context, r *run) error {
	ports, err := port.Spare(1)
	if err != nil {
		return err
	}
	o.metrics = fmt.Sprint("127.0.0.1:", ports[0])
	fmt.Printf("%d replicas on one disk, acks=all. Cost and rate at full speed. At %d records per second: p99, processor time of all\n"+
		"servers, and the largest age of an unflushed record. \"fsync\" is flush.messages=1.\n", flushReplicas, o.pace)
	for _, partitions := range o.partitions {
		o.batch = min(diskLoad.batch, encodedBytesMax/partitions)
		fmt.Printf("\n"+flushRow, fmt.Sprintf("%d partitions, %d kB a batch", partitions, o.batch/1000), "CPU s per GiB", "MB/s", "p99 ms", "CPU %", "age s")
		if err := o.onFloor(r.dir, partitions); err != nil {
			return err
		}
		var durableRate float64 // of the first program
		if err := o.each(ctx, r, func(f *fleet.Fleet, name string, ours bool) error {
			plain, durable := o.topic(f, "plain", partitions), o.topic(f, "durable", partitions)
			plainP99, err := o.row(ctx, plain, name)
			if err != nil {
				return err
			}
			if !ours {
				fmt.Printf(flushRow, "  ours with fsync over this", "", fmt.Sprintf("%.2f", durableRate/plain.rate()), "", "", "")
				return nil
			}
			durable.unsynced = plain
			p99, err := o.row(ctx, durable, name+", fsync")
			if err != nil {
				return err
			}
			if durableRate == 0 {
				durableRate = durable.rate()
			}
			fmt.Printf(flushRow, "  with fsync over without", "", fmt.Sprintf("%.2f", durable.rate()/plain.rate()),
				fmt.Sprintf("%.1f", p99.Seconds()/plainP99.Seconds()), "", "")
			return nil
		}); err != nil {
			return err
		}
	}
	if o.batch = diskLoad.batch; o.flood == 0 {
		return nil
	}
	fmt.Printf("\n"+flushRow, fmt.Sprint("a flood of ", o.flood), "longest pause, ms", "MB/s", "p99 ms", "", "age s")
	return o.each(ctx, r, func(f *fleet.Fleet, name string, _ bool) error { return o.inFlood(ctx, f, name) })
}

// each gives every program a new cluster, and deletes it before the next one: the kernel would write its records later.
func (o *flushOptions) each(ctx context.Context, r *run, measure func(f *fleet.Fleet, name string, ours bool) error) error {
	programs := slices.Clone(r.programs)
	if o.before != "" {
		programs = append(programs, fleet.Understudy(o.before, ""))
	}
	for i, program := range programs {
		dir, err := r.folder("flush")
		if err != nil {
			return err
		}
		name, _, _ := strings.Cut(program.Name, ",")
		if i == len(r.programs) {
			name = "before"
		}
		options := fleetOptions(dir, program, 1, flushReplicas)
		options.BrokerProperties["log.retention.check.interval.ms"] = "1000"
		options.BrokerProperties["log.initial.task.delay.ms"] = "0"
		options.BrokerProperties["log.segment.delete.delay.ms"] = "0"
		f, err := fleet.New(options)
		if err != nil {
			return err
		}
		if err = errors.Join(f.Brokers[0].Set("understudy.http.address", o.metrics), f.Start(ctx)); err == nil {
			err = measure(f, name, program != r.peer())
		}
		f.KillAll()
		if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (o *flushOptions) topic(f *fleet.Fleet, name string, partitions int) *topicStream {
	row := &streamRow{options: &o.streamOptions, size: diskRecordBytes, codecName: "none", replicas: flushReplicas, partitions: partitions}
	return &topicStream{streamRow: row, fleet: f, topic: name}
}

// row measures one topic.
func (o *flushOptions) row(ctx context.Context, s *topicStream, name string) (p99 time.Duration, err error) {
	defer s.close(ctx)
	if err = s.createTopic(ctx); err != nil {
		return 0, err
	}
	if s.encoded, err = s.encode(); err != nil {
		return 0, err
	}
	for i := range o.repeat + 1 {
		if err := touchMemory(flushReplicas * o.volume << 20); err != nil {
			return 0, err
		}
		var work sent
		cpu, _, err := costOf(s.fleet, func() (err error) {
			work, err = s.produceEncoded(ctx, o.volume<<20)
			time.Sleep(time.Second) // the fsyncs that follow belong to the cost
			return err
		})
		if err != nil {
			return 0, err
		}
		if i > 0 {
			s.add(perGiB(cpu, work.bytes), megabytesPerSecond(work.bytes, work.took))
		}
	}
	send := sendingBy(ctx, s.admin, s.size)
	if _, err := paced(send, o.pace, lasting(o.during)); err != nil {
		return 0, err
	}
	var took []time.Duration
	cpu, wall, err := costOf(s.fleet, func() (err error) {
		took, err = paced(send, o.pace, lasting(o.during))
		return err
	})
	if err != nil {
		return 0, err
	}
	age := watchAge(o.metrics) // apart, because the metrics of many partitions take processor time
	_, err = paced(send, o.pace, lasting(o.during/2))
	p99 = summarise(took).p99
	fmt.Printf("%-32s %s %8s %8.0f %8s\n", name, &s.figures, ms2(p99), 100*cpu.Seconds()/wall.Seconds(), age())
	return p99, err
}

// inFlood times the producer of one topic, while another topic is written at full speed.
func (o *flushOptions) inFlood(ctx context.Context, f *fleet.Fleet, name string) (err error) {
	flood, other := o.topic(f, "flood", streamPartitions), o.topic(f, "other", streamPartitions)
	defer flood.close(ctx)
	defer other.close(ctx)
	kept := fmt.Sprint(64 << 20)
	flood.configs = map[string]*string{"segment.bytes": &kept, "retention.bytes": &kept}
	if err = errors.Join(flood.createTopic(ctx), other.createTopic(ctx)); err != nil {
		return err
	}
	if flood.encoded, err = flood.encode(); err != nil {
		return err
	}
	send := sendingBy(ctx, other.admin, other.size)
	if _, err := paced(send, o.pace, lasting(o.during)); err != nil {
		return err
	}
	age, began, bytes := watchAge(o.metrics), time.Now(), int64(0)
	took, err := paced(send, o.pace, func() (err error) {
		bytes, err = repeatedly(o.flood, func() (int64, error) {
			part, err := flood.produceEncoded(ctx, o.volume<<20)
			return part.bytes, err
		})()
		return err
	})
	q := summarise(took)
	fmt.Printf(flushRow, name, ms(q.maximum), fmt.Sprintf("%.0f", megabytesPerSecond(bytes, time.Since(began))), ms2(q.p99), "", age())
	return err
}

var ageMetric = regexp.MustCompile(`(?m)^understudy_log_dir_unflushed_seconds\{.*\} (\S+)$`)

// watchAge follows the first broker's metric until the result is called. That returns the largest value, or "-".
func watchAge(address string) func() string {
	var stopped atomic.Bool
	result := make(chan string, 1)
	go func() {
		largest, text := 0.0, "-"
		for ; !stopped.Load(); time.Sleep(130 * time.Millisecond) { // out of step with the broker's rounds
			response, err := http.Get("http://" + address + "/metrics")
			if err != nil {
				continue
			}
			page, _ := io.ReadAll(response.Body) // a short page has no figure
			response.Body.Close()
			if found := ageMetric.FindSubmatch(page); found != nil {
				age, _ := strconv.ParseFloat(string(found[1]), 64)
				largest = max(largest, age)
				text = fmt.Sprintf("%.2f", largest)
			}
		}
		result <- text
	}()
	return func() string { stopped.Store(true); return <-result }
}

// onFloor only appends each batch to a file for each replica, and fsyncs these. As many are in flight as with brokers.
func (o *flushOptions) onFloor(dir string, partitions int) error {
	dir, err := os.MkdirTemp(dir, "floor")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var turn atomic.Int64
	store := func(data []byte) error {
		partition := turn.Add(1) % int64(partitions)
		return inParallel(flushReplicas, func(replica int) error {
			file, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(partition, "-", replica)), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
			if err != nil {
				return err
			}
			_, err = file.Write(data)
			return errors.Join(err, file.Sync(), file.Close())
		})
	}
	var least figures
	batch, inFlight := make([]byte, o.batch), flushReplicas*o.producers*o.inFlight
	for i := range o.repeat + 1 {
		if err := touchMemory(flushReplicas * o.volume << 20); err != nil {
			return err
		}
		var begun atomic.Int64
		cpu, wall, err := costBy(func() (time.Duration, error) { return processorTime(os.Getpid()) }, func() error {
			return inParallel(inFlight, func(int) (err error) {
				for err == nil && begun.Add(int64(o.batch)) <= o.volume<<20 {
					err = store(batch)
				}
				return err
			})
		})
		if err != nil {
			return err
		}
		if i > 0 {
			least.add(perGiB(cpu, o.volume<<20), megabytesPerSecond(o.volume<<20, wall))
		}
	}
	record, slots := make([]byte, diskRecordBytes), make(chan struct{}, inFlight) // a slow disk must not cost thousands of threads
	took, err := paced(func(done func(error)) {
		slots <- struct{}{}
		go func() { done(store(record)); <-slots }()
	}, o.pace, lasting(o.during))
	fmt.Printf("%-32s %s %8s\n", "write and fsync alone", &least, ms2(summarise(took).p99))
	return err
}
