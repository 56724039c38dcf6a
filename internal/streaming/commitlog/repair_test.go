package commitlog

import (
	"bytes"
	"errors"
	"math/rand"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// killedLog returns the files and the batches of a log whose process was killed. The log has two
// producers and several leader epochs.
func killedLog(t testing.TB) (fsys *vfs.Mem, batches []record.Batch) {
	t.Helper()
	fsys = vfs.NewMem()
	m := openManager(t, testConfig(fsys, testDir))
	l := openLog(t, m, DefaultLogConfig())
	for i := range 10 {
		batch := batchOf(t, idempotent(int64(1+i/5), 0, int32(i%5)), int64(1000+i), "a value of some length, so that there is something to flip")
		if _, err := l.AppendLeader(batch, AppendOptions{LeaderEpoch: cluster.LeaderEpoch(1 + i/3), NowMs: 1}); err != nil {
			t.Fatal(err)
		}
		batches = append(batches, batch)
	}
	return fsys.Clone(), batches
}

func reopened(t testing.TB, fsys *vfs.Mem) *Log {
	t.Helper()
	return openLog(t, openManager(t, testConfig(fsys, testDir)), DefaultLogConfig())
}

// The first batch of a leader epoch is damaged and repaired. The epoch must begin with it again,
// because truncation depends on that.
func TestRepairedBatchesAreInTheEpochCache(t *testing.T) {
	fsys, batches := killedLog(t)
	whole := reopened(t, fsys.Clone())
	paths, _ := filesOf(t, fsys, logSuffix)
	at := int64(0)
	for i, batch := range batches[:len(batches)-1] { // a damaged end is cut off
		damaged := fsys.Clone()
		flip(t, damaged, paths[0], at+record.HeaderSize+5, 2)
		at += int64(len(batch))
		if i == 4 { // the cache may not have been rebuilt
			must.NoError(t, vfs.WriteFile(damaged, filepath.Join(testDir, recoveryPointName), []byte("0\n1\nsongs 0 3\n"), true))
		}
		l := reopened(t, damaged)
		damages := l.Damages()
		if len(damages) != 1 || damages[0].First != cluster.Offset(i) {
			t.Fatalf("batch %d: damaged: %v", i, damages)
		}
		must.NoError(t, l.Repairer().Repair(damages[0], bytes.Clone(batch)))
		for offset := range cluster.Offset(len(batches)) {
			if got, want := l.EpochForOffset(offset), whole.EpochForOffset(offset); got != want {
				t.Errorf("batch %d repaired: offset %d is of epoch %d, not %d", i, offset, got, want)
			}
		}
	}
}

// Batches of some transactions are damaged, one at a time, and repaired. Then the index must have the
// aborted transactions as before, in the order of their ends, because readers stop where the later ones
// begin.
func TestRepairedTransactionsAreInTheIndex(t *testing.T) {
	marker := func(kind record.ControlType) record.Batch {
		return record.BuildMarker(record.Marker{Type: kind, CoordinatorEpoch: 5}, 1, 0, -1, 1)
	}
	batches := []record.Batch{
		transactional(t, 0), transactional(t, 1), marker(record.Abort), transactional(t, 2), marker(record.Commit),
		transactional(t, 3), marker(record.Abort), transactional(t, 4), marker(record.Commit),
		marker(record.Abort), // of a transaction without records; without the marker before, it would end that one
		transactional(t, 5),
	}
	fsys := vfs.NewMem()
	l := openLog(t, openManager(t, testConfig(fsys, testDir)), DefaultLogConfig())
	var positions []int64
	for _, batch := range batches {
		origin := Client
		if batch.Control() {
			origin = Coordinator
		}
		positions = append(positions, l.Size())
		if _, err := l.AppendLeader(batch, AppendOptions{LeaderEpoch: 1, Origin: origin}); err != nil {
			t.Fatal(err)
		}
	}
	want := []AbortedTransaction{{1, 0, 2}, {1, 5, 6}}
	// While a marker may be damaged, readers of committed records stop before its transaction.
	stableWhile := []cluster.Offset{10, 0, 0, 10, 3, 10, 5, 10, 7, 10}
	for i, batch := range batches[:len(batches)-1] { // a start would cut off the last one
		damaged := fsys.Clone()
		paths, _ := filesOf(t, damaged, logSuffix)
		flip(t, damaged, paths[0], positions[i]+record.HeaderSize+2, 2)
		if i%2 == 1 { // the index is lost, too
			must.NoError(t, damaged.Remove(strings.TrimSuffix(paths[0], logSuffix)+txnIndexSuffix))
		}
		l := reopened(t, damaged)
		l.SetHighWatermark(l.EndOffset())
		if stable := l.LastStableOffset(); stable != stableWhile[i] {
			t.Errorf("batch %d damaged: the last stable offset is %d, not %d", i, stable, stableWhile[i])
		}
		must.NoError(t, l.Repairer().Repair(l.Damages()[0], bytes.Clone(batch)))
		if aborted, err := l.AbortedTransactions(0, 10); err != nil || !slices.Equal(aborted, want) {
			t.Errorf("batch %d repaired: aborted %v, %v; want %v", i, aborted, err, want)
		}
	}
}

// The epoch cache learns its entries in any order.
func TestEpochsAreLearnedInAnyOrder(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	for range 300 {
		var want epochCache
		type at struct {
			epoch  cluster.LeaderEpoch
			offset cluster.Offset
		}
		var batches []at
		epoch := cluster.LeaderEpoch(0)
		for offset := range cluster.Offset(20) {
			if random.Intn(3) == 0 {
				epoch += cluster.LeaderEpoch(1 + random.Intn(2))
			}
			want.assign(epoch, offset)
			batches = append(batches, at{epoch, offset})
		}
		var got epochCache
		for _, i := range random.Perm(len(batches)) {
			got.learn(batches[i].epoch, batches[i].offset)
		}
		for _, b := range batches {
			if got.forOffset(b.offset) != b.epoch {
				t.Fatalf("learned %v: %v, not %v", batches, got.list(), want.list())
			}
		}
		if len(got.entries) != len(want.entries) {
			t.Fatalf("learned %v: %v, not %v", batches, got.list(), want.list())
		}
	}
}

// The damaged batches may include a producer's latest one. Until they are repaired, the log refuses
// the producer's appends. Otherwise the next batch would be permanently refused as out of sequence,
// or a retry would be appended twice. A flush or a restart does not change that.
func TestProducersBehindDamageWait(t *testing.T) {
	fsys, batches := killedLog(t)
	paths, _ := filesOf(t, fsys, logSuffix)
	at := int64(0)
	for _, batch := range batches[:4] {
		at += int64(len(batch))
	}
	flip(t, fsys, paths[0], at+record.HeaderSize+5, 2) // the last batch of producer 1
	appendOf := func(l *Log, producer int64, sequence int32) (AppendInfo, error) {
		return l.AppendLeader(batchOf(t, idempotent(producer, 0, sequence), 2000, "another"), AppendOptions{LeaderEpoch: 7, NowMs: 1, Repairable: true})
	}
	waits := func(l *Log, producer int64, sequence int32) {
		t.Helper()
		if _, err := appendOf(l, producer, sequence); !errors.As(err, new(*DamageError)) {
			t.Fatalf("producer %d, sequence %d: %v", producer, sequence, err)
		}
	}
	m := openManager(t, testConfig(fsys, testDir))
	l := openLog(t, m, DefaultLogConfig())
	waits(l, 1, 4) // perhaps a retry
	waits(l, 1, 5)
	waits(l, 3, 0)
	if info, err := appendOf(l, 1, 3); err != nil || !info.Duplicate || info.First != 3 {
		t.Fatalf("a retry of what is known: %+v, %v", info, err)
	}
	if _, err := appendOf(l, 2, 5); err != nil {
		t.Fatalf("a producer whose latest batch lies behind the damage: %v", err)
	}
	waits(l, 2, 7) // the damage may hide the batch before it
	if _, err := l.AppendLeader(batchOf(t, idempotent(3, 0, 0), 2000, "another"), AppendOptions{LeaderEpoch: 7, NowMs: 1}); err != nil {
		t.Fatalf("without other replicas there is nothing to wait for: %v", err)
	}
	must.NoError(t, m.Close(true))
	l = reopened(t, fsys)
	waits(l, 1, 5)
	damages := l.Damages()
	if len(damages) != 1 {
		t.Fatalf("damaged: %v", damages)
	}
	must.NoError(t, l.Repairer().Repair(damages[0], bytes.Clone(batches[4])))
	if info, err := appendOf(l, 1, 4); err != nil || !info.Duplicate || info.First != 4 {
		t.Fatalf("a retry after the damage is repaired: %+v, %v", info, err)
	}
	if _, err := appendOf(l, 1, 5); err != nil {
		t.Fatal(err)
	}
	if _, err := appendOf(l, 1, 7); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		t.Fatalf("a gap: %v", err)
	}
}

