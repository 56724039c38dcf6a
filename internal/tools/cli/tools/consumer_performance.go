package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"understudy/internal/process/profile"
	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kgo"
)

func consumerPerformanceTool() *Tool {
	return &Tool{
		Name: "kafka-consumer-perf-test", About: "Measure how fast records are read.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"consumer.config", fileValue, "A file with client properties, for example for TLS.", ""},
			{"topic", textValue, "The topic.", ""},
			{"messages", numberValue, "The number of records to read.", ""},
			{"group", textValue, "The group that reads; default: a new one.", ""},
			{"from-latest", noValue, "Begin with new records, unless the group has committed an offset.", ""},
			{"timeout", numberValue, "End if no record comes for this long, in milliseconds; default: 10000.", ""},
			{"fetch-size", intValue, "The bytes to fetch from a partition at a time; default: 1048576.", ""},
			{"show-detailed-stats", noValue, "Print a line for each interval instead of one at the end.", ""},
			{"reporting-interval", numberValue, "The interval, in milliseconds; default: 5000.", ""},
			{"hide-header", noValue, "Leave out the names of the columns.", ""},
			{"socket-buffer-size", numberValue, noEffect, ""},
			{"print-metrics", noValue, "", "leave it out; there are no metrics of a Java client"},
			{"date-format", textValue, "", "leave it out; it is a format of Java"},
		},
		run: runConsumerPerformance,
	}
}

func runConsumerPerformance(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := args.require("bootstrap-server", "topic", "messages"); err != nil {
		return err
	}
	interval := time.Duration(args.number("reporting-interval", 5000)) * time.Millisecond
	if interval <= 0 {
		return errors.New("Reporting interval must be greater than 0.")
	}
	properties, err := profile.Read(args.text("consumer.config"))
	if err != nil {
		return err
	}
	for _, name := range []string{"group.id", "auto.offset.reset"} { // the options replace them
		delete(properties, name)
	}
	options, commits, err := takeConsumerProperties(properties)
	if err != nil {
		return err
	}
	if !commits {
		options = append(options, kgo.DisableAutoCommit())
	}
	m := &readMeter{out: terminal.Out, detailed: args.has("show-detailed-stats"), interval: interval, joining: time.Now()}
	start := kgo.NewOffset().AtStart()
	if args.has("from-latest") {
		start = kgo.NewOffset().AtEnd()
	}
	options = append(options,
		kgo.ConsumeTopics(args.text("topic")), kgo.ConsumeResetOffset(start), kgo.FetchMaxPartitionBytes(int32(args.number("fetch-size", 1<<20))),
		kgo.ConsumerGroup(cmp.Or(args.text("group"), fmt.Sprintf("perf-consumer-%d", rand.IntN(100000)))),
		GroupBalancers(), kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			m.joined.CompareAndSwap(0, max(time.Since(m.joining).Milliseconds(), 1))
		}))
	client, err := admin.Connection{Servers: args.text("bootstrap-server"), Properties: properties}.ConnectUntil(ctx, terminal.Err, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	warnOfRole(ctx, terminal, client)
	if !args.has("hide-header") {
		first := "start.time, end.time"
		if m.detailed {
			first = "time, threadId"
		}
		fmt.Fprintln(terminal.Out, first+", data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
	}
	return m.read(ctx, client.Requests, args.number("messages", 0), time.Duration(args.number("timeout", 10000))*time.Millisecond)
}

// readMeter counts records, and prints the lines of Apache's tool.
type readMeter struct {
	out      io.Writer
	detailed bool
	interval time.Duration
	joining  time.Time
	joined   atomic.Int64 // how long it took until the group had partitions, in milliseconds

	count, bytes int64
}

func (m *readMeter) read(ctx context.Context, client *kgo.Client, wanted int64, maxWait time.Duration) error {
	began := time.Now()
	reported, lastCount, lastBytes, lastJoined := began, int64(0), int64(0), int64(0)
	for m.count < wanted {
		waiting, cancel := context.WithTimeout(ctx, maxWait)
		fetches := client.PollFetches(waiting)
		cancel()
		fetches.EachRecord(func(record *kgo.Record) {
			m.count++
			m.bytes += int64(len(record.Key) + len(record.Value))
		})
		if now := time.Now(); m.detailed && now.Sub(reported) >= m.interval && !fetches.Empty() {
			joined := m.joined.Load()
			m.print(javaTime(now)+", 0", now.Sub(reported), joined-lastJoined, m.count-lastCount, m.bytes-lastBytes)
			reported, lastCount, lastBytes, lastJoined = now, m.count, m.bytes, joined
		}
		for _, failed := range fetches.Errors() {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if !errors.Is(failed.Err, context.DeadlineExceeded) {
				return failed.Err
			}
			fmt.Fprintf(m.out, "WARNING: Exiting before consuming the expected number of messages: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n", maxWait.Milliseconds())
			wanted = 0
		}
	}
	if now := time.Now(); !m.detailed {
		m.print(javaTime(began)+", "+javaTime(now), now.Sub(began), m.joined.Load(), m.count, m.bytes)
	}
	return nil
}

// print prints the totals so far, and the rates of a time with and without the wait for partitions.
func (m *readMeter) print(times string, lasted time.Duration, joined, count, bytes int64) {
	const megabyte = 1 << 20
	fetching := max(lasted.Milliseconds()-joined, 1)
	megabytes := float64(bytes) / megabyte
	fmt.Fprintf(m.out, "%s, %.4f, %.4f, %d, %.4f, %d, %d, %.4f, %.4f\n", times, float64(m.bytes)/megabyte, megabytes/lasted.Seconds(), m.count, float64(count)/lasted.Seconds(),
		joined, fetching, megabytes*1000/float64(fetching), float64(count)*1000/float64(fetching))
}

// javaTime is the default format of Apache's tool.
func javaTime(at time.Time) string {
	return strings.Replace(at.Format("2006-01-02 15:04:05.000"), ".", ":", 1)
}
