package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// history is a stopped log with the transactions of several producers, across several segments.
type history struct {
	disk      *vfs.Mem
	committed []cluster.Offset // of the records that a reader of committed records gets
	end       cluster.Offset
}

func newHistory(t *testing.T, random *rand.Rand, clean bool) history {
	t.Helper()
	h := history{disk: vfs.NewMem()}
	m := steppedCleaner(t, h.disk, newClock(1))
	l := openLog(t, m, smallSegments())
	const producers = 4
	var open [producers][]cluster.Offset
	var sequences [producers]int32
	end := func(id int, kind record.ControlType) {
		marker := record.BuildMarker(record.Marker{Type: kind}, int64(id), 0, -1, 1)
		if _, err := l.AppendLeader(marker, AppendOptions{LeaderEpoch: 1, Origin: Coordinator}); err != nil {
			t.Fatal(err)
		}
		if kind == record.Commit {
			h.committed = append(h.committed, open[id]...)
		}
		open[id] = nil
	}
	for range 80 {
		id := min(random.IntN(producers), random.IntN(producers)) // the transactions of the last one are long
		if random.IntN(3) == 0 {
			end(id, []record.ControlType{record.Abort, record.Commit}[random.IntN(2)])
			continue
		}
		options := idempotent(int64(id), 0, sequences[id])
		options.Transactional = true
		builder := record.NewBuilder(options)
		builder.Append(1, fmt.Append(nil, l.EndOffset()), []byte("value")) // compaction keeps it, unless it is aborted
		batch, err := builder.Build()
		must.NoError(t, err)
		sequences[id]++
		open[id] = append(open[id], l.EndOffset())
		mustAppend(t, l, batch)
	}
	for id := range producers {
		end(id, record.Abort)
	}
	slices.Sort(h.committed)
	h.end = l.EndOffset()
	l.SetHighWatermark(h.end)
	must.NoError(t, l.Flush())
	m.Background()
	if clean {
		must.NoError(t, m.Close(true))
	}
	h.disk = h.disk.Clone()
	return h
}

func (h history) open(t *testing.T, disk *vfs.Mem) (*Manager, *Log) {
	t.Helper()
	m := steppedCleaner(t, disk, newClock(1))
	l := openLog(t, m, smallSegments())
	l.SetHighWatermark(h.end)
	return m, l
}

// fetchCommitted does what a consumer does with one response.
func fetchCommitted(l *Log, from cluster.Offset, maxBytes int) (got []cluster.Offset, next cluster.Offset, err error) {
	slice, err := waiting(l).ReadRecords(from, maxBytes, l.LastStableOffset(), true)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = slice.Close() }()
	aborted, err := slice.AbortedTransactions()
	if err != nil {
		return nil, 0, err
	}
	data, err := slice.ReadAll()
	skipped := map[int64]bool{}
	for batch, err := range record.All(data) {
		if err != nil {
			return nil, 0, err
		}
		aborted = slices.DeleteFunc(aborted, func(a AbortedTransaction) bool {
			begun := a.FirstOffset <= batch.LastOffset()
			skipped[a.ProducerID] = skipped[a.ProducerID] || begun
			return begun
		})
		if marker, _ := readMarker(batch); marker != nil && marker.Type == record.Abort {
			delete(skipped, batch.ProducerID())
		}
		if !batch.Control() && !skipped[batch.ProducerID()] && !slice.IsBridge() {
			got = append(got, batch.BaseOffset())
		}
	}
	return got, slice.NextOffset(), err
}

// fetchAll fetches once from each offset, in a random order.
func (h history) fetchAll(l *Log, random *rand.Rand) error {
	for _, at := range random.Perm(int(h.end)) {
		from := cluster.Offset(at)
		got, next, err := fetchCommitted(l, from, random.IntN(600))
		want := slices.DeleteFunc(slices.Clone(h.committed), func(offset cluster.Offset) bool { return offset < from || offset >= next })
		if err != nil {
			return fmt.Errorf("fetch from %d: %w", from, err)
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("from %d to %d, a consumer gets %v, not %v", from, next, got, want)
		}
	}
	return nil
}

func txnIndexes(t *testing.T, disk vfs.FS) map[string]string {
	t.Helper()
	files := map[string]string{}
	paths, _ := filesOf(t, disk, txnIndexSuffix)
	for _, path := range paths {
		files[path] = readFile(t, disk, path)
	}
	return files
}

