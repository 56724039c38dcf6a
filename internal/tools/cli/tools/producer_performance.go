package tools

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"time"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kgo"
)

func producerPerformanceTool() *Tool {
	return &Tool{
		Name: "kafka-producer-perf-test", About: "Measure how fast records are written.",
		options: []option{
			{"topic", textValue, "The topic.", ""},
			{"num-records", numberValue, "The number of records.", ""},
			{"throughput", textValue, "The most records per second; -1: no limit.", ""},
			{"record-size", intValue, "The bytes of each record, which are random letters.", ""},
			{"payload-file", fileValue, "A file with records, which are sent in random order.", ""},
			{"payload-delimiter", textValue, `The text between its records; default: \n.`, ""},
			{"payload-monotonic", noValue, "Each record is its number.", ""},
			{"producer-props", someValues, "KEY=VALUE…, client properties, among them bootstrap.servers, acks, linger.ms and compression.type.", ""},
			{"producer.config", fileValue, "A file with client properties.", ""},
			{"print-metrics", noValue, "", "leave it out; there are no metrics of a Java client"},
			{"transactional-id", textValue, "", "leave it out; the tool does not measure transactions"},
			{"transaction-duration-ms", numberValue, "", "leave it out; the tool does not measure transactions"},
		},
		lastCounts: true,
		run:        runProducerPerformance,
	}
}

func runProducerPerformance(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := args.require("topic", "num-records", "throughput"); err != nil {
		return err
	}
	throughput, err := strconv.ParseFloat(args.text("throughput"), 64)
	if err != nil {
		return usageError(fmt.Sprintf("argument --throughput: could not convert '%s' to Double", args.text("throughput")))
	}
	count := args.number("num-records", 0)
	if count <= 0 {
		return usageError("--num-records should be greater than zero")
	}
	next, err := payloads(args)
	if err != nil {
		return err
	}
	properties, err := args.properties("producer.config", "producer-props")
	if err != nil {
		return err
	}
	options, err := performanceOptions(properties)
	if err != nil {
		return err
	}
	client, err := admin.Connection{Servers: take(properties, "bootstrap.servers"), Properties: properties}.ConnectUntil(ctx, terminal.Err, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	warnOfRole(ctx, terminal, client)
	began := time.Now()
	stats := &latencies{out: terminal.Out, began: began, window: latencyWindow{began: began}}
	failures := 0
	for i := range count {
		value, sent := next(i), time.Now()
		client.Requests.Produce(ctx, &kgo.Record{Topic: args.text("topic"), Value: value}, func(_ *kgo.Record, err error) { // one call at a time
			if err == nil {
				stats.add(time.Now(), time.Since(sent), len(value))
			} else if failures++; failures == 1 {
				fmt.Fprintln(terminal.Err, javaError(err))
			}
		})
		if throughput <= 0 {
			continue
		}
		select {
		case <-time.After(time.Until(began.Add(time.Duration(float64(i+1) / throughput * float64(time.Second))))):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := client.Requests.Flush(ctx); err != nil {
		return err
	}
	stats.printTotal(time.Now())
	if failures > 0 {
		return fmt.Errorf("%d records were not written", failures)
	}
	return nil
}

// performanceOptions takes the properties of a Java producer that change its speed.
func performanceOptions(properties map[string]string) ([]kgo.Opt, error) {
	codec, err := takeChoice(properties, "compression.type", slices.Sorted(maps.Keys(compressions))...)
	if err != nil {
		return nil, err
	}
	linger := take(properties, "linger.ms")
	options, err := producerOptions(&arguments{}, properties)
	if err != nil {
		return nil, err
	}
	if codec != "" {
		options = append(options, kgo.ProducerBatchCompression(compressions[codec]))
	}
	if linger != "" {
		ms, err := strconv.ParseInt(linger, 10, 32)
		if err != nil || ms < 0 {
			return nil, fmt.Errorf("linger.ms=%s: give a number of milliseconds", linger)
		}
		options = append(options, kgo.ProducerLinger(time.Duration(ms)*time.Millisecond))
	}
	return options, nil
}

// payloads returns a function for the value of each record.
func payloads(args *arguments) (func(i int64) []byte, error) {
	random := rand.New(rand.NewPCG(0, 0)) // the same records in each run
	switch args.one("record-size", "payload-file", "payload-monotonic") {
	case "record-size":
		size := args.number("record-size", 0)
		if size <= 0 {
			return nil, usageError("--record-size should be greater than zero")
		}
		return func(int64) []byte {
			value := make([]byte, size)
			for i := range value {
				value[i] = byte('A' + random.IntN(26))
			}
			return value
		}, nil
	case "payload-file":
		data, err := os.ReadFile(args.text("payload-file"))
		if err != nil {
			return nil, err
		}
		delimiter := args.text("payload-delimiter")
		if delimiter == "" || delimiter == `\n` {
			delimiter = "\n"
		}
		values := bytes.Split(bytes.TrimSuffix(data, []byte(delimiter)), []byte(delimiter))
		if len(data) == 0 {
			return nil, fmt.Errorf("%s is empty", args.text("payload-file"))
		}
		return func(int64) []byte { return values[random.IntN(len(values))] }, nil
	case "payload-monotonic":
		return func(i int64) []byte { return strconv.AppendInt(nil, i, 10) }, nil
	}
	return nil, usageError("exactly one of --record-size, --payload-file and --payload-monotonic is required")
}

// latencyWindow sums up the records of a time.
type latencyWindow struct {
	began        time.Time
	count, bytes int64
	total, most  int64 // milliseconds
}

func (w *latencyWindow) add(ms int64, size int) {
	w.count, w.bytes, w.total, w.most = w.count+1, w.bytes+int64(size), w.total+ms, max(w.most, ms)
}

// rates returns records and MB per second.
func (w *latencyWindow) rates(now time.Time) (records, megabytes float64) {
	seconds := now.Sub(w.began).Seconds()
	return float64(w.count) / seconds, float64(w.bytes) / seconds / (1 << 20)
}

// latencies prints what Apache's tool prints: a line every five seconds, and one at the end.
type latencies struct {
	out    io.Writer
	began  time.Time
	all    []int64 // milliseconds
	bytes  int64
	window latencyWindow
}

func (l *latencies) add(now time.Time, latency time.Duration, size int) {
	l.all = append(l.all, latency.Milliseconds())
	l.bytes += int64(size)
	l.window.add(latency.Milliseconds(), size)
	if now.Sub(l.window.began) >= 5*time.Second {
		records, megabytes := l.window.rates(now)
		fmt.Fprintf(l.out, "%d records sent, %.1f records/sec (%.2f MB/sec), %.1f ms avg latency, %.1f ms max latency.\n",
			l.window.count, records, megabytes, float64(l.window.total)/float64(l.window.count), float64(l.window.most))
		l.window = latencyWindow{began: now}
	}
}

func (l *latencies) printTotal(now time.Time) {
	if len(l.all) == 0 {
		return // the error says why
	}
	slices.Sort(l.all)
	sum := int64(0)
	for _, ms := range l.all {
		sum += ms
	}
	at := func(share float64) int64 { return l.all[int(share*float64(len(l.all)))] }
	total := latencyWindow{began: l.began, count: int64(len(l.all)), bytes: l.bytes}
	records, megabytes := total.rates(now)
	fmt.Fprintf(l.out, "%d records sent, %f records/sec (%.2f MB/sec), %.2f ms avg latency, %.2f ms max latency, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n",
		total.count, records, megabytes, float64(sum)/float64(total.count), float64(l.all[len(l.all)-1]), at(0.5), at(0.95), at(0.99), at(0.999))
}
