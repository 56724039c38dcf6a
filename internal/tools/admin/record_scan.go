package admin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/record"
)

const (
	fetchBytesMax      = 1 << 20 // of a partition, in one response
	fetchWait          = 100 * time.Millisecond
	partitionsTogether = 20 // in one step, to bound the memory for its responses
)

// Visibility says why consumers with read_committed do not get a record. It is empty if they do.
type Visibility string

// The reasons.
const (
	Aborted  Visibility = "aborted"
	Open     Visibility = "open transaction"
	HeldBack Visibility = "after an open transaction"
)

// span is the offsets of a partition that are left to read: from to before end.
type span struct{ from, end int64 }

// scanner fetches ranges of offsets of a topic, without a group.
type scanner struct {
	client *Client
	topic  *Topic
	open   []OpenTransaction
	spans  map[int32]span // none is empty
	// visit gets the records of each partition in order. If it returns false, the record stays in its span.
	visit     func(*kgo.Record, Visibility) bool
	skipped   []string        // why records are missing
	failed    []int32         // partitions whose spans were given up
	reach     map[int32]int64 // how many offsets of a partition fit into one fetch, judged by the last one
	throttled bool            // a quota has held a response back
}

// stable returns where the oldest open transaction of a partition begins.
func (s *scanner) stable(partition int32) int64 {
	stable := int64(AfterAll)
	for _, one := range s.open {
		if one.Partition == partition {
			stable = min(stable, one.From)
		}
	}
	return stable
}

// step fetches once for the first partitions, from all their leaders at the same time.
func (s *scanner) step(ctx context.Context, numbers []int32) error {
	if s.throttled { // a broker refuses a whole response that exceeds the quota
		numbers = numbers[:1]
	}
	type fetch struct {
		leader  int32
		stable  bool
		numbers []int32
		answer  kmsg.Response
		err     error
	}
	var fetches []*fetch
	for _, number := range numbers[:min(len(numbers), partitionsTogether)] {
		leader, stable := s.topic.Partitions[number].Leader, s.spans[number].from < s.stable(number)
		at := slices.IndexFunc(fetches, func(f *fetch) bool { return f.leader == leader && f.stable == stable })
		if at < 0 {
			at, fetches = len(fetches), append(fetches, &fetch{leader: leader, stable: stable})
		}
		fetches[at].numbers = append(fetches[at].numbers, number)
	}
	var asking sync.WaitGroup
	for _, f := range fetches {
		asking.Go(func() {
			f.answer, f.err = s.client.Requests.Broker(int(f.leader)).RetriableRequest(ctx, s.request(f.numbers, f.stable))
		})
	}
	asking.Wait()
	for _, f := range fetches {
		if f.err == nil {
			if err := s.takeAll(ctx, f.answer.(*kmsg.FetchResponse)); err != nil {
				return err
			}
		} else if ctx.Err() == nil {
			for _, number := range f.numbers {
				s.giveUp(number, fmt.Errorf("broker %d does not answer", f.leader))
			}
		}
	}
	return ctx.Err()
}

// request asks for the beginnings of some spans. Only a fetch with read_committed lists the aborted transactions, and
// only one without it gets the records from the last stable offset on.
func (s *scanner) request(numbers []int32, stable bool) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes, request.MaxBytes = int32(fetchWait.Milliseconds()), 1, partitionsTogether*fetchBytesMax
	if stable {
		request.IsolationLevel = 1
	}
	asked := kmsg.NewFetchRequestTopic()
	asked.Topic = s.topic.Name
	if id, err := base64.RawURLEncoding.DecodeString(s.topic.ID); err == nil {
		copy(asked.TopicID[:], id)
	}
	for _, number := range numbers {
		one := kmsg.NewFetchRequestTopicPartition()
		one.Partition, one.FetchOffset, one.PartitionMaxBytes = number, s.spans[number].from, fetchBytesMax
		asked.Partitions = append(asked.Partitions, one)
	}
	request.Topics = append(request.Topics, asked)
	return request
}