// spoilTxnIndex changes one of the transaction indexes, or removes it.
func spoilTxnIndex(t *testing.T, disk vfs.FS, random *rand.Rand) (how string) {
	t.Helper()
	paths, _ := filesOf(t, disk, txnIndexSuffix)
	path := paths[random.IntN(len(paths))]
	data := []byte(readFile(t, disk, path))
	entry := random.IntN(len(data)/txnIndexEntrySize) * txnIndexEntrySize
	switch random.IntN(8) {
	case 0:
		data = data[:entry]
	case 1:
		data = slices.Delete(data, entry, entry+txnIndexEntrySize)
	case 2:
		data[random.IntN(len(data))] ^= 1 << random.IntN(8)
	default: // the lowest byte of a field, where the value stays plausible
		data[entry+9+8*random.IntN(4)] ^= 1 << random.IntN(7)
	}
	err := vfs.WriteFile(disk, path, data, true)
	if len(data) == 0 {
		err = disk.Remove(path)
	}
	must.NoError(t, err)
	return fmt.Sprintf("%s is %x", path, data)
}

// Whatever has happened to transaction indexes while the broker was down, consumers get exactly the
// committed records, and the cleaner keeps exactly those.
func TestBatchesOutvoteTheTransactionIndex(t *testing.T) {
	longtest.Slow(t)
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 0))
		h := newHistory(t, random, seed%2 == 0)
		for round := range 24 {
			disk := h.disk.Clone()
			var how []string
			for range 1 + round%3 {
				how = append(how, spoilTxnIndex(t, disk, random))
			}
			m, l := h.open(t, disk)
			if round%4 == 0 {
				if m.Compact(); !l.Compacted() {
					t.Fatal("the log was not compacted")
				}
			}
			if err := h.fetchAll(l, random); err != nil {
				t.Fatalf("seed %d, round %d, %v: %v", seed, round, how, err)
			}
			_ = m.Close(false)
		}
	}
}

// An audit changes no right index, from whichever offset it begins, and also after compaction.
func TestAuditLeavesRightIndexes(t *testing.T) {
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 1))
		h := newHistory(t, random, seed%2 == 0)
		disk := h.disk
		for range 2 {
			disk = disk.Clone()
			before := txnIndexes(t, disk)
			m, l := h.open(t, disk)
			for from := range h.end {
				if _, err := l.examiner.audit(from, from+1); err != nil {
					t.Fatal(err)
				}
			}
			if !maps.Equal(txnIndexes(t, disk), before) {
				t.Fatalf("seed %d: an index has changed", seed)
			}
			m.Compact()
		}
	}
}

// Operators delete all index files to have them rebuilt. Apache's broker could be the next to read the
// directory, so the start must not leave the transaction indexes to a later reader.
func TestStartRebuildsDeletedIndexes(t *testing.T) {
	for seed := range uint64(10) {
		h := newHistory(t, rand.New(rand.NewPCG(seed, 2)), seed%2 == 0)
		want := txnIndexes(t, h.disk)
		paths, _ := filesOf(t, h.disk, "index")
		for _, path := range paths {
			must.NoError(t, h.disk.Remove(path))
		}
		if h.open(t, h.disk); !maps.Equal(txnIndexes(t, h.disk), want) {
			t.Errorf("seed %d: the indexes are %x, not %x", seed, txnIndexes(t, h.disk), want)
		}
	}
}

// An index that goes wrong after its audit is corrected by the scrubber, or by the first reader if it
// cannot be decoded.
func TestTransactionIndexGoesWrongWhileInUse(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 3))
	h := newHistory(t, random, true)
	m, l := h.open(t, h.disk)
	for range 10 { // the scrubber reads only closed segments
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "value"))
	}
	for round := range 30 {
		if err := h.fetchAll(l, random); err != nil {
			t.Fatalf("before round %d: %v", round, err)
		}
		if paths, _ := filesOf(t, h.disk, txnIndexSuffix); round%3 == 0 {
			flip(t, h.disk, paths[random.IntN(len(paths))], 1, 0) // the version
			continue
		}
		spoilTxnIndex(t, h.disk, random)
		m.Scrub()
	}
}

