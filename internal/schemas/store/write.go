package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/schemas/catalog"
	"understudy/internal/streaming/record"
)

// Decision returns the records for a request. It may be called several times; the last call counts.
// Without records and without an error, its answer may come from an outdated catalog, as that of a read.
type Decision func(*catalog.Catalog) ([]catalog.Record, error)

// attempt is a batch that may be on its way. Attempts of a write at the same offset have the same records.
type attempt struct {
	write  string
	offset int64
	stored atomic.Bool // the reader has found it at that offset
}

var errOvertaken = errors.New("other writes have come first")

// Write stores the records of a decision directly after those that the decision has seen, and returns when the catalog has
// them. After StoreTimedOut, they may still be stored, but only if they are still right.
func (s *Store) Write(ctx context.Context, decide Decision) error {
	// Most registrations find their schema. Like reads, they wait neither for the writer nor for brokers that are away.
	var p plan
	var err error
	failure := s.consult(ctx, func() bool {
		p, err = s.plan(decide, nil)
		return err == nil && len(p.records) == 0
	})
	if err = cmp.Or(failure, err); err != nil || len(p.records) == 0 {
		return err
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return s.timedOut(errOvertaken)
	}
	defer s.pending.Store(nil)
	s.writer.doublings = 0
	if !s.isCurrent(p) {
		p, err = s.plan(decide, nil)
	}
	for write, pause := rand.Text(), pauseMin; err == nil && len(p.records) > 0; p, err = s.plan(decide, s.pending.Load()) {
		failure := s.execute(ctx, p, write)
		if isFinal(failure) {
			return s.explain(failure)
		}
		err := s.Sync(ctx)
		if err == nil && s.isCurrent(p) { // the step has failed, or its effect does not show yet
			pause = sleep(ctx, pause)
			err = s.Sync(ctx)
		}
		if err != nil && ctx.Err() != nil && failure != nil {
			return s.timedOut(failure)
		}
		if err != nil {
			return err
		}
	}
	return err
}

// plan is the next batch of a write.
type plan struct {
	position
	records []catalog.Record // none: the write is done
	repairs bool             // they are not the decision's
}

func (s *Store) isCurrent(p plan) bool {
	v := s.view.Load()
	v.RLock()
	defer v.RUnlock()
	return v.position == p.position
}

func (s *Store) plan(decide Decision, last *attempt) (p plan, err error) {
	v := s.view.Load()
	v.RLock()
	defer v.RUnlock()
	if last != nil && last.stored.Load() { // under the lock, or the decision could see its own records
		return plan{}, nil
	}
	p.position = v.position
	if p.records, err = decide(v.catalog); err != nil || len(p.records) == 0 {
		return plan{}, err
	}
	if repairs := v.catalog.Repairs(); len(repairs) > 0 {
		p.records, p.repairs = repairs, true
	}
	return p, nil
}

// execute takes the next step of a write. Only the reader can find out whether it has succeeded.
func (s *Store) execute(ctx context.Context, p plan, write string) error {
	if !p.exists {
		return s.createTopic(ctx)
	}
	if err := s.checkSettings(ctx, p.position); err != nil {
		return err
	}
	if err := s.checkOtherRegistries(ctx, p.position); err != nil {
		return err
	}
	switch {
	case p.producer < 0:
		return s.claim(ctx, p.position)
	case p.repairs:
		return s.produce(ctx, p.position, p.records, "")
	}
	// An earlier attempt at this offset may arrive at any moment, so its mark must not be replaced.
	if last := s.pending.Load(); last == nil || last.offset != p.next {
		s.pending.Store(&attempt{write: write, offset: p.next})
	}
	return s.produce(ctx, p.position, p.records, write)
}

// claim proposes a producer id for all instances.
func (s *Store) claim(ctx context.Context, at position) error {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionTimeoutMillis = -1
	response, err := ask[*kmsg.InitProducerIDResponse](ctx, &s.writer, at.leader, request)
	if err != nil {
		return err
	}
	if err := refusal(response.ErrorCode, nil); err != nil {
		return err
	}
	at.producer, at.sequence = response.ProducerID, 0
	return s.produce(ctx, at, []catalog.Record{{Key: claimKey(at.producer), Value: []byte("{}")}}, "")
}

func (s *Store) produce(ctx context.Context, at position, records []catalog.Record, write string) error {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence = at.producer, 0, at.sequence
	builder, now := record.NewBuilder(options), time.Now().UnixMilli()
	for i, r := range records {
		builder.Append(now, r.Key, r.Value, record.Header{Key: headerKey, Value: headerValue(at.next+int64(i), write)})
	}
	batch, err := builder.Build()
	if err != nil {
		return finalError{err}
	}
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, int32(answerWait.Milliseconds())
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: s.Topic, TopicID: at.topicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	response, err := ask[*kmsg.ProduceResponse](ctx, &s.writer, at.leader, request)
	if err != nil {
		return err
	}
	topic, _ := only(response.Topics) // without it, there is no partition
	partition, err := only(topic.Partitions)
	switch err = cmp.Or(err, refusal(partition.ErrorCode, partition.ErrorMessage)); {
	case errors.Is(err, kerr.OutOfOrderSequenceNumber), errors.Is(err, kerr.DuplicateSequenceNumber):
		return errOvertaken
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		return catalog.Errorf(catalog.TooLarge, "The change has %d bytes, which is more than max.message.bytes of the topic %s allows.", len(batch), s.Topic)
	}
	return err
}
