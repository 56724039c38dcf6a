package kafka

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

// compacted has the shapes of logs after compaction, by topic. A shape has a letter for each offset:
//
//	r  a record               t  a record of a transaction    C  the marker that commits it
//	e  a batch without one    a  one that is aborted          A  the marker that aborts it
//	s  the same, and its batch goes one offset further
//	   nothing                m  a marker without its record
//
// All segments are small, so a response has few batches.
var compacted = map[string]string{
	"records":      "rr" + strings.Repeat("e", 60) + "r  ee r  e  e rr" + strings.Repeat(" ", 60) + "reer",
	"spans":        "rs s s rs rs s r",
	"nothing":      "rrr" + strings.Repeat("e", 40) + strings.Repeat(" ", 40) + "e",
	"transactions": "ttCraaAr" + strings.Repeat("m", 40) + "tetCmmrrt mC" + "aeeA" + "rme",
}

// TestCompactedLogs reads logs that compaction has left with empty batches and gaps, to their ends,
// with each client library.
func TestCompactedLogs(t *testing.T) {
	longtest.Require(t)
	readCompacted(t, nil, func(*kadm.Client, []string) {})
}

// readCompacted calls prepare when the broker has the logs, before the clients read them.
func readCompacted(t *testing.T, properties map[string]string, prepare func(admin *kadm.Client, topics []string)) {
	servers := harness.StartFleet(t, fleet.Options{Binary: program, Members: 1, Brokers: 1, BrokerProperties: properties})
	broker := servers.Brokers[0]
	client := harness.Client(t, kgo.SeedBrokers(broker.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	config := map[string]*string{"cleanup.policy": kadm.StringPtr("compact"), "segment.bytes": kadm.StringPtr("300"), "min.cleanable.dirty.ratio": kadm.StringPtr("1")}
	topics := slices.Sorted(maps.Keys(compacted))
	harness.CreateTopics(t, kadm.NewClient(client), 1, 1, config, topics...)
	harness.Stop(t, broker)
	want := writeCompacted(t, broker.DataDir())
	harness.Start(t, broker)
	prepare(kadm.NewClient(client), topics)
	check := func(t *testing.T, got string, want []string) {
		t.Helper()
		read := strings.Split(strings.TrimSpace(got), "\n")
		slices.SortStableFunc(read, func(a, b string) int { return strings.Compare(strings.Fields(a)[0], strings.Fields(b)[0]) })
		if !slices.Equal(read, want) {
			t.Errorf("read\n%s\nwant\n%s", strings.Join(read, "\n"), strings.Join(want, "\n"))
		}
	}
	args := append([]string{broker.Addr}, topics...)

	// These clients know when they are at the end.
	t.Run("kcat", func(t *testing.T) {
		var read strings.Builder
		for _, topic := range topics {
			kcat := exec.CommandContext(harness.Limited(t), foreign.Kcat(t), "-b", broker.Addr, "-q", "-C", "-e", "-o", "beginning", "-t", topic, "-f", "%t %o %s\n")
			read.WriteString(harness.Output(t, kcat))
		}
		check(t, read.String(), want)
	})
	t.Run("kcat from before Kafka 0.11", func(t *testing.T) {
		kcat := exec.CommandContext(harness.Limited(t), foreign.Kcat(t), "-b", broker.Addr, "-q", "-C", "-e", "-o", "beginning", "-t", "spans", "-f", "%t %o %s\n",
			"-X", "api.version.request=false", "-X", "broker.version.fallback=0.9.0.1")
		check(t, harness.Output(t, kcat), slices.DeleteFunc(slices.Clone(want), func(line string) bool { return !strings.HasPrefix(line, "spans") }))
	})
	t.Run("confluent-kafka", func(t *testing.T) {
		check(t, runScript(t, "", foreign.Python(t, confluentKafka), "confluent_read_to_end.py", args...), want)
	})
	t.Run("kafka-python", func(t *testing.T) {
		check(t, runScript(t, "", foreign.Python(t, "kafka-python==3.0.12"), "kafka_python_read_to_end.py", args...), want)
	})
	for _, set := range []foreign.Set{foreign.Kafka39, foreign.Kafka4} {
		t.Run(set.Name, func(t *testing.T) {
			t.Setenv("CLASSPATH", foreign.CompileJava(t, set, "testdata/ReadToEnd.java"))
			check(t, harness.Output(t, foreign.Java(harness.Limited(t), t, set, "ReadToEnd", args...)), want)
		})
	}

	// The others read up to a new record.
	for _, topic := range topics {
		end := &kgo.Record{Topic: topic, Key: []byte("end"), Value: []byte("end")}
		harness.Produce(t, client, end)
		after := slices.IndexFunc(want, func(line string) bool { return line > topic+"~" })
		if after < 0 {
			after = len(want)
		}
		want = slices.Insert(want, after, fmt.Sprintf("%s %d end", topic, end.Offset))
	}
	t.Run("franz-go", func(t *testing.T) { check(t, readWithFranzGo(t, broker.Addr, topics), want) })
	t.Run("sarama", func(t *testing.T) { check(t, readWithSarama(t, broker.Addr, topics), want) })
	t.Run("kafkajs", func(t *testing.T) {
		check(t, runScript(t, foreign.Node(t, "kafkajs@2.2.4"), "node", "kafkajs_read_to_end.js", args...), want)
	})
	t.Run("kafka-go", func(t *testing.T) {
		// It takes markers for records, from any broker.
		plain := func(line string) bool { return !strings.HasPrefix(line, "transactions") }
		check(t, readWithKafkaGo(t, broker.Addr, slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !plain(topic) })),
			slices.DeleteFunc(slices.Clone(want), func(line string) bool { return !plain(line) }))
	})
}

