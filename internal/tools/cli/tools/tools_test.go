package tools

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
)

// toolLines are calls of tools with their exit status and output, as Apache's tools print it.
const toolLines = `
$ kafka-get-offsets --topic-partitions lines:1-,lines:0
lines:0:3
lines:1:0
$ kafka-get-offsets --topic lines --partitions 0 --time earliest
lines:0:0
$ kafka-get-offsets --topic lines --time max-timestamp
lines:0:2
$ kafka-get-offsets --topic missing
Error occurred: Could not match any topic-partitions with the specified filters
exit status 1
$ kafka-get-offsets --time soon
Error occurred: Malformed time argument soon. Please use -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or earliest-local / -5 or latest-tiered, or a specified long format timestamp
exit status 1
$ kafka-delete-records --offset-json-file $DIR/delete.json
Executing records delete operation
Records delete operation completed:
partition: lines-0	low_watermark: 2
partition: lines-1	error: org.apache.kafka.common.errors.OffsetOutOfRangeException: The requested offset is not within the range of offsets maintained by the server.
$ kafka-delete-records --offset-json-file $DIR/twice.json
Offset json file contains duplicate topic partitions: lines-0
exit status 1
$ kafka-get-offsets --topic lines --time -2
lines:0:2
lines:1:0
$ kafka-log-dirs --describe --topic-list none
Querying brokers for log directories information
Received log directory information from brokers 1
{"brokers":[{"broker":1,"logDirs":[{"partitions":[],"error":null,"logDir":"$DIR/broker-1/log"}]}],"version":1}
$ kafka-log-dirs --describe --broker-list 7
ERROR: The given brokers do not exist from --broker-list: 7. Current existent brokers: 1
exit status 1
$ kafka-cluster unregister --id 1
The target cluster does not support the broker unregistration API.
$ kafka-cluster nosuch
invalid choice: 'nosuch' (choose from 'cluster-id', 'unregister')
kafka-cluster --help lists the options.
exit status 1
`

// TestTools runs the tools that health checks use.
func TestTools(t *testing.T) {
	dir := t.TempDir()
	servers, err := understudy.Start(t.Context(), understudy.Config{Data: dir})
	must.NoError(t, err)
	t.Cleanup(func() {
		if err := servers.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	for name, text := range map[string]string{
		"delete.json": `{"partitions":[{"topic":"lines","partition":0,"offset":2},{"topic":"lines","partition":1,"offset":9}],"version":1}`,
		"twice.json":  `{"partitions":[{"topic":"lines","partition":0,"offset":2},{"topic":"lines","partition":0,"offset":1}]}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	client, err := admin.Connection{Servers: servers.Kafka()[0]}.Connect(t.Output(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must.NoError(t, err)
	defer client.Close()
	if err := admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: "lines", Partitions: 2}); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		if err := client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "lines", Value: []byte{byte('a' + i)}, Timestamp: time.Now().Add(time.Duration(i) * time.Second)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for step := range strings.SplitSeq(strings.TrimPrefix(toolLines, "\n$ "), "\n$ ") {
		line, want, _ := strings.Cut(strings.ReplaceAll(step, "$DIR", dir), "\n")
		if got := runTool(t, line, "--bootstrap-server", servers.Kafka()[0]); got != strings.TrimSpace(want)+"\n" {
			t.Errorf("%s\ngot:\n%s\nwant:\n%s", line, got, want)
		}
	}
	if got := runTool(t, "kafka-broker-api-versions", "--bootstrap-server", servers.Kafka()[0]); !strings.Contains(got, " (id: 1 rack: null) -> (\n\tProduce(0): 0 to ") ||
		!strings.Contains(got, "\tMetadata(3): 0 to 12 [usable: 12],\n") || !strings.Contains(got, "\tDescribeQuorum(55): UNSUPPORTED,\n") {
		t.Error(got)
	}
}

// runTool returns what a tool prints, and its exit status unless that is 0.
func runTool(t *testing.T, line string, more ...string) string {
	words := strings.Fields(line)
	var output bytes.Buffer
	status := Find(words[0]).Run(t.Context(), append(words[1:], more...), Terminal{In: strings.NewReader(""), Out: &output, Err: &output})
	if status != 0 {
		output.WriteString(ExitStatus(status).Error() + "\n")
	}
	return output.String()
}

// startBroker runs a cluster until the test ends, and returns the address of its broker.
func startBroker(t *testing.T) string {
	t.Helper()
	servers, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir()})
	must.NoError(t, err)
	t.Cleanup(func() {
		if err := servers.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return servers.Kafka()[0]
}

// TestTransactionsTool finds a transaction that its producer has left open, and ends it.
func TestTransactionsTool(t *testing.T) {
	longtest.Slow(t)
	broker := startBroker(t)
	client, err := admin.Connection{Servers: broker}.Connect(t.Output(), kgo.TransactionalID("payments"))
	must.NoError(t, err)
	defer client.Close()
	if err := admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: "lines", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	if err := client.Requests.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "lines", Value: []byte("a")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	run := func(line string) []string {
		return strings.Fields(runTool(t, "kafka-transactions --bootstrap-server "+broker+" "+line))
	}
	if got := run("list"); len(got) != 8 || got[4] != "payments" || got[7] != "Ongoing" {
		t.Errorf("list: %q", got)
	}
	if got := run("describe --transactional-id payments"); len(got) != 18 || got[13] != "Ongoing" || got[17] != "lines-0" {
		t.Errorf("describe: %q", got)
	}
	if got := run("find-hanging --topic lines --max-transaction-timeout 0"); len(got) != 8 {
		t.Errorf("a transaction that its coordinator ends hangs: %q", got)
	}
	if got := run("describe-producers --topic lines --partition 0"); len(got) != 12 || got[11] != "0" {
		t.Errorf("describe-producers: %q", got)
	}
	if got := run("abort --topic lines --partition 0 --start-offset 0"); len(got) != 0 {
		t.Errorf("abort: %q", got)
	}
	if got := run("describe-producers --topic lines --partition 0"); len(got) != 12 || got[11] != "None" {
		t.Errorf("after abort: %q", got)
	}
}
