package api

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/replication"
)

// ReadAt makes a memorySlice readable piece by piece. After its data, it returns its error.
func (s *memorySlice) ReadAt(p []byte, offset int64) (int, error) {
	n, err := bytes.NewReader(s.data).ReadAt(p, offset)
	if err != nil && s.err != nil {
		err = s.err
	}
	return n, err
}

// oldMessages lists the offsets in a message set, and "part" if it ends with a part of a message.
func oldMessages(set []byte) string {
	var found []string
	for len(set) > 0 {
		if len(set) < record.LengthOverhead || uint64(len(set)-record.LengthOverhead) < uint64(binary.BigEndian.Uint32(set[8:])) {
			found = append(found, "part")
			break
		}
		found = append(found, fmt.Sprint(binary.BigEndian.Uint64(set)))
		set = set[record.LengthOverhead+int(binary.BigEndian.Uint32(set[8:])):]
	}
	return strings.Join(found, " ")
}

func oldBatch(t *testing.T, offset cluster.Offset, codec record.Codec, values ...string) []byte {
	t.Helper()
	options := record.DefaultOptions()
	options.Codec = codec
	builder := record.NewBuilder(options)
	for _, value := range values {
		builder.Append(1000, nil, []byte(value))
	}
	batch, err := builder.Build()
	must.NoError(t, err)
	batch.SetBaseOffset(offset)
	return batch
}

// An old client's records follow a marker, in a segment that has to be examined.
func TestDowngradeExaminesOnlyIfItMayWait(t *testing.T) {
	const never = time.Hour
	config := commitlog.Config{Dirs: []string{t.TempDir()}, FS: vfs.OS(), ClusterID: "c", BrokerID: 1, Periods: commitlog.Periods{
		RetentionCheck: never, Checkpoint: never, HighWatermark: never, ProducerExpiration: never, ProducerExpirationCheck: never,
	}}
	open := func() (*commitlog.Manager, *commitlog.Log) {
		logs, err := commitlog.Open(config)
		must.NoError(t, err)
		settings := commitlog.DefaultLogConfig()
		settings.SegmentBytes = 100 // one batch
		log, err := logs.GetOrCreate(cluster.TopicPartition{Topic: "t"}, cluster.TopicID{1}, settings, true)
		must.NoError(t, err)
		return logs, log
	}
	logs, log := open()
	marker := record.BuildMarker(record.Marker{Type: record.Commit}, 1, 0, -1, 1000)
	_, err := log.AppendLeader(marker, commitlog.AppendOptions{Origin: commitlog.Coordinator})
	for range 3 {
		_, failed := log.AppendLeader(oldBatch(t, 0, record.None, "value"), commitlog.AppendOptions{})
		err = errors.Join(err, failed)
	}
	closed, path := logs.Close(true), filepath.Join(config.Dirs[0], "t-0", "00000000000000000001.log")
	segment, unread := os.ReadFile(path)
	must.NoError(t, errors.Join(err, closed, unread))
	segment[record.HeaderSize+8] ^= 1
	must.NoError(t, os.WriteFile(path, segment, 0o600))
	logs, log = open()
	defer logs.Close(false)
	first, err := log.Read(0, 1, 1, true)
	must.NoError(t, err)
	p := fetched{
		partition: &replication.SessionPart{Part: replication.FetchPart{MaxBytes: 1}},
		result:    replication.FetchResult{Slice: first, HighWatermark: log.EndOffset()},
	}
	if err := p.downgrade(commitlog.Reader{Log: log}, 1); !errors.Is(err, commitlog.ErrWouldWait) || len(log.Damages()) > 0 {
		t.Errorf("without waiting: %v, and damages %v", err, log.Damages())
	}
	if err := p.downgrade(commitlog.Reader{Log: log, MayWait: true}, 1); !errors.Is(err, kerr.CorruptMessage) || len(log.Damages()) != 1 {
		t.Errorf("with waiting: %v, and damages %v", err, log.Damages())
	}
	p.refuse(err)
}

// TestDowngraded checks that exactly the announced number of bytes is sent, whatever the batches
// become, and whether they are copied or sent.
func TestDowngraded(t *testing.T) {
	plain := oldBatch(t, 10, record.None, "a", "b")
	tiny := oldBatch(t, 12, record.None, strings.Split(strings.Repeat("-", 50), "-")...) // larger as messages
	long := oldBatch(t, 70, record.Gzip, strings.Repeat("long", 100_000))
	modern := oldBatch(t, 71, record.Zstd, "c")
	marker := record.BuildMarker(record.Marker{Type: record.Commit}, 1, 0, -1, 1000)
	for name, test := range map[string]struct {
		stored [][]byte
		want   string
	}{
		"converted": {[][]byte{plain, long}, "11 70 part"},
		"larger when converted": {
			[][]byte{tiny}, "12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62",
		},
		"no room for the last one": {[][]byte{plain, tiny}, "11 12 13 14 15 16 17 18 19 20 21 22 23 24 part"},
		"control records":          {[][]byte{marker, plain, marker}, "11 part"},
		"only control records":     {[][]byte{marker}, "part"},
		"Zstandard later":          {[][]byte{plain, modern, plain}, "11 part"},
		"Zstandard first":          {[][]byte{modern}, "UNSUPPORTED_COMPRESSION_TYPE"},
		"damage later":             {[][]byte{plain, make([]byte, 100)}, "11 part"},
		"damage first":             {[][]byte{make([]byte, 100)}, "CORRUPT_MESSAGE"},
	} {
		source := &memorySlice{data: bytes.Join(test.stored, nil)}
		converted, err := downgrade(source, 1, 11)
		if err != nil {
			if !strings.Contains(err.Error(), test.want) || source.closed != 1 {
				t.Errorf("%s: %v, closed %d times", name, err, source.closed)
			}
			continue
		}
		copied, err := converted.AppendTo([]byte("before"))
		if got := oldMessages(copied[len("before"):]); err != nil || got != test.want || len(copied) != len("before")+converted.Size() {
			t.Errorf("%s: %s: %v", name, got, err)
		}
		body := newFetchBody()
		body.pieces, body.extra = append(body.pieces, piece{slice: converted}), converted.Size()
		if sent := send(t, body, ""); !bytes.Equal(sent, copied[len("before"):]) {
			t.Errorf("%s: sent %d bytes, copied %d", name, len(sent), len(copied)-len("before"))
		}
		if source.closed != 1 {
			t.Errorf("%s: closed %d times", name, source.closed)
		}
	}
	unreadable := &memorySlice{data: make([]byte, 5), err: errors.New("on purpose")}
	if _, err := downgrade(unreadable, 1, 0); !errors.Is(err, kerr.KafkaStorageError) || unreadable.closed != 1 {
		t.Errorf("unreadable: %v", err)
	}
}
