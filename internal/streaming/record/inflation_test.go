package record

import (
	"encoding/binary"
	"errors"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// A batch of a few bytes can announce a record of two gigabytes, or grow to gigabytes. Whatever the
// broker does with it takes little memory, and ends with INVALID_RECORD.
func TestSmallBatchesTakeLittleMemory(t *testing.T) {
	longtest.Slow(t)
	const limit, memoryMax = 1 << 20, 24 << 20
	for name, payload := range map[string][]byte{
		"a record of 2 GiB":          append(binary.AppendVarint(nil, 1<<31-1), 0, 0, 0, 1, 1, 0),
		"a value of 2 GiB":           append(append([]byte{40, 0, 0, 0, 1}, binary.AppendVarint(nil, 1<<31-1)...), make([]byte, 11)...),
		"headers for 2 GiB":          append(append([]byte{40, 0, 0, 0, 1, 1}, binary.AppendVarint(nil, 1<<31-1)...), make([]byte, 10)...),
		"32 MiB, and 1 is the limit": make([]byte, 32<<20),
	} {
		for codec := Gzip; codec <= Zstd; codec++ {
			t.Run(name+" by "+codec.String(), func(t *testing.T) {
				options := DefaultOptions()
				options.Codec = codec
				builder := NewBuilder(options)
				builder.Append(1, nil, nil)
				builder.payload = payload
				batch, err := builder.Build()
				must.NoError(t, err)
				for use, try := range map[string]func() error{
					"read": func() error {
						for _, err := range batch.Records(limit) {
							if err != nil {
								return err
							}
						}
						return nil
					},
					"inspect":    func() error { _, err := batch.Inspect(limit); return err },
					"recompress": func() error { _, err := batch.Recompress(None, 0, limit); return err },
					"compact":    func() error { _, err := batch.Clean(limit, func(Record) bool { return true }, 0); return err },
				} {
					var before, after runtime.MemStats
					runtime.ReadMemStats(&before)
					err := try()
					runtime.ReadMemStats(&after)
					if used := after.TotalAlloc - before.TotalAlloc; used > memoryMax {
						t.Errorf("%s: %d bytes were allocated for a batch of %d", use, used, len(batch))
					}
					if use != "recompress" && !errors.Is(err, kerr.InvalidRecord) ||
						use == "recompress" && len(payload) > limit && !errors.Is(err, kerr.InvalidRecord) {
						t.Errorf("%s: %v", use, err)
					}
				}
			})
		}
	}
}
