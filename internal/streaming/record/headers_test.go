package record

import (
	"runtime"
	"testing"

	"understudy/internal/checks/must"
)

// No path makes much more of a record than its bytes, not even as garbage.
func TestMillionsOfHeadersTakeOnlyTheirBytes(t *testing.T) {
	const headers, limit, allocatedMax = 1_000_000, 1 << 28, 30 << 20 // structures would take 40 MB more
	options := DefaultOptions()
	options.Codec = Snappy
	builder := NewBuilder(options)
	builder.add(0, &Record{Key: []byte("k"), Headers: Headers{headers, make([]byte, 2*headers)}})
	batch, err := builder.Build()
	must.NoError(t, err)
	for name, rewrite := range map[string]func() (Batch, error){
		"clean":      func() (Batch, error) { return batch.Clean(limit, func(Record) bool { return true }, 1) },
		"renumber":   func() (Batch, error) { return batch.Renumber(limit) },
		"recompress": func() (Batch, error) { return batch.Recompress(LZ4, 0, limit) },
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		rewritten, err := rewrite()
		must.NoError(t, err)
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > allocatedMax {
			t.Errorf("%s: %d MiB were allocated", name, (after.TotalAlloc-before.TotalAlloc)>>20)
		}
		payload, err := rewritten.Codec().Decompress(nil, rewritten.Payload(), limit)
		if records, found := Census(payload); err != nil || records != 1 || found != headers {
			t.Errorf("%s: %d records with %d headers, %v", name, records, found, err)
		}
	}
}

func TestHugeRecordIsRewrittenInPieces(t *testing.T) {
	const size = inflatedUsual + 8<<20
	options := DefaultOptions()
	options.Codec = LZ4
	builder := NewBuilder(options)
	builder.Append(1, nil, make([]byte, size), Header{Key: "last", Value: []byte("x")})
	if cap(builder.payload) > 2*uncompressedMax {
		t.Errorf("the builder holds %d bytes", cap(builder.payload))
	}
	batch, err := builder.Build()
	must.NoError(t, err)
	for _, codec := range []Codec{None, Snappy} {
		if _, err := batch.Recompress(codec, 0, size); err == nil {
			t.Errorf("%s: the limit does not hold", codec)
		}
		rewritten, err := batch.Recompress(codec, 0, 2*size)
		must.NoError(t, err)
		for r, err := range rewritten.Records(2 * size) {
			if err != nil || len(r.Value) != size || string(r.Headers.Get("last")) != "x" {
				t.Errorf("%s: a value of %d bytes, %v", codec, len(r.Value), err)
			}
		}
	}
}
