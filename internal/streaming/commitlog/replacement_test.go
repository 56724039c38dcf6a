package commitlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// smallSegments returns a configuration with a few batches in each segment.
func smallSegments() LogConfig {
	config := DefaultLogConfig()
	config.SegmentBytes, config.IndexIntervalBytes = 500, 100
	config.Delete, config.Compact = false, true
	return config
}

// fillForCleaning appends 40 batches to a log; producer 7 aborts a transaction on offsets 2 and 3.
func fillForCleaning(t *testing.T, l *Log) {
	t.Helper()
	for i := range 40 {
		switch i {
		case 2, 3:
			options := idempotent(7, 0, int32(i-2))
			options.Transactional = true
			mustAppend(t, l, batchOf(t, options, int64(i), fmt.Sprint("v", i)))
		case 4:
			marker := record.BuildMarker(record.Marker{Type: record.Abort}, 7, 0, 1, 4)
			if _, err := l.AppendLeader(marker, AppendOptions{LeaderEpoch: 1, Origin: Coordinator}); err != nil {
				t.Fatal(err)
			}
		default:
			mustAppend(t, l, batchOf(t, record.DefaultOptions(), int64(i), fmt.Sprint("v", i)))
		}
	}
	l.SetHighWatermark(l.EndOffset())
	must.NoError(t, l.Flush())
}

// replaceSegments replaces segments with the batches that keep accepts.
func replaceSegments(l *Log, old []ClosedSegment, keep func(record.Batch) bool) error {
	replacement, err := newReplacement(l, old)
	if err != nil {
		return err
	}
	defer replacement.Abort()
	for _, segment := range old {
		for batch, err := range segment.Batches() {
			if err == nil && keep(batch) {
				err = replacement.Append(batch)
			}
			if err != nil {
				return err
			}
		}
	}
	return replacement.Commit()
}

// TestReplacementIsAtomic stops a replacement before each of its operations on files, by kill -9
// and by a power loss. The next start finds the old segments or the new one.
func TestReplacementIsAtomic(t *testing.T) {
	longtest.Slow(t)
	for _, keep := range []func(cluster.Offset) bool{
		func(offset cluster.Offset) bool { return offset%3 == 0 || offset == 4 },
		func(offset cluster.Offset) bool { return offset == 4 },
	} {
		mem := vfs.NewMem()
		var stopped []*vfs.Mem
		watching := false
		m := openManager(t, testConfig(vfs.WithFaults(mem, func(vfs.Operation, string) error {
			if watching {
				stopped = append(stopped, mem.Clone(), mem.Crash(nil))
			}
			return nil
		}), testDir))
		l := openLog(t, m, smallSegments())
		fillForCleaning(t, l)
		m.stopBackground()
		segments, err := cleanableSegments(l)
		if err != nil || len(segments) < 4 {
			t.Fatalf("%d segments, %v", len(segments), err)
		}
		segments = segments[:3]
		before := readValues(t, l, 0, l.EndOffset(), 1000)
		watching = true
		err = replaceSegments(l, segments, func(batch record.Batch) bool { return keep(batch.BaseOffset()) })
		must.NoError(t, err)
		watching = false
		after := readValues(t, l, 0, l.EndOffset(), 1000)
		if len(after) >= len(before) {
			t.Fatalf("%d records of %d are left", len(after), len(before))
		}
		stopped = append(stopped, mem.Clone(), mem.Crash(nil))
		var outcomes [2]int
		for i, mem := range stopped {
			m := openManager(t, testConfig(mem, testDir))
			l := m.Get(testPartition)
			got := readValues(t, l, 0, l.EndOffset(), 1000)
			switch {
			case slices.Equal(got, before):
				outcomes[0]++
			case slices.Equal(got, after):
				outcomes[1]++
			default:
				t.Fatalf("stop %d of %d: found %v\nbefore %v\nafter %v", i, len(stopped), got, before, after)
			}
			aborted, err := l.AbortedTransactions(0, l.EndOffset())
			if err != nil || !slices.Equal(aborted, []AbortedTransaction{{7, 2, 4}}) {
				t.Fatalf("stop %d of %d: aborted transactions %v, %v", i, len(stopped), aborted, err)
			}
			if l.EndOffset() != 40 || len(l.Damages()) > 0 {
				t.Fatalf("stop %d of %d: end %d, damages %v", i, len(stopped), l.EndOffset(), l.Damages())
			}
			_ = m.Close(false)
		}
		if outcomes[0] == 0 || outcomes[1] == 0 {
			t.Errorf("outcomes %v", outcomes)
		}
	}
}

