package upgrade

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn"
)

// newRecords recognizes, by topic, the records at which an older coordinator of Apache Kafka stops loading a
// partition. One is enough, even if a later one has replaced it.
var newRecords = map[string]struct {
	format interbroker.Format
	is     func(*record.Record) bool
}{
	group.Topic: {interbroker.ConsumerGroup, func(r *record.Record) bool { return schemaOf(r.Key) > uint16(records.GroupKey) }},
	txn.Topic:   {interbroker.TransactionEpochs, func(r *record.Record) bool { return schemaOf(r.Value) > 0 }},
}

var errFound = errors.New("a record has a new format")

// schemaOf returns the number with which a key or a value of these topics begins.
func schemaOf(data []byte) uint16 {
	if len(data) < 2 {
		return 0
	}
	return binary.BigEndian.Uint16(data)
}

// OldReaders finds the replicas that an older Apache Kafka cannot load. The zero value is ready.
type OldReaders struct {
	mu sync.Mutex
	// readable is the offset up to which a replica has none of newRecords. The next search continues there, and so
	// also notices that compaction has removed one.
	readable map[*commitlog.Log]cluster.Offset
}

// Check adds these replicas to a report, and those that it has not read whole when ctx ends.
func (o *OldReaders) Check(ctx context.Context, logs []*commitlog.Log, report *interbroker.WayBack) {
	o.mu.Lock()
	defer o.mu.Unlock()
	readable := map[*commitlog.Log]cluster.Offset{}
	for _, log := range logs {
		tp := log.TopicPartition()
		kind, has := newRecords[tp.Topic]
		if !has || !report.Origin.Before(kind.format.Since()) {
			continue
		}
		next, err := readCommitted(ctx, log, o.readable[log], func(batch record.Batch) error {
			for r, err := range batch.Records(commitlog.DecompressedMax) {
				if err != nil {
					return err
				}
				if !batch.Control() && kind.is(&r) {
					return errFound
				}
			}
			return nil
		})
		if readable[log] = next; errors.Is(err, errFound) {
			report.Unreadable[kind.format] = append(report.Unreadable[kind.format], tp.String())
		} else if err != nil {
			report.Unchecked = append(report.Unchecked, tp.String())
		}
	}
	o.readable = readable
}
