package commitlog

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// readCounter counts the bytes that are read from one file.
type readCounter struct {
	vfs.FS
	path  string
	bytes atomic.Int64
}

type countedFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (c *readCounter) Open(path string) (vfs.File, error) {
	file, err := c.FS.Open(path)
	if err == nil && path == c.path {
		file = countedFile{file, &c.bytes}
	}
	return file, err
}

func (f countedFile) ReadAt(p []byte, at int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, at)
}

func TestAStartReadsOnlyTheBeginningOfAPaddedFile(t *testing.T) {
	const paddingBytes = 8 * vfs.SmallBytes
	stopped, want := damageLog(t)
	snapshots, _ := filesOf(t, stopped, snapshotSuffix)
	files := []string{snapshots[len(snapshots)-1], path.Join(testFolder, offsetName(0, txnIndexSuffix))}
	for _, name := range []string{partitionMetadataName, stagedMetadataName, epochCheckpointName, epochHistoryName, epochBeginName, segmentListName} {
		files = append(files, path.Join(testFolder, name))
	}
	for _, name := range []string{metaPropertiesName, recoveryPointName, logStartName, highWatermarkName, cleanedName, knownEndsName} {
		files = append(files, path.Join(testDir, name))
	}
	random := make([]byte, paddingBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	for kind, padding := range map[string][]byte{
		"zeros": make([]byte, paddingBytes), "random bytes": random, "lines": bytes.Repeat([]byte("t 0 1\n"), paddingBytes/6),
	} {
		for _, file := range files {
			disk := &readCounter{FS: stopped.Clone(), path: file}
			content, _ := vfs.ReadFile(stopped, file)
			must.NoError(t, vfs.WriteFile(disk, file, slices.Concat(content, padding), true))
			var messages bytes.Buffer
			config := testConfig(disk, testDir)
			config.Logger, config.Stepped = slog.New(slog.NewTextHandler(&messages, nil)), true
			m, err := Open(config)
			if err == nil {
				l := openLog(t, m, damageConfig())
				l.EpochBegin()
				_, _ = l.published.segments[0].abortedEntries()
				if got := allValues(t, l); !slices.Equal(got, want) {
					t.Errorf("%s after %s: %d of %d records", kind, file, len(got), len(want))
				}
				must.NoError(t, m.Close(false))
			} else if path.Base(file) != metaPropertiesName {
				t.Errorf("%s after %s: %.200v", kind, file, err)
			}
			if read, said := disk.bytes.Load(), messages.Len()+len(fmt.Sprint(err)); read >= paddingBytes/2 || said > 2000 {
				t.Errorf("%s after %s: %d bytes are read, and messages have %d", kind, file, read, said)
			}
		}
	}
}

func TestLargeValidFilesAreReadWhole(t *testing.T) {
	const count = 100_000
	var (
		aborted []abortedEntry
		epochs  []epochEntry
		list    segmentList
	)
	offsets := logdir.CheckpointHeader(count / 10)
	for i := range cluster.Offset(count) {
		aborted = append(aborted, abortedEntry{1, i, i, i})
		epochs = append(epochs, epochEntry{cluster.LeaderEpoch(i), i})
		list = append(list, listedSegment{i << 20, 1 << 30})
		if i < count/10 {
			offsets = fmt.Appendf(offsets, "%s %d 7\r\n", strings.Repeat("t", 249), i)
		}
	}
	disk := vfs.NewMem()
	must.NoError(t, disk.MkdirAll(testDir))
	checkpoint := func(file string) ([]byte, error) { return logdir.ReadCheckpoint(disk, file) }
	for name, test := range map[string]struct {
		content []byte
		read    func(file string) ([]byte, error)
	}{
		"epochs":   {encodeEpochs(epochs), checkpoint},
		"offsets":  {offsets, checkpoint},
		"txnindex": {encodeTxnIndex(aborted), func(file string) ([]byte, error) { return vfs.ReadWhile(disk, file, mayBeTxnIndex) }},
		"list":     {list.encode(), func(file string) ([]byte, error) { return vfs.ReadWhile(disk, file, mayBeSegmentList) }},
	} {
		file := path.Join(testDir, name)
		must.NoError(t, vfs.WriteFile(disk, file, test.content, false))
		if got, err := test.read(file); !bytes.Equal(got, test.content) || len(got) < 2*vfs.SmallBytes {
			t.Errorf("%s: %d of %d bytes, %v", name, len(got), len(test.content), err)
		}
	}
}
