package record

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Codec is a compression type, numbered as in a batch's attributes.
type Codec int8

const (
	None   Codec = 0
	Gzip   Codec = 1
	Snappy Codec = 2
	LZ4    Codec = 3
	Zstd   Codec = 4
)

var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

func (c Codec) known() bool { return c >= None && c <= Zstd }

// String returns the codec's name in configurations.
func (c Codec) String() string {
	if !c.known() {
		return fmt.Sprintf("codec(%d)", int8(c))
	}
	return codecNames[c]
}

// ParseCodec parses a value of the key compression.type other than "producer".
func ParseCodec(name string) (Codec, error) {
	if name == "uncompressed" {
		return None, nil
	}
	for i, known := range codecNames {
		if name == known {
			return Codec(i), nil
		}
	}
	return None, fmt.Errorf("compression type %q is none of uncompressed, gzip, snappy, lz4, zstd", name)
}

// Decompress appends the decompressed content of src to dst. It refuses content of more than limit
// bytes, because a few bytes can expand to any size.
func (c Codec) Decompress(dst, src []byte, limit int) ([]byte, error) {
	return decompressor{Codec: c}.decompress(dst, src, limit)
}

// decompressor is a codec with the choices of one caller.
type decompressor struct {
	Codec
	strict bool // it refuses the extensions of snappy that only S2 reads
	pooled bool // the caller keeps nothing of the content, so its memory is used again
}

func (c decompressor) decompress(dst, src []byte, limit int) ([]byte, error) {
	if c.Codec == Gzip {
		var usual bool
		if dst, usual = gunzip(dst, src, limit); usual {
			return dst, nil
		}
	}
	var err error
	switch c.Codec {
	case None:
		if len(src) > limit {
			return dst, tooLarge(limit)
		}
		return append(dst, src...), nil
	case Snappy:
		dst, err = decompressSnappy(dst, src, limit, c.strict)
	default:
		var reader io.Reader
		var release func()
		if reader, release, err = c.open(src, limit); err == nil {
			dst, err = readBounded(dst, reader, limit)
			release()
		}
	}
	return dst, c.failure(err, limit)
}

// failure is the error for records that do not decompress.
func (c Codec) failure(err error, limit int) error {
	switch {
	case err == nil || errors.As(err, new(*Error)):
		return err
	case errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return tooLarge(limit)
	}
	return corrupt("%s records do not decompress: %v", c, err)
}

// inflatedUsual is larger than the content of any batch that is not malicious.
const inflatedUsual = 16 << 20

var (
	inflating     = make(chan struct{}, runtime.GOMAXPROCS(0))
	inflatingMuch sync.Mutex
	// contentBuffers are held only with a place in inflating. New memory for each batch would cost more
	// than its decompression.
	contentBuffers = sync.Pool{New: func() any { return new([]byte) }}
)

// inflate decompresses at most inflatedUsual bytes. The caller calls done when it no longer uses them.
func (c decompressor) inflate(src []byte, limit int) (records []byte, done func(), err error) {
	if c.Codec == None {
		return src, func() {}, nil
	}
	inflating <- struct{}{}
	var buffer *[]byte
	if c.pooled {
		buffer = contentBuffers.Get().(*[]byte)
		records = (*buffer)[:0]
	}
	records, err = c.decompress(records, src, min(limit, inflatedUsual))
	grown := records
	return records, func() {
		if buffer != nil {
			*buffer = grown
			contentBuffers.Put(buffer)
		}
		<-inflating
	}, err
}

// Read decompresses src for whole. If the content has more than inflatedUsual bytes, it is for pieces
// instead, which reads it without having all of it in memory. Only one caller at a time does that.
// pieces has to count the bytes itself: the limit is only for each allocation of the codec.
//
// A batch of 1 MB can expand to 256 MiB, and each connection can send one. So only as many callers as there are
// processors are in whole at the same time. Calls must not be nested.
func (c Codec) Read(src []byte, limit int, whole func([]byte), pieces func(*bufio.Reader) error) error {
	return decompressor{Codec: c}.read(src, limit, whole, pieces)
}

func (c decompressor) read(src []byte, limit int, whole func([]byte), pieces func(*bufio.Reader) error) error {
	content, done, err := c.inflate(src, limit)
	if limit <= inflatedUsual || !errors.Is(err, kerr.InvalidRecord) {
		defer done()
		if err == nil {
			whole(content)
		}
		return err
	}
	done()
	inflatingMuch.Lock()
	defer inflatingMuch.Unlock()
	reader, release, err := c.open(src, limit)
	if err == nil {
		defer release()
		err = pieces(bufio.NewReader(reader))
	}
	return c.failure(err, limit)
}

// ReadPiece returns the next bytes, or fewer at the end. It takes memory for what arrives.
func ReadPiece(in io.Reader, bytes int) ([]byte, error) {
	return readBounded(make([]byte, 0, min(bytes, 64<<10)+1), io.LimitReader(in, int64(bytes)), bytes)
}

func tooLarge(limit int) error {
	return invalid("records decompress to more than %d bytes", limit)
}

// Compress compresses src and appends the result to dst. Level 0 is the codec's default.
func (c Codec) Compress(dst, src []byte, level int) ([]byte, error) {
	switch c {
	case None:
		return append(dst, src...), nil
	case Zstd:
		pool := &zstdEncoders[zstdLevel(level)]
		encoder, _ := pool.Get().(*zstd.Encoder)
		if encoder == nil {
			var err error
			if encoder, err = newZstdEncoder(nil, level); err != nil {
				return dst, err
			}
		}
		defer pool.Put(encoder)
		return encoder.EncodeAll(src, dst), nil
	}
	compressor, err := c.NewCompressor(dst, level)
	if err != nil {
		return dst, err
	}
	if _, err := compressor.Write(src); err != nil {
		return dst, err
	}
	return compressor.Finish()
}

