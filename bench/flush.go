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
	only       []string
}

// diskLoad has producers that send batches of 1 MB.
var diskLoad = streamOptions{batch: 1_000_000, producers: 2, inFlight: 5}

const (
	diskRecordBytes = 1024
	flushReplicas   = 3
	// encodedBytesMax bounds the requests that are encoded beforehand, one for each partition.
	encodedBytesMax = 64 << 20
	flushLine       = "%-32s %20s %10s %8s %8s %8s\n"
)

func flushCommand() *cobra.Command {
	o := flushOptions{streamOptions: diskLoad}
	cmd := benchmark("flush", "Measure the cost of fsync, the age of unflushed records, and pauses in a flood; TMPDIR chooses the disk", &o.runOptions, o.run)
	cmd.Flags().IntSliceVar(&o.partitions, "partitions", []int{6, 600}, "partitions of the topic")
	cmd.Flags().Int64Var(&o.volume, "volume", 128, "MiB of record values per measurement of the rate")
	cmd.Flags().IntVar(&o.repeat, "repeat", 5, "how often each row is measured, after a warm-up")
	cmd.Flags().IntVar(&o.pace, "pace", 1000, "records per second of the producer whose acknowledgements are timed")
	cmd.Flags().DurationVar(&o.during, "during", 3*floorRound, "how long they are timed")
	cmd.Flags().DurationVar(&o.flood, "flood", 20*time.Second, "how long the flood lasts; 0 leaves it out")
	o.registerBefore(cmd)
	cmd.Flags().StringSliceVar(&o.only, "only", []string{"floor", "defaults", "fsync"}, "the kinds of rows; the floors keep up to nine files open for each partition")
	o.runOptions.register(cmd)
	cmd.PreRunE = requirePositive("partitions", "volume", "repeat", "pace", "during")
	return cmd
}

func (o *flushOptions) run(ctx context.Context, r *run) error {
	programs := r.programs
	fmt.Printf("%d replicas on one disk, acks=all. Cost and rate at full speed. At %d records per second: p99, processor time of all\n"+
		"servers, and the largest age of an unflushed record. \"fsync\" is flush.messages=1. Rows in turn, median of %d.\n", flushReplicas, o.pace, o.repeat)
	for _, partitions := range o.partitions {
		o.batch = min(diskLoad.batch, encodedBytesMax/partitions)
		fmt.Printf("\n"+flushLine, fmt.Sprintf("%d partitions, %d kB a batch", partitions, o.batch/1000), "CPU s per GiB", "MB/s", "p99 ms", "CPU %", "age s")
		if err := o.withClusters(ctx, r, programs, func(dir string, clusters []flushCluster) error {
			return o.table(ctx, dir, clusters, partitions)
		}); err != nil {
			return err
		}
	}
	if o.batch = diskLoad.batch; o.flood == 0 {
		return nil
	}
	fmt.Printf("\n"+flushLine, fmt.Sprint("a flood of ", o.flood), "longest pause, ms", "MB/s", "p99 ms", "", "age s")
	for i := range programs { // one at a time: the kernel would write the records of one during the flood of the next
		if err := o.withClusters(ctx, r, programs[i:i+1], func(_ string, clusters []flushCluster) error { return o.inFlood(ctx, clusters[0]) }); err != nil {
			return err
		}
	}
	return nil
}

type flushCluster struct {
	*fleet.Fleet
	name, dir string
	metrics   string // the first broker's HTTP address; "" for Apache's
}

