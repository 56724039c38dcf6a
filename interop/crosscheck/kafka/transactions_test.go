package kafka

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The generated requests about transactions name ids without a coordinator. TestTransactions uses
// real ones.

func (g *generator) transactionalID() string { return pick(g, "no-such-id", "no-such-id", "") }

func (g *generator) addPartitionsToTxn() kmsg.Request {
	request := kmsg.NewPtrAddPartitionsToTxnRequest()
	if g.version < 4 {
		request.TransactionalID, request.ProducerID = g.transactionalID(), unknownProducer
		request.Topics = few(g, 2, func() kmsg.AddPartitionsToTxnRequestTopic {
			topic := kmsg.NewAddPartitionsToTxnRequestTopic()
			topic.Topic = g.dataTopic()
			topic.Partitions = []int32{g.partition(topic.Topic)}
			return topic
		})
		return request
	}
	transaction := kmsg.NewAddPartitionsToTxnRequestTransaction()
	transaction.TransactionalID, transaction.ProducerID, transaction.VerifyOnly = "no-such-id", unknownProducer, true
	transaction.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: g.dataTopic(), Partitions: []int32{0}}}
	request.Transactions = append(request.Transactions, transaction)
	return request
}

func (g *generator) addOffsetsToTxn() kmsg.Request {
	request := kmsg.NewPtrAddOffsetsToTxnRequest()
	request.TransactionalID, request.ProducerID, request.Group = g.transactionalID(), unknownProducer, g.group()
	return request
}

func (g *generator) endTxn() kmsg.Request {
	request := kmsg.NewPtrEndTxnRequest()
	request.TransactionalID, request.ProducerID, request.Commit = g.transactionalID(), unknownProducer, g.bool()
	return request
}

func (g *generator) writeTxnMarkers() kmsg.Request {
	request := kmsg.NewPtrWriteTxnMarkersRequest()
	marker := kmsg.NewWriteTxnMarkersRequestMarker()
	marker.ProducerID, marker.ProducerEpoch, marker.Committed = unknownProducer, pick[int16](g, 0, 0, 1), g.bool()
	marker.CoordinatorEpoch = pick[int32](g, 0, 0, 1)
	marker.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "no-such-topic", Partitions: []int32{0}}}
	request.Markers = append(request.Markers, marker)
	return request
}

func (g *generator) txnOffsetCommit() kmsg.Request {
	request := kmsg.NewPtrTxnOffsetCommitRequest()
	request.TransactionalID, request.ProducerID, request.Group, request.Generation = "no-such-id", unknownProducer, g.group(), -1
	request.Topics = few(g, 2, func() kmsg.TxnOffsetCommitRequestTopic {
		topic := kmsg.NewTxnOffsetCommitRequestTopic()
		topic.Topic = g.dataTopic()
		partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		partition.Partition = g.partition(topic.Topic)
		topic.Partitions = append(topic.Partitions, partition)
		return topic
	})
	return request
}

func (g *generator) describeTransactions() kmsg.Request {
	request := kmsg.NewPtrDescribeTransactionsRequest()
	request.TransactionalIDs = few(g, 2, g.transactionalID)
	return request
}

// TestTransactions asks both brokers for the same steps of two producers with one transactional id,
// and compares their answers, epochs and states.
func TestTransactions(t *testing.T) {
	p := startPair(t, 1, nil)
	for _, seed := range seeds(t) {
		sides := []*transactional{
			{side: p.reference, id: fmt.Sprint("tx-", seed)}, {side: p.candidate, id: fmt.Sprint("tx-", seed)},
		}
		for _, s := range sides {
			s.versions = rand.New(rand.NewPCG(seed, 4))
			s.prepare(t)
		}
		rng := rand.New(rand.NewPCG(seed, 3))
		answers := map[string]int{}
		for i := range 400 {
			who, what, argument := rng.IntN(2), rng.IntN(12), rng.IntN(4)
			want := sides[0].step(t, who, what, argument)
			if got := sides[1].step(t, who, what, argument); got != want {
				t.Fatalf("seed %d, step %d: Apache's broker answers\n%s\nours\n%s", seed, i, want, got)
			}
			answers[want]++
		}
		t.Logf("seed %d: %d different answers", seed, len(answers))
	}
}

