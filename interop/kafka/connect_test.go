package kafka

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
)

// connectWorker is a worker of Kafka Connect in distributed mode, with exactly-once sources from 3.3 on. It
// keeps its state in compacted topics.
type connectWorker struct {
	url     string
	process *exec.Cmd
	log     string
}

func startConnect(t *testing.T, jars foreign.Set, name string) *connectWorker {
	t.Helper()
	address := porttest.Address(t)
	dir := t.TempDir()
	w := &connectWorker{url: "http://" + address, log: filepath.Join(dir, "log")}
	var properties strings.Builder
	for key, value := range map[string]string{
		"bootstrap.servers": bootstrap(), "group.id": name, "listeners": w.url, "exactly.once.source.support": "enabled",
		"key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.storage.StringConverter",
		"config.storage.topic": name + "-config", "offset.storage.topic": name + "-offsets", "status.storage.topic": name + "-status",
		"offset.flush.interval.ms": "1000", "offset.storage.partitions": "1", "status.storage.partitions": "1",
		"session.timeout.ms": "6000", "heartbeat.interval.ms": "1000", "scheduled.rebalance.max.delay.ms": "0",
	} {
		fmt.Fprintf(&properties, "%s=%s\n", key, value)
	}
	file := harness.WriteFile(t, dir, "worker.properties", properties.String())
	log, err := os.Create(w.log)
	must.NoError(t, err)
	defer log.Close()
	w.process = foreign.Java(context.Background(), t, jars, "org.apache.kafka.connect.cli.ConnectDistributed", file)
	w.process.Stdout, w.process.Stderr = log, log
	if err := w.process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		w.kill()
		if text, err := os.ReadFile(w.log); t.Failed() && err == nil {
			t.Logf("the worker's log:\n%s", harness.Clip(string(text)))
		}
	})
	return w
}

func (w *connectWorker) kill() {
	if w.process.ProcessState == nil {
		_ = w.process.Process.Kill()
		_ = w.process.Wait()
	}
}

// create waits until the worker serves requests, and makes it run a connector.
func (w *connectWorker) create(ctx context.Context, t *testing.T, name string, config map[string]string) {
	t.Helper()
	body, err := json.Marshal(config)
	must.NoError(t, err)
	harness.Until(t, "the connector", func() error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPut, w.url+"/connectors/"+name+"/config", bytes.NewReader(body))
		must.NoError(t, err)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusCreated {
			return errors.New(response.Status)
		}
		return nil
	})
}

// TestConnectExactlyOnce copies a growing file into a topic while the worker is killed. Readers of
// committed records must get each line once, in order.
func TestConnectExactlyOnce(t *testing.T) {
	longtest.Require(t)
	const chunk, chunks, killed = 100, 30, 10
	ctx, topic := harness.Limited(t), topicName(t)
	source, err := os.Create(filepath.Join(t.TempDir(), "source"))
	must.NoError(t, err)
	defer source.Close()
	worker := startConnect(t, foreign.Connect, topic)
	worker.create(ctx, t, "file", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector", "tasks.max": "1", "file": source.Name(), "topic": topic,
		"exactly.once.support": "required", "topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "3",
	})
	client := harness.Client(t, kgo.SeedBrokers(seeds()...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	want, got := lines("line", chunk*chunks), make([]byte, 0, 1<<20)
	for written := range chunks {
		text := lines("line", chunk*(written+1))[len(lines("line", chunk*written)):]
		if _, err := source.Write(text); err != nil {
			t.Fatal(err)
		}
		if written == killed {
			worker.kill()
			startConnect(t, foreign.Connect, topic) // it takes over the connector
		}
		for bytes.Count(got, []byte("\n")) < chunk*(written+1) {
			fetches := client.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("%d lines of %d arrived", bytes.Count(got, []byte("\n")), chunk*(written+1))
			}
			fetches.EachRecord(func(r *kgo.Record) { got = append(append(got, r.Value...), '\n') })
		}
	}
	if !bytes.Equal(got, want) {
		t.Errorf("the topic differs from the file:\n%s", harness.Clip(string(got)))
	}
}

// TestOlderConnect copies a file through a topic into another file.
func TestOlderConnect(t *testing.T) {
	longtest.Require(t)
	for _, version := range []string{"2.8.2"} {
		t.Run(version, func(t *testing.T) {
			topic, dir, want := topicName(t), t.TempDir(), string(lines("line", 1000))
			source, sink := harness.WriteFile(t, dir, "source", want), harness.WriteFile(t, dir, "sink", "")
			worker := startConnect(t, foreign.Connect.At(version), topic)
			worker.create(harness.Limited(t), t, topic+"-source", map[string]string{
				"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector", "file": source, "topic": topic,
			})
			worker.create(harness.Limited(t), t, topic+"-sink", map[string]string{
				"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "file": sink, "topics": topic,
			})
			harness.Until(t, "the copy", func() error {
				if got := harness.ReadFile(t, sink); got != want {
					return fmt.Errorf("it has %d bytes of %d", len(got), len(want))
				}
				return nil
			})
		})
	}
}
