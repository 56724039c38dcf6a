package logformat

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/cli/tools"
)

// complaint matches the output of kafka-dump-log for an inconsistent file.
var complaint = regexp.MustCompile(`(?i)mismatch|not found|invalid|corrupt|exception|isvalid: false|out of order`)

// createLog creates a partition's log. finish closes it, and returns the partition's directory.
func createLog(t *testing.T, tp cluster.TopicPartition) (log *commitlog.Log, finish func() string) {
	t.Helper()
	root := t.TempDir()
	manager, err := commitlog.Open(commitlog.Config{Dirs: []string{root}, ClusterID: "Zx1o3hRjS9y0vXQ0vV5x5A", BrokerID: 1, Periods: config.DefaultBroker().LogPeriods})
	if err != nil {
		t.Fatal(err)
	}
	config := commitlog.DefaultLogConfig()
	config.SegmentBytes = 150_000
	log, err = manager.GetOrCreate(tp, registry.NewTopicID(), config, true)
	if err != nil {
		t.Fatal(err)
	}
	return log, func() string {
		t.Helper()
		if err := manager.Close(true); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(root, tp.String())
	}
}

// writeLog fills a partition's log with batches in every codec, of plain, idempotent and
// transactional producers, over several segments. It returns the partition's directory and
// the number of batches.
func writeLog(t *testing.T) (dir string, batches int) {
	t.Helper()
	log, finish := createLog(t, cluster.TopicPartition{Topic: "songs"})
	write := func(batch record.Batch, origin commitlog.Origin) {
		t.Helper()
		if _, err := log.AppendLeader(batch, commitlog.AppendOptions{LeaderEpoch: cluster.LeaderEpoch(batches / 500), Origin: origin}); err != nil {
			t.Fatal(err)
		}
		batches++
	}
	sequence := int32(0)
	const base = 1_700_000_000_000
	for i := range int64(2000) {
		options := record.DefaultOptions()
		options.Codec = record.Codec(i % 5)
		if i%3 == 0 {
			options.ProducerID, options.ProducerEpoch, options.BaseSequence = 17, 0, sequence
			sequence += 2
		}
		builder := record.NewBuilder(options)
		builder.Append(base+7*i, fmt.Append(nil, "key", i), []byte(strings.Repeat("la", int(i)%300)), record.Header{Key: "h", Value: []byte("v")})
		builder.Append(base+7*i-3, nil, nil)
		batch, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		write(batch, commitlog.Client)
	}
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence, options.Transactional = 23, 0, 0, true
	builder := record.NewBuilder(options)
	builder.Append(base, nil, []byte("never"))
	batch, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	write(batch, commitlog.Client)
	write(record.BuildMarker(record.Marker{Type: record.Abort, CoordinatorEpoch: 3}, 23, 0, -1, base), commitlog.Coordinator)
	return finish(), batches
}

// dumpFiles returns what kafka-dump-log prints for the files of a partition that match a pattern.
func dumpFiles(t *testing.T, set foreign.Set, dir, pattern string, flags ...string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) == 0 {
		t.Fatalf("no files %s: %v", pattern, err)
	}
	output := harness.CombinedOutput(t, foreign.KafkaTool(harness.Limited(t), t, set, "kafka-dump-log", append(flags, "--files", strings.Join(files, ","))...))
	if found := complaint.FindAllString(output, 3); found != nil {
		t.Errorf("kafka-dump-log complains of %s: %q\n%s", pattern, found, output)
	}
	return output
}

func TestKafkaDumpLog(t *testing.T) {
	dir, batches := writeLog(t)
	dump := func(t *testing.T, pattern string, flags ...string) string {
		t.Helper()
		output := dumpFiles(t, foreign.Kafka39, dir, pattern, flags...)
		compareOurs(t, output, filepath.Join(dir, pattern), flags)
		return output
	}
	t.Run("log", func(t *testing.T) {
		output := dump(t, "*.log", "--print-data-log")
		if found := strings.Count(output, "baseOffset: "); found != batches {
			t.Errorf("%d batches of %d", found, batches)
		}
	})
	// The tool checks indexes against the .log files next to them.
	t.Run("index", func(t *testing.T) { dump(t, "*.index") })
	t.Run("timeindex", func(t *testing.T) { dump(t, "*.timeindex") })
	t.Run("txnindex", func(t *testing.T) {
		if output := dump(t, "*.txnindex"); !strings.Contains(output, "producerId: 23") {
			t.Errorf("the aborted transaction is missing:\n%s", output)
		}
	})
	t.Run("snapshot", func(t *testing.T) {
		output := dump(t, "*.snapshot")
		if !strings.Contains(output, "lastSequence: 1333") || !strings.Contains(output, "producerId: 23") {
			t.Errorf("the producers are missing:\n%s", output)
		}
	})
}

// compareOurs requires that our kafka-dump-log prints what Apache's has printed.
func compareOurs(t *testing.T, want, pattern string, flags []string) {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	var out strings.Builder
	tools.Find("kafka-dump-log").Run(t.Context(), append(flags, "--files", strings.Join(files, ",")), tools.Terminal{Out: &out, Err: &out})
	ours, theirs := strings.Split(out.String()+"end", "\n"), strings.Split(want+"end", "\n")
	for i := range min(len(ours), len(theirs)) {
		if ours[i] != theirs[i] {
			t.Fatalf("line %d\nours:     %q\nApache's: %q", i+1, ours[i], theirs[i])
		}
	}
}