// TestApacheTakesCompactedLogOver lets our broker compact a log, and Apache's serve it to clients
// that cannot handle a batch without records.
func TestApacheTakesCompactedLogOver(t *testing.T) {
	longtest.Require(t)
	const rows, rounds = 20, 6
	compacted := make(chan struct{}, 1)
	servers := harness.StartFleet(t, fleet.Options{Binary: program, Members: 1, Brokers: 1,
		BrokerProperties: map[string]string{"log.cleaner.backoff.ms": "100"},
		OnLog: func(line fleet.LogLine) {
			if end, err := strconv.Atoi(line.Text("to")); line.Message == "log compacted" && err == nil && end > rows*(rounds-1) {
				select {
				case compacted <- struct{}{}:
				default:
				}
			}
		}})
	broker := servers.Brokers[0]
	client := harness.Client(t, kgo.SeedBrokers(broker.Addr), kgo.DefaultProduceTopic("table"), kgo.DisableIdempotentWrite(), kgo.UnknownTopicRetries(-1))
	config := map[string]*string{"cleanup.policy": kadm.StringPtr("compact"), "segment.bytes": kadm.StringPtr("300"), "min.cleanable.dirty.ratio": kadm.StringPtr("0.01")}
	harness.CreateTopics(t, kadm.NewClient(client), 1, 1, config, "table")
	want := map[string]string{}
	write := func(key, value string) {
		t.Helper()
		harness.Produce(t, client, &kgo.Record{Key: []byte(key), Value: []byte(value)})
		want[key] = value
	}
	for round := range rounds {
		for row := range rows {
			if row%rounds >= round { // so the last records of rows are everywhere in the log
				write(fmt.Sprint("row", row), fmt.Sprint("v", round))
			} else {
				write("often", fmt.Sprint("v", round, row))
			}
		}
	}
	write("last", "end")
	select {
	case <-compacted:
	case <-harness.Limited(t).Done():
		t.Fatal("the log was never compacted")
	}
	harness.Stop(t, broker)
	broker.Use(foreign.Apache(t))
	harness.Start(t, broker)
	write("last", "end") // succeeds when clients can find the topic
	check := func(name, lines string) {
		t.Helper()
		got := map[string]string{}
		for line := range strings.Lines(lines) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			got[key] = value
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s reads %d rows of %d: %v", name, len(got), len(want), got)
		}
	}
	check("kcat", harness.Output(t, exec.CommandContext(harness.Limited(t), foreign.Kcat(t), "-b", broker.Addr, "-q", "-C", "-e", "-o", "beginning", "-t", "table", "-f", "%k %s\n")))
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{broker.Addr}, Topic: "table"})
	defer reader.Close()
	var read strings.Builder
	for ctx, value := harness.Limited(t), ""; value != "end"; {
		message, err := reader.ReadMessage(ctx)
		if err != nil {
			t.Fatalf("kafka-go: %v after\n%s", err, &read)
		}
		value = string(message.Value)
		fmt.Fprintln(&read, string(message.Key), value)
	}
	check("kafka-go", read.String())
}

