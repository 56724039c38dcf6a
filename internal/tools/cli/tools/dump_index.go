package tools

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// dumpIndex prints one of the files next to a segment.
func dumpIndex(terminal Terminal, path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	out, base := terminal.Out, baseOffsetOf(path)
	switch filepath.Ext(path) {
	case ".index":
		for i, e := range entriesOf[struct{ Offset, Position int32 }](data) {
			if e.Offset == 0 && i > 0 { // the rest is reserved space
				break
			}
			fmt.Fprintf(out, "offset: %d position: %d\n", base+int64(e.Offset), e.Position)
		}
	case ".timeindex":
		for i, e := range entriesOf[timeEntry](data) {
			if e.Offset == 0 && i > 0 {
				break
			}
			fmt.Fprintf(out, "timestamp: %d offset: %d\n", e.Time, base+int64(e.Offset))
		}
	case ".txnindex":
		for _, e := range entriesOf[abortedEntry](data) {
			fmt.Fprintf(out, "version: %d producerId: %d firstOffset: %d lastOffset: %d lastStableOffset: %d\n", e.Version, e.Producer, e.First, e.Last, e.Stable)
		}
	case ".snapshot":
		return dumpProducers(out, data)
	default:
		fmt.Fprintln(terminal.Err, "Ignoring unknown file", path)
	}
	return nil
}

type timeEntry struct {
	Time   int64
	Offset int32
}

type abortedEntry struct {
	Version                       int16
	Producer, First, Last, Stable int64
}

type producerEntry struct {
	Producer         int64
	Epoch            int16
	Sequence         int32
	Offset           int64
	Delta            int32
	Time             int64
	CoordinatorEpoch int32
	Transaction      int64
}

func entriesOf[Entry any](data []byte) []Entry {
	entries := make([]Entry, len(data)/binary.Size(new(Entry)))
	_, _ = binary.Decode(data, binary.BigEndian, entries) // the data are long enough
	return entries
}

func dumpProducers(out io.Writer, data []byte) error {
	const headerSize = 10
	if err := new(producers.Table).Restore(data, 0); err != nil {
		return err
	}
	for _, e := range entriesOf[producerEntry](data[headerSize:]) {
		transaction := "OptionalLong.empty"
		if e.Transaction >= 0 {
			transaction = fmt.Sprintf("OptionalLong[%d]", e.Transaction)
		}
		fmt.Fprintf(out, "producerId: %d producerEpoch: %d coordinatorEpoch: %d currentTxnFirstOffset: %s lastTimestamp: %d ",
			e.Producer, e.Epoch, e.CoordinatorEpoch, transaction, e.Time)
		if e.Offset >= 0 {
			fmt.Fprintf(out, "firstSequence: %d lastSequence: %d lastOffset: %d offsetDelta: %d timestamp: %d",
				record.SubtractSequence(e.Sequence, e.Delta), e.Sequence, e.Offset, e.Delta, e.Time)
		}
		fmt.Fprintln(out)
	}
	return nil
}