// transactional is one of the two brokers, with the ids and epochs that its producers got.
type transactional struct {
	*side
	id        string
	producers [2]struct {
		id    int64
		epoch int16
	}
	first    int64      // producer ids are compared by their distance from the first
	versions *rand.Rand // each request has its own
}

func (s *transactional) versionUpTo(last int) int16 { return int16(s.versions.IntN(last + 1)) }

func (s *transactional) prepare(t *testing.T) {
	t.Helper()
	if _, err := s.ask(1, creationOf(s.id, 3, 1)); err != nil {
		t.Fatal(err)
	}
	err := s.await("the coordinators", func() bool {
		for kind := range int8(2) {
			find := kmsg.NewPtrFindCoordinatorRequest()
			find.Version, find.CoordinatorType, find.CoordinatorKey = 1, kind, s.id
			if response, err := s.ask(1, find); err != nil || response.(*kmsg.FindCoordinatorResponse).ErrorCode != 0 {
				return false
			}
		}
		fetch := kmsg.NewPtrOffsetFetchRequest()
		fetch.Version, fetch.Group = 2, s.id
		response, err := s.ask(1, fetch)
		return err == nil && response.(*kmsg.OffsetFetchResponse).ErrorCode == 0 && s.init(t, 0, false, 4) == nil
	})
	if err != nil {
		t.Fatal(err)
	}
	s.first = s.producers[0].id
	s.producers[1] = s.producers[0]
}

// settledCode asks until a change that is in progress has ended.
func (s *transactional) settledCode(t *testing.T, request kmsg.Request, code func(kmsg.Response) int16) (response kmsg.Response, err error) {
	t.Helper()
	failed := s.await("the end of a transaction", func() bool {
		if response, err = s.ask(1, request); err != nil {
			return true
		}
		err = kerr.ErrorForCode(code(response))
		return !errors.Is(err, kerr.ConcurrentTransactions) && !errors.Is(err, kerr.CoordinatorLoadInProgress)
	})
	if failed != nil {
		t.Fatal(failed)
	}
	return response, err
}

func (s *transactional) init(t *testing.T, who int, known bool, version int16) error {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.Version, request.TransactionalID, request.TransactionTimeoutMillis = version, &s.id, 600_000
	if known {
		request.ProducerID, request.ProducerEpoch = s.producers[who].id, s.producers[who].epoch
	}
	response, err := s.settledCode(t, request, func(r kmsg.Response) int16 { return r.(*kmsg.InitProducerIDResponse).ErrorCode })
	if err == nil {
		answer := response.(*kmsg.InitProducerIDResponse)
		s.producers[who].id, s.producers[who].epoch = answer.ProducerID, answer.ProducerEpoch
	}
	return err
}