// TestReplacementDropsAbortedTransactions removes the marker of an aborted transaction. Its index
// entry must go, too, or consumers would skip all later records of the producer. A slice that was
// read before still has the transaction's records, and reports them as aborted.
func TestReplacementDropsAbortedTransactions(t *testing.T) {
	m := openManager(t, testConfig(vfs.NewMem(), testDir))
	l := openLog(t, m, smallSegments())
	fillForCleaning(t, l)
	slice, err := l.Read(0, 1000, l.EndOffset(), true)
	must.NoError(t, err)
	defer slice.Close()
	segments, err := cleanableSegments(l)
	must.NoError(t, err)
	must.NoError(t, replaceSegments(l, segments, func(batch record.Batch) bool { return batch.ProducerID() < 0 }))
	if aborted, err := l.AbortedTransactions(0, l.EndOffset()); err != nil || len(aborted) > 0 {
		t.Errorf("after the replacement: %v, %v", aborted, err)
	}
	if aborted, err := slice.AbortedTransactions(); err != nil || len(aborted) != 1 {
		t.Errorf("of the slice: %v, %v", aborted, err)
	}
}

// TestReplacementOfChangedSegments: a replacement must not restore truncated or deleted records.
func TestReplacementOfChangedSegments(t *testing.T) {
	for name, change := range map[string]func(*Log) error{
		"truncated": func(l *Log) error { return l.TruncateTo(20) },
		"deleted": func(l *Log) error {
			if err := l.AdvanceStart(20); err != nil {
				return err
			}
			return l.deleteOld(0)
		},
		"restarted": func(l *Log) error { return l.TruncateFullyAndStartAt(0) },
	} {
		m := openManager(t, testConfig(vfs.NewMem(), testDir))
		l := openLog(t, m, smallSegments())
		fillForCleaning(t, l)
		segments, err := cleanableSegments(l)
		must.NoError(t, err)
		replacement, err := newReplacement(l, segments)
		must.NoError(t, err)
		if err := change(l); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		start, end := l.StartOffset(), l.EndOffset()
		if err := replacement.Commit(); !errors.Is(err, ErrSegmentsChanged) {
			t.Errorf("%s: %v", name, err)
		}
		if err := replaceSegments(l, segments, func(record.Batch) bool { return true }); !errors.Is(err, ErrSegmentsChanged) {
			t.Errorf("%s: a new replacement: %v", name, err)
		}
		if l.StartOffset() != start || l.EndOffset() != end {
			t.Errorf("%s: the log has offsets %d to %d", name, l.StartOffset(), l.EndOffset())
		}
		entries, err := l.location.files.fs.List(l.location.path())
		must.NoError(t, err)
		for _, entry := range entries {
			if strings.HasSuffix(entry.Name(), cleanedSuffix) || strings.HasSuffix(entry.Name(), swapSuffix) {
				t.Errorf("%s: %s is left", name, entry.Name())
			}
		}
	}
}

