package tools

import (
	"bytes"
	"regexp"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
)

// TestPerformanceTools writes and reads records, and compares the lines with those of Apache's tools.
func TestPerformanceTools(t *testing.T) {
	longtest.Slow(t)
	broker := startBroker(t)
	for _, test := range []struct{ line, want string }{
		{"kafka-producer-perf-test --topic lines --num-records 50 --record-size 10 --throughput 1000 --producer-props acks=all linger.ms=1 compression.type=lz4 bootstrap.servers=" + broker,
			`^50 records sent, \d+\.\d{6} records/sec \(\d+\.\d\d MB/sec\), \d+\.\d\d ms avg latency, \d+\.00 ms max latency, \d+ ms 50th, \d+ ms 95th, \d+ ms 99th, \d+ ms 99\.9th\.\n$`},
		{"kafka-producer-perf-test --topic lines --num-records 5 --throughput -1 --producer-props bootstrap.servers=" + broker,
			`^exactly one of --record-size, --payload-file and --payload-monotonic is required\n`},
		{"kafka-consumer-perf-test --topic lines --messages 50 --hide-header --bootstrap-server " + broker,
			`^[\d-]{10} [\d:]{12}, [\d-]{10} [\d:]{12}, 0\.0005, \d+\.\d{4}, 50, \d+\.\d{4}, \d+, \d+, \d+\.\d{4}, \d+\.\d{4}\n$`},
		{"kafka-consumer-perf-test --topic lines --messages 51 --timeout 1000 --show-detailed-stats --bootstrap-server " + broker,
			`^time, threadId, .*\nWARNING: Exiting before consuming the expected number of messages: timeout \(1000 ms\) exceeded\. .*\n$`},
	} {
		if got := runTool(t, test.line); !regexp.MustCompile(test.want).MatchString(got) {
			t.Errorf("%s\ngot:\n%s\nwant:\n%s", test.line, got, test.want)
		}
	}
}

func TestLatencies(t *testing.T) {
	var output bytes.Buffer
	began := time.UnixMilli(0)
	l := &latencies{out: &output, began: began, window: latencyWindow{began: began}}
	for i := range 10 {
		l.add(began.Add(time.Duration(i+1)*time.Second), time.Duration(i)*time.Millisecond, 1<<20)
	}
	l.printTotal(began.Add(10 * time.Second))
	const want = `5 records sent, 1.0 records/sec (1.00 MB/sec), 2.0 ms avg latency, 4.0 ms max latency.
5 records sent, 1.0 records/sec (1.00 MB/sec), 7.0 ms avg latency, 9.0 ms max latency.
10 records sent, 1.000000 records/sec (1.00 MB/sec), 4.50 ms avg latency, 9.00 ms max latency, 5 ms 50th, 9 ms 95th, 9 ms 99th, 9 ms 99.9th.
`
	if output.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", output.String(), want)
	}
}
