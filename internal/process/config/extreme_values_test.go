package config

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

func TestZeroIsNotTheDefault(t *testing.T) {
	b, warnings, err := ParseBroker(map[string]string{
		"zookeeper.connect": "localhost", "replica.fetch.max.bytes": "0", "replica.fetch.response.max.bytes": "0",
		"log.flush.offset.checkpoint.interval.ms": "0", "connections.max.idle.ms": "-1", "replica.lag.time.max.ms": longMax,
	}, true)
	if err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	if r := b.Replication; r.FetchMaxBytes != 0 || r.FetchResponseMaxBytes != 0 || b.LogPeriods.Checkpoint != time.Millisecond ||
		b.ConnectionsMaxIdle != forever || r.ReplicaLagTimeMax+r.SocketTimeout < forever {
		t.Errorf("%+v, %+v, %v", r, b.LogPeriods, b.ConnectionsMaxIdle)
	}
}

func TestMigrationToKRaftIsRefused(t *testing.T) {
	_, _, err := ParseBroker(map[string]string{"zookeeper.connect": "localhost", "zookeeper.metadata.migration.enable": "true"}, false)
	if err == nil || !strings.Contains(err.Error(), "KRaft") {
		t.Error(err)
	}
}

// life writes four segments to a log: two values of key a, a tombstone of key b, and key c. It lets
// retention and the cleaner work for two days, and returns what is left.
func life(t *testing.T, topic map[string]string) (keys string, size int64, deletedFiles int, refused error) {
	t.Helper()
	config, err := logConfig(BrokerLayers{}, topic)
	must.NoError(t, err)
	now, disk := time.Now(), vfs.NewMem()
	m, err := commitlog.Open(commitlog.Config{
		Dirs: []string{"/d"}, FS: disk, ClusterID: "c", Periods: DefaultBroker().LogPeriods, Stepped: true, Compact: true,
		Now: func() time.Time { return now },
	})
	must.NoError(t, err)
	defer func() { _ = m.Close(false) }()
	l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t"}, cluster.TopicID{1}, config, true)
	must.NoError(t, err)
	var text []byte
	for random := rand.New(rand.NewPCG(1, 1)); len(text) < 20_000; {
		text = fmt.Append(text, " the number ", random.IntN(300))
	}
	for _, key := range []string{"a", "a", "b", "c"} {
		builder, value := record.NewBuilder(record.DefaultOptions()), text
		if key == "b" {
			value = nil
		}
		builder.Append(now.UnixMilli()-1, []byte(key), value)
		builder.Append(now.UnixMilli()+1, []byte(key), value)
		batch, _ := builder.Build()
		if _, err := l.AppendLeader(batch, commitlog.AppendOptions{NowMs: now.UnixMilli()}); err != nil {
			return "", 0, 0, err
		}
		now = now.Add(time.Minute)
	}
	l.SetHighWatermark(l.EndOffset())
	for range 4 {
		now = now.Add(13 * time.Hour)
		m.RunRetention()
		m.Background()
		m.Compact()
	}
	for at := l.StartOffset(); at < l.EndOffset(); {
		slice, err := l.Read(at, 1<<20, l.EndOffset(), true)
		must.NoError(t, err)
		data, err := slice.ReadAll()
		at = slice.NextOffset()
		must.NoError(t, errors.Join(err, slice.Close()))
		for batch := range record.All(data) {
			for r, err := range batch.Records(1 << 20) {
				if err != nil || r.Value != nil && !bytes.Equal(r.Value, text) {
					t.Fatalf("record %d: %v", r.Offset, err)
				}
				keys += string(r.Key)
			}
		}
	}
	files, _ := disk.List(l.Path())
	for _, file := range files {
		if strings.Contains(file.Name(), ".log.") {
			deletedFiles++
		}
	}
	return keys, l.Size(), deletedFiles, nil
}

func TestTopicKeysAtTheirLimits(t *testing.T) {
	const all = "aaaabbcc"
	compact := map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}
	for _, test := range []struct {
		with       map[string]string
		key, value string
		keys       string
		deleted    int
		refused    error
	}{
		{key: "retention.ms", value: longMax, keys: all},
		{key: "retention.ms", value: "0"},
		{key: "retention.bytes", value: longMax, keys: all},
		{key: "retention.bytes", value: "0"},
		{key: "retention.bytes", value: "-9223372036854775808", keys: all},
		{with: map[string]string{"retention.ms": "0"}, key: "file.delete.delay.ms", value: longMax, deleted: 4},
		{with: map[string]string{"retention.ms": "0"}, key: "file.delete.delay.ms", value: "0"},
		{with: compact, key: "delete.retention.ms", value: longMax, keys: "abcc"},
		{with: compact, key: "min.compaction.lag.ms", value: longMax, keys: all},
		{with: compact, key: "max.compaction.lag.ms", value: "1", keys: "abcc"},
		{with: compact, key: "min.cleanable.dirty.ratio", value: "1", keys: all},
		{with: compact, key: "segment.ms", value: longMax, keys: all},
		{with: compact, key: "segment.ms", value: "1", keys: "abcc"},
		{key: "segment.jitter.ms", value: longMax, keys: all},
		{key: "segment.bytes", value: intMax, keys: all},
		{key: "segment.bytes", value: "14", refused: kerr.RecordListTooLarge},
		{key: "segment.index.bytes", value: intMax, keys: all},
		{key: "segment.index.bytes", value: "4", keys: all},
		{key: "index.interval.bytes", value: intMax, keys: all},
		{key: "index.interval.bytes", value: "0", keys: all},
		{key: "flush.ms", value: "0", keys: all},
		{key: "flush.messages", value: "1", keys: all},
		{key: "max.message.bytes", value: intMax, keys: all},
		{key: "max.message.bytes", value: "0", refused: kerr.MessageTooLarge},
		{key: "message.timestamp.before.max.ms", value: "0", refused: kerr.InvalidTimestamp},
		{key: "message.timestamp.after.max.ms", value: "0", refused: kerr.InvalidTimestamp},
		{key: "message.timestamp.difference.max.ms", value: "0", refused: kerr.InvalidTimestamp},
		{key: "message.timestamp.difference.max.ms", value: "9223372036854775806", keys: all},
	} {
		topic := map[string]string{"segment.ms": "1000"}
		maps.Copy(topic, test.with)
		topic[test.key] = test.value
		if keys, _, deleted, refused := life(t, topic); keys != test.keys || deleted != test.deleted || !errors.Is(refused, test.refused) {
			t.Errorf("%v: keys %q and %d deleted files are left, %v; want %q, %d, %v", topic, keys, deleted, refused, test.keys, test.deleted, test.refused)
		}
	}
}

func TestHighestCompressionLevelIsSmallerThanTheLowest(t *testing.T) {
	for codec, levels := range map[string][2]string{"gzip": {"1", "9"}, "lz4": {"9", "17"}, "zstd": {"-131072", "22"}} {
		var sizes [2]int64
		for i, level := range levels {
			_, sizes[i], _, _ = life(t, map[string]string{"compression.type": codec, "compression." + codec + ".level": level})
		}
		if sizes[1] == 0 || sizes[1] >= sizes[0] {
			t.Errorf("%s: levels %v give %v bytes", codec, levels, sizes)
		}
	}
}
