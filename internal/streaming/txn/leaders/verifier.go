package leaders

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/streaming/wire"
)

// Verifier asks coordinators whether partitions belong to a transaction.
type Verifier struct {
	*Broker
	Enabled      atomic.Bool // transaction.partition.verification.enable
	Transactions *txn.Coordinator
	AwaitSize    func() // waits briefly for the number of partitions of txn.Topic
}

// A coordinator adds partitions one request at a time, and a producer writes to all its leaders together. Some clients
// pause for seconds after an error, so the leader asks again, as Kafka 4's does (add.partitions.to.txn.retry.backoff.*).
const (
	addPause    = 2 * time.Millisecond
	addPauseMax = 20 * time.Millisecond
	addAttempts = 10
)

// Verify asks the coordinator whether a producer has an open transaction with these partitions,
// which this broker leads (KIP-890). With add, the coordinator adds them to the transaction.
func (v *Verifier) Verify(id string, p lifecycle.Producer, partitions []cluster.TopicPartition, add bool) []*kerr.Error {
	if v.Transactions.PartitionOf(id) < 0 { // the topic is newer than this broker's start
		v.AwaitSize()
	}
	if !add {
		return v.verifyOnce(id, p, partitions, false)
	}
	return untilAdded(v.Runner, func() []*kerr.Error { return v.verifyOnce(id, p, partitions, true) })
}

func untilAdded(runner background.Runner, add func() []*kerr.Error) []*kerr.Error {
	retry := background.Retry{First: addPause, Last: addPauseMax}
	for attempt := 1; ; attempt++ {
		errs := add()
		if attempt == addAttempts || !slices.Contains(errs, kerr.ConcurrentTransactions) {
			return errs
		}
		background.Sleep(context.Background(), runner, retry.Next())
	}
}

func (v *Verifier) verifyOnce(id string, p lifecycle.Producer, partitions []cluster.TopicPartition, add bool) []*kerr.Error {
	leader, err := v.coordinator(id)
	switch {
	case err == nil && leader == v.ID && add:
		var code *kerr.Error
		added := make(chan struct{})
		v.Transactions.AddPartitions(id, p, partitions, func(got *kerr.Error) { code = got; close(added) })
		v.Runner.Wait(context.Background(), time.Time{}, added)
		return slices.Repeat([]*kerr.Error{code}, len(partitions))
	case err == nil && leader == v.ID:
		return v.Transactions.Verify(id, p, partitions)
	}
	var errs []*kerr.Error
	if err == nil {
		errs, err = v.ask(leader, id, p, partitions, add)
	}
	if err != nil {
		v.Logger.Debug("transaction could not be verified; the producer tries again", "transactionalId", id, "coordinator", int32(leader), "error", err)
		return slices.Repeat([]*kerr.Error{kerr.CoordinatorNotAvailable}, len(partitions))
	}
	return errs
}

// coordinator returns the broker that leads a transactional id's partition.
func (v *Verifier) coordinator(id string) (cluster.BrokerID, error) {
	tp := cluster.TopicPartition{Topic: txn.Topic, Partition: v.Transactions.PartitionOf(id)}
	partition, found := v.Metadata.Image().Partition(tp)
	if !found || partition.Leader < 0 {
		return cluster.NoBroker, fmt.Errorf("%s has no leader", tp)
	}
	return partition.Leader, nil
}

// BatchedAddPartitions is the first version of AddPartitionsToTxn that can ask without adding.
const BatchedAddPartitions = 4

func (v *Verifier) ask(coordinator cluster.BrokerID, id string, p lifecycle.Producer, partitions []cluster.TopicPartition, add bool) ([]*kerr.Error, error) {
	ctx, cancel := v.whileLeading(context.Background(), coordinator, []cluster.TopicPartition{{Topic: txn.Topic, Partition: v.Transactions.PartitionOf(id)}})
	defer cancel()
	// If the link to the coordinator is broken, the controller may move these partitions, and not the coordinator.
	ctx, cancelToo := v.whileLeading(ctx, v.ID, slices.DeleteFunc(slices.Clone(partitions), func(tp cluster.TopicPartition) bool {
		state, _ := v.Metadata.Image().Partition(tp)
		return state.Leader != v.ID
	}))
	defer cancelToo()
	asked := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: id, ProducerID: p.ID, ProducerEpoch: p.Epoch, VerifyOnly: !add}
	for _, tp := range partitions {
		asked.Topics = append(asked.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: tp.Topic, Partitions: []int32{tp.Partition}})
	}
	request := kmsg.NewPtrAddPartitionsToTxnRequest()
	request.Transactions = append(request.Transactions, asked)
	request.SetVersion(BatchedAddPartitions)
	answer, err := v.Network.Ask(ctx, coordinator, request)
	errs := make([]*kerr.Error, len(partitions))
	switch old := errors.Is(err, wire.ErrNotServed); {
	case old && add: // no marker would ever end the transaction in these partitions
		return slices.Repeat([]*kerr.Error{kerr.InvalidTxnState}, len(partitions)), nil
	case old: // a coordinator before Kafka 3.6 cannot be asked; like Kafka, accept the batch
		return errs, nil
	case err != nil:
		return nil, err
	}
	response := answer.(*kmsg.AddPartitionsToTxnResponse)
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return nil, err
	}
	codes := map[cluster.TopicPartition]int16{}
	for i := range response.Transactions {
		for _, topic := range response.Transactions[i].Topics {
			for _, partition := range topic.Partitions {
				codes[cluster.TopicPartition{Topic: topic.Topic, Partition: partition.Partition}] = partition.ErrorCode
			}
		}
	}
	for i, tp := range partitions {
		code, found := codes[tp]
		if !found {
			return nil, errors.New("the coordinator's answer lacks a partition")
		}
		errs[i] = kerr.TypedErrorForCode(code)
	}
	return errs, nil
}
