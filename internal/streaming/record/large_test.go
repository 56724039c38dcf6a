package record

import (
	"bytes"
	"runtime"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// A small batch can grow to gigabytes. Reading and cleaning it takes the memory of a few records.
func TestLargeBatchesTakeLittleMemory(t *testing.T) {
	longtest.Require(t)
	const records, memoryMax = 80, 64 << 20 // of 1 MiB each
	value := bytes.Repeat([]byte("all work and no play "), 1<<20/21)
	for codec := Gzip; codec <= Zstd; codec++ {
		t.Run(codec.String(), func(t *testing.T) {
			options := DefaultOptions()
			options.Codec = codec
			builder := NewBuilder(options)
			for i := range records {
				builder.Append(int64(i), []byte{byte(i)}, value)
			}
			batch, err := builder.Build()
			must.NoError(t, err)
			if summary, err := batch.Inspect(1 << 30); err != nil || summary != (Summary{MaxTimestamp: records - 1}) {
				t.Fatalf("inspected: %+v, %v", summary, err)
			}
			check := func(r Record) {
				if r.Key[0]%32 != 1 { // it takes long
					return
				}
				var now runtime.MemStats
				runtime.GC()
				if runtime.ReadMemStats(&now); now.HeapAlloc > memoryMax {
					t.Fatalf("%d MiB are in use for a batch of %d KiB", now.HeapAlloc>>20, len(batch)>>10)
				}
			}
			cleaned, err := batch.Clean(1<<30, func(r Record) bool { check(r); return r.Key[0]%8 != 0 }, 0)
			if err != nil || cleaned.Count() != records-records/8 {
				t.Fatalf("%d records are left, %v", cleaned.Count(), err)
			}
			found := 0
			for r, err := range cleaned.Records(1 << 30) {
				if err != nil || r.Key[0]%8 == 0 || r.TimestampMs != int64(r.Key[0]) || !bytes.Equal(r.Value, value) {
					t.Fatalf("record %v at %d: %v", r.Key, r.TimestampMs, err)
				}
				check(r)
				found++
			}
			if found != records-records/8 {
				t.Errorf("%d records are left", found)
			}
		})
	}
}
