package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
)

func inspect(batch Batch) error {
	_, err := batch.Inspect(1 << 20)
	return err
}

// withPayload returns a batch whose header has a codec and a count, whatever the payload is.
func withPayload(t testing.TB, codec Codec, count int32, payload []byte) Batch {
	t.Helper()
	options := DefaultOptions()
	options.Codec = codec
	batch, err := assemble(options, header{lastOffsetDelta: count - 1, baseTimestamp: 1000, maxTimestamp: NoTimestamp, count: count},
		append(make([]byte, HeaderSize), payload...))
	must.NoError(t, err)
	return batch
}

func compressed(t testing.TB, codec Codec, content []byte) []byte {
	t.Helper()
	payload, err := codec.Compress(nil, content, 0)
	must.NoError(t, err)
	return payload
}

// rawRecord encodes a record from its deltas and the bytes of its other fields.
func rawRecord(timestampDelta, offsetDelta int64, fields string) []byte {
	body := append(binary.AppendVarint(binary.AppendVarint([]byte{0}, timestampDelta), offsetDelta), fields...)
	return append(binary.AppendVarint(nil, int64(len(body))), body...)
}

const keyAndValue = "\x02k\x02v\x00"

func TestInspectReadsTheRecordsOfEveryCodec(t *testing.T) {
	for codec := None; codec <= Zstd; codec++ {
		content := slices.Concat(rawRecord(0, 0, keyAndValue), rawRecord(70, 0, "\x01\x01\x02\x02h\x01"),
			rawRecord(-1001, 7, keyAndValue), rawRecord(-5, 3, keyAndValue))
		batch := withPayload(t, codec, 4, compressed(t, codec, content))
		got, err := batch.Inspect(1 << 20)
		if want := (Summary{MaxTimestamp: 1070, MinTimestamp: 995, Keyless: true, Misnumbered: true}); got != want || err != nil {
			t.Errorf("%s: %+v, %v; want %+v", codec, got, err, want)
		}
		if batch, err = batch.Renumber(1 << 20); err != nil {
			t.Fatal(err)
		}
		var read []string
		for r, err := range batch.Records(1 << 20) {
			read = append(read, fmt.Sprintf("%d@%d %s=%s %d %v", r.Offset, r.TimestampMs, r.Key, r.Value, r.Headers.Len(), err))
		}
		want := []string{"0@1000 k=v 0 <nil>", "1@1070 = 1 <nil>", "2@-1 k=v 0 <nil>", "3@995 k=v 0 <nil>"}
		if !slices.Equal(read, want) || batch.Codec() != codec {
			t.Errorf("%s, renumbered: %q", codec, read)
		}
	}
}

func TestInspectRefusesMalformedRecordsOfEveryCodec(t *testing.T) {
	good := rawRecord(0, 0, keyAndValue)
	for name, content := range map[string][]byte{
		"no record":                {},
		"one record too many":      slices.Concat(good, good),
		"a part of a record":       good[:len(good)-1],
		"a key that is too long":   rawRecord(0, 0, "\x7ek\x02v\x00"),
		"a value that is too long": rawRecord(0, 0, "\x02k\x06v\x00"),
		"bytes after the headers":  rawRecord(0, 0, keyAndValue+"x"),
		"a missing header":         rawRecord(0, 0, "\x02k\x02v\x02"),
		"fewer than no headers":    rawRecord(0, 0, "\x02k\x02v\x01"),
		"a header without a name":  rawRecord(0, 0, "\x02k\x02v\x02\x01\x01"),
		"a length of six bytes":    rawRecord(0, 0, "\x82\x80\x80\x80\x80\x00k\x02v\x00"),
	} {
		for codec := None; codec <= Zstd; codec++ {
			if err := inspect(withPayload(t, codec, 1, compressed(t, codec, content))); !errors.Is(err, kerr.InvalidRecord) {
				t.Errorf("%s, %s: %v", name, codec, err)
			}
		}
	}
}