// withClusters runs a cluster of each program in a new directory, and deletes that afterwards.
func (o *flushOptions) withClusters(ctx context.Context, r *run, programs []*fleet.Program, measure func(dir string, clusters []flushCluster) error) error {
	dir, err := r.folder("flush")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var clusters []flushCluster
	for i, program := range programs {
		c := flushCluster{dir: filepath.Join(dir, fmt.Sprint(i)), name: r.nameOf(program)}
		options := fleetOptions(c.dir, program, 1, flushReplicas)
		options.BrokerProperties["log.retention.check.interval.ms"] = "1000"
		options.BrokerProperties["log.initial.task.delay.ms"] = "1000"
		options.BrokerProperties["log.initial.task.delay.ms"] = "0"
		options.BrokerProperties["log.segment.delete.delay.ms"] = "0"
		if c.Fleet, err = fleet.New(options); err != nil {
			return err
		}
		defer c.KillAll()
		if program != r.peer() {
			err = c.serveMetrics()
		}
		if err = errors.Join(err, c.Start(ctx)); err == nil {
			err = warmBrokers(ctx, c.Fleet, o.streamOptions)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		clusters = append(clusters, c)
	}
	err = measure(dir, clusters)
	for _, c := range clusters {
		if err == nil && o.profile != "" { // servers write their profiles when they stop
			err = stopFleet(ctx, c.Fleet)
		}
	}
	return err
}

func (c *flushCluster) serveMetrics() error {
	ports, err := port.Spare(1)
	if err != nil {
		return err
	}
	c.metrics = fmt.Sprint("127.0.0.1:", ports[0])
	return c.Brokers[0].Set("understudy.http.address", c.metrics)
}

func (o *flushOptions) wants(durable bool) bool {
	return durable && slices.Contains(o.only, "fsync") || !durable && slices.Contains(o.only, "defaults")
}

// table measures the floors, and topics of each cluster.
func (o *flushOptions) table(ctx context.Context, dir string, clusters []flushCluster, partitions int) (err error) {
	var rows []*flushRow
	for _, kind := range []struct {
		name            string
		rounds, durable bool
	}{{"files alone", false, false}, {"files alone, fsync in rounds", true, false}, {"files alone, fsync", false, true}} {
		if !slices.Contains(o.only, "floor") || !o.wants(kind.durable) {
			continue
		}
		f, folder := &fileFloor{durable: kind.durable}, filepath.Join(dir, kind.name)
		defer f.close()
		if err := f.open(folder, partitions); err != nil {
			return err
		}
		if kind.rounds {
			stop := f.syncInRounds(floorTogether)
			defer func() { err = errors.Join(err, stop()) }()
		}
		rows = append(rows, f.row(kind.name, folder, o))
	}
	for _, c := range clusters {
		for _, durable := range []bool{false, true} {
			if !o.wants(durable) || durable && c.metrics == "" {
				continue
			}
			row, closeClient, err := o.topicRow(ctx, c, partitions, durable)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			defer closeClient()
			rows = append(rows, row)
		}
	}
	return o.measure(rows)
}

func (o *flushOptions) topicRow(ctx context.Context, c flushCluster, partitions int, durable bool) (row *flushRow, closeClient func(), err error) {
	s := o.topic(c.Fleet, "plain", partitions)
	row = &flushRow{name: c.name, metrics: c.metrics, used: clockOf(c.Fleet)}
	if durable {
		s.topic, s.configs = "durable", map[string]*string{"flush.messages": new("1")}
		row.name, row.metrics = c.name+", fsync", ""
	}
	if err = s.createTopic(ctx); err != nil {
		return nil, nil, err
	}
	row.segments, row.send = filepath.Join(c.dir, "*", "*", s.topic+"-*", "*.log"), sendingBy(ctx, s.admin, s.size)
	row.write = func(volume int64) (sent, error) { return s.produceEncoded(ctx, volume) }
	s.encoded, err = s.encode()
	return row, s.admin.Close, err
}

// measure prints the rows.
func (o *flushOptions) measure(rows []*flushRow) error {
	for _, step := range []struct {
		times int
		do    func(*flushRow) error
	}{
		{1, func(r *flushRow) error { return r.warmUp(o.volume << 20) }},
		{o.repeat, func(r *flushRow) error { return r.atFullSpeed(o.volume << 20) }},
		{o.repeat, func(r *flushRow) error { return r.atPace(o.pace, o.during) }},
		{1, o.print},
	} {
		for _, row := range slices.Repeat(rows, step.times) {
			if err := step.do(row); err != nil {
				return fmt.Errorf("%s: %w", row.name, err)
			}
		}
	}
	return nil
}

// print measures the age apart, because the metrics of many partitions take processor time.
func (o *flushOptions) print(row *flushRow) (err error) {
	age := watchAge(row.metrics)
	if row.metrics != "" {
		_, err = paced(row.send, o.pace, lasting(o.during))
	}
	fmt.Printf("%-32s %s %8.1f %8.0f %8s\n", row.name, &row.figures, middle(row.p99s), middle(row.loads), age())
	return err
}

func (o *flushOptions) topic(f *fleet.Fleet, name string, partitions int) *topicStream {
	row := &streamRow{options: &o.streamOptions, size: diskRecordBytes, codecName: "none", replicas: flushReplicas, partitions: partitions}
	return &topicStream{streamRow: row, fleet: f, topic: name}
}

// inFlood times the producer of one topic, while another topic is written at full speed.
func (o *flushOptions) inFlood(ctx context.Context, c flushCluster) (err error) {
	flood, other := o.topic(c.Fleet, "flood", streamPartitions), o.topic(c.Fleet, "other", streamPartitions)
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
	age, began, bytes := watchAge(c.metrics), time.Now(), int64(0)
	took, err := paced(send, o.pace, func() (err error) {
		bytes, err = repeatedly(o.flood, func() (int64, error) {
			part, err := flood.produceEncoded(ctx, o.volume<<20)
			return part.bytes, err
		})()
		return err
	})
	q := summarise(took)
	fmt.Printf(flushLine, c.name, ms(q.maximum), fmt.Sprintf("%.0f", megabytesPerSecond(bytes, time.Since(began))), ms2(q.p99), "", age())
	return err
}

var ageMetric = regexp.MustCompile(`(?m)^understudy_log_dir_unflushed_seconds\{.*\} (\S+)$`)

// watchAge follows the first broker's metric until the result is called. That returns the largest value, or "-".
func watchAge(address string) func() string {
	var stopped atomic.Bool
	result := make(chan string, 1)
	go func() {
		largest, text := 0.0, "-"
		for ; address != "" && !stopped.Load(); time.Sleep(130 * time.Millisecond) { // out of step with the broker's rounds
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
