package archive

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// Neither constructor fails with these options, or starts a goroutine.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		// The plugin needs the size in each frame, and only a single segment states it below 256 bytes.
		e, _ := zstd.NewWriter(nil, zstd.WithSingleSegment(true), zstd.WithEncoderConcurrency(4), zstd.WithWindowSize(2<<20))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxWindow(1<<30))
		return d
	})
)

// form is how the chunks of a log are stored.
type form struct {
	compressed bool
	key        *dataKey // nil: not encrypted
}

func (f form) plain() bool { return f == form{} }

// unpack fills p from a chunk whose original has size bytes, without the first skip of them. It overwrites stored.
func (f form) unpack(p, stored []byte, skip, size int64) error {
	chunk, err := f.key.open(stored)
	if err == nil && f.compressed {
		room := p
		if int64(len(p)) < size {
			room = make([]byte, size)
		}
		chunk, err = decoder().DecodeAll(chunk, room[:0:size])
	}
	if err != nil {
		return err
	}
	if int64(len(chunk)) != size {
		return fmt.Errorf("it has %d bytes instead of %d", len(chunk), size)
	}
	copy(p, chunk[skip:])
	return nil
}

// packer reads a log in its stored form. It holds one chunk at a time.
type packer struct {
	log        io.Reader
	form       form
	chunkBytes int64
	sizes      []int64 // of the stored chunks so far

	original                   bytes.Buffer
	compressed, stored, unread []byte
}

func (r *packer) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		if err := r.packNext(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *packer) packNext() error {
	r.original.Reset()
	r.original.Grow(int(r.chunkBytes) + bytes.MinRead)
	if n, err := r.original.ReadFrom(io.LimitReader(r.log, r.chunkBytes)); err != nil || n == 0 {
		return cmp.Or(err, io.EOF)
	}
	chunk := r.original.Bytes()
	if r.form.compressed {
		r.compressed = encoder().EncodeAll(chunk, r.compressed[:0])
		chunk = r.compressed
	}
	r.stored = r.form.key.appendSealed(r.stored[:0], chunk)
	r.unread, r.sizes = r.stored, append(r.sizes, int64(len(r.stored)))
	return nil
}