func TestInspectAcceptsOnlyWhatJavaDecompresses(t *testing.T) {
	value := strings.Repeat("abcdefgh12345678", 40) + strings.Repeat("abcdefgX12345678abcdYfgh12345678", 400)
	content := rawRecord(0, 0, "\x01"+string(binary.AppendVarint(nil, int64(len(value))))+value+"\x00")
	through := func(writer func(io.Writer) io.WriteCloser, content []byte) []byte {
		var out bytes.Buffer
		w := writer(&out)
		_, err := w.Write(content)
		must.NoError(t, errors.Join(err, w.Close()))
		return out.Bytes()
	}
	lz4With := func(content []byte, options ...lz4.Option) []byte {
		return through(func(out io.Writer) io.WriteCloser {
			w := lz4.NewWriter(out)
			must.NoError(t, w.Apply(options...))
			return w
		}, content)
	}
	stored := func(header string, blocks ...[]byte) []byte {
		frame := []byte("\x04\x22\x4d\x18" + header)
		for _, block := range blocks {
			frame = append(binary.LittleEndian.AppendUint32(frame, uint32(len(block))|lz4Stored), block...)
		}
		return append(frame, 0, 0, 0, 0)
	}
	const independent, linked = "\x60\x40\x82", "\x40\x40\xc0"
	cut := func(codec Codec) []byte { return compressed(t, codec, content)[:30] }
	for _, test := range []struct {
		name    string
		codec   Codec
		payload []byte
		reason  string // "": accepted
	}{
		{"a plain block", Snappy, s2.EncodeSnappy(nil, content), ""},
		{"the stream format", Snappy, through(func(w io.Writer) io.WriteCloser { return snappy.NewBufferedWriter(w) }, content), "stream format"},
		{"S2", Snappy, s2.Encode(nil, content), "do not decompress"},
		{"version 0", Snappy, slices.Concat(xerialMagic, make([]byte, 8), compressed(t, Snappy, content)[xerialHeaderSize:]), "version"},
		{"all options", LZ4, lz4With(content, lz4.BlockChecksumOption(true), lz4.SizeOption(uint64(len(content)))), ""},
		{"stored blocks", LZ4, stored(independent, content[:9], content[9:]), ""},
		{"an empty last block", LZ4, stored(independent, content, nil), ""},
		{"an empty block before others", LZ4, stored(independent, content[:9], nil, content[9:]), "does not end"},
		{"linked blocks", LZ4, stored(linked, content), "linked"},
		{"a wrong checksum of the header", LZ4, stored("\x60\x40\x1a", content), "do not decompress"},
		{"two frames", LZ4, slices.Concat(lz4With(content[:9]), lz4With(content[9:])), "does not end"},
		{"the legacy format", LZ4, lz4With(content, lz4.LegacyOption(true)), "no LZ4 frame"},
		{"a part", LZ4, cut(LZ4), "no end"},
		{"a part", Gzip, cut(Gzip), "do not decompress"},
		{"a part", Snappy, cut(Snappy), "do not decompress"},
		{"a part", Zstd, cut(Zstd), "do not decompress"},
		{"another codec", Zstd, compressed(t, Gzip, content), "do not decompress"},
		{"not compressed", Gzip, content, "do not decompress"},
	} {
		err := inspect(withPayload(t, test.codec, 1, test.payload))
		if test.reason == "" && err != nil ||
			test.reason != "" && (!errors.Is(err, kerr.InvalidRecord) || !strings.Contains(err.Error(), test.reason)) {
			t.Errorf("%s, %s: %v, want %q", test.codec, test.name, err, test.reason)
		}
	}
}

func BenchmarkInspect(b *testing.B) {
	words := []string{"leader=", " epoch=", " offset=", " partition ", " topic curtain", " the understudy ", " waits in the wings "}
	for _, size := range []int{100, 1024} {
		for codec := None; codec <= Zstd; codec++ {
			random, options := rand.New(rand.NewPCG(1, 2)), DefaultOptions()
			options.Codec = codec
			builder := NewBuilder(options)
			for range 1_000_000 / size {
				var value []byte
				for len(value) < size {
					value = fmt.Append(value, words[random.IntN(len(words))], random.IntN(100_000))
				}
				builder.Append(1, nil, value[:size])
			}
			batch := builder.mustBuild()
			b.Run(fmt.Sprint(codec, "/", size), func(b *testing.B) {
				b.SetBytes(1_000_000)
				b.ReportAllocs()
				for b.Loop() {
					if _, err := batch.Inspect(1 << 28); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
