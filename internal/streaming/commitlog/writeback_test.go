package commitlog

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

// countingOSFiles counts how often the system's own files are used, as vfs.StartWriteback does.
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

func TestWritebackBeginsInStepsAndPromisesNothing(t *testing.T) {
	files := &countingOSFiles{FS: vfs.OS()}
	config := testConfig(files, t.TempDir())
	config.Stepped, config.SyncAfter = true, time.Hour
	m := openManager(t, config)
	l := openLog(t, m, DefaultLogConfig())
	const perStep = 8
	for i := 1; i <= 2*perStep; i++ {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("x", writebackBytes/perStep)))
		files.count = 0
		m.Background()
		if began, want := files.count > 0, i%perStep == 0; began != want {
			t.Errorf("after batch %d: write-back began: %v", i, began)
		}
	}
	if synced := l.SyncedOffset(); synced != 0 {
		t.Errorf("the log is synced up to %d without an fsync", synced)
	}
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
