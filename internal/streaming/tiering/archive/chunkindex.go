package archive

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// sizesBytesMax is the plugin's limit for the list of sizes (TransformedChunksDeserializer).
const sizesBytesMax = 10 << 20

// chunkIndex says where the chunks of a log are in its object.
type chunkIndex struct {
	Type       string `json:"type"` // "variable" if they are compressed, else "fixed"
	ChunkBytes int64  `json:"originalChunkSize"`
	LogBytes   int64  `json:"originalFileSize"`

	StoredChunkBytes int64 `json:"transformedChunkSize,omitempty"` // fixed
	StoredLastBytes  int64 `json:"finalTransformedChunkSize,omitempty"`

	Sizes  []byte  `json:"transformedChunks,omitempty"` // variable: encodeSizes, compressed
	starts []int64 // variable: of each chunk, and then the end
}

func fixedChunks(chunkBytes, logBytes int64, encrypted bool) chunkIndex {
	c := chunkIndex{Type: "fixed", ChunkBytes: chunkBytes, LogBytes: logBytes, StoredChunkBytes: chunkBytes}
	c.StoredLastBytes = c.originalBytes(c.count() - 1)
	if encrypted {
		c.StoredChunkBytes += sealBytes
		c.StoredLastBytes += sealBytes
	}
	return c
}

func variableChunks(chunkBytes, logBytes int64, sizes []int64) chunkIndex {
	return chunkIndex{Type: "variable", ChunkBytes: chunkBytes, LogBytes: logBytes, Sizes: encoder().EncodeAll(encodeSizes(sizes), nil), starts: startsOf(sizes)}
}

func startsOf(sizes []int64) []int64 {
	starts := make([]int64, len(sizes)+1)
	for i, size := range sizes {
		starts[i+1] = starts[i] + size
	}
	return starts
}

func (c *chunkIndex) count() int64 { return (c.LogBytes + c.ChunkBytes - 1) / c.ChunkBytes }

func (c *chunkIndex) originalBytes(i int64) int64 {
	return min(c.ChunkBytes, c.LogBytes-i*c.ChunkBytes)
}

func (c *chunkIndex) storedBytes() int64 { return c.start(c.count()) }

// start returns where chunk i begins in the object, or its end for the count of chunks.
func (c *chunkIndex) start(i int64) int64 {
	switch {
	case c.starts != nil:
		return c.starts[i]
	case i == c.count():
		return (i-1)*c.StoredChunkBytes + c.StoredLastBytes
	}
	return i * c.StoredChunkBytes
}

var errChunkSizes = errors.New("the sizes of the chunks do not fit the log")

// load checks an index that was read. Afterwards no stored chunk is much larger than its original.
func (c *chunkIndex) load(logBytes int64, compressed, encrypted bool) error {
	switch {
	case c.LogBytes != logBytes:
		return fmt.Errorf("it describes a log of %d bytes instead of %d", c.LogBytes, logBytes)
	case c.ChunkBytes <= 0 || c.ChunkBytes > math.MaxInt32:
		return errChunkSizes
	case logBytes == 0: // compaction can leave an empty segment, of which nothing is read
		return nil
	case !compressed:
		if want := fixedChunks(c.ChunkBytes, logBytes, encrypted); c.StoredChunkBytes != want.StoredChunkBytes || c.StoredLastBytes != want.StoredLastBytes {
			return errChunkSizes
		}
		return nil
	}
	const headerBytes, frameBytesMax = 9, 1 << 10
	encoded, err := decoder().DecodeAll(c.Sizes, make([]byte, 0, min(headerBytes+4*c.count(), sizesBytesMax)))
	if err != nil {
		return fmt.Errorf("the sizes of the chunks: %w", err)
	}
	sizes := decodeSizes(encoded)
	if int64(len(sizes)) != c.count() {
		return errChunkSizes
	}
	for i, size := range sizes {
		if original := c.originalBytes(int64(i)); size > original+original/128+frameBytesMax {
			return errChunkSizes
		}
	}
	c.Sizes, c.starts = nil, startsOf(sizes)
	return nil
}

// encodeSizes writes one or more sizes, big-endian (ChunkSizesBinaryCodec). A single one has no base and no width.
//
//	count (4) | base (4) | width (1) | each size but the last, minus base (width) | the last (4)
func encodeSizes(sizes []int64) []byte {
	b := kbin.AppendInt32(nil, int32(len(sizes)))
	others, last := sizes[:len(sizes)-1], sizes[len(sizes)-1]
	if len(others) > 0 {
		base, width := slices.Min(others), 1
		for (slices.Max(others)-base)>>(8*width) > 0 {
			width++
		}
		b = append(kbin.AppendInt32(b, int32(base)), byte(width))
		for _, size := range others {
			b = append(b, kbin.AppendInt32(nil, int32(size-base))[4-width:]...)
		}
	}
	return kbin.AppendInt32(b, int32(last))
}

// decodeSizes returns nil if the bytes are not those of encodeSizes.
func decodeSizes(encoded []byte) (sizes []int64) {
	r := kbin.Reader{Src: encoded}
	if count := r.Int32(); count > 1 {
		base, width := int64(r.Uint32()), int(r.Int8())
		if width < 1 || width > 4 {
			return nil
		}
		for ; count > 1 && r.Ok(); count-- {
			var size int64
			for _, b := range r.Span(width) {
				size = size<<8 | int64(b)
			}
			sizes = append(sizes, base+size)
		}
	}
	if sizes = append(sizes, int64(r.Uint32())); !r.Ok() || len(r.Src) > 0 {
		return nil
	}
	return sizes
}
