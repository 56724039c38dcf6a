package kafka

import (
	"context"
	"encoding/binary"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

// TestKafkaStreams counts words exactly once. The program is killed in the middle, and
// continues without its local state: it reads its counts back from their changelog. No word may be
// counted twice or forgotten.
func TestKafkaStreams(t *testing.T) {
	longtest.Require(t)
	classes := foreign.CompileJava(t, foreign.Streams, "testdata/CountWords.java")
	t.Setenv("CLASSPATH", classes)
	for version, guarantee := range map[string]string{
		"2.8.2": "exactly_once_beta", "3.9.2": "exactly_once_v2",
	} {
		t.Run(version, func(t *testing.T) { countWords(t, foreign.Streams.At(version), guarantee) })
	}
}

func countWords(t *testing.T, streams foreign.Set, guarantee string) {
	ctx, topic := harness.Limited(t), topicName(t)
	client := harness.Client(t, kgo.SeedBrokers(seeds()...), kgo.DefaultProduceTopic(topic),
		kgo.ConsumeTopics(topic+"-counts"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	harness.CreateTopics(t, kadm.NewClient(client), 3, 3, nil, topic, topic+"-counts")
	const words, times = 50, 400
	var records []*kgo.Record
	for i := range words * times {
		records = append(records, kgo.StringRecord(fmt.Sprint("word", i%words)))
	}
	harness.Produce(t, client, records...)

	count := func() *exec.Cmd {
		command := foreign.Java(ctx, t, streams, "CountWords", bootstrap(), topic, topic+"-counts", t.TempDir(), guarantee)
		command.Stderr = t.Output()
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		return command
	}
	running := count()
	counts, counted, killed := map[string]uint64{}, 0, false
	for counted < words*times {
		fetches := client.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			t.Fatalf("%d of %d words are counted (killed: %v): %v", counted, words*times, killed, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			word, total := string(r.Key), binary.BigEndian.Uint64(r.Value)
			if total <= counts[word] {
				t.Errorf("%s is counted %d times after %d", word, total, counts[word])
			}
			counted += int(total - counts[word])
			counts[word] = total
		})
		if !killed && counted > 0 {
			killed = true
			kill(t, running)
			running = count()
		}
	}
	kill(t, running)
	for word, total := range counts {
		if total != times {
			t.Errorf("%s is counted %d times, not %d", word, total, times)
		}
	}
}

func kill(t *testing.T, command *exec.Cmd) {
	t.Helper()
	if err := command.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = command.Wait() // returns an error, because it was killed
}

// TestTransactionsWithApacheTools commits transactions with Java's producer. Apache's tools must
// then list and describe them.
func TestTransactionsWithApacheTools(t *testing.T) {
	longtest.Require(t)
	for _, set := range []foreign.Set{foreign.Kafka39, foreign.Kafka4} {
		t.Run(set.Name, func(t *testing.T) {
			topic := topicName(t)
			tool := func(name string, args ...string) string {
				t.Helper()
				return harness.Output(t, foreign.KafkaTool(context.WithoutCancel(harness.Limited(t)), t, set, name, args...))
			}
			tool("kafka-topics", "--bootstrap-server", bootstrap(), "--create", "--topic", topic, "--partitions", "3", "--replication-factor", "3")
			tool("kafka-producer-perf-test", "--topic", topic, "--num-records", "5000", "--record-size", "100", "--throughput", "-1",
				"--transactional-id", topic, "--transaction-duration-ms", "10", "--producer-props", "bootstrap.servers="+bootstrap())
			if list := tool("kafka-transactions", "--bootstrap-server", bootstrap(), "list"); !strings.Contains(list, topic) || !strings.Contains(list, "CompleteCommit") {
				t.Errorf("list:\n%s", list)
			}
			if text := tool("kafka-transactions", "--bootstrap-server", bootstrap(), "describe", "--transactional-id", topic); !strings.Contains(text, "CompleteCommit") {
				t.Errorf("describe:\n%s", text)
			}
			read := tool("kafka-console-consumer", "--bootstrap-server", bootstrap(), "--topic", topic, "--from-beginning",
				"--isolation-level", "read_committed", "--max-messages", "5000")
			if lines := strings.Count(read, "\n"); lines != 5000 {
				t.Errorf("%d lines were read", lines)
			}
		})
	}
}
