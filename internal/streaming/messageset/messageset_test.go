package messageset

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

const limit = 1 << 20

// batch returns a batch at offset 100 with three records, the second of them without key and value.
func batch(t testing.TB, codec record.Codec) record.Batch {
	t.Helper()
	options := record.DefaultOptions()
	options.BaseOffset, options.Codec = 100, codec
	builder := record.NewBuilder(options)
	builder.Append(1000, []byte("key"), []byte("first"), record.Header{Key: "header"})
	builder.Append(3000, nil, nil)
	builder.AppendAt(5, 2000, []byte{}, bytes.Repeat([]byte("long "), 500)) // compaction has left a gap
	out, err := builder.Build()
	must.NoError(t, err)
	return out
}

// describe lists a batch's records.
func describe(t testing.TB, b record.Batch) (out string) {
	t.Helper()
	for r, err := range b.Records(limit) {
		must.NoError(t, err)
		out += fmt.Sprintf("%d at %d: %q %v = %.12q %v, %d headers\n", r.Offset, r.TimestampMs, r.Key, r.Key == nil, r.Value, r.Value == nil, r.Headers.Len())
	}
	return out
}

// TestThereAndBack converts a batch to each old format, and that back.
func TestThereAndBack(t *testing.T) {
	for _, codec := range []record.Codec{record.None, record.Gzip, record.Snappy, record.LZ4} {
		for magic := range int8(2) {
			t.Run(fmt.Sprintf("%s in format %d", codec, magic), func(t *testing.T) {
				set, err := Downgrade([]byte("before"), batch(t, codec), magic, 0, limit)
				must.NoError(t, err)
				set, found := bytes.CutPrefix(set, []byte("before"))
				if !found || !Holds(set) {
					t.Fatalf("message set begins with %.30q", set)
				}
				back, err := Upgrade(set, limit, limit)
				if err == nil {
					err = errors.Join(back.Check(), back.CheckProduced(), inspect(back))
				}
				must.NoError(t, err)
				want := `0 at 1000: "key" false = "first" false, 0 headers
1 at 3000: "" true = "" true, 0 headers
2 at 2000: "" false = "long long lo" false, 0 headers
`
				if magic == 0 {
					want = `0 at -1: "key" false = "first" false, 0 headers
1 at -1: "" true = "" true, 0 headers
2 at -1: "" false = "long long lo" false, 0 headers
`
				}
				if got := describe(t, back); got != want || back.Codec() != codec {
					t.Errorf("codec %s:\n%swant codec %s:\n%s", back.Codec(), got, codec, want)
				}
			})
		}
	}
}

// TestOffsets checks the offsets by which clients continue.
func TestOffsets(t *testing.T) {
	plain, err := Downgrade(nil, batch(t, record.None), 1, 101, limit)
	must.NoError(t, err)
	first, rest, _ := next(plain)
	second, rest, err := next(rest)
	if err != nil || len(rest) != 0 || first.offset != 101 || second.offset != 105 {
		t.Errorf("offsets %d and %d, %d bytes more: %v", first.offset, second.offset, len(rest), err)
	}
	for magic, want := range [][]cluster.Offset{{100, 101, 105}, {0, 1, 5}} {
		set, err := Downgrade(nil, batch(t, record.Gzip), int8(magic), 101, limit)
		must.NoError(t, err)
		wrapper, _, err := next(set)
		if err != nil || wrapper.offset != 105 {
			t.Fatalf("wrapper at offset %d: %v", wrapper.offset, err)
		}
		for m, err := range wrapper.content(limit) {
			if err != nil || len(want) == 0 || m.offset != want[0] {
				t.Fatalf("format %d: inner offset %d, want %d: %v", magic, m.offset, want, err)
			}
			want = want[1:]
		}
		if len(want) > 0 {
			t.Errorf("format %d: no messages at %d", magic, want)
		}
	}
}

