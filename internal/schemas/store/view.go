package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"log/slog"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/schemas/catalog"
	"understudy/internal/streaming/record"
)

// view is what one pass over the topic has read. Only the reader changes it, and needs no lock to read it.
type view struct {
	sync.RWMutex
	catalog *catalog.Catalog
	position
	// firstEnd is where the topic ended when the pass began. Before it, compaction may have left gaps.
	firstEnd  int64
	lastEpoch int32 // the leader epoch of the last batch; -1: unknown
	ignored   int   // records
}

// position is what a writer needs to continue the topic.
type position struct {
	location
	next     int64 // offset; -1 before the pass begins
	ownEnd   int64 // the offset after our last record whose writer had read all records of other registries
	producer int64 // of the first claim; -1: there is none
	sequence int32 // the producer's next
}

func newView(empty *catalog.Catalog) *view {
	return &view{catalog: empty, position: position{next: -1, producer: -1}, lastEpoch: -1}
}

func (v *view) begin(start, end int64) {
	v.Lock()
	defer v.Unlock()
	v.next, v.firstEnd = start, end
}

// rereadError says that the view cannot be continued.
type rereadError struct {
	why  string
	lost bool // records are gone that compaction would have kept
}

func (e rereadError) Error() string { return e.why }

func (e rereadError) level() slog.Level {
	if e.lost {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

func lost(format string, values ...any) error {
	return rereadError{fmt.Sprintf(format, values...), true}
}

var errCompacted = rereadError{why: "compaction has removed records that the registry has not read"}

// claimKey is a key that only its producer uses, so compaction keeps its record.
func claimKey(producer int64) []byte {
	return fmt.Appendf(nil, `{"keytype":"NOOP","magic":0,"producerId":%d}`, producer)
}

// The header on our records is OFFSET/WRITE: where the writer expects the record, and a random name of the write.
const headerKey = "understudy.write"

func headerValue(offset int64, write string) []byte { return fmt.Appendf(nil, "%d/%s", offset, write) }

func readHeader(r *kgo.Record) (offset int64, write []byte, ok bool) {
	if len(r.Headers) == 0 || r.Headers[0].Key != headerKey {
		return 0, nil, false
	}
	number, write, _ := bytes.Cut(r.Headers[0].Value, []byte("/"))
	offset, err := strconv.ParseInt(string(number), 10, 64)
	return offset, write, err == nil
}

// ignoredLogged bounds the lines about records that one pass ignores.
const ignoredLogged = 20

// apply takes the batches of a response. Like Confluent's reader, it also takes aborted records.
func (r *reader) apply(response *kmsg.FetchResponseTopicPartition) error {
	v := r.filling
	options := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: v.next, IsolationLevel: kgo.ReadUncommitted(), Topic: r.Topic}
	fetched, next := kgo.ProcessFetchPartition(options, response, kgo.DefaultDecompressor(), nil)
	if fetched.Err != nil {
		return fetched.Err
	}
	missing := next - max(v.next, v.firstEnd)
	for _, one := range fetched.Records {
		if one.Offset >= v.firstEnd {
			missing--
		}
	}
	if missing > 0 {
		return errCompacted
	}
	v.Lock()
	defer v.Unlock()
	for _, one := range fetched.Records {
		if err := r.applyRecord(one); err != nil {
			if v.ignored++; v.ignored <= ignoredLogged {
				r.Logger.Warn("the schema registry ignores a record", "topic", r.Topic, "offset", one.Offset, "why", err)
			}
		}
	}
	v.noteBatches(response.RecordBatches, next)
	v.next = next
	return nil
}

func (r *reader) applyRecord(one *kgo.Record) error {
	v := r.filling
	if one.Attrs.IsControl() {
		return nil
	}
	// A claim that was copied from another cluster has another producer in its batch.
	if v.producer < 0 && one.ProducerID >= 0 && bytes.Equal(one.Key, claimKey(one.ProducerID)) {
		v.producer = one.ProducerID
	}
	expected, write, ours := readHeader(one)
	if ours && (expected == one.Offset || v.ownEnd == one.Offset) {
		v.ownEnd = one.Offset + 1
	}
	if pending := r.pending.Load(); ours && pending != nil && expected == one.Offset && string(write) == pending.write && one.Offset == pending.offset {
		pending.stored.Store(true)
	}
	return v.catalog.Apply(catalog.Record{Key: one.Key, Value: one.Value}, ours && one.ProducerID == v.producer && expected != one.Offset)
}

// noteBatches reads the headers of the batches before an offset. They count even if compaction has removed their records.
func (v *view) noteBatches(data []byte, before int64) {
	const lengthAt, frameBytes = 8, 12 // the same in the formats before Kafka 0.11, which record.Next refuses
	for len(data) >= frameBytes {
		size := frameBytes + int64(binary.BigEndian.Uint32(data[lengthAt:]))
		if size > int64(len(data)) {
			return
		}
		if batch, _, err := record.Next(data[:size]); err == nil && int64(batch.LastOffset()) < before {
			v.lastEpoch = int32(batch.LeaderEpoch())
			if v.producer >= 0 && batch.ProducerID() == v.producer && !batch.Control() {
				v.sequence = record.AddSequence(batch.LastSequence(), 1)
			}
		}
		data = data[size:]
	}
}
