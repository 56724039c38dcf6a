package remote

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// chunked stores a segment in chunks, and counts their downloads.
type chunked struct {
	archive.Archive
	archive.Object
	size      int64
	downloads atomic.Int64
}

func (c *chunked) Open(ctx context.Context, s catalog.Segment) (_ archive.Object, err error) {
	c.Object, err = c.Archive.Open(ctx, s)
	return c, err
}

func (c *chunked) ChunkSize() int { return int(c.size) }

func (c *chunked) ReadAt(ctx context.Context, p []byte, position int64) error {
	if len(p) > 0 {
		c.downloads.Add((position+int64(len(p))-1)/c.size - position/c.size + 1)
	}
	return c.Object.ReadAt(ctx, p, position)
}

func TestAReaderCostsEachChunkAboutOnce(t *testing.T) {
	for _, size := range []int64{1000, 50_000, 64 << 10} {
		for seed := range uint64(5) {
			f := newFixture(t, rand.New(rand.NewPCG(seed, 0)), 24, seed%2 == 0, nil)
			store := &chunked{Archive: f.Archive, size: size}
			f.Archive = store
			if count, err := f.readFrom(t, 0); count != len(f.batches) || err != nil {
				t.Fatalf("chunks of %d: %d batches, %v", size, count, err)
			}
			if got, want := store.downloads.Load(), int64(f.segment.Size)/size+1; got > want {
				t.Errorf("%d downloads of %d chunks of %d bytes", got, want, size)
			}
		}
	}
}

func TestChunksWithLargeBatchesAndAWrongIndex(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := newFixture(t, random, 80, false, func(_, index []byte) []byte {
			index[random.IntN(len(index))] ^= 1 << random.IntN(8)
			return index
		})
		f.Archive = &chunked{Archive: f.Archive, size: 1 + random.Int64N(80_000)}
		if count, err := f.readFrom(t, random.IntN(40)); count != len(f.batches) || err != nil {
			t.Errorf("seed %d: %d batches, %v", seed, count, err)
		}
	}
}
