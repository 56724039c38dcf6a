package streaming

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
)

// The regular clients of Aging have the same names in each week. Guests have new ones, and a topic of their own.
const (
	regular = "regular"
	guest   = "guest-"
	modern  = "-modern" // ends the name of a group with the consumer protocol
	simple  = "-simple" // of one that only commits offsets
	piped   = "-piped"  // of one that only gets offsets in transactions
)

var (
	groupsHome       = cluster.TopicPartition{Topic: group.Topic}
	transactionsHome = cluster.TopicPartition{Topic: txn.Topic}
)

// visit is the clients of one week, and what the cluster has acknowledged to them.
type visit struct {
	*lifetime
	ctx    context.Context
	name   string // of its guests
	at     time.Duration
	offset int64 // of a record in the first partition; its groups have committed the same
}

func (l *lifetime) visit(ctx context.Context) {
	if l.last != nil && l.Now()+taskBound < l.last.at+keptFor {
		l.last.checkKept()
	}
	l.dropGuestTopic()
	v := &visit{lifetime: l, ctx: ctx, name: fmt.Sprint(guest, l.Counts["visits"]), at: l.Now()}
	l.last = v
	l.source.createTopic(v.name, 1)
	v.insist(func() error { return v.write(cluster.TopicPartition{Topic: v.name}) })
	v.insist(func() error { return v.write(tpOf(0)) })
	for _, name := range []string{regular, v.name} {
		v.insist(func() error { return v.consumeClassic(name) })
		v.insist(func() error { return v.consume(name + modern) })
		v.insist(func() error { return v.commitAlone(name + simple) })
		v.insist(func() error { return v.transact(name) })
		v.insist(func() error { return v.transact(name + piped) })
	}
	l.Counts["visits"]++
}

func (l *lifetime) dropGuestTopic() {
	if l.last != nil {
		l.source.deleteTopic(l.last.name)
	}
}

// checkKept reads what the visit has left. It leaves a fetch session behind.
func (v *visit) checkKept() {
	request, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes = v.offset, 1
	request.Version, request.SessionEpoch = 12, 0
	parts := []kmsg.FetchRequestTopicPartition{part}
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: parts}, {Topic: v.name, Partitions: parts}}
	var batches []byte
	var err error
	for len(batches) == 0 && err == nil { // records from the object store come with a later fetch
		var response kmsg.Response
		response, err = v.ask(tpOf(0), request)
		batches = response.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
	}
	if !bytes.Contains(batches, []byte(v.name)) {
		v.Fail("expired-early", "the record of day %d at offset %d is gone on day %d: %v", v.at/day, v.offset, v.Now()/day, err)
	}
	for _, name := range []string{regular, regular + modern, regular + simple, v.name, v.name + modern, v.name + simple} {
		response, err := v.ask(groupsHome, &kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{{
			Group: name, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}},
		}}})
		if err != nil || response.(*kmsg.OffsetFetchResponse).Groups[0].Topics[0].Partitions[0].Offset != v.offset {
			v.Fail("expired-early", "group %s has committed %d on day %d, and gets %+v on day %d", name, v.offset, v.at/day, response, v.Now()/day)
		}
	}
}

// insist starts an application again until it succeeds.
func (v *visit) insist(application func() error) {
	for application() != nil {
		v.sleep(v.ctx, 200*time.Millisecond)
	}
}

// ask sends a request to a partition's leader, and repeats it as a client library does. It always returns a response.
func (v *visit) ask(tp cluster.TopicPartition, request kmsg.Request) (kmsg.Response, error) {
	for ; ; v.sleep(v.ctx, 100*time.Millisecond) {
		to := v.source.leaderOf(tp)
		v.waitsFor = fmt.Sprintf("%s for %v", kmsg.NameForKey(request.Key()), tp)
		if to == nil {
			continue
		}
		response, err := v.call(v.ctx, firstClient, to, 2*time.Second, request, nil)
		if err != nil {
			continue
		}
		err = errorIn(response)
		v.Trace("client", "%s: %v", v.waitsFor, err)
		if !kerr.IsRetriable(err) && !errors.Is(err, kerr.ConcurrentTransactions) {
			return response, err
		}
	}
}

func errorIn(response kmsg.Response) error {
	switch response := response.(type) {
	case *kmsg.FetchResponse:
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.OffsetCommitResponse:
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.JoinGroupResponse:
		return kerr.ErrorForCode(response.ErrorCode)
	case *kmsg.SyncGroupResponse:
		return kerr.ErrorForCode(response.ErrorCode)
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return kerr.ErrorForCode(response.ErrorCode)
	}
	return transactionError(response)
}

