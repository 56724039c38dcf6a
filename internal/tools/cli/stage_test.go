package cli

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

// stage is a cluster with faults, on which a test runs commands.
type stage struct {
	*understudy.Cluster
	t      *testing.T
	client *admin.Client
	data   string
}

func newStage(t *testing.T, brokers int) *stage {
	t.Helper()
	return newStageWith(t, brokers, map[string]string{})
}

func newStageWith(t *testing.T, brokers int, properties map[string]string) *stage {
	t.Helper()
	properties["offsets.topic.num.partitions"], properties["group.initial.rebalance.delay.ms"] = cmp.Or(properties["offsets.topic.num.partitions"], "1"), "0"
	data := t.TempDir()
	servers, err := understudy.Start(t.Context(), understudy.Config{Data: data, Brokers: brokers, Faults: true, Properties: properties})
	must.NoError(t, err)
	t.Cleanup(func() {
		if err := servers.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	s := &stage{Cluster: servers, t: t, data: data}
	t.Setenv(clusterVariable, servers.Kafka()[0])
	s.client = s.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	return s
}

func (s *stage) connect(options ...kgo.Opt) *admin.Client {
	client, err := admin.Connection{Servers: s.Kafka()[0]}.Connect(s.t.Output(), options...)
	s.must(err)
	s.t.Cleanup(client.Close)
	return client
}

func (s *stage) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *stage) provoke(fault understudy.Fault) {
	s.t.Helper()
	_, err := s.Provoke(s.t.Context(), fault)
	s.must(err)
}

// topic creates a topic whose partitions have these replicas, and so many records of 1,000 bytes each.
func (s *stage) topic(name string, records int, replicas ...[]int32) {
	s.t.Helper()
	s.must(admin.CreateTopic(s.t.Context(), s.client, admin.TopicSpec{Name: name, Assignment: replicas}))
	var all []*kgo.Record
	noise := rand.NewChaCha8([32]byte{})
	for i := range records * len(replicas) {
		value := make([]byte, 1000)
		_, _ = noise.Read(value) // it does not fail
		all = append(all, &kgo.Record{Topic: name, Partition: int32(i % len(replicas)), Key: []byte(strconv.Itoa(i)), Value: value})
	}
	s.must(s.client.Requests.ProduceSync(s.t.Context(), all...).FirstErr())
	s.await("topic show "+name, "PARTITION")
}

// execute runs a command, or one of Apache's tools, and returns stderr and the error.
func (s *stage) execute(ctx context.Context, line string, out io.Writer) (string, error) {
	var stderr bytes.Buffer
	words := strings.Fields(line)
	if tool := tools.Find(words[0]); tool != nil {
		terminal := tools.Terminal{In: strings.NewReader(""), Out: out, Err: &stderr}
		if status := tool.Run(ctx, append(words[1:], "--bootstrap-server", s.Kafka()[0]), terminal); status != 0 {
			return stderr.String(), tools.ExitStatus(status)
		}
		return stderr.String(), nil
	}
	root := &cobra.Command{Use: "understudy", SilenceUsage: true, SilenceErrors: true}
	broker := &cobra.Command{Use: "broker"}
	broker.AddCommand(BrokerCommands()...)
	root.AddCommand(append(Commands(), broker)...)
	root.SetArgs(words)
	root.SetIn(strings.NewReader("line\n"))
	root.SetOut(out)
	root.SetErr(&stderr)
	err := root.ExecuteContext(ctx)
	return stderr.String(), err
}

// run returns the words of stdout and stderr, and then "ok" or the error.
func (s *stage) run(ctx context.Context, line string) string {
	var out bytes.Buffer
	stderr, err := s.execute(ctx, line, &out)
	end := "ok"
	if err != nil {
		end = "error: " + err.Error()
	}
	return strings.Join(strings.Fields(out.String()+stderr+" "+end), " ")
}

// expect runs a command, whose result must match a regular expression.
func (s *stage) expect(line, pattern string) {
	s.t.Helper()
	if got := s.run(s.t.Context(), line); !regexp.MustCompile(pattern).MatchString(got) {
		s.t.Fatalf("%s\ngot:  %.2000s\nwant: %s", line, got, pattern)
	}
}

// await repeats a command until its result matches.
func (s *stage) await(line, pattern string) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; s.must(untilNextPoll(s.t.Context())) {
		if regexp.MustCompile(pattern).MatchString(s.run(s.t.Context(), line)) {
			return
		}
	}
	s.expect(line, pattern)
}

// background starts a command. interrupt is Ctrl-C.
func (s *stage) background(line string) (result <-chan string, interrupt func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	results, done := make(chan string, 1), make(chan struct{})
	go func() {
		defer close(done)
		results <- s.run(ctx, line)
	}()
	s.t.Cleanup(func() { <-done })
	return results, cancel
}

func (s *stage) file(text string) string {
	path := filepath.Join(s.t.TempDir(), "file")
	s.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// keys returns the sorted keys of a topic's records.
func (s *stage) keys(topic string) []string {
	s.t.Helper()
	var out bytes.Buffer
	_, err := s.execute(s.t.Context(), "consume --to-end --format %k "+topic, &out)
	s.must(err)
	return slices.Sorted(strings.FieldsSeq(out.String()))
}
