package remote

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

const testMemory = 2 << 20 // for pieces of 64 KiB

// fixture is a remote segment with batches of many sizes, and gaps as after a compaction.
type fixture struct {
	*Reader
	log     *commitlog.Log
	store   *storetest.Memory
	segment catalog.Segment
	batches []record.Batch
}

func newFixture(t *testing.T, random *rand.Rand, count int, gaps bool, change func(log, index []byte) []byte) *fixture {
	t.Helper()
	f := &fixture{store: &storetest.Memory{}}
	var data, index []byte
	next := cluster.Offset(0)
	for i := range count {
		size := random.IntN(20_000)
		if i%25 == 24 { // more than a piece
			size = 150_000
		}
		batch := record.Batch(record.Single(int64(i), make([]byte, size)))
		batch.SetBaseOffset(next)
		batch.SetLeaderEpoch(0)
		if i > 0 {
			index = binary.BigEndian.AppendUint64(index, uint64(next)<<32|uint64(len(data)))
		}
		if f.batches, data, next = append(f.batches, batch), append(data, batch...), next+1; gaps {
			next += cluster.Offset(1 + random.IntN(3))
		}
	}
	if change != nil {
		index = change(data, index)
	}
	f.segment = catalog.Segment{Partition: catalog.Partition{Topic: "t"}, Last: int64(next) - 1, Size: int32(len(data)), Epochs: []catalog.Epoch{{}}}
	segments, runner := archive.Plain(f.store), background.New()
	_, err := segments.Put(t.Context(), f.segment, bytes.NewReader(data),
		archive.Indexes{archive.OffsetIndex: index, archive.TimeIndex: {}, archive.ProducerSnapshot: {}, archive.LeaderEpochs: {}})
	must.NoError(t, err)
	logs, err := commitlog.Open(commitlog.Config{Dirs: []string{t.TempDir()}, ClusterID: "c", Stepped: true, Periods: commitlog.Periods{
		RetentionCheck: 1, Checkpoint: 1, HighWatermark: 1, ProducerExpiration: 1, ProducerExpirationCheck: 1,
	}})
	must.NoError(t, err)
	f.log, err = logs.GetOrCreate(cluster.TopicPartition{Topic: "t"}, cluster.TopicID{1}, commitlog.DefaultLogConfig(), true)
	must.NoError(t, err)
	t.Cleanup(func() { runner.Stop(); runner.Join(); must.NoError(t, logs.Close(false)) })
	f.Reader = New(Config{
		Archive: segments, Runner: runner, Memory: testMemory,
		Find: func(*commitlog.Log, cluster.Offset) (catalog.Span, error) { return catalog.Span{}, io.EOF },
		OnDownload: func(*commitlog.Log, int, error) {
			if used, _ := f.Used(); used > testMemory/2 {
				t.Errorf("%d bytes are in use", used)
			}
		},
	})
	return f
}

func (f *fixture) span(from cluster.Offset) catalog.Span {
	return catalog.Span{Segment: &f.segment, From: from, Next: f.segment.Next()}
}

// readFrom compares the batches from one on with those that were written, and returns the first that it has not got.
func (f *fixture) readFrom(t *testing.T, i int) (int, error) {
	for span := f.span(f.batches[i].BaseOffset()); span.From < span.Next; {
		data, next, err := f.await(t.Context(), f.log, span)
		if err != nil {
			return i, err
		}
		for batch := range record.All(data) {
			if batch.Control() { // a bridge
				continue
			}
			if !bytes.Equal(batch, f.batches[i]) {
				return i, fmt.Errorf("got a wrong batch with offset %d", batch.BaseOffset())
			}
			i++
		}
		span.From = next
	}
	return i, nil
}

func TestManyReadersShareLittleMemory(t *testing.T) {
	f := newFixture(t, rand.New(rand.NewPCG(1, 0)), 400, true, nil)
	var readers sync.WaitGroup
	for first := 0; first < 400; first += 20 {
		readers.Go(func() {
			if end, err := f.readFrom(t, first); err != nil || end != 400 {
				t.Errorf("from batch %d to %d: %v", first, end, err)
			}
		})
	}
	readers.Wait()
	found, ok, err := f.Search(t.Context(), f.log, f.span(0), 123)
	if !ok || err != nil || found.Offset != f.batches[123].BaseOffset() {
		t.Errorf("the search has found %+v, %v", found, err)
	}
}

func TestAWrongIndexCostsNoRecord(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := newFixture(t, random, 60, seed%2 == 0, func(_, index []byte) []byte {
			for range 10 {
				index[4*random.IntN(len(index)/4)+3] ^= 1
			}
			return index[:len(index)*min(int(seed), 1)]
		})
		for _, first := range []int{random.IntN(60), 0} {
			if end, err := f.readFrom(t, first); err != nil || end != 60 {
				t.Fatalf("seed %d: from batch %d to %d: %v", seed, first, end, err)
			}
		}
	}
}

func TestAFlippedBitStopsReadersAtItsBatch(t *testing.T) {
	for at := range record.HeaderSize + 1 {
		random := rand.New(rand.NewPCG(uint64(at), 0))
		damaged := random.IntN(19)
		f := newFixture(t, random, 20, false, func(log, index []byte) []byte {
			for range damaged {
				_, log, _ = record.Next(log)
			}
			log[at] ^= 1 << random.IntN(8)
			return index
		})
		if end, err := f.readFrom(t, random.IntN(damaged+1)); !errors.Is(err, archive.ErrDamaged) || end != damaged {
			t.Fatalf("byte %d of batch %d: the reader has stopped at %d: %v", at, damaged, end, err)
		}
		if inLength := at >= 8 && at < 12; !inLength {
			if end, err := f.readFrom(t, damaged+1); err != nil || end != 20 {
				t.Fatalf("byte %d of batch %d: a reader after it has stopped at %d: %v", at, damaged, end, err)
			}
		}
	}
}
