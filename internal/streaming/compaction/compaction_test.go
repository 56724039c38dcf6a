package compaction

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// testLog is a keyed log in memory, with the information that a commit log keeps about it.
type testLog struct {
	t       *testing.T
	batches []record.Batch
	next    cluster.Offset
	aborted []AbortedTransaction
	markers map[AbortedTransaction]cluster.Offset
	last    map[int64]LastBatch
	nowMs   int64
}

func newTestLog(t *testing.T) *testLog {
	return &testLog{t: t, markers: map[AbortedTransaction]cluster.Offset{}, last: map[int64]LastBatch{}, nowMs: 1_000_000}
}

const noProducer = record.NoProducerID

// row is a record to append; an empty value is a tombstone.
type row struct{ key, value string }

func (l *testLog) append(producer int64, transactional bool, rows ...row) {
	l.t.Helper()
	options := record.DefaultOptions()
	options.BaseOffset, options.LeaderEpoch, options.Transactional = l.next, 3, transactional
	options.Codec = record.Codec(l.next % 5)
	if producer != noProducer {
		options.ProducerID, options.ProducerEpoch, options.BaseSequence = producer, 0, int32(l.next)
	}
	builder := record.NewBuilder(options)
	for _, r := range rows {
		var value []byte
		if r.value != "" {
			value = []byte(r.value)
		}
		builder.Append(l.nowMs, []byte(r.key), value, record.Header{Key: "h", Value: []byte("x")})
	}
	l.add(builder.Build())
	if producer != noProducer {
		l.last[producer] = LastBatch{Offset: l.next - 1}
	}
}

func (l *testLog) add(batch record.Batch, err error) {
	must.NoError(l.t, err)
	l.batches = append(l.batches, batch)
	l.next = batch.NextOffset()
}

func (l *testLog) end(producer int64, first cluster.Offset, as record.ControlType) {
	marker := record.BuildMarker(record.Marker{Type: as}, producer, 0, 3, l.nowMs)
	marker.SetBaseOffset(l.next)
	if as == record.Abort {
		transaction := AbortedTransaction{ProducerID: producer, First: first}
		l.aborted, l.markers[transaction] = append(l.aborted, transaction), l.next
	}
	l.add(marker, nil)
}

// clean cleans the log up to end.
func (l *testLog) clean(end cluster.Offset, retentionMs int64) {
	l.t.Helper()
	reading := NewReading(NewKeyMap(int64(end), math.MaxInt64), 0, l.aborted)
	for _, batch := range l.batches {
		if batch.LastOffset() >= end {
			break
		}
		if ok, err := reading.Add(batch); !ok || err != nil {
			l.t.Fatal(ok, err)
		}
	}
	filter := Filter{Keys: reading.Keys, End: reading.End, NowMs: l.nowMs, HorizonMs: l.nowMs + retentionMs, LastBatches: l.last}
	filter.FollowTransactions(l.aborted)
	var kept []record.Batch
	for _, batch := range l.batches {
		got, err := filter.Apply(batch)
		must.NoError(l.t, err)
		if got == nil {
			continue
		}
		must.NoError(l.t, got.Check())
		if got.BaseOffset() != batch.BaseOffset() || got.LastOffset() != batch.LastOffset() || got.LastSequence() != batch.LastSequence() {
			l.t.Errorf("a batch's range changed: %d to %d became %d to %d", batch.BaseOffset(), batch.LastOffset(), got.BaseOffset(), got.LastOffset())
		}
		kept = append(kept, got)
	}
	l.batches = kept
	l.aborted = slices.DeleteFunc(l.aborted, func(a AbortedTransaction) bool { // as the index of a replaced segment
		return !slices.ContainsFunc(kept, func(b record.Batch) bool { return b.Count() > 0 && b.BaseOffset() == l.markers[a] })
	})
}

// table returns the table that a consumer with isolation.level=read_committed gets from the log.
func (l *testLog) table() map[string]string {
	l.t.Helper()
	table, follow := map[string]string{}, newTransactions(l.aborted)
	for _, batch := range l.batches {
		if batch.Control() {
			if _, err := follow.marker(batch); err != nil {
				l.t.Fatal(err)
			}
			continue
		}
		if follow.data(batch) {
			continue
		}
		for r, err := range batch.Records(math.MaxInt32) {
			must.NoError(l.t, err)
			if r.Value == nil {
				delete(table, string(r.Key))
			} else {
				table[string(r.Key)] = string(r.Value)
			}
		}
	}
	return table
}

// records counts the records that are not markers.
func (l *testLog) records() (count int) {
	for _, batch := range l.batches {
		if !batch.Control() {
			count += int(batch.Count())
		}
	}
	return count
}