// writeCompacted writes the logs into a stopped broker's data directory. It returns the committed
// records as lines: topic, offset and value.
func writeCompacted(t *testing.T, dir string) (committed []string) {
	t.Helper()
	logs, err := commitlog.Open(commitlog.Config{Dirs: []string{dir}, BrokerID: 1, Periods: config.DefaultBroker().LogPeriods})
	must.NoError(t, err)
	for topic, shape := range compacted {
		log := logs.Get(cluster.TopicPartition{Topic: topic})
		config := log.Config()
		config.SegmentBytes = 300
		log.SetConfig(config)
		for offset, kind := range []byte(shape) {
			if kind == ' ' {
				continue
			}
			if _, err := log.AppendFollower(compactedBatch(t, kind, cluster.Offset(offset))); err != nil {
				t.Fatal(err)
			}
			if kind == 'r' || kind == 's' || kind == 't' {
				committed = append(committed, fmt.Sprintf("%s %d v%d", topic, offset, offset))
			}
		}
		log.SetHighWatermark(log.EndOffset())
	}
	if err := logs.Close(true); err != nil {
		t.Fatal(err)
	}
	slices.SortStableFunc(committed, func(a, b string) int { return strings.Compare(strings.Fields(a)[0], strings.Fields(b)[0]) })
	return committed
}

func compactedBatch(t *testing.T, kind byte, offset cluster.Offset) record.Batch {
	t.Helper()
	var batch record.Batch
	var err error
	switch kind {
	case 'C', 'A', 'm':
		marker := record.Marker{Type: record.Commit}
		if kind == 'A' {
			marker.Type = record.Abort
		}
		batch = record.BuildMarker(marker, 7, 0, 0, 1000)
	default:
		options := record.DefaultOptions()
		if options.Transactional = kind == 't' || kind == 'a'; options.Transactional {
			options.ProducerID, options.ProducerEpoch, options.BaseSequence = 7, 0, int32(offset)
		}
		builder := record.NewBuilder(options)
		builder.Append(1000, fmt.Append(nil, "k", offset), fmt.Append(nil, "v", offset))
		if kind == 's' {
			builder.Append(1000, []byte("k"), nil)
		}
		if batch, err = builder.Build(); err == nil {
			batch, err = batch.Clean(1000, func(r record.Record) bool { return r.Offset == 0 }, 0)
		}
	}
	if kind == 'e' || kind == 'm' {
		batch, err = batch.Clean(1000, func(record.Record) bool { return false }, 0)
	}
	must.NoError(t, err)
	batch.SetBaseOffset(offset)
	batch.SetLeaderEpoch(0)
	return batch
}

func readWithFranzGo(t *testing.T, addr string, topics []string) string {
	t.Helper()
	client := harness.Client(t, kgo.SeedBrokers(addr), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	var read strings.Builder
	for ctx, unread := harness.Limited(t), len(topics); unread > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v after\n%s", err, &read)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Fprintln(&read, r.Topic, r.Offset, string(r.Value))
			if string(r.Value) == "end" {
				unread--
			}
		})
	}
	return read.String()
}

func readWithSarama(t *testing.T, addr string, topics []string) string {
	t.Helper()
	config := sarama.NewConfig()
	config.Version, config.Consumer.IsolationLevel, config.Consumer.Return.Errors = sarama.V3_6_0_0, sarama.ReadCommitted, true
	consumer, err := sarama.NewConsumer([]string{addr}, config)
	must.NoError(t, err)
	defer consumer.Close()
	var read strings.Builder
	for _, topic := range topics {
		partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
		must.NoError(t, err)
		defer partition.Close()
		for ctx, value := harness.Limited(t), ""; value != "end"; {
			select {
			case message := <-partition.Messages():
				value = string(message.Value)
				fmt.Fprintln(&read, topic, message.Offset, value)
			case err := <-partition.Errors():
				t.Fatal(err)
			case <-ctx.Done():
				t.Fatalf("%v after\n%s", ctx.Err(), &read)
			}
		}
	}
	return read.String()
}

func readWithKafkaGo(t *testing.T, addr string, topics []string) string {
	t.Helper()
	var read strings.Builder
	for _, topic := range topics {
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{addr}, Topic: topic})
		defer reader.Close()
		for ctx, value := harness.Limited(t), ""; value != "end"; {
			message, err := reader.ReadMessage(ctx)
			if err != nil {
				t.Fatalf("%v after\n%s", err, &read)
			}
			value = string(message.Value)
			fmt.Fprintln(&read, topic, message.Offset, value)
		}
	}
	return read.String()
}

// runScript runs a program of testdata and returns its output.
func runScript(t *testing.T, modules, interpreter, name string, args ...string) string {
	t.Helper()
	command := exec.CommandContext(harness.Limited(t), interpreter, append([]string{filepath.Join("testdata", name)}, args...)...)
	if modules != "" {
		command.Env = append(command.Environ(), "NODE_PATH="+filepath.Join(modules, "node_modules"))
	}
	return harness.Output(t, command)
}
