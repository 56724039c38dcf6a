package group

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/kafka4"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/statemachine"
)

// history is the log of the group "g", batch by batch.
type history [][]statemachine.Record

func (l *memoryLog) history(t *testing.T) (h history) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, batches := range l.batches { // only one partition has any
		for _, batch := range batches {
			var part []statemachine.Record
			for r, err := range batch.Records(1 << 20) {
				must.NoError(t, err)
				part = append(part, statemachine.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)})
			}
			h = append(h, part)
		}
	}
	return h
}

// compacted returns the history after a compaction of its first batches; without tombstones if they have expired.
func (h history) compacted(count int, expired bool) history {
	h, seen := slices.Clone(h), map[string]bool{}
	for i := count - 1; i >= 0; i-- {
		var kept []statemachine.Record
		for _, r := range slices.Backward(h[i]) {
			if !seen[string(r.Key)] && (r.Value != nil || !expired) {
				kept = slices.Insert(kept, 0, r)
			}
			seen[string(r.Key)] = true
		}
		h[i] = kept
	}
	return h
}

// tombstonesLast returns the history with each tombstone of a classic group at the end of its batch, or without it
// where the batch ends with a classic group. Such logs exist.
func (h history) tombstonesLast() history {
	h = slices.Clone(h)
	key := records.EncodeGroupKey("g")
	for i, part := range h {
		if bytes.Equal(part[0].Key, key) && part[0].Value == nil {
			if h[i] = slices.Clone(part[1:]); !bytes.Equal(part[len(part)-1].Key, key) {
				h[i] = append(h[i], part[0])
			}
		}
	}
	return h
}

func (h history) refusal() error {
	var loader kafka4.Loader
	for i, r := range slices.Concat(h...) {
		if err := loader.Record(cluster.Offset(i), r.Key, r.Value); err != nil {
			return err
		}
	}
	return nil
}

// load lets a coordinator load the history. It returns what that has of the group, in the words of Load.java, and
// the history with its first writes. The very first attempt to write fails.
func (h history) load(t *testing.T) (summary string, after history) {
	synctest.Test(t, func(t *testing.T) {
		log := newMemoryLog()
		c := startConsumers(t, log)
		partition := c.PartitionOf("g")
		for _, part := range h {
			builder := record.NewBuilder(record.DefaultOptions())
			for _, r := range part {
				builder.Append(0, r.Key, r.Value)
			}
			if batch, err := builder.Build(); len(part) > 0 && err == nil {
				log.Append(cluster.TopicPartition{Partition: partition}, batch, 0, 1, 0, func(error) {})
			}
		}
		log.setFail(kerr.NotEnoughReplicas)
		elect(c, 1)
		time.Sleep(time.Second)
		log.setFail(nil)
		time.Sleep(records.RewriteRetry)
		list, _ := c.List()
		if summary, after = "no group", log.history(t); len(list) == 0 {
			return
		}
		old, _ := c.Describe("g")
		members := len(old.Members)
		if list[0].Type == "consumer" {
			description, _ := c.DescribeConsumers("g")
			members = len(description.Members)
		}
		summary = fmt.Sprintf("%s, %d members, offset %d", list[0].Type, members, committed(t, c, "g"))
	})
	return summary, after
}

// A coordinator dies after any batch of a change of the protocol. The next one has all members that may use partitions.
func TestAnInterruptedChangeOfProtocolKeepsTheMembers(t *testing.T) {
	for seed := uint64(1); seed < 40; seed += 2 { // the goroutines of a migration decide, too, which changes it has
		if interruptChanges(t, migrate(t, seed)) > 0 {
			return
		}
	}
	t.Error("no change needs several batches")
}

// interruptChanges loads each beginning of a history that ends within a change, and returns their number.
func interruptChanges(t *testing.T, h history) (interrupted int) {
	for i := 1; i < len(h); i++ {
		before, _ := records.DecodeGroup(h[i-1][len(h[i-1])-1].Value)
		if key, _ := records.DecodeKey(h[i-1][len(h[i-1])-1].Key); key.Kind != records.GroupKey || before == nil {
			continue
		}
		want := fmt.Sprintf("classic, %d members, offset 42", len(before.Members))
		for end := i; end < len(h) && !slices.ContainsFunc(h[end], endsAChange); end++ {
			interrupted++
			if got, after := h[:end+1].load(t); got != want || after.refusal() != nil {
				t.Fatalf("after batch %d: %s, want %s; %v", end, got, want, after.refusal())
			}
		}
	}
	return interrupted
}

