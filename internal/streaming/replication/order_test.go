package replication

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/record"
)

func sequencedPart(t *testing.T, producer int64, epoch int16, sequence int32) AppendPart {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence = producer, epoch, sequence
	builder := record.NewBuilder(options)
	builder.Append(time.Now().UnixMilli(), nil, []byte("x"))
	batch, err := builder.Build()
	must.NoError(t, err)
	return AppendPart{TP: t0, Records: batch, Sequenced: batch}
}

// After a broken connection to the former leader, librdkafka can send a later batch first.
func TestANewLeaderReportsAGapOnlyWhenItIsRepeated(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 2, ids(1, 2))
	c.elect(t0, 1, ids(1, 2))
	for _, want := range []error{errNotLeader, kerr.OutOfOrderSequenceNumber} {
		if err := c.brokers[1].manager.gapError(new(sequencedPart(t, 1, 0, 5)), kerr.OutOfOrderSequenceNumber); !errors.Is(err, want) {
			t.Errorf("%v instead of %v", err, want)
		}
	}
}

// A new producer has two batches in flight. The first one is refused, and the reason is gone when the second arrives.
func TestRefusedBatchIsNotOvertaken(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.topic.MinInsyncReplicas = 2
	m := c.brokers[1].manager
	part := func(producer int64, epoch int16, sequence int32) AppendPart {
		return sequencedPart(t, producer, epoch, sequence)
	}
	send := func(part AppendPart, acks int16, want error) {
		t.Helper()
		done := make(chan AppendResult, 1)
		m.Append(AppendRequest{Parts: []AppendPart{part}, Acks: acks, Timeout: time.Minute}, func(results []AppendResult) { done <- results[0] })
		if err := c.await(done).Err; !errors.Is(err, want) {
			t.Errorf("%v instead of %v", err, want)
		}
	}
	send(part(1, 0, 0), AcksLeader, kerr.UnknownTopicOrPartition)
	c.elect(t0, 1, ids(1, 2))
	c.elect(t0, 1, ids(1))
	send(part(1, 0, 1), AcksLeader, kerr.NotLeaderForPartition)

	send(part(2, 0, math.MaxInt32), AcksAll, kerr.NotEnoughReplicas)
	send(part(2, 0, 0), AcksAll, kerr.NotEnoughReplicas)
	send(part(2, 0, 0), AcksLeader, kerr.NotEnoughReplicas)
	send(part(2, 0, math.MaxInt32), AcksLeader, nil)
	send(part(2, 0, 0), AcksLeader, nil)

	// The log knows the producer now. Only a gap that no refusal explains is reported as one.
	send(part(2, 0, 2), AcksLeader, kerr.OutOfOrderSequenceNumber)
	m.NoteRefusal(new(part(2, 0, 1)), errNotLeader)
	send(part(2, 0, 2), AcksLeader, kerr.NotLeaderForPartition)
	send(part(2, 0, 1), AcksLeader, nil)
	send(part(2, 0, 3), AcksLeader, kerr.OutOfOrderSequenceNumber)

	// Another leader has acknowledged the refused batch, and lost it. The producer repeats only the later ones.
	m.NoteRefusal(new(part(2, 0, 2)), errNotLeader)
	send(part(2, 0, 3), AcksLeader, kerr.NotLeaderForPartition)
	send(part(2, 0, 4), AcksLeader, kerr.NotLeaderForPartition)
	send(part(2, 0, 3), AcksLeader, kerr.OutOfOrderSequenceNumber)

	m.NoteRefusal(new(part(3, 0, 5)), logdir.ErrFull)
	send(part(3, 0, 6), AcksLeader, logdir.ErrFull)
	send(part(3, 1, 9), AcksLeader, nil) // the producer has given the batch up

	m.NoteRefusal(new(part(4, 0, 0)), kerr.MessageTooLarge) // which no producer sends again
	send(part(4, 0, 1), AcksLeader, nil)
}

// A transactional producer does not survive OUT_OF_ORDER_SEQUENCE_NUMBER, so a replaced leader must not send it.
func TestLeaderThatMayBeReplacedReportsNoGap(t *testing.T) {
	m := newTestCluster(t, 1, nil).brokers[1].manager
	m.config.Metadata.ApplyUpdateMetadata(&kmsg.UpdateMetadataRequest{Version: 8, TopicStates: []kmsg.UpdateMetadataRequestTopicState{
		{Topic: t0.Topic, PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{Leader: 1, ISR: []int32{1, 2}}}},
	}})
	for _, test := range []struct {
		standing cluster.Standing
		silent   cluster.BrokerID
		want     error
	}{
		{cluster.Trusted, 2, errNotLeader},
		{cluster.Doubtful, 3, kerr.OutOfOrderSequenceNumber},
		{cluster.Doubtful, 2, errNotLeader},
	} {
		m.SetStatus(health.Status{Standing: test.standing, Silent: ids(test.silent)})
		if err := m.gapError(&AppendPart{TP: t0}, kerr.OutOfOrderSequenceNumber); !errors.Is(err, test.want) {
			t.Errorf("%v, and broker %d is silent: %v instead of %v", test.standing, test.silent, err, test.want)
		}
	}
}

func TestRefusalsEnd(t *testing.T) {
	refused := refusedBatch{cause: kerr.NotEnoughReplicas, topicID: cluster.TopicID{1}, leaderEpoch: 3}
	if early, late := refused.later(0), refused.later(shortRefusal); !errors.Is(early, refused.cause) || !errors.Is(late, kerr.OutOfOrderSequenceNumber) {
		t.Errorf("later batches get %v, and then %v", early, late)
	}
	for _, test := range []struct {
		id    byte
		epoch int32
		later int
		life  time.Duration
	}{{1, 3, 0, longRefusal}, {1, 4, 0, shortRefusal}, {2, 3, 0, shortRefusal}, {1, 3, heldBackMax, shortRefusal}} {
		refused.heldBack = test.later
		image := metadata.New().ApplyUpdateMetadata(&kmsg.UpdateMetadataRequest{Version: 8, TopicStates: []kmsg.UpdateMetadataRequestTopicState{{
			Topic: t0.Topic, TopicID: [16]byte{test.id}, PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{LeaderEpoch: test.epoch}},
		}}}).Image
		if !refused.holds(t0, image, test.life-1) || refused.holds(t0, image, test.life) {
			t.Errorf("%+v: the refusal has another life", test)
		}
	}
}
