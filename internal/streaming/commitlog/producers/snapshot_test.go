package producers

import (
	"bytes"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
)

func FuzzProducerSnapshot(f *testing.F) {
	var table Table
	for i := range int32(8) {
		options := record.DefaultOptions()
		options.ProducerID, options.ProducerEpoch, options.BaseSequence = int64(i%3), 1, i/3
		builder := record.NewBuilder(options)
		builder.Append(5, nil, nil)
		batch, err := builder.Build()
		must.NoError(f, err)
		table.Update(batch, nil, 0)
	}
	f.Add(table.Snapshot())
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second Table
		if first.Restore(data, 0) != nil {
			return
		}
		encoded := first.Snapshot()
		if !MayBeSnapshot(encoded[:snapshotHeaderSize], int64(len(encoded))) {
			t.Fatal("reading would stop after the header")
		}
		if err := second.Restore(encoded, 0); err != nil || !bytes.Equal(second.Snapshot(), encoded) {
			t.Fatalf("a snapshot does not come back: %v", err)
		}
	})
}