func TestAppendTimeIsKept(t *testing.T) {
	b := batch(t, record.Snappy)
	b.SetLogAppendTime(7000)
	set, err := Downgrade(nil, b, 1, 0, limit)
	must.NoError(t, err)
	if m, _, err := next(set); err != nil || !m.appendTime() || m.timestamp != 7000 {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestLeftOut(t *testing.T) {
	marker := record.BuildMarker(record.Marker{Type: record.Commit}, 1, 0, -1, 1000)
	if set, err := Downgrade(nil, marker, 1, 0, limit); err != nil || len(set) != 0 {
		t.Errorf("a control record became %x, %v", set, err)
	}
	if _, err := Downgrade(nil, batch(t, record.Zstd), 1, 0, limit); !errors.Is(err, kerr.UnsupportedCompressionType) {
		t.Errorf("Zstandard: %v", err)
	}
	if _, err := Downgrade(nil, batch(t, record.Gzip), 1, 0, 2600); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("a batch whose messages exceed the limit: %v", err)
	}
}

func TestRefused(t *testing.T) {
	plain := func(magic, attributes int8, value string) []byte {
		return (&message{magic: magic, attributes: attributes, value: []byte(value)}).appendTo(nil)
	}
	wrap := func(inner []byte) []byte {
		compressed, err := record.Gzip.Compress(nil, inner, 0)
		must.NoError(t, err)
		return plain(1, int8(record.Gzip), string(compressed))
	}
	damaged := plain(1, 0, "value")
	damaged[len(damaged)-1] ^= 1
	long := plain(0, 0, "value")
	copy(long[keyAt0:], []byte{0, 0, 1, 0}) // the length of the key
	long = resum(long)
	for name, test := range map[string]struct {
		set  []byte
		want *kerr.Error
	}{
		"nothing":                  {nil, kerr.CorruptMessage},
		"a part":                   {plain(1, 0, "value")[:30], kerr.CorruptMessage},
		"checksum":                 {damaged, kerr.CorruptMessage},
		"inner checksum":           {wrap(damaged), kerr.CorruptMessage},
		"lengths":                  {long, kerr.InvalidRecord},
		"mixed formats":            {append(plain(1, 0, "a"), plain(0, 0, "b")...), kerr.InvalidRecord},
		"mixed formats inside":     {wrap(plain(0, 0, "b")), kerr.InvalidRecord},
		"two compressed":           {append(wrap(plain(1, 0, "a")), wrap(plain(1, 0, "b"))...), kerr.InvalidRecord},
		"compressed in compressed": {wrap(wrap(plain(1, 0, "a"))), kerr.InvalidRecord},
		"nothing compressed":       {wrap(nil), kerr.InvalidRecord},
		"not compressed":           {plain(1, int8(record.Gzip), "value"), kerr.CorruptMessage},
		"Zstandard":                {plain(1, int8(record.Zstd), "value"), kerr.InvalidRecord},
		"too much":                 {wrap(plain(1, 0, string(make([]byte, limit)))), kerr.InvalidRecord},
		"append time":              {plain(1, appendTimeBit, "a"), kerr.InvalidRecord},
		"too large":                {plain(0, 0, string(make([]byte, limit))), kerr.MessageTooLarge},
		"too large, compressed":    {plain(0, int8(record.Gzip), string(make([]byte, limit))), kerr.MessageTooLarge},
	} {
		batch, err := Upgrade(test.set, limit, limit)
		if err == nil {
			err = batch.CheckProduced()
		}
		if !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}

// TestModernize converts a log whose messages are of both formats, with each codec, before a batch.
func TestModernize(t *testing.T) {
	var log []byte
	want := ""
	add := func(b record.Batch, magic int8) {
		set, err := Downgrade(nil, b, magic, 0, limit)
		must.NoError(t, err)
		log = append(log, set...)
		for line := range strings.Lines(describe(t, b)) {
			line = strings.Replace(line, ", 1 headers", ", 0 headers", 1)
			if magic == 0 {
				line = regexp.MustCompile(`at \d+`).ReplaceAllString(line, "at -1")
			}
			want += line
		}
	}
	next := cluster.Offset(100)
	for magic := range int8(2) {
		for _, codec := range []record.Codec{record.None, record.Gzip, record.Snappy, record.LZ4} {
			for _, appendTime := range []int64{0, 7000, 8000} {
				b := batch(t, codec)
				b.SetBaseOffset(next)
				if appendTime > 0 {
					b.SetLogAppendTime(appendTime)
				}
				add(b, magic)
				next = b.NextOffset() + 2
			}
		}
	}
	newer := batch(t, record.None)
	newer.SetBaseOffset(next)
	newer.SetLeaderEpoch(7)
	log = append(log, newer...)
	want += describe(t, newer)
	converted, rest, err := Modernize(nil, append(log, log[:30]...), 3, limit)
	if err != nil || !bytes.Equal(rest, log[:30]) {
		t.Fatalf("%d bytes are left: %v", len(rest), err)
	}
	got := ""
	for b, err := range record.All(converted) {
		if err == nil {
			err = errors.Join(b.Check(), inspect(b))
		}
		must.NoError(t, err)
		if epoch := b.LeaderEpoch(); epoch != 3 && (epoch != 7 || b.BaseOffset() != next) {
			t.Errorf("leader epoch %d at offset %d", epoch, b.BaseOffset())
		}
		got += describe(t, b)
	}
	if got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	log[len(log)-len(newer)-1] ^= 1 // of the last message
	if _, rest, err := Modernize(nil, log, 3, limit); !errors.Is(err, kerr.CorruptMessage) || cluster.Offset(binary.BigEndian.Uint64(rest)) != next-3 {
		t.Errorf("%d bytes are left before damage: %v", len(rest), err)
	}
}

// FuzzModernize gives any bytes to the conversion of logs. It makes valid batches of messages.
func FuzzModernize(f *testing.F) {
	for magic := range int8(2) {
		for _, codec := range []record.Codec{record.None, record.Gzip} {
			set, err := Downgrade(nil, batch(f, codec), magic, 0, limit)
			must.NoError(f, err)
			f.Add(set)
		}
	}
	f.Fuzz(func(t *testing.T, log []byte) {
		converted, _, _ := Modernize(nil, resum(log), 0, limit)
		if len(converted) == 0 || !Holds(log) {
			return
		}
		first, _, err := record.Next(converted) // the others may have been batches
		if err == nil && first.BaseOffset() >= 0 {
			err = errors.Join(first.Check(), inspect(first))
		}
		must.NoError(t, err)
	})
}

// FuzzUpgrade gives any bytes to the decoder. What it accepts must survive the way back.
func FuzzUpgrade(f *testing.F) {
	for _, codec := range []record.Codec{record.None, record.Gzip, record.Snappy, record.LZ4} {
		for magic := range int8(2) {
			set, err := Downgrade(nil, batch(f, codec), magic, 0, limit)
			must.NoError(f, err)
			f.Add(set)
		}
	}
	f.Fuzz(func(t *testing.T, set []byte) {
		set = resum(set)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		upgraded, err := Upgrade(set, limit, limit)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 64*limit {
			t.Fatalf("allocated %d bytes for %d", used, len(set))
		}
		if err != nil {
			return
		}
		if err := errors.Join(upgraded.Check(), inspect(upgraded)); err != nil {
			t.Fatalf("invalid batch: %v", err)
		}
		magic := int8(set[magicAt])
		again, err := Downgrade(nil, upgraded, magic, 0, 8*limit)
		must.NoError(t, err)
		back, err := Upgrade(again, 8*limit, 8*limit)
		must.NoError(t, err)
		if a, b := describe(t, upgraded), describe(t, back); a != b {
			t.Errorf("%s became %s", a, b)
		}
	})
}

// resum returns a set with the right checksum of the first message, so that the fuzzer gets past it.
func resum(set []byte) []byte {
	set = bytes.Clone(set)
	if len(set) > magicAt {
		if end := overhead + int64(binary.BigEndian.Uint32(set[sizeAt:])); end > magicAt && end <= int64(len(set)) {
			binary.BigEndian.PutUint32(set[crcAt:], crc32.ChecksumIEEE(set[magicAt:end]))
		}
	}
	return set
}

// A small batch can grow to gigabytes. Its conversion takes the memory of a few messages.
func TestLargeBatchesTakeLittleMemory(t *testing.T) {
	longtest.Require(t)
	const records, memoryMax = 96, 128 << 20         // of 1 MiB each
	defer debug.SetGCPercent(debug.SetGCPercent(30)) // garbage is collected in time
	value := bytes.Repeat([]byte("all work and no play "), 1<<20/21)
	for codec := record.Gzip; codec <= record.LZ4; codec++ {
		options := record.DefaultOptions()
		options.Codec = codec
		builder := record.NewBuilder(options)
		for i := range records {
			builder.Append(int64(i), nil, value)
		}
		batch, err := builder.Build()
		must.NoError(t, err)
		most := watchHeap()
		set, err := Downgrade(nil, batch, 1, 0, 1<<30)
		if used := most(); err != nil || used > memoryMax {
			t.Errorf("%s: %d MiB were in use for a batch of %d KiB, %v", codec, used>>20, len(batch)>>10, err)
		}
		first, rest, err := next(set)
		if err != nil || len(rest) > 0 || first.offset != records-1 || first.timestamp != records-1 {
			t.Errorf("%s: message at offset %d, time %d, and %d bytes, %v", codec, first.offset, first.timestamp, len(rest), err)
		}
		most = watchHeap()
		back, err := Upgrade(set, len(set), 1<<30)
		if used := most(); err != nil || used > memoryMax || back.Count() != records {
			t.Errorf("%s: %d MiB were in use for a message of %d KiB, %v", codec, used>>20, len(set)>>10, err)
		}
	}
}

// watchHeap returns a function that ends the watch and returns how large the heap was.
func watchHeap() func() uint64 {
	end, most := make(chan struct{}), make(chan uint64)
	go func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		var now runtime.MemStats
		for largest := uint64(0); ; largest = max(largest, now.HeapInuse) {
			runtime.ReadMemStats(&now)
			select {
			case <-end:
				most <- max(largest, now.HeapInuse)
				return
			case <-tick.C:
			}
		}
	}()
	return func() uint64 { close(end); return <-most }
}

func inspect(batch record.Batch) error {
	_, err := batch.Inspect(1 << 28)
	return err
}
