package seam

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

// oldTopics have message formats from before Kafka 0.11, by their message.format.version. The last one
// gets it when it already has records.
var oldTopics = map[string]string{"format-0": "0.9.0", "format-1": "0.10.2", "lowered": "0.10.2"}

// TestOldSegments takes over records that an Apache broker has stored in old formats: as a follower,
// and with the files. Then Apache's broker reads what became of them.
func TestOldSegments(t *testing.T) {
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{apache, ours},
		properties: map[string]string{"inter.broker.protocol.version": "2.8"}}) // from 3.0 on, brokers write format 2 only
	first, second := s.Brokers[0], s.Brokers[1]
	s.restart(t, first)
	for topic, version := range oldTopics {
		configs := map[string]*string{"message.format.version": &version, "segment.bytes": kadm.StringPtr("8192")}
		if topic == "lowered" {
			delete(configs, "message.format.version")
		}
		harness.CreateTopics(t, s.admin, 1, 1, configs, topic)
	}
	names := slices.Sorted(maps.Keys(oldTopics))
	want := writeOld(t, first, []string{"lowered"}, false, kgo.NoCompression())
	harness.ConfigureTopics(t, s.admin, map[string]string{"message.format.version": oldTopics["lowered"]}, "lowered")
	want = append(want, writeOld(t, first, names, true, kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression())...)
	harness.Stop(t, first)
	for topic, formats := range map[string][2]int8{"format-0": {0, 0}, "format-1": {1, 1}, "lowered": {2, 1}} {
		segments, err := filepath.Glob(filepath.Join(first.DataDir(), topic+"-0", "*.log"))
		if err != nil || len(segments) < 2 {
			t.Fatal(segments, err)
		}
		for i, path := range []string{segments[0], segments[len(segments)-1]} {
			log, err := os.ReadFile(path)
			if err != nil || len(log) < record.HeaderSize || record.Batch(log).Magic() != formats[i] {
				t.Fatalf("Apache's broker has not written format %d to %s: % .20x, %v", formats[i], path, log, err)
			}
		}
	}
	if err := first.Set("inter.broker.protocol.version", "3.9"); err != nil {
		t.Fatal(err)
	}
	s.restart(t, first)
	want = append(want, writeOld(t, first, names, false, kgo.NoCompression())...)
	slices.Sort(want)

	s.restart(t, second)
	var wanted kadm.AlterPartitionAssignmentsReq
	for topic := range oldTopics {
		wanted.Assign(topic, 0, []int32{1, 2})
	}
	if answers, err := s.admin.AlterPartitionAssignments(harness.Limited(t), wanted); err != nil || answers.Error() != nil {
		t.Fatal(err, answers.Error())
	}
	read := func(what string, node *fleet.Node) {
		t.Helper()
		if got := readOld(t, node, len(want)); !slices.Equal(got, want) {
			t.Errorf("%s: %d records, want %d; the first difference:\n%s", what, len(got), len(want), differing(want, got))
		}
	}
	awaitInSync(t, s.admin, 2, names...)
	harness.Stop(t, first)
	read("as a follower", second)
	first.Use(s.program(ours))
	s.restart(t, first)
	awaitInSync(t, s.admin, 2, names...)
	harness.Stop(t, second)
	read("with the files", first)
	harness.Stop(t, first)
	first.Use(s.program(apache))
	s.restart(t, first)
	read("back with Apache", first)
}

// writeOld writes records with each codec, and describes them as they will be read.
func writeOld(t *testing.T, node *fleet.Node, topics []string, old bool, codecs ...kgo.CompressionCodec) (written []string) {
	t.Helper()
	start := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for _, codec := range codecs {
		client := harness.Client(t, kgo.SeedBrokers(node.Addr), kgo.ProducerBatchCompression(codec), kgo.DisableIdempotentWrite(), kgo.ProducerBatchMaxBytes(4000))
		defer client.Close()
		var records []*kgo.Record
		for i := range 200 {
			for _, topic := range topics {
				records = append(records, &kgo.Record{Topic: topic, Timestamp: start.Add(time.Duration(i) * time.Millisecond), Key: fmt.Appendf(nil, "key %d", i%7), Value: fmt.Appendf(nil, "%v, line %d", codec, i)})
			}
		}
		harness.Produce(t, client, records...)
		for _, r := range records {
			if old && r.Topic == "format-0" {
				r.Timestamp = time.UnixMilli(-1) // it has none
			}
			written = append(written, describeOld(r))
		}
	}
	return written
}

func describeOld(r *kgo.Record) string {
	return fmt.Sprintf("%s %06d at %d: %s = %s", r.Topic, r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value)
}

func readOld(t *testing.T, node *fleet.Node, count int) (read []string) {
	t.Helper()
	client := harness.Client(t, kgo.SeedBrokers(node.Addr), kgo.ConsumeTopics(slices.Collect(maps.Keys(oldTopics))...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(10*time.Millisecond))
	defer client.Close()
	for _, r := range harness.Consume(t, client, count) {
		read = append(read, describeOld(r))
	}
	slices.Sort(read)
	return read
}
