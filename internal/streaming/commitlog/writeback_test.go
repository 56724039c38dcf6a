package commitlog

import (
	"encoding/binary"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

// countingOSFiles counts how often the system's own files are used, as vfs.WidenReadAhead does.
type countingOSFiles struct {
	vfs.FS
	count int
}

type countingOSFile struct {
	vfs.File
	count *int
}

func (c *countingOSFiles) OpenFile(path string) (vfs.File, error) {
	file, err := c.FS.OpenFile(path)
	return countingOSFile{file, &c.count}, err
}

func (f countingOSFile) OSFile() *os.File { *f.count++; return f.File.OSFile() }

func TestWritebackTakesStepsAndPromisesNothing(t *testing.T) {
	config := testConfig(vfs.OS(), t.TempDir())
	config.Stepped, config.SyncAfter = true, time.Hour
	m := openManager(t, config)
	l := openLog(t, m, DefaultLogConfig())
	const perStep = 8
	for i := range int64(2 * perStep) {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("x", writebackBytes/perStep)))
		m.Background()
		if got, want := l.published.view().active().writtenBack.Load(), (i+1)/perStep*writebackBytes; got != want {
			t.Errorf("after batch %d: %d bytes are written back, want %d", i, got, want)
		}
	}
	if synced := l.SyncedOffset(); synced != 0 {
		t.Errorf("the log is synced up to %d without an fsync", synced)
	}
}

// The system reports the error only once, so a later fsync would succeed.
func TestAFailedWritebackIsFinal(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
		for name, write := range map[string]func(*Manager, *Log){
			"in the background": func(m *Manager, _ *Log) { m.Background() },
			"before a flush":    func(_ *Manager, l *Log) { _ = l.Flush() },
		} {
			var fault error
			config := testConfig(vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) (err error) {
				if op == vfs.OpSync && strings.HasSuffix(path, logSuffix) {
					err, fault = fault, nil
				}
				return err
			}), testDir)
			config.Stepped, config.SyncAfter = true, time.Hour
			m := openManager(t, config)
			l := openLog(t, m, DefaultLogConfig())
			for range 9 {
				mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("x", writebackBytes/8)))
			}
			fault = cause
			if write(m, l); l.Failed() == nil || l.SyncTo(l.EndOffset()) == nil {
				t.Errorf("%v %s: the log continues", cause, name)
			}
		}
	}
}

func TestTheEndOfAnIndexIsReadWithoutItsFile(t *testing.T) {
	cache := newFileCache(vfs.OS(), 0)
	index := entryFile{width: offsetEntrySize, file: cachedFile{dir: t.TempDir(), suffix: indexSuffix}}
	add := func(from, to uint64) {
		for i := from; i < to; i++ {
			must.NoError(t, index.appendEntry(cache, binary.BigEndian.AppendUint64(nil, i)))
		}
	}
	finds := func(from, to uint64) {
		t.Helper()
		for i := from; i < to; i++ {
			count, last, err := index.search(cache, new(searchBuffer), func(entry []byte) bool { return binary.BigEndian.Uint64(entry) <= i })
			if err != nil || count != int(i)+1 || binary.BigEndian.Uint64(last) != i {
				t.Fatalf("entry %d: found %d, %x, %v", i, count, last, err)
			}
		}
	}
	add(0, 1100)
	finds(0, 1100)
	must.NoError(t, index.truncate(cache, 600))
	finds(0, 600)
	add(600, 700)
	must.NoError(t, index.flush(cache))
	add(700, 1000)
	cache.markDeleted(&index.file)
	finds(699, 1000)
}

// noTruncation has files that cannot be truncated.
type noTruncation struct{ vfs.FS }

type untruncatedFile struct{ vfs.File }

func (n noTruncation) OpenFile(path string) (vfs.File, error) {
	file, err := n.FS.OpenFile(path)
	return untruncatedFile{file}, err
}

func (untruncatedFile) Truncate(int64) error { return errors.ErrUnsupported }

func TestNewSegmentsAreNotTruncated(t *testing.T) {
	config := DefaultLogConfig()
	config.SegmentBytes = 1000
	l := openLog(t, openManager(t, testConfig(noTruncation{vfs.OS()}, t.TempDir())), config)
	for range 2 {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("x", 600)))
	}
	if count := len(l.published.view().segments); count != 2 {
		t.Errorf("%d segments", count)
	}
}

func TestOnlyBatchesGetAWiderReadAhead(t *testing.T) {
	uses := func(suffix string) int {
		files := &countingOSFiles{FS: vfs.OS()}
		cache, file := newFileCache(files, 0), &cachedFile{dir: t.TempDir(), suffix: suffix}
		if _, err := cache.acquire(file); err != nil {
			t.Fatal(err)
		}
		cache.release(file)
		return files.count
	}
	if batches, index := uses(logSuffix), uses(indexSuffix); batches != index+1 {
		t.Errorf("opening uses the system's file %d times for batches, and %d times for an index", batches, index)
	}
}
