package journal

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"understudy/internal/streaming/cluster"
)

// Among many brokers, few partitions share a decision, and a record has room for only 200. So the record of a larger wave
// has its changes compressed, in the field "packed". Its other fields have an excerpt for 0.1.0, which counts what it
// lacks. A wave that is still too large takes several records.

const (
	excerptBytesMax = 2 << 10
	packedBytesMax  = WaveBytesMax - excerptBytesMax - len(`,"packed":""`) // in base64
	// unpackedBytesMax bounds the memory that a reader needs for a record.
	unpackedBytesMax = 4 << 20
)

// waveRecord is the content of a wave's znode.
type waveRecord struct {
	Wave
	Packed []byte `json:"packed,omitempty"` // all changes: JSON in zlib
}

// pack returns the compressed changes, and how many records they need.
func pack(changes []Change) (packed []byte, records int) {
	plain := mustMarshal(changes)
	var out bytes.Buffer
	writer := zlib.NewWriter(&out)
	_, _ = writer.Write(plain) // a buffer does not fail
	_ = writer.Close()
	return out.Bytes(), 1 + max(base64.StdEncoding.EncodedLen(out.Len())/packedBytesMax, len(plain)/unpackedBytesMax)
}

func unpack(packed []byte) (changes []Change, err error) {
	reader, err := zlib.NewReader(bytes.NewReader(packed))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(reader, unpackedBytesMax)).Decode(&changes)
	}
	if err != nil {
		return nil, fmt.Errorf("unreadable packed elections: %w", err)
	}
	return changes, nil
}

// Split divides a wave into waves that each fit into a record. They have the same time, and need sequence numbers.
func (w *Wave) Split() []Wave {
	if len(mustMarshal(w.Changes)) <= packedBytesMax {
		return []Wave{*w}
	}
	_, records := pack(w.Changes)
	elections := w.elections()
	if records == 1 || len(elections) < 2 {
		return []Wave{*w}
	}
	records += records / 4 // a part is less compressible than the whole
	var parts []Wave
	for some := range slices.Chunk(elections, (len(elections)+records-1)/records) {
		part := *w
		part.Changes = Group(some)
		parts = append(parts, part.Split()...)
	}
	return parts
}

// elections reverses Group. The result is sorted by partition, so that a topic's name is in few records.
func (w *Wave) elections() (all []Election) {
	for i := range w.Changes {
		change := &w.Changes[i]
		for topic, spans := range change.Partitions { // any order: sorted below
			for _, span := range spans {
				for number := span.First; number <= span.Last; number++ {
					tp := cluster.TopicPartition{Topic: topic, Partition: number}
					all = append(all, Election{tp, change.Decision, change.Gap(), change.AtLeast})
				}
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Election) int { return a.Partition.Compare(b.Partition) })
	return all
}

// isPartOf reports whether two waves may be from one call of Split.
func (w *Wave) isPartOf(other *Wave) bool {
	return w.At.Equal(other.At) && w.ControllerEpoch == other.ControllerEpoch
}
