package commitlog

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

const hourMs = 3600_000

// misstated returns a batch of records with these timestamps whose header names another largest one.
func misstated(t *testing.T, codec record.Codec, stated int64, timestamps ...int64) record.Batch {
	t.Helper()
	options := record.DefaultOptions()
	options.Codec, options.LeaderEpoch = codec, 1
	builder := record.NewBuilder(options)
	for _, timestamp := range timestamps {
		builder.Append(timestamp, []byte("k"), []byte("v"))
	}
	batch, err := builder.Build()
	must.NoError(t, err)
	batch.SetMaxTimestamp(stated)
	return batch
}

// copyIn appends a batch as a follower does, so its header stays as it is.
func copyIn(t *testing.T, l *Log, batch record.Batch) {
	t.Helper()
	batch.SetBaseOffset(l.EndOffset())
	if _, err := l.AppendFollower(batch); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(l.EndOffset())
}

func TestLeaderTakesTheLargestTimestampFromTheRecords(t *testing.T) {
	for codec := record.None; codec <= record.Zstd; codec++ {
		for _, stated := range []int64{record.NoTimestamp, 0, 100, 200, math.MaxInt64} {
			l := openLog(t, openManager(t, testConfig(vfs.NewMem(), testDir)), DefaultLogConfig())
			info := mustAppend(t, l, misstated(t, codec, stated, 100, 300, 200))
			found, ok, err := waiting(l).OffsetForTimestamp(250)
			if info.MaxTimestampMs != 300 || !ok || found.Offset != 1 || err != nil {
				t.Errorf("%s, %d in the header: stored as %d; the search finds %+v, %v", codec, stated, info.MaxTimestampMs, found, err)
			}
			if values := readValues(t, l, 0, 3, 1<<20); len(values) != 3 { // which checks the checksum
				t.Errorf("%s: %q", codec, values)
			}
		}
	}
}

func TestLimitsOfTimestampsApplyToTheRecords(t *testing.T) {
	config := DefaultLogConfig()
	config.TimestampBeforeMs, config.TimestampAfterMs = 100, 100
	l := openLog(t, openManager(t, testConfig(vfs.NewMem(), testDir)), config)
	for _, test := range []struct {
		stated     int64
		timestamps []int64
		want       error
	}{
		{1000, []int64{1000, 1101}, kerr.InvalidTimestamp},
		{1000, []int64{1000, 899}, kerr.InvalidTimestamp},
		{1000, []int64{1000, -2}, kerr.InvalidTimestamp},
		{math.MaxInt64, []int64{900, record.NoTimestamp, 1100}, nil},
	} {
		_, err := l.AppendLeader(misstated(t, record.LZ4, test.stated, test.timestamps...), AppendOptions{LeaderEpoch: 1, NowMs: 1000})
		wantCode(t, err, test.want)
	}
}

func TestLeaderNumbersTheRecords(t *testing.T) {
	l := openLog(t, openManager(t, testConfig(vfs.NewMem(), testDir)), DefaultLogConfig())
	batch := batchOf(t, record.DefaultOptions(), 5, "a", "b")
	batch[bytes.LastIndex(batch, []byte("\x02\x02k"))] = 0 // both records have the offset delta 0
	batch.RenewCRC()
	mustAppend(t, l, batch)
	if got := readValues(t, l, 0, 2, 1<<20); !slices.Equal(got, []string{"0=a", "1=b"}) {
		t.Errorf("stored: %q", got)
	}
}

func TestStoredHeadersDoNotShortenRetention(t *testing.T) {
	now := time.Now().UnixMilli() // files have the real time
	old := now - 5*hourMs
	for codec := record.None; codec <= record.Zstd; codec++ {
		for _, stated := range []int64{record.NoTimestamp, 0, old} {
			clock, settings, config := newClock(now), testConfig(vfs.NewMem(), testDir), DefaultLogConfig()
			settings.Now, settings.Stepped, config.RetentionMs = clock.now, true, 2*hourMs
			m := openManager(t, settings)
			l := openLog(t, m, config)
			copyIn(t, l, misstated(t, codec, old, old))
			copyIn(t, l, misstated(t, codec, stated, old, now-hourMs, old))
			for _, step := range []struct {
				at    int64
				start cluster.Offset
			}{{now, 0}, {now + hourMs, 0}, {now + hourMs + 1, 4}} {
				clock.Store(step.at)
				if m.RunRetention(); l.StartOffset() != step.start {
					t.Errorf("%s, %d in the header: after %d ms the log starts at %d, want %d", codec, stated, step.at-now, l.StartOffset(), step.start)
				}
			}
		}
	}
}

func TestSearchFindsStoredBatchesWithoutLargestTimestamp(t *testing.T) {
	now := time.Now().UnixMilli()
	for _, first := range []int64{now - 2*hourMs, record.NoTimestamp} { // the header of the first batch
		settings := testConfig(vfs.NewMem(), testDir)
		m := openManager(t, settings)
		l := openLog(t, m, DefaultLogConfig())
		copyIn(t, l, misstated(t, record.Snappy, first, now-2*hourMs))
		copyIn(t, l, misstated(t, record.Snappy, record.NoTimestamp, now-hourMs-1, now-hourMs))
		must.NoError(t, m.Close(true))
		found, ok, err := waiting(openLog(t, openManager(t, settings), DefaultLogConfig())).OffsetForTimestamp(now - hourMs)
		if !ok || found.Offset != 2 || err != nil {
			t.Errorf("%d in the first header: %+v, %t, %v", first, found, ok, err)
		}
	}
}

func TestHealthyLogsShowNoDamage(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *Log){
		"bare, and searched": func(t *testing.T, l *Log) {
			if _, ok, err := waiting(l).MaxTimestampOffset(); ok || err != nil {
				t.Fatal(ok, err)
			}
			must.NoError(t, scan(l.published.active(), 0, func(*headerScanner) error { return nil }))
		},
		"without timestamps": func(t *testing.T, l *Log) {
			for range 300 {
				mustAppend(t, l, misstated(t, record.None, record.NoTimestamp, record.NoTimestamp))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			var warnings bytes.Buffer
			settings, config := testConfig(vfs.NewMem(), testDir), DefaultLogConfig()
			settings.Bare, settings.Stepped, config.SegmentBytes = true, true, 9000
			settings.Logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
			for round := range 4 {
				m := openManager(t, settings)
				l := openLog(t, m, config)
				switch round {
				case 0:
					use(t, l)
				case 2:
					mustAppend(t, l, batchOf(t, record.DefaultOptions(), 5, fmt.Sprint(round)))
				}
				must.NoError(t, m.Close(true))
			}
			if warnings.Len() > 0 {
				t.Error(warnings.String())
			}
		})
	}
}
