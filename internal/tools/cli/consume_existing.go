package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

// backlog is the records that exist when a command begins, from a position on.
type backlog struct {
	failed error // why partitions are missing from the scan

	mu   sync.Mutex // for the ranges, while a consumer runs
	scan admin.Scan
}

func readBacklog(ctx context.Context, client *admin.Client, id [16]byte, partitions []cluster.TopicPartition, from admin.Position) (*backlog, error) {
	b := &backlog{scan: admin.Scan{Topic: partitions[0].Topic, TopicID: id, Ranges: map[int32]admin.Extent{}, MaxWait: admin.RequestTimeout}}
	var readable []cluster.TopicPartition
	extents := admin.ReadExtents(ctx, client, partitions)
	for _, p := range partitions {
		if b.failed = errors.Join(b.failed, extents[p].Err); extents[p].Err == nil {
			readable = append(readable, p)
		}
	}
	starts, err := admin.NewOffsets(ctx, client, "", readable, from)
	for p, start := range starts {
		b.scan.Ranges[p.Partition] = admin.Extent{First: start, End: extents[p].End}
	}
	return b, err
}

// OnFetchRecordUnbuffered takes the records that a consumer gets out of the backlog.
func (b *backlog) OnFetchRecordUnbuffered(record *kgo.Record, polled bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if left, known := b.scan.Ranges[record.Partition]; known && polled {
		b.scan.Ranges[record.Partition] = admin.Extent{First: max(left.First, min(record.Offset+1, left.End)), End: left.End}
	}
}

// narrow leaves the records that a member of a group has yet to read. The other partitions belong to other members.
func (b *backlog) narrow(ctx context.Context, client *admin.Client, next map[cluster.TopicPartition]int64) {
	own := slices.DeleteFunc(slices.Collect(maps.Keys(next)), func(p cluster.TopicPartition) bool { return next[p] < 0 })
	logs := admin.ReadExtents(ctx, client, own)
	b.mu.Lock()
	defer b.mu.Unlock()
	left := map[int32]admin.Extent{}
	for p, log := range logs {
		left[p.Partition] = admin.Extent{First: max(next[p], log.First), End: b.scan.Ranges[p.Partition].End}
	}
	b.scan.Ranges = left
}

// check returns an error unless the consumer has got all records. The offsets that are left need not have any.
func (b *backlog) check(ctx context.Context, client *admin.Client) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.scan.Each = func(record *kgo.Record) error {
		return fmt.Errorf("records were not read in time, such as offset %d of partition %d: give a longer --wait, or --to-end",
			record.Offset, record.Partition)
	}
	return errors.Join(b.failed, b.scan.Run(ctx, client))
}

// printExisting prints records that exist when it begins, for --last and --to-end. If some partitions cannot be
// read, it prints the records of the others, and fails.
func (r *reading) printExisting(
	ctx context.Context, s *session, printer *tools.RecordPrinter, id [16]byte, partitions []cluster.TopicPartition, from admin.Position,
) error {
	client := s.Client
	var written map[cluster.TopicPartition]admin.Listed
	if r.committed { // before the stable offsets, so that a new record does not look like an open transaction
		written = admin.HighWatermarksOf(ctx, client, partitions)
	}
	existing, err := readBacklog(ctx, client, id, partitions, from)
	for _, p := range partitions {
		if stable, known := existing.scan.Ranges[p.Partition]; known && stable.End < written[p].Offset {
			s.note("WARN: partition %s: an open transaction holds back the offsets %d to %d", p, stable.End, written[p].Offset-1)
		}
	}
	existing.scan.MaxWait = cmp.Or(max(r.wait, 0), admin.RequestTimeout)
	switch {
	case err != nil:
	case r.last > 0:
		err = r.printLast(ctx, client, printer, existing.scan)
	case r.limit != 0:
		err = r.printToEnd(ctx, client, printer, existing.scan)
	}
	return errors.Join(existing.failed, cmp.Or(printer.Flush(), err))
}

var errEnough = errors.New("enough records")

func (r *reading) printToEnd(ctx context.Context, client *admin.Client, printer *tools.RecordPrinter, scan admin.Scan) error {
	count := int64(0)
	scan.Each = func(record *kgo.Record) error {
		err := printer.Print(ctx, record)
		if count++; err == nil && count == r.limit {
			return errEnough
		}
		return err
	}
	if err := scan.Run(ctx, client); !errors.Is(err, errEnough) {
		return err
	}
	return nil
}

// printLast prints the last records of all partitions together. Any one partition can have all of them. The offsets do not
// show how many records it has, because of compaction and the markers of transactions: if too few, it looks further back.
func (r *reading) printLast(ctx context.Context, client *admin.Client, printer *tools.RecordPrinter, scan admin.Scan) error {
	logs, found := scan.Ranges, map[int32][]*kgo.Record{}
	scan.Each = func(record *kgo.Record) error {
		found[record.Partition] = append(found[record.Partition], record)
		return nil
	}
	var incomplete error
	for back, short := r.last, maps.Clone(logs); len(short) > 0 && incomplete == nil; back *= 8 {
		scan.Ranges = map[int32]admin.Extent{}
		for number, log := range short {
			scan.Ranges[number], found[number] = admin.Extent{First: log.Nearest(log.End - back), End: log.End}, nil
		}
		incomplete = scan.Run(ctx, client)
		maps.DeleteFunc(short, func(number int32, log admin.Extent) bool {
			return log.End-back <= log.First || int64(len(found[number])) >= r.last
		})
	}
	var records []*kgo.Record
	for _, own := range found {
		records = append(records, own[max(int64(len(own))-r.last, 0):]...)
	}
	if len(logs) > 1 {
		slices.SortStableFunc(records, func(x, y *kgo.Record) int {
			return cmp.Or(x.Timestamp.Compare(y.Timestamp), cmp.Compare(x.Partition, y.Partition))
		})
	}
	for _, record := range records[max(int64(len(records))-r.last, 0):] {
		if err := printer.Print(ctx, record); err != nil {
			return err
		}
	}
	return incomplete
}