// After an unclean stop, the batches above the recovery point may be older than the checkpointed
// high watermark: a power loss can undo a truncation.
func TestProvenOffset(t *testing.T) {
	fsys, batches := killedLog(t)
	if l := reopened(t, fsys.Clone()); l.ProvenOffset() != 0 {
		t.Errorf("proven up to %d without a flush", l.ProvenOffset())
	}
	must.NoError(t, vfs.WriteFile(fsys, filepath.Join(testDir, recoveryPointName), []byte("0\n1\nsongs 0 3\n"), true))
	m := openManager(t, testConfig(fsys, testDir))
	if l := openLog(t, m, DefaultLogConfig()); l.ProvenOffset() != 3 {
		t.Errorf("proven up to %d, the recovery point was 3", l.ProvenOffset())
	}
	must.NoError(t, m.Close(true))
	if l := reopened(t, fsys); int(l.ProvenOffset()) != len(batches) {
		t.Errorf("proven up to %d after a clean stop", l.ProvenOffset())
	}
}

// If damage reaches below the log start offset, the other replicas need to have only the batches
// from the start offset on.
func TestDamageBelowTheLogStartIsNotMissed(t *testing.T) {
	fsys, batches := killedLog(t)
	paths, _ := filesOf(t, fsys, logSuffix)
	flip(t, fsys, paths[0], record.HeaderSize+5, 2)
	flip(t, fsys, paths[0], int64(len(batches[0]))+record.HeaderSize+5, 2)
	l := reopened(t, fsys)
	damages := l.Damages()
	if len(damages) != 1 || damages[0].First != 0 || damages[0].Next != 2 {
		t.Fatalf("damaged: %v", damages)
	}
	must.NoError(t, l.AdvanceStart(1))
	must.NoError(t, l.Repairer().Repair(l.Damages()[0], bytes.Clone(batches[1])))
	if damages := l.Damages(); len(damages) > 0 || l.LostTail() {
		t.Errorf("still damaged: %v", damages)
	}
	if got := readValues(t, l, 1, 10, 1<<20); len(got) != 9 {
		t.Errorf("%d of 9 records can be read", len(got))
	}
	if l := reopened(t, fsys.Clone()); l.StartOffset() != 1 || len(l.Damages()) > 0 {
		t.Errorf("after a kill: start %d, damaged: %v", l.StartOffset(), l.Damages())
	}
}