func TestCleanerTrustsNoEarlierAudit(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 4))
	h := newHistory(t, random, true)
	for round := range 30 {
		disk := h.disk.Clone()
		m, l := h.open(t, disk)
		_, err := l.AbortedTransactions(0, h.end)
		must.NoError(t, err)
		how := spoilTxnIndex(t, disk, random)
		if m.Compact(); !l.Compacted() {
			t.Fatal("the log was not compacted")
		}
		must.NoError(t, m.Close(true))
		_, l = h.open(t, disk) // a restart corrects the indexes, but brings no record back
		if err := h.fetchAll(l, random); err != nil {
			t.Fatalf("round %d, %s: %v", round, how, err)
		}
	}
}

// Readers that audit and correct at the same time get only right answers.
func TestConcurrentAudits(t *testing.T) {
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 4))
		h := newHistory(t, random, true)
		for range 3 {
			spoilTxnIndex(t, h.disk, random)
		}
		m, l := h.open(t, h.disk)
		var readers sync.WaitGroup
		readers.Go(m.Scrub)
		for reader := range uint64(3) {
			readers.Go(func() {
				if err := h.fetchAll(l, rand.New(rand.NewPCG(seed, 5+reader))); err != nil {
					t.Errorf("seed %d: %v", seed, err)
				}
			})
		}
		readers.Wait()
	}
}

// A damaged batch is no evidence against an index, also if it went wrong after it was verified.
func TestDamagedMarkerChangesNoIndex(t *testing.T) {
	longtest.Slow(t)
	h := newHistory(t, rand.New(rand.NewPCG(1, 5)), true)
	want := txnIndexes(t, h.disk)
	paths, _ := filesOf(t, h.disk, logSuffix)
	for _, path := range paths {
		position := int64(0)
		for batch := range record.All([]byte(readFile(t, h.disk, path))) {
			disk := h.disk.Clone()
			m, l := h.open(t, disk)
			readValues(t, l, 0, h.end, 1<<20)
			const producerIDEnd = 50
			flip(t, disk, path, position+producerIDEnd, 0)
			position += int64(len(batch))
			if _, err := l.AbortedTransactions(0, h.end); err != nil || !maps.Equal(txnIndexes(t, disk), want) {
				t.Fatalf("the batch at offset %d is damaged: the error is %v, or an index has changed", batch.BaseOffset(), err)
			}
			_ = m.Close(false)
		}
	}
}

// A follower of Apache's notes the producers of a whole fetch before it writes the entries.
func TestLastStableOffsetBeyondTheMarker(t *testing.T) {
	disk := vfs.NewMem()
	m := openManager(t, testConfig(disk, testDir))
	l := openLog(t, m, DefaultLogConfig())
	for sequence := range int32(2) {
		mustAppend(t, l, transactional(t, sequence))
		if _, err := l.AppendLeader(record.BuildMarker(record.Marker{Type: record.Abort}, 1, 0, -1, 1), AppendOptions{LeaderEpoch: 1, Origin: Coordinator}); err != nil {
			t.Fatal(err)
		}
	}
	must.NoError(t, m.Close(true))
	paths, _ := filesOf(t, disk, txnIndexSuffix)
	apaches := encodeTxnIndex([]abortedEntry{{1, 0, 1, 4}, {1, 2, 3, 4}})
	must.NoError(t, vfs.WriteFile(disk, paths[0], apaches, true))
	aborted, err := reopened(t, disk).AbortedTransactions(0, 4)
	if want := []AbortedTransaction{{1, 0, 1}, {1, 2, 3}}; err != nil || !slices.Equal(aborted, want) {
		t.Errorf("aborted: %v, %v; want %v", aborted, err, want)
	}
	if !bytes.Equal([]byte(readFile(t, disk, paths[0])), apaches) {
		t.Error("the index was rewritten")
	}
}

func TestReaderThatMayNotWaitAuditsNothing(t *testing.T) {
	h := newHistory(t, rand.New(rand.NewPCG(1, 3)), false)
	_, l := h.open(t, h.disk)
	for _, step := range []struct {
		mayWait bool
		want    error
	}{{false, ErrWouldWait}, {false, ErrWouldWait}, {true, nil}, {false, nil}} {
		slice, err := Reader{Log: l, MayWait: step.mayWait}.read(0, 1, l.LastStableOffset(), true)
		must.NoError(t, err)
		if _, err := slice.AbortedTransactions(); !errors.Is(err, step.want) {
			t.Errorf("%+v: %v", step, err)
		}
		_ = slice.Close()
	}
}
