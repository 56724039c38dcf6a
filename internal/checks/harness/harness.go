// Package harness has the steps that the interoperability tests share: they start servers, connect
// clients, run programs and wait. A step that fails ends the test.
package harness

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
)

// MaxWait bounds every wait; nothing is expected to take nearly as long.
const MaxWait = 5 * time.Minute

// Limited returns a context that ends after MaxWait.
func Limited(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), MaxWait)
	t.Cleanup(cancel)
	return ctx
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Until repeats an attempt until it succeeds. It is for states that no event announces.
func Until(t testing.TB, what string, attempt func() error) {
	t.Helper()
	if err := fleet.Poll(Limited(t), 20*time.Millisecond, attempt); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// NewFleet configures servers in a new directory. At the end of the test it kills them, and after a
// failure it shows their logs.
func NewFleet(t testing.TB, options fleet.Options) *fleet.Fleet {
	t.Helper()
	options.Dir, options.StartTimeout = t.TempDir(), MaxWait
	f, err := fleet.New(options)
	must(t, err)
	t.Cleanup(func() {
		f.KillAll()
		if t.Failed() {
			t.Log(f.LogEnds())
		}
	})
	return f
}

// StartFleet is NewFleet, and starts all servers.
func StartFleet(t testing.TB, options fleet.Options) *fleet.Fleet {
	t.Helper()
	f := NewFleet(t, options)
	must(t, f.Start(Limited(t)))
	return f
}

// Start starts servers at the same time.
func Start(t testing.TB, nodes ...*fleet.Node) {
	t.Helper()
	must(t, fleet.Nodes(nodes).Start(Limited(t)))
}

// Stop shuts a server down cleanly.
func Stop(t testing.TB, node *fleet.Node) {
	t.Helper()
	must(t, node.Stop(Limited(t)))
}

// Client returns a client of Kafka, which is closed at the end of the test at the latest.
func Client(t testing.TB, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(options...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// CreateTopics creates topics that have the same settings.
func CreateTopics(t testing.TB, admin *kadm.Client, partitions int32, replicas int16, settings map[string]*string, topics ...string) {
	t.Helper()
	created, err := admin.CreateTopics(Limited(t), partitions, replicas, settings, topics...)
	must(t, err, created.Error())
}

// ConfigureTopics changes settings of topics. It retries, because a broker may not know a new topic yet.
func ConfigureTopics(t testing.TB, admin *kadm.Client, settings map[string]string, topics ...string) {
	t.Helper()
	var changes []kadm.AlterConfig
	for name, value := range settings {
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	Until(t, "change the settings of "+strings.Join(topics, ", "), func() error {
		answers, err := admin.AlterTopicConfigs(Limited(t), changes, topics...)
		for _, answer := range answers {
			err = errors.Join(err, answer.Err)
		}
		return err
	})
}

// Produce returns when the records are acknowledged.
func Produce(t testing.TB, client *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	must(t, client.ProduceSync(Limited(t), records...).FirstErr())
}

// Consume reads at least count records.
func Consume(t testing.TB, client *kgo.Client, count int) (records []*kgo.Record) {
	t.Helper()
	for ctx := Limited(t); len(records) < count; {
		fetches := client.PollFetches(ctx)
		if err := errors.Join(ctx.Err(), fetches.Err()); err != nil {
			t.Fatalf("after %d of %d records: %v", len(records), count, err)
		}
		records = append(records, fetches.Records()...)
	}
	return records
}

// WriteFile writes a file, with its directories, and returns its path.
func WriteFile(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
	return path
}

// ReadFile returns the text of a file.
func ReadFile(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// Output runs a command and returns its stdout; a failure shows everything.
func Output(t testing.TB, command *exec.Cmd) string {
	t.Helper()
	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	if err := command.Run(); err != nil {
		t.Fatalf("%s: %v\nstdout:\n%s\nstderr:\n%s", strings.Join(command.Args, " "), err, Clip(stdout.String()), Clip(stderr.String()))
	}
	return stdout.String()
}

// CombinedOutput runs a command and returns its stdout and stderr.
func CombinedOutput(t testing.TB, command *exec.Cmd) string {
	t.Helper()
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(command.Args, " "), err, output)
	}
	return string(output)
}

// Clip leaves out the middle of a long text.
func Clip(text string) string {
	if len(text) > 6000 {
		return text[:3000] + "\n…\n" + text[len(text)-3000:]
	}
	return text
}
