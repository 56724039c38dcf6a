package trial

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Hole is a range of offsets without records. To is the first offset after it.
type Hole struct {
	Partition int32
	From, To  int64
}

// HolesError says that ReadBack has reached the ends of the partitions, but has found holes.
type HolesError []Hole

func (e HolesError) Error() string {
	return fmt.Sprintf("partition %d continues at offset %d after %d; holes in all: %d", e[0].Partition, e[0].To, e[0].From-1, len(e))
}

// ReadBack reads partitions again with a new client, from the first record to the end at the time
// of the call, and adds the records to the ledger. The load's topic is neither compacted nor
// transactional, so missing offsets are a HolesError. Without partitions it reads all of them. It may
// be called after Finish.
func (l *Load) ReadBack(ctx context.Context, partitions ...int32) (records int, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(l.bootstrap...), kgo.ClientID("trial-readback"),
		kgo.RetryTimeout(l.config.RequestTimeout*5), kgo.RequestTimeoutOverhead(l.config.RequestTimeout),
		kgo.MetadataMinAge(retryEvery), kgo.FetchMaxWait(l.config.RequestTimeout/4))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	ends, err := l.ends(ctx, kadm.NewClient(client), partitions)
	if err != nil {
		return 0, err
	}
	next := map[int32]int64{}
	from := map[int32]kgo.Offset{}
	for partition, end := range ends {
		if end > 0 {
			next[partition], from[partition] = 0, kgo.NewOffset().At(0)
		}
	}
	if len(from) == 0 {
		return 0, nil
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{l.config.Topic: from})
	var complaint error // the last one, for the error message: the client retries by itself
	var holes HolesError
	for len(next) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return records, fmt.Errorf("read %s back: still at %v of %v: %w", l.config.Topic, next, ends, errors.Join(ctx.Err(), complaint))
		}
		fetches.EachError(func(_ string, partition int32, err error) { complaint = fmt.Errorf("partition %d: %w", partition, err) })
		fetches.EachRecord(func(record *kgo.Record) {
			expected, reading := next[record.Partition]
			if !reading {
				return
			}
			if record.Offset > expected {
				holes = append(holes, Hole{record.Partition, expected, record.Offset})
			} else if record.Offset < expected && err == nil {
				err = fmt.Errorf("read %s back: partition %d continues at offset %d after %d", l.config.Topic, record.Partition, record.Offset, expected-1)
			}
			l.ledger.Read(numberOf(record), record.Value, record.Partition, record.Offset)
			records++
			if next[record.Partition] = record.Offset + 1; record.Offset+1 >= ends[record.Partition] {
				delete(next, record.Partition)
			}
		})
		if err != nil {
			return records, err
		}
	}
	if len(holes) > 0 {
		return records, fmt.Errorf("read %s back: %w", l.config.Topic, holes)
	}
	return records, nil
}

// ends returns the partitions' high watermarks.
func (l *Load) ends(ctx context.Context, admin *kadm.Client, partitions []int32) (map[int32]int64, error) {
	if len(partitions) == 0 {
		partitions = l.Partitions()
	}
	listed, err := admin.ListEndOffsets(ctx, l.config.Topic)
	if err != nil {
		return nil, fmt.Errorf("ask for the end of %s: %w", l.config.Topic, err)
	}
	ends := map[int32]int64{}
	for _, partition := range partitions {
		end, ok := listed.Lookup(l.config.Topic, partition)
		if !ok || end.Err != nil {
			return nil, fmt.Errorf("ask for the end of %s-%d: %w", l.config.Topic, partition, end.Err)
		}
		ends[partition] = end.Offset
	}
	return ends, nil
}

// numberOf returns a record's number in the ledger, or -1 if it has none.
func numberOf(record *kgo.Record) int {
	for _, header := range record.Headers {
		if header.Key == numberHeader && len(header.Value) == 8 {
			return int(binary.BigEndian.Uint64(header.Value))
		}
	}
	return -1
}
