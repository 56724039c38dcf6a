package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

const (
	testClusterID = "Zx1o3hRjS9y0vXQ0vV5x5A"
	testDir       = "/data"
)

var testPartition = cluster.TopicPartition{Topic: "songs", Partition: 0}

// clock is a settable time, in milliseconds.
type clock struct{ atomic.Int64 }

func newClock(ms int64) *clock {
	c := &clock{}
	c.Store(ms)
	return c
}

func (c *clock) now() time.Time { return time.UnixMilli(c.Load()) }

var testPeriods = Periods{5 * time.Minute, time.Minute, 5 * time.Second, 24 * time.Hour, 10 * time.Minute, 30 * time.Second}

// The files of a log directory, as Kafka names them.
const (
	metaPropertiesName = "meta.properties"
	cleanShutdownName  = ".kafka_cleanshutdown"
	recoveryPointName  = "recovery-point-offset-checkpoint"
	logStartName       = "log-start-offset-checkpoint"
	highWatermarkName  = "replication-offset-checkpoint"
	cleanedName        = "cleaner-offset-checkpoint"
)

func testConfig(fsys vfs.FS, dir string) Config {
	return Config{Dirs: []string{dir}, FS: fsys, ClusterID: testClusterID, BrokerID: 1, Periods: testPeriods}
}

func openManager(t testing.TB, config Config) *Manager {
	t.Helper()
	m, err := Open(config)
	must.NoError(t, err)
	t.Cleanup(func() { _ = m.Close(false) })
	return m
}

func openLog(t testing.TB, m *Manager, config LogConfig) *Log {
	t.Helper()
	l, err := m.GetOrCreate(testPartition, cluster.TopicID{1, 2, 3}, config, true)
	must.NoError(t, err)
	return l
}

// batchOf builds a produced batch with one record for each value.
func batchOf(t testing.TB, options record.BuilderOptions, timestamp int64, values ...string) record.Batch {
	t.Helper()
	builder := record.NewBuilder(options)
	for i, value := range values {
		builder.Append(timestamp+int64(i), []byte("k"), []byte(value))
	}
	batch, err := builder.Build()
	must.NoError(t, err)
	return batch
}

func idempotent(producerID int64, epoch int16, sequence int32) record.BuilderOptions {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence = producerID, epoch, sequence
	return options
}

func mustAppend(t testing.TB, l *Log, batch record.Batch) AppendInfo {
	t.Helper()
	info, err := l.AppendLeader(bytes.Clone(batch), AppendOptions{LeaderEpoch: 1, NowMs: 1})
	must.NoError(t, err)
	return info
}

// readValues reads all records through Read, in pieces of at most maxBytes.
func readValues(t testing.TB, l *Log, from, upTo cluster.Offset, maxBytes int) []string {
	t.Helper()
	var values []string
	for at := from; at < upTo; {
		slice, err := l.Read(at, maxBytes, upTo, true)
		if err != nil {
			t.Fatalf("read at %d: %v", at, err)
		}
		data, err := slice.ReadAll()
		must.NoError(t, err)
		next := slice.NextOffset()
		_ = slice.Close()
		if len(data) == 0 {
			break
		}
		last := cluster.Offset(-1)
		for batch, err := range record.All(data) {
			if err == nil {
				err = batch.Check()
			}
			must.NoError(t, err)
			for r, err := range batch.Records(1 << 20) {
				must.NoError(t, err)
				if r.Offset >= at {
					values = append(values, fmt.Sprintf("%d=%s", r.Offset, r.Value))
				}
			}
			last = batch.LastOffset()
		}
		if last+1 > next {
			t.Fatalf("slice says it ends at %d and holds offset %d", next, last)
		}
		if next <= at {
			t.Fatalf("slice at %d goes on at %d", at, next)
		}
		at = next
	}
	return values
}

func waiting(l *Log) Reader { return Reader{Log: l, MayWait: true} }

func wantCode(t testing.TB, err, code error) {
	t.Helper()
	if !errors.Is(err, code) {
		t.Fatalf("error %v, want %v", err, code)
	}
}