// step is a request for the leader of a partition.
type step struct {
	tp      cluster.TopicPartition
	request kmsg.Request
}

// finish takes the steps up to the first error. Some clients vanish before the last one.
func (v *visit) finish(steps ...step) error {
	if v.OneIn(4) {
		steps = steps[:len(steps)-1]
	}
	for _, s := range steps {
		if _, err := v.ask(s.tp, s.request); err != nil {
			return err
		}
	}
	return nil
}

func (v *visit) produce(tp cluster.TopicPartition, id *string, producer lifecycle.Producer, sequence int32) kmsg.Request {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence, options.Transactional = producer.ID, producer.Epoch, sequence, id != nil
	parts := []kmsg.ProduceRequestTopicPartition{{Partition: tp.Partition, Records: v.batchOf(options, nil, []byte(v.name))}}
	return &kmsg.ProduceRequest{Version: 11, Acks: -1, TimeoutMillis: 400, TransactionID: id, Topics: []kmsg.ProduceRequestTopic{{Topic: tp.Topic, Partitions: parts}}}
}

func (l *lifetime) batchOf(options record.BuilderOptions, key, value []byte) []byte {
	builder := record.NewBuilder(options)
	builder.Append(l.clock().UnixMilli(), key, value)
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	return batch
}

// write is a new idempotent producer, whose sequence numbers wrap.
func (v *visit) write(tp cluster.TopicPartition) error {
	v.source.producerIDs++
	producer := lifecycle.Producer{ID: v.source.producerIDs}
	for _, sequence := range []int32{math.MaxInt32, 0} {
		response, err := v.ask(tp, v.produce(tp, nil, producer, sequence))
		if err != nil {
			return err
		}
		v.offset = response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
	}
	return nil
}

func (v *visit) transact(id string) error {
	response, err := v.ask(transactionsHome, &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &id, TransactionTimeoutMillis: 800, ProducerID: -1, ProducerEpoch: -1})
	if err != nil {
		return err
	}
	given := response.(*kmsg.InitProducerIDResponse)
	p := lifecycle.Producer{ID: given.ProducerID, Epoch: given.ProducerEpoch}
	v.Trace("client", "%s is producer %v", id, p)
	return v.finish(
		step{transactionsHome, &kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: id, ProducerID: p.ID, ProducerEpoch: p.Epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{1}}},
		}},
		step{tpOf(1), v.produce(tpOf(1), &id, p, 0)},
		step{transactionsHome, &kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: id, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: id}},
		step{groupsHome, &kmsg.TxnOffsetCommitRequest{
			Version: 3, TransactionalID: id, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: id, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: 1, LeaderEpoch: -1}}}},
		}},
		step{transactionsHome, &kmsg.EndTxnRequest{Version: 3, TransactionalID: id, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: v.OneIn(2)}},
	)
}

func (v *visit) commit(name, member string, generation int32) step {
	return step{groupsHome, &kmsg.OffsetCommitRequest{Version: 9, Group: name, MemberID: member, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: v.offset, LeaderEpoch: -1}}},
		{Topic: v.name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
	}}}
}

// commitAlone is a consumer that assigns its partitions itself.
func (v *visit) commitAlone(name string) error {
	s := v.commit(name, "", -1)
	_, err := v.ask(s.tp, s.request)
	return err
}

func (v *visit) consumeClassic(name string) error {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic, v.name}}
	response, err := v.ask(groupsHome, &kmsg.JoinGroupRequest{
		Version: 3, Group: name, SessionTimeoutMillis: 400, RebalanceTimeoutMillis: 400,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	})
	if err != nil {
		return err
	}
	joined := response.(*kmsg.JoinGroupResponse)
	return v.finish(
		step{groupsHome, &kmsg.SyncGroupRequest{Version: 3, Group: name, MemberID: joined.MemberID, Generation: joined.Generation}},
		v.commit(name, joined.MemberID, joined.Generation),
		step{groupsHome, &kmsg.LeaveGroupRequest{Version: 2, Group: name, MemberID: joined.MemberID}},
	)
}

func (v *visit) consume(name string) error {
	response, err := v.ask(groupsHome, &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: name, MemberID: v.name, RebalanceTimeoutMillis: 400,
		SubscribedTopicNames: []string{topic}, SubscribedTopicRegex: &v.name, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	})
	if err != nil {
		return err
	}
	return v.finish(
		v.commit(name, v.name, response.(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch),
		step{groupsHome, &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: name, MemberID: v.name, MemberEpoch: -1, RebalanceTimeoutMillis: -1}},
	)
}
