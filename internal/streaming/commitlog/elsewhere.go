package commitlog

import (
	"io"
	"iter"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// These functions let another package read a segment whose files are not in a log directory.

// IndexedPositions yields the entries of an offset index that can be right: an offset, and a position at or before its batch.
func IndexedPositions(index []byte, base cluster.Offset, size int64) iter.Seq2[cluster.Offset, int64] {
	return func(yield func(cluster.Offset, int64) bool) {
		for i := range validOffsetEntries(index, base, size) {
			if entry := decodeOffsetEntry(index[i*offsetEntrySize:], base); !yield(entry.offset, entry.position) {
				return
			}
		}
	}
}

// IndexedBefore returns the offset from which to search for a time, according to a time index.
func IndexedBefore(index []byte, base, last cluster.Offset, timestampMs int64) cluster.Offset {
	from := base
	for i := range validTimeEntries(index, base, last) {
		if entry := decodeTimeEntry(index[i*timeEntrySize:], base); entry.timestamp < timestampMs {
			from = entry.offset
		}
	}
	return from
}

// IndexedAborts decodes a transaction index.
func IndexedAborts(index []byte, base cluster.Offset) (aborted []AbortedTransaction, err error) {
	entries, err := decodeTxnIndex(index, base)
	for _, entry := range entries {
		aborted = append(aborted, AbortedTransaction{entry.producerID, entry.first, entry.last})
	}
	return aborted, err
}

// LocalAborts lists the aborted transactions that overlap [from, upTo), and whose markers are at or after localStart. If the
// log no longer begins there, the error is OFFSET_OUT_OF_RANGE.
func (l *Log) LocalAborts(localStart, from, upTo cluster.Offset) ([]AbortedTransaction, error) {
	_, err := l.examiner.audit(localStart, localStart+1) // up to the markers of the transactions that are open there
	now := l.published.view()
	if now.start != localStart {
		return nil, kerr.OffsetOutOfRange
	}
	if err != nil {
		return nil, err
	}
	return abortedTransactions(now.segments, from, upTo)
}

// Lent are bytes that stay readable until Close.
type Lent interface {
	io.ReaderAt
	io.Closer
	SendTo(net.Conn) (int64, error) // as Slice.SendTo
}

// LentSlice returns a slice of whole batches that are not in a log's files.
func LentSlice(batches Lent, size int, first, next cluster.Offset, aborted []AbortedTransaction) *Slice {
	return &Slice{first: first, next: next, size: size, apart: batches, aborted: aborted}
}

// BridgeSlice returns a slice that leads a consumer over offsets without records. See record.Bridge.
func (l *Log) BridgeSlice(from, next cluster.Offset, maxBytes int, minOne bool) *Slice {
	slice := syntheticSlice(record.Bridge(from, next, l.EpochForOffset(next-1)), from, maxBytes, minOne)
	slice.bridge = true
	return slice
}