func endsAChange(r statemachine.Record) bool {
	key, _ := records.DecodeKey(r.Key)
	return r.Value != nil && (key.Kind == records.ConsumerGroupKey || key.Kind == records.GroupKey)
}

// A coordinator loads any beginning of a log with the wrong order. Compaction then makes it one that Kafka 4 loads.
func TestLogsWithLateTombstonesAreRepaired(t *testing.T) {
	h := migrate(t, 0).tombstonesLast()
	if h.refusal() == nil {
		t.Fatal("the order is not refused")
	}
	for end := 1; end <= min(len(h), 60); end++ {
		_, after := h[:end].load(t)
		if err := after.compacted(len(after), false).refusal(); err != nil {
			t.Fatalf("%d batches: %v", end, err)
		}
		if _, again := after.load(t); len(again) != len(after) {
			t.Fatalf("%d batches: the next coordinator writes the group again", end)
		}
	}
}

// TestKafka4LoadsGeneratedHistories gives Kafka's own coordinator what ours has written, cut after any batch and
// compacted up to any other. It must find the same group. For damaged histories, it must stop where package kafka4 says.
func TestKafka4LoadsGeneratedHistories(t *testing.T) {
	longtest.Require(t)
	var input strings.Builder
	var want []string // "": anything but a refusal
	add := func(h history, summary string) {
		var texts []string
		for _, r := range slices.Concat(h...) {
			texts = append(texts, strings.TrimSuffix(fmt.Sprintf("%x:%x", r.Key, r.Value), ":"))
		}
		input.WriteString(strings.Join(texts, " ") + "\n")
		want = append(want, summary)
	}
	first := longtest.Seed(t)
	for seed := first; seed < first+6; seed++ {
		whole, rng := migrate(t, seed), rand.New(rand.NewPCG(seed, 4))
		for range 40 {
			h := whole[:1+rng.IntN(len(whole))]
			add(h.compacted(rng.IntN(len(h)+1), rng.IntN(2) == 0), "")
			summary, after := h.load(t)
			add(after.compacted(rng.IntN(len(after)+1), rng.IntN(2) == 0), summary)
			summary, after = h.tombstonesLast().load(t)
			add(after.compacted(len(after), false), summary)

			damaged := history{slices.Concat(h...)}
			for range 3 {
				at := rng.IntN(len(damaged[0]))
				damaged[0][at] = damaged[0][rng.IntN(len(damaged[0]))]
			}
			summary = ""
			if refusal := (*kafka4.Refusal)(nil); errors.As(damaged.refusal(), &refusal) {
				summary = fmt.Sprint("refused ", refusal.Offset)
			}
			add(damaged, summary)
		}
	}
	file := filepath.Join(t.TempDir(), "logs")
	must.NoError(t, os.WriteFile(file, []byte(input.String()), 0o600))
	source, err := filepath.Abs("testdata/Load.java")
	must.NoError(t, err)
	t.Setenv("CLASSPATH", foreign.CompileJava(t, foreign.Kafka4, source))
	output, err := foreign.Java(t.Context(), t, foreign.Kafka4, "Load", file).CombinedOutput()
	got := slices.DeleteFunc(strings.Split(string(output), "\n"), func(line string) bool { return !strings.HasPrefix(line, "= ") })
	if err != nil || len(got) != len(want) {
		t.Fatalf("%d answers for %d logs: %v\n%s", len(got), len(want), err, output[max(len(output)-2000, 0):])
	}
	for i := range got {
		if answer := got[i][2:]; answer != want[i] && (want[i] != "" || strings.HasPrefix(answer, "refused")) {
			t.Errorf("log %d: Kafka 4: %s; want %q", i, answer, want[i])
		}
	}
	t.Logf("%d logs, of which Kafka 4 refuses %d", len(got), strings.Count(string(output), "= refused"))
}

// commitFirst gives the group an offset, as a tool does.
func commitFirst(t *testing.T, c *Coordinator) {
	synctest.Wait()
	if code := commit(t, c, "g", classic.JoinResult{Generation: -1}, 42); code != nil {
		t.Fatal(code)
	}
}