// TestReplacementUnderReaders replaces segments while others read, search, append and scrub.
func TestReplacementUnderReaders(t *testing.T) {
	m := openManager(t, testConfig(vfs.NewMem(), testDir))
	l := openLog(t, m, smallSegments())
	fillForCleaning(t, l)
	var readers sync.WaitGroup
	stop := make(chan struct{})
	repeat := func(f func() error) {
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if err := f(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	repeat(func() error {
		for at := l.StartOffset(); at < 40; {
			slice, err := l.Read(at, 300, 40, true)
			if err != nil {
				return err
			}
			data, err := slice.ReadAll()
			at = max(slice.NextOffset(), at+1)
			if err = errors.Join(err, slice.Close()); err != nil {
				return err
			}
			if _, whole := WholeBatches(data); whole != len(data) {
				return fmt.Errorf("%d of %d bytes are whole batches", whole, len(data))
			}
		}
		return nil
	})
	repeat(func() error {
		found, ok, err := waiting(l).OffsetForTimestamp(30)
		if err == nil && (!ok || found.Offset != 30) {
			err = fmt.Errorf("found %+v, %v", found, ok)
		}
		return err
	})
	repeat(func() error { m.Scrub(); return l.deleteOld(0) })
	repeat(func() error {
		_, err := l.AppendLeader(batchOf(t, record.DefaultOptions(), 5, "x"), AppendOptions{LeaderEpoch: 1})
		return errors.Join(err, l.Flush())
	})
	for round := range 30 {
		segments, err := cleanableSegments(l)
		must.NoError(t, err)
		first := round % len(segments)
		segments = segments[first:min(first+2, len(segments))]
		if err := replaceSegments(l, segments, func(batch record.Batch) bool {
			return batch.BaseOffset()%cluster.Offset(round+2) != 1 || batch.BaseOffset() == 30
		}); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	readers.Wait()
}

// TestManyReplacementsDuringASearch replaces a segment again and again after a search has listed the
// segments and before it opens their files. The search must begin again each time.
func TestManyReplacementsDuringASearch(t *testing.T) {
	l := openLog(t, openManager(t, testConfig(vfs.NewMem(), testDir)), smallSegments())
	fillForCleaning(t, l)
	attempts := 0
	err := l.examiner.retryAfterScan(func() error {
		listed := l.published.view().segments[0]
		if attempts++; attempts <= 10 {
			segments, err := cleanableSegments(l)
			if err != nil {
				return err
			}
			if err := replaceSegments(l, segments[:1], func(record.Batch) bool { return true }); err != nil {
				return err
			}
		}
		_, err := listed.largestTimestamp()
		if err == nil {
			_, err = listed.lookupOffset(1)
		}
		return err
	})
	if err != nil || attempts != 11 {
		t.Errorf("attempt %d: %v", attempts, err)
	}
}

// TestRepairFromADifferentlyCleanedReplica damages a log whose other replica has removed some of
// its batches. The log gets all closed segments from that replica. With only a part of them,
// records would reappear whose tombstone the other replica has removed.
func TestRepairFromADifferentlyCleanedReplica(t *testing.T) {
	source := openLog(t, openManager(t, testConfig(vfs.NewMem(), testDir)), smallSegments())
	fillForCleaning(t, source)
	segments, err := cleanableSegments(source)
	must.NoError(t, err)
	must.NoError(t, replaceSegments(source, segments, func(batch record.Batch) bool { return batch.BaseOffset()%3 != 0 }))
	read := func(from, _ cluster.Offset) ([]byte, cluster.Offset, error) {
		slice, err := source.Read(from, 300, source.EndOffset(), true)
		if err != nil {
			return nil, 0, err
		}
		defer slice.Close()
		data, err := slice.ReadAll()
		return data, source.HighWatermark(), err
	}
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	fillForCleaning(t, openLog(t, m, smallSegments()))
	must.NoError(t, m.Close(true))
	paths, _ := filesOf(t, mem, logSuffix)
	for i, path := range paths {
		damaged := mem.Clone()
		flip(t, damaged, path, record.HeaderSize+3, 1)
		l := openLog(t, openManager(t, testConfig(damaged, testDir)), smallSegments())
		readAround(t, l)
		if len(l.Damages()) != 1 {
			t.Fatalf("segment %d: damages %v", i, l.Damages())
		}
		if err := l.Repairer().RepairCompacted(l.published.active().base-1, read); !errors.Is(err, ErrMayDiverge) {
			t.Errorf("segment %d: with a record that may not be committed: %v", i, err)
		}
		later := func(from, end cluster.Offset) ([]byte, cluster.Offset, error) {
			data, committed, err := read(from, end)
			record.Batch(data).SetLeaderEpoch(l.LatestEpoch() + 1)
			return data, committed, err
		}
		if i < len(paths)-1 { // own records follow the copy
			if err := l.Repairer().RepairCompacted(l.EndOffset(), later); !errors.Is(err, ErrMayDiverge) {
				t.Errorf("segment %d: with a copy of a later leader's records: %v", i, err)
			}
		}
		must.NoError(t, l.Repairer().RepairCompacted(l.EndOffset(), read))
		if repaired, cleaned := l.Repairs().Rewrites, source.Repairs().Rewrites; repaired != 1 || cleaned != 0 {
			t.Errorf("segment %d: the log counts %d rewrites, and its source %d", i, repaired, cleaned)
		}
		base := l.published.active().base
		if got, want := readValues(t, l, 0, base, 500), readValues(t, source, 0, base, 500); !slices.Equal(got, want) {
			t.Errorf("segment %d: got %v\nwant %v", i, got, want)
		}
		if got := readValues(t, l, base, l.EndOffset(), 500); len(got) != int(l.EndOffset()-base) {
			t.Errorf("segment %d: the active segment has %v", i, got)
		}
		aborted, err := l.AbortedTransactions(0, l.EndOffset())
		if err != nil || !slices.Equal(aborted, []AbortedTransaction{{7, 2, 4}}) || len(l.Damages()) > 0 {
			t.Errorf("segment %d: aborted transactions %v, damages %v, %v", i, aborted, l.Damages(), err)
		}
	}
}

// A segment cannot span more than 2^31 offsets, but the segments that a repair replaces can: after a
// month, a busy compacted log has few records at distant offsets. Then there are several new segments,
// and a start finds all of them, or none.
func TestReplacementWithSeveralSegments(t *testing.T) {
	mem := vfs.NewMem()
	var stopped []*vfs.Mem
	watching := false
	m := openManager(t, testConfig(vfs.WithFaults(mem, func(vfs.Operation, string) error {
		if watching {
			stopped = append(stopped, mem.Clone(), mem.Crash(nil))
		}
		return nil
	}), testDir))
	l := openLog(t, m, smallSegments())
	const far = 3e9
	for _, offset := range []cluster.Offset{0, 1, far, far + 1, 2 * far} {
		options := record.DefaultOptions()
		options.BaseOffset, options.LeaderEpoch = offset, 1
		if _, err := l.AppendFollower(batchOf(t, options, 1, fmt.Sprint("v", offset))); err != nil {
			t.Fatal(err)
		}
	}
	l.SetHighWatermark(l.EndOffset())
	must.NoError(t, l.Flush())
	m.stopBackground()
	segments, err := cleanableSegments(l)
	if err != nil || len(segments) == 0 {
		t.Fatalf("%v, %v", segments, err)
	}
	before := readValues(t, l, 0, l.EndOffset(), 1000)
	watching = true
	must.NoError(t, replaceSegments(l, segments, func(batch record.Batch) bool { return batch.BaseOffset()%far == 1 }))
	watching = false
	after := readValues(t, l, 0, l.EndOffset(), 1000)
	if len(before) != 5 || len(after) != 3 {
		t.Fatalf("before %v, after %v", before, after)
	}
	for i, mem := range append(stopped, mem.Clone(), mem.Crash(nil)) {
		m := openManager(t, testConfig(mem, testDir))
		l := m.Get(testPartition)
		if got := readValues(t, l, 0, l.EndOffset(), 1000); !slices.Equal(got, before) && !slices.Equal(got, after) || l.EndOffset() != 2*far+1 {
			t.Fatalf("stop %d of %d: end %d, found %v", i, len(stopped), l.EndOffset(), got)
		}
		_ = m.Close(false)
	}
}

// A start may give the offsets that are missing at a segment's end to the next leader epoch. If a power
// loss brought the end mark back after that, its epoch would look like damage.
func TestEndMarkStaysCutOff(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, openManager(t, testConfig(mem, testDir)), smallSegments())
	fillForCleaning(t, l)
	segments, err := cleanableSegments(l)
	if err == nil {
		err = replaceSegments(l, segments[:1], func(batch record.Batch) bool { return batch.BaseOffset() == 0 })
	}
	must.NoError(t, err)
	data, err := vfs.ReadFile(mem.Crash(nil), filepath.Join(testDir, testPartition.String(), offsetName(0, logSuffix)))
	if _, rest, cut := record.Next(data); err != nil || cut != nil || len(rest) > 0 {
		t.Errorf("%d bytes follow the only batch: %v, %v", len(rest), err, cut)
	}
}