func (s *scanner) takeAll(ctx context.Context, response *kmsg.FetchResponse) error {
	s.throttled = s.throttled || response.ThrottleMillis > 0
	if err := RefusedCode(response.ErrorCode, nil); err != nil {
		return err
	}
	// A response may have no room for the batches of a partition after those of others. Over a quota, it has none.
	empty := !slices.ContainsFunc(response.Topics, func(t kmsg.FetchResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) > 0 })
	})
	for i := range response.Topics {
		for j := range response.Topics[i].Partitions {
			p := &response.Topics[i].Partitions[j]
			if err := s.take(ctx, p, empty && response.ThrottleMillis == 0); err != nil {
				return err
			}
		}
	}
	maps.DeleteFunc(s.spans, func(_ int32, left span) bool { return left.from >= left.end })
	return nil
}

func (s *scanner) giveUp(partition int32, why error) {
	s.skipped = append(s.skipped, fmt.Sprintf("Partition %d cannot be read from offset %d on: %v.", partition, s.spans[partition].from, why))
	s.failed = append(s.failed, partition)
	delete(s.spans, partition)
}

// take visits the fetched records of a partition. hadRoom is set if the broker would have sent any.
func (s *scanner) take(ctx context.Context, p *kmsg.FetchResponseTopicPartition, hadRoom bool) error {
	left := s.spans[p.Partition]
	options := kgo.ProcessFetchPartitionOpts{Offset: left.from, Topic: s.topic.Name, Partition: p.Partition, KeepControlRecords: true}
	fetched, next := kgo.ProcessFetchPartition(options, p, &inflater{batchMax: consoleBatchBytesMax}, nil)
	var large *kgo.ErrDecompressTooLarge
	switch {
	case errors.Is(fetched.Err, errNoRoom):
	case errors.As(fetched.Err, &large):
		next = large.NextOffset
		s.skipped = append(s.skipped, fmt.Sprintf("Partition %d: the records from offset %d to %d are too large when decompressed.",
			p.Partition, large.Offset, next-1))
	case errors.Is(fetched.Err, kerr.OffsetOutOfRange) && p.LogStartOffset > left.from: // deleted since
		next = p.LogStartOffset
	case errors.Is(fetched.Err, kerr.TopicAuthorizationFailed):
		return Refused(fetched.Err, "")
	case fetched.Err != nil:
		s.giveUp(p.Partition, errors.New(strings.TrimSuffix(Refused(fetched.Err, "").Error(), ".")))
		return nil //nolint:nilerr // giveUp reports it, and the other partitions continue
	}
	if size := len(p.RecordBatches); size >= record.HeaderSize && next > left.from {
		covered := min(next-min(left.from, int64(record.Batch(p.RecordBatches).BaseOffset())), math.MaxInt32)
		s.reach[p.Partition] = max(covered, covered*fetchBytesMax/int64(size))
	}
	aborted := slices.Clone(p.AbortedTransactions)
	for _, one := range fetched.Records {
		if one.Offset >= left.end {
			break
		}
		at := slices.IndexFunc(aborted, func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			return one.Attrs.IsTransactional() && t.ProducerID == one.ProducerID && t.FirstOffset <= one.Offset
		})
		if one.Attrs.IsControl() {
			if at >= 0 { // the marker ends it
				aborted = slices.Delete(aborted, at, at+1)
			}
		} else if !s.visit(one, s.visibility(one, at >= 0)) {
			s.spans[p.Partition] = span{one.Offset, left.end}
			return nil
		}
	}
	switch isStable := left.from < s.stable(p.Partition); {
	case next > left.from || !hadRoom:
	case p.HighWatermark <= left.from:
		s.giveUp(p.Partition, errors.New("its leader does not serve this offset yet"))
		return nil
	case mayBeRemote(ctx, s.client, s.topic.Name, p.Partition, left.from): // fetch again
	case isStable && p.LastStableOffset >= 0 && p.LastStableOffset < left.end: // read on without read_committed
		next = p.LastStableOffset
		s.open = append(s.open, OpenTransaction{Partition: p.Partition, From: next, ProducerID: -1})
	default: // compaction has left nothing there
		next = left.end
	}
	s.spans[p.Partition] = span{max(next, left.from), left.end}
	return nil
}

func (s *scanner) visibility(one *kgo.Record, aborted bool) Visibility {
	switch {
	case aborted:
		return Aborted
	case one.Offset < s.stable(one.Partition):
		return ""
	case one.Attrs.IsTransactional() && slices.ContainsFunc(s.open, func(t OpenTransaction) bool {
		return t.Partition == one.Partition && t.ProducerID == one.ProducerID && t.From <= one.Offset
	}):
		return Open
	}
	return HeldBack
}
