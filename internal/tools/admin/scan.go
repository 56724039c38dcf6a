package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// Scan reads all records in ranges of offsets, with the isolation level of its client.
//
// It fetches by itself, because a consumer cannot tell a broker that stalls from a compacted log whose last offsets
// have no records: it waits in both cases.
type Scan struct {
	Topic   string
	TopicID [16]byte         // from before the ranges were read; zero: that of the first look
	Ranges  map[int32]Extent // by partition
	MaxWait time.Duration    // how long it may make no progress
	// Each gets the records of each partition in their order. Its error ends the scan.
	Each func(*kgo.Record) error
}

const (
	scanPartitionBytes = 4 << 20
	scanResponseBytes  = 32 << 20
	scanWait           = 100 * time.Millisecond // of a fetch without records, and before another attempt
)

// Run returns nil only if Each has got every record of the ranges.
func (s Scan) Run(ctx context.Context, client *Client) error {
	r := &scanning{Scan: s, client: client, advanced: time.Now()}
	r.Ranges = maps.Clone(s.Ranges)
	maps.DeleteFunc(r.Ranges, func(_ int32, left Extent) bool { return left.First >= left.End })
	for len(r.Ranges) > 0 {
		if err := cmp.Or(r.round(ctx), ctx.Err()); err != nil {
			return err
		}
		if len(r.Ranges) > 0 && time.Since(r.advanced) >= r.MaxWait {
			for _, number := range slices.Sorted(maps.Keys(r.Ranges)) {
				r.miss(number, cmp.Or(r.Ranges[number].Err, fmt.Errorf("no records came for %v", r.MaxWait)))
			}
		} else if len(r.Ranges) > 0 {
			select {
			case <-time.After(scanWait):
			case <-ctx.Done():
			}
		}
	}
	return errors.Join(r.missed...)
}

// scanning is a Scan at work. Ranges has what is left, with the latest error of each partition.
type scanning struct {
	Scan
	client   *Client
	advanced time.Time
	missed   []error
}

// round reads from each leader for as long as it has records. It returns only the error of Each.
func (r *scanning) round(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, r.MaxWait)
	topic, err := FindTopic(bounded, r.client, r.Topic)
	cancel()
	if err != nil {
		r.fail(slices.Collect(maps.Keys(r.Ranges)), err)
		return nil
	}
	if r.TopicID = cmp.Or(r.TopicID, topic.TopicID); r.TopicID != topic.TopicID {
		for _, number := range slices.Sorted(maps.Keys(r.Ranges)) {
			r.miss(number, errors.New("the topic was deleted and created again in the meantime"))
		}
		return nil
	}
	led := map[int32][]int32{}
	for _, p := range topic.Partitions {
		led[p.Leader] = append(led[p.Leader], p.Partition)
	}
	r.fail(led[-1], errors.New("it has no leader"))
	delete(led, -1)
	for _, leader := range slices.Sorted(maps.Keys(led)) {
		for more := true; more; {
			if more, err = r.fetch(ctx, leader, topic.TopicID, led[leader]); err != nil {
				return err
			}
		}
	}
	return nil
}

// fetch fetches once, and reports whether that was progress.
func (r *scanning) fetch(ctx context.Context, leader int32, id [16]byte, numbers []int32) (bool, error) {
	asked := kmsg.FetchRequestTopic{Topic: r.Topic, TopicID: id}
	for _, number := range slices.Sorted(slices.Values(numbers)) {
		if left, open := r.Ranges[number]; open {
			one := kmsg.NewFetchRequestTopicPartition()
			one.Partition, one.FetchOffset, one.PartitionMaxBytes = number, left.First, scanPartitionBytes
			asked.Partitions = append(asked.Partitions, one)
		}
	}
	if len(asked.Partitions) == 0 {
		return false, nil
	}
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes, request.MaxBytes = int32(scanWait.Milliseconds()), 1, scanResponseBytes
	request.IsolationLevel, request.Topics = r.client.isolation(), append(request.Topics, asked)
	bounded, cancel := context.WithTimeout(ctx, r.MaxWait)
	defer cancel()
	response, err := request.RequestWith(bounded, r.client.Requests.Broker(int(leader)))
	if err == nil {
		err = RefusedCode(response.ErrorCode, nil)
	} else if bounded.Err() != nil {
		err = fmt.Errorf("broker %d has not answered for %v", leader, r.MaxWait)
	}
	if err != nil {
		r.fail(numbers, err)
		return false, nil
	}
	progress := false
	for _, topic := range response.Topics { // none if a quota is exceeded
		// A partition also gets no records if those of others have filled the response.
		empty := !slices.ContainsFunc(topic.Partitions, func(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) > 0 })
		for i := range topic.Partitions {
			advanced, err := r.take(ctx, &topic.Partitions[i], empty)
			if err != nil {
				return false, err
			}
			if advanced {
				progress, r.advanced = true, time.Now()
			}
		}
	}
	return progress, nil
}

// take passes on the records of a partition, and reports whether less is left. empty: the whole response has none.
func (r *scanning) take(ctx context.Context, p *kmsg.FetchResponseTopicPartition, empty bool) (bool, error) {
	left, open := r.Ranges[p.Partition]
	if !open {
		return false, nil
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: left.First, Topic: r.Topic, Partition: p.Partition}
	readable := p.HighWatermark
	if r.client.isolation() != 0 {
		options.IsolationLevel, readable = kgo.ReadCommitted(), p.LastStableOffset
	}
	fetched, next := kgo.ProcessFetchPartition(options, p, &inflater{batchMax: commandBatchBytesMax}, nil)
	for _, record := range fetched.Records {
		if record.Offset < left.End {
			if err := r.Each(record); err != nil {
				return false, err
			}
		}
	}
	if empty && fetched.Err == nil && readable >= left.End && !mayBeRemote(ctx, r.client, r.Topic, p.Partition, left.First) {
		next = left.End // the cleaner has removed the rest
	}
	r.skipTo(p.Partition, max(next, left.First))
	switch _, open := r.Ranges[p.Partition]; {
	case !open, fetched.Err == nil:
	case kerr.IsRetriable(fetched.Err):
		r.fail([]int32{p.Partition}, Refused(fetched.Err, ""))
		return next > left.First, nil
	case errors.Is(fetched.Err, kerr.OffsetOutOfRange):
		r.miss(p.Partition, errors.New("the log has lost its first or last records in the meantime"))
	default:
		r.miss(p.Partition, Refused(fetched.Err, ""))
	}
	return next > left.First, nil
}

func (r *scanning) skipTo(number int32, next int64) {
	if end := r.Ranges[number].End; next < end {
		r.Ranges[number] = Extent{First: next, End: end}
	} else {
		delete(r.Ranges, number)
	}
}

// fail notes why partitions make no progress at the moment.
func (r *scanning) fail(numbers []int32, err error) {
	for _, number := range numbers {
		if left, open := r.Ranges[number]; open {
			left.Err = err
			r.Ranges[number] = left
		}
	}
}

// miss gives up the rest of a partition.
func (r *scanning) miss(number int32, why error) {
	p, left := cluster.TopicPartition{Topic: r.Topic, Partition: number}, r.Ranges[number]
	r.missed = append(r.missed, fmt.Errorf("partition %s: the offsets %d to %d were not read: %w", p, left.First, left.End-1, why))
	delete(r.Ranges, number)
}