// TestCleaningKeepsTheTable cleans random logs repeatedly. A reader always gets the same table.
// After the last write, when all horizons have passed, the log has only the records of the table.
func TestCleaningKeepsTheTable(t *testing.T) {
	longtest.Slow(t)
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 0))
		l := newTestLog(t)
		first := map[int64]cluster.Offset{} // of open transactions
		for range 100 {
			l.nowMs += rng.Int64N(1000)
			producer := rng.Int64N(4) - 1
			rows := make([]row, 1+rng.IntN(4))
			for i := range rows {
				rows[i].key = fmt.Sprint("k", rng.IntN(12))
				if rng.IntN(4) > 0 {
					rows[i].value = fmt.Sprint("v", l.next, i)
				}
			}
			switch {
			case producer <= 0:
				l.append(producer, false, rows...)
			case rng.IntN(4) == 0 && first[producer] > 0:
				l.end(producer, first[producer]-1, record.ControlType(rng.IntN(2)))
				delete(first, producer)
			default:
				if first[producer] == 0 {
					first[producer] = l.next + 1
				}
				l.append(producer, true, rows...)
			}
			if len(first) == 0 && rng.IntN(3) == 0 { // there are no open transactions
				want := l.table()
				l.clean(l.next-cluster.Offset(rng.IntN(10)), 5000)
				if got := l.table(); !maps.Equal(got, want) {
					t.Fatalf("seed %d: the table was\n%v and became\n%v", seed, want, got)
				}
			}
		}
		for producer := range first {
			l.end(producer, first[producer]-1, record.Commit)
		}
		want := l.table()
		for range 4 { // first sets the horizons, later removes markers and tombstones
			l.clean(l.next, 5000)
			l.nowMs += 5000
		}
		if got := l.table(); !maps.Equal(got, want) || l.records() != len(want) {
			t.Fatalf("seed %d: %d records for the table\n%v, which was\n%v", seed, l.records(), got, want)
		}
		clear(l.last) // the producers' ids have expired
		l.clean(l.next, 5000)
		for _, batch := range l.batches {
			if batch.Count() == 0 {
				t.Fatalf("seed %d: an empty batch remains though its producer is forgotten", seed)
			}
		}
	}
}

// A tombstone remains for delete.retention.ms after the first cleaning that meets it.
func TestTombstoneRemainsUntilItsHorizon(t *testing.T) {
	l := newTestLog(t)
	l.append(noProducer, false, row{"a", "1"}, row{"b", "1"})
	l.append(noProducer, false, row{"a", ""})
	for _, step := range []struct {
		afterMs int64
		records int
	}{{0, 2}, {99, 2}, {1, 1}, {100, 1}} {
		l.nowMs += step.afterMs
		l.clean(l.next, 100)
		if got := l.records(); got != step.records {
			t.Errorf("%d records at %d, want %d", got, l.nowMs, step.records)
		}
	}
}

func TestKeyMapIsBounded(t *testing.T) {
	keys := NewKeyMap(math.MaxInt32, 100*slotBytes)
	count := 0
	for keys.Put(fmt.Append(nil, count), cluster.Offset(count)) {
		count++
	}
	if count != 90 {
		t.Errorf("%d keys in 100 slots, want 90", count)
	}
	if !keys.Put([]byte("5"), 1000) {
		t.Error("a full map refuses a newer record of a known key")
	}
	if newest, ok := keys.Newest([]byte("5")); !ok || newest != 1000 {
		t.Errorf("newest record of key 5 at %d, %v", newest, ok)
	}
	if _, ok := keys.Newest([]byte("unknown")); ok {
		t.Error("an unknown key was found")
	}
}

func TestPlan(t *testing.T) {
	segments := []Segment{{0, 10, 100, 50, 40}, {10, 20, 100, 60, 50}, {20, 30, 100, 70, 60}, {30, 40, 100, 80, 70}}
	never := int64(math.MaxInt64)
	for _, test := range []struct {
		name    string
		policy  Policy
		cleaned cluster.Offset
		want    Work
	}{
		{"never cleaned", Policy{0.5, 0, never, 0}, 0, Work{0, 40, 1, true}},
		{"half is dirty", Policy{0.5, 0, never, 0}, 20, Work{20, 40, 0.5, false}},
		{"more than half is dirty", Policy{0.5, 0, never, 0}, 10, Work{10, 40, 0.75, true}},
		{"too young", Policy{0.5, 30, never, 0}, 0, Work{0, 30, 1, true}},
		{"overdue", Policy{0.9, 0, 35, 0}, 20, Work{20, 40, 0.5, true}},
		{"all clean", Policy{0, 0, 1, 0}, 40, Work{40, 40, 0, false}},
		{"cleaned offset below the log's start", Policy{0.5, 0, never, 0}, -5, Work{0, 40, 1, true}},
	} {
		if got := Plan(test.policy, segments, test.cleaned, 100); got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, got, test.want)
		}
	}
}

func TestGroupSize(t *testing.T) {
	far := cluster.Offset(math.MaxInt32) + 21
	segments := []Segment{
		{Base: 0, Next: 10, Bytes: 60}, {Base: 10, Next: 20, Bytes: 40}, {Base: 20, Next: 30, Bytes: 1},
		{Base: 30, Next: far + 1, Bytes: 1}, {Base: far + 1, Next: far + 2},
	}
	var got []int
	for len(segments) > 0 {
		got = append(got, GroupSize(segments, far+1, 100))
		segments = segments[got[len(got)-1]:]
	}
	if want := []int{2, 1, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("groups of %v, want %v", got, want)
	}
}

// TestKeyMapGrows puts many more keys than the first slots hold.
func TestKeyMapGrows(t *testing.T) {
	longtest.Slow(t)
	const count = 20 * firstSlots
	keys := NewKeyMap(count, math.MaxInt64)
	key := func(i int) []byte { return fmt.Appendf(nil, "key-%d", i) }
	for i := range 2 * count {
		if !keys.Put(key(i%count), cluster.Offset(i)) {
			t.Fatalf("no room for key %d of %d", i, count)
		}
	}
	for i := range count {
		if newest, ok := keys.Newest(key(i)); !ok || newest != cluster.Offset(count+i) {
			t.Fatalf("key %d: newest offset %d, %t; want %d", i, newest, ok, count+i)
		}
	}
}