// step lets a producer do something, and returns the answer as text.
func (s *transactional) step(t *testing.T, who, what, argument int) string {
	t.Helper()
	p := &s.producers[who]
	switch what {
	case 0, 1:
		err := s.init(t, who, what == 0, s.versionUpTo(5))
		return fmt.Sprintf("init (known: %v): producer %d, epoch %d, %v", what == 0, p.id-s.first, p.epoch, err)
	case 2, 3, 4:
		request := kmsg.NewPtrAddPartitionsToTxnRequest()
		request.Version, request.TransactionalID, request.ProducerID, request.ProducerEpoch = s.versionUpTo(3), s.id, p.id, p.epoch
		request.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: s.id, Partitions: []int32{int32(argument)}}} // 3 does not exist
		_, err := s.settledCode(t, request, func(r kmsg.Response) int16 {
			return r.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode
		})
		return fmt.Sprintf("add partition %d: %v", argument, err)
	case 5:
		request := kmsg.NewPtrAddOffsetsToTxnRequest()
		request.Version, request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Group = s.versionUpTo(4), s.id, p.id, p.epoch, s.id
		_, err := s.settledCode(t, request, func(r kmsg.Response) int16 { return r.(*kmsg.AddOffsetsToTxnResponse).ErrorCode })
		return fmt.Sprintf("add offsets: %v", err)
	case 6, 7:
		s.ended(t) // Apache's error depends on whether it has written the markers yet
		request := kmsg.NewPtrTxnOffsetCommitRequest()
		request.Version, request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Group = s.versionUpTo(4), s.id, p.id, p.epoch, s.id
		request.Generation = -1
		partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		partition.Partition, partition.Offset = int32(argument), int64(argument*10)
		request.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: s.id, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}}}
		_, err := s.settledCode(t, request, func(r kmsg.Response) int16 {
			return r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		})
		return fmt.Sprintf("commit offset of %d: %v", argument, err)
	case 8, 9:
		request := kmsg.NewPtrEndTxnRequest()
		request.Version, request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Commit = s.versionUpTo(4), s.id, p.id, p.epoch, argument > 0
		_, err := s.settledCode(t, request, func(r kmsg.Response) int16 { return r.(*kmsg.EndTxnResponse).ErrorCode })
		return fmt.Sprintf("end (commit: %v): %v", argument > 0, err)
	case 10:
		return s.offsets(t)
	default:
		return s.describe(t)
	}
}

func (s *transactional) offsets(t *testing.T) string {
	t.Helper()
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Version, request.RequireStable = 7, true
	request.Group = s.id
	request.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: s.id, Partitions: []int32{0, 1, 2}}}
	s.ended(t)
	response, err := s.ask(1, request)
	if err != nil {
		t.Fatal(err)
	}
	text := "offsets:"
	for _, p := range response.(*kmsg.OffsetFetchResponse).Topics[0].Partitions {
		text += fmt.Sprintf(" %d (%v)", p.Offset, kerr.ErrorForCode(p.ErrorCode))
	}
	return text
}

func (s *transactional) state(t *testing.T) kmsg.DescribeTransactionsResponseTransactionState {
	t.Helper()
	request := kmsg.NewPtrDescribeTransactionsRequest()
	request.TransactionalIDs = []string{s.id}
	response, err := s.ask(1, request)
	if err != nil {
		t.Fatal(err)
	}
	return response.(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
}

// ended waits for the markers of the last transaction, and returns the state after them.
func (s *transactional) ended(t *testing.T) (state kmsg.DescribeTransactionsResponseTransactionState) {
	t.Helper()
	if err := s.await("the end of the last transaction", func() bool {
		state = s.state(t)
		return state.State != "PrepareCommit" && state.State != "PrepareAbort"
	}); err != nil {
		t.Fatal(err)
	}
	return state
}

func (s *transactional) describe(t *testing.T) string {
	t.Helper()
	state := s.ended(t)
	// Apache's broker lists topics and partitions in the order of a hash set.
	slices.SortFunc(state.Topics, func(a, b kmsg.DescribeTransactionsResponseTransactionStateTopic) int {
		return strings.Compare(a.Topic, b.Topic)
	})
	for _, topic := range state.Topics {
		slices.Sort(topic.Partitions)
	}
	// After an InitProducerId, Apache's broker still returns the start of the earlier transaction.
	started := state.State != "Empty" && state.StartTimestamp > 0 && time.Since(time.UnixMilli(state.StartTimestamp)) < math.MaxInt32
	return fmt.Sprintf("%v: %s, producer %d, epoch %d, timeout %d, started %v, %v", kerr.ErrorForCode(state.ErrorCode), state.State,
		state.ProducerID-s.first, state.ProducerEpoch, state.TimeoutMillis, started, state.Topics)
}