// Compressor compresses what is written to it, piece by piece.
type Compressor struct {
	io.WriteCloser
	out *appendWriter
}

// NewCompressor returns a compressor that appends to dst. Level 0 is the codec's default.
func (c Codec) NewCompressor(dst []byte, level int) (*Compressor, error) {
	out := &appendWriter{dst}
	var writer io.WriteCloser
	var err error
	switch c {
	case None:
		writer = out
	case Gzip:
		if level == 0 {
			level = gzip.DefaultCompression
		}
		writer, err = gzip.NewWriterLevel(out, level)
	case Snappy:
		out.data = append(out.data, xerialHeader...)
		writer = snappyWriter{out}
	case LZ4:
		w := lz4.NewWriter(out)
		writer, err = w, w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false), lz4.ConcurrencyOption(1),
			lz4.CompressionLevelOption(lz4Level(level)))
	case Zstd:
		writer, err = newZstdEncoder(out, level)
	default:
		err = fmt.Errorf("compression codec %d is unknown", int8(c))
	}
	if err != nil {
		return nil, fmt.Errorf("compress by %s: %w", c, err)
	}
	return &Compressor{writer, out}, nil
}

// Finish returns the result.
func (c *Compressor) Finish() ([]byte, error) {
	err := c.Close()
	return c.out.data, err
}

// appendWriter is an io.Writer that grows a slice.
type appendWriter struct{ data []byte }

func (w *appendWriter) Write(p []byte) (int, error) {
	w.data = append(w.data, p...)
	return len(p), nil
}

func (w *appendWriter) Close() error { return nil }

// Decoders are expensive to create and keep no state between uses, so they are pooled. The pools do
// not influence any result.
var (
	gzipReaders  sync.Pool
	lz4Readers   = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
	zstdDecoders = sync.Pool{New: func() any {
		decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
		if err != nil {
			panic(fmt.Sprintf("record: zstd decoder: %v", err)) // only for bad options
		}
		return decoder
	}}
	zstdEncoders [zstd.SpeedBestCompression + 1]sync.Pool // by level
)

func newZstdEncoder(out io.Writer, level int) (*zstd.Encoder, error) {
	return zstd.NewWriter(out, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstdLevel(level)))
}

// zstdLevel returns the nearest of the library's four levels.
func zstdLevel(level int) zstd.EncoderLevel {
	if level == 0 {
		return zstd.SpeedDefault
	}
	return zstd.EncoderLevelFromZstd(level)
}

// lz4Level returns the fast compressor for Kafka's default, 9, and otherwise the one that searches, as
// Lz4BlockOutputStream does. The library has nine depths for Kafka's 17 levels.
func lz4Level(level int) lz4.CompressionLevel {
	if level <= 0 || level == 9 {
		return lz4.Fast
	}
	return lz4.Level1 << min((level-1)/2, 8)
}

// open returns a reader of the decompressed content of src. The caller calls release at the end.
func (c decompressor) open(src []byte, limit int) (reader io.Reader, release func(), err error) {
	switch c.Codec {
	case Gzip:
		reader, _ := gzipReaders.Get().(*gzip.Reader)
		if reader == nil {
			reader, err = gzip.NewReader(bytes.NewReader(src))
		} else {
			err = reader.Reset(bytes.NewReader(src))
		}
		if err != nil {
			return nil, nil, err
		}
		return reader, func() { gzipReaders.Put(reader) }, nil
	case Snappy:
		return &snappyReader{rest: src, limit: limit, strict: c.strict}, func() {}, nil
	case LZ4:
		reader := lz4Readers.Get().(*lz4.Reader)
		reader.Reset(bytes.NewReader(src))
		return reader, func() { lz4Readers.Put(reader) }, nil
	case Zstd:
		decoder := zstdDecoders.Get().(*zstd.Decoder)
		release := func() {
			_ = decoder.Reset(nil) // releases src
			zstdDecoders.Put(decoder)
		}
		// The decoder allocates the window that the data asks for before it reads any content.
		window := min(max(limit, zstdWindowUsual), zstdWindowMax)
		if err := decoder.ResetWithOptions(bytes.NewReader(src), zstd.WithDecoderMaxWindow(uint64(window))); err != nil {
			release()
			return nil, nil, err
		}
		return decoder, release, nil
	}
	return nil, nil, fmt.Errorf("compression codec %d is unknown", int8(c.Codec))
}

const (
	zstdWindowUsual = 8 << 20   // that every decoder has to support (RFC 8878, 3.1.1.1.2)
	zstdWindowMax   = 128 << 20 // that of the highest level
)

// readBounded appends the reader's data to dst. Up to inflatedUsual, it allocates only for data that has arrived.
// Then it takes room for the limit: growing in steps would leave five times as much garbage.
func readBounded(dst []byte, reader io.Reader, limit int) ([]byte, error) {
	start := len(dst)
	for {
		if len(dst) == cap(dst) && len(dst)-start > inflatedUsual {
			debug.FreeOSMemory() // the collector would let the last such buffer stay next to this one
			dst = append(make([]byte, 0, start+limit+1), dst...)
		} else if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}
		n, err := reader.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if len(dst)-start > limit {
			return dst[:start], tooLarge(limit)
		}
		if err == io.EOF {
			return dst, nil
		}
		if err != nil {
			return dst[:start], err
		}
	}
}
