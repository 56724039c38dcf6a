package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/statemachine/host"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
)

func (b *Broker) startTransactions(log host.Log) {
	b.txnLeaders = &txnLeaders{node: b.node, replicas: b.replicas, groups: b.groups, network: b.outside.Network}
	b.markers = txn.NewMarkerWriter(b.txnLeaders, b.outside.NewRunner(), b.logger)
	b.transactions = txn.New(b.transactionConfig(log))
	b.replicas.OnRoleChange(txn.Topic, b.transactions.OnRoleChange)
	b.verifier = &transactionVerifier{node: b.node, transactions: b.transactions, askBroker: b.outside.Network.Ask}
}

func (b *Broker) transactionConfig(log host.Log) txn.Config {
	settings := &b.config.Transactions
	return txn.Config{
		Log:                log,
		Partitions:         b.sizes[txn.Topic].partitions,
		MaxTimeout:         settings.MaxTimeout,
		Expiration:         settings.Expiration,
		ExpirationInterval: settings.ExpirationInterval,
		LoadBufferBytes:    settings.LoadBufferBytes,
		WriteTimeout:       b.config.RequestTimeout,
		MessageMaxBytes:    b.config.MessageMaxBytes,
		Runner:             b.outside.NewRunner(),
		Markers:            b.markers,
		Logger:             b.logger,
	}
}

// txnLeaders sends the transaction coordinator's markers to the leaders of partitions.
type txnLeaders struct {
	*node
	replicas *replication.Manager
	groups   *group.Coordinator
	network  peers.Network
}

func (l *txnLeaders) LeaderOf(tp cluster.TopicPartition) (cluster.BrokerID, bool) {
	image := l.metadata.Image()
	partition, found := image.Partition(tp)
	if !found {
		return cluster.NoBroker, !image.Deleted(tp)
	}
	return partition.Leader, true
}

func (l *txnLeaders) WriteMarkers(ctx context.Context, leader cluster.BrokerID, markers []txn.Marker, done func([][]*kerr.Error, error)) {
	if leader == l.id {
		l.append(markers, 0, func(errs [][]*kerr.Error) { done(errs, nil) })
		return
	}
	var partitions []cluster.TopicPartition
	for i := range markers {
		partitions = append(partitions, markers[i].Partitions...)
	}
	ctx, cancel := l.whileLeading(ctx, leader, partitions)
	defer cancel()
	response, err := l.network.Ask(ctx, leader, markersRequest(markers))
	if err != nil {
		done(nil, err)
		return
	}
	done(markersAnswer(markers, response.(*kmsg.WriteTxnMarkersResponse)), nil)
}

func markersRequest(markers []txn.Marker) *kmsg.WriteTxnMarkersRequest {
	request := kmsg.NewPtrWriteTxnMarkersRequest()
	request.SetVersion(1)
	for _, m := range markers {
		marker := kmsg.NewWriteTxnMarkersRequestMarker()
		marker.ProducerID, marker.ProducerEpoch, marker.Committed = m.Producer.ID, m.Producer.Epoch, m.Commit
		marker.CoordinatorEpoch = int32(m.CoordinatorEpoch)
		for _, tp := range m.Partitions { // sorted
			if last := len(marker.Topics) - 1; last < 0 || marker.Topics[last].Topic != tp.Topic {
				marker.Topics = append(marker.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: tp.Topic})
			}
			topic := &marker.Topics[len(marker.Topics)-1]
			topic.Partitions = append(topic.Partitions, tp.Partition)
		}
		request.Markers = append(request.Markers, marker)
	}
	return request
}

// markersAnswer returns the errors of a response in the order of the markers. If the response lacks
// a partition, its error makes the coordinator send the marker again.
func markersAnswer(markers []txn.Marker, response *kmsg.WriteTxnMarkersResponse) [][]*kerr.Error {
	type place struct {
		producer int64
		tp       cluster.TopicPartition
	}
	codes := map[place]int16{}
	for i := range response.Markers {
		for _, topic := range response.Markers[i].Topics {
			for _, partition := range topic.Partitions {
				codes[place{response.Markers[i].ProducerID, cluster.TopicPartition{Topic: topic.Topic, Partition: partition.Partition}}] = partition.ErrorCode
			}
		}
	}
	errs := make([][]*kerr.Error, len(markers))
	for i, m := range markers {
		for _, tp := range m.Partitions {
			code, found := codes[place{m.Producer.ID, tp}]
			if !found {
				code = kerr.UnknownServerError.Code
			}
			errs[i] = append(errs[i], kerr.TypedErrorForCode(code))
		}
	}
	return errs
}

// append writes markers to partitions that this broker leads. connection is the number of the
// connection on which they came, 0 if this broker is the coordinator. When a marker in the offsets
// topic is replicated, the offsets of its transaction become visible.
func (l *txnLeaders) append(markers []txn.Marker, connection uint64, done func(errs [][]*kerr.Error)) {
	var parts []replication.AppendPart
	now := l.runner.Now().UnixMilli()
	for _, m := range markers {
		kind := record.Abort
		if m.Commit {
			kind = record.Commit
		}
		for _, tp := range m.Partitions {
			marker := record.Marker{Type: kind, CoordinatorEpoch: int32(m.CoordinatorEpoch)}
			parts = append(parts, replication.AppendPart{TP: tp, Records: record.BuildMarker(marker, m.Producer.ID, m.Producer.Epoch, 0, now)})
		}
	}
	l.replicas.Append(replication.AppendRequest{
		Parts: parts, Acks: replication.AcksAll, Timeout: l.config.RequestTimeout, Origin: commitlog.Coordinator, Connection: connection,
	}, func(results []replication.AppendResult) {
		errs := make([][]*kerr.Error, len(markers))
		for i, m := range markers {
			for _, tp := range m.Partitions {
				err := results[0].Err
				results = results[1:]
				if err == nil && tp.Topic == group.Topic {
					l.groups.EndTransaction(tp.Partition, m.Producer.ID, m.Commit)
				}
				errs[i] = append(errs[i], refusal.Of(err))
			}
		}
		done(errs)
	})
}

// transactionVerifier asks coordinators whether partitions belong to a transaction.
type transactionVerifier struct {
	*node
	enabled      atomic.Bool // transaction.partition.verification.enable
	transactions *txn.Coordinator
	// askBroker sends a request to another broker, and waits for the response.
	askBroker func(ctx context.Context, id cluster.BrokerID, request kmsg.Request) (kmsg.Response, error)
}

// verify asks the coordinator whether a producer has an open transaction with these partitions,
// which this broker leads (KIP-890). With add, the coordinator adds them to the transaction.
func (v *transactionVerifier) verify(id string, p lifecycle.Producer, partitions []cluster.TopicPartition, add bool) []*kerr.Error {
	leader, err := v.coordinator(id)
	switch {
	case err == nil && leader == v.id && add:
		var code *kerr.Error
		added := make(chan struct{})
		v.transactions.AddPartitions(id, p, partitions, func(got *kerr.Error) { code = got; close(added) })
		v.runner.Wait(context.Background(), time.Time{}, added)
		return slices.Repeat([]*kerr.Error{code}, len(partitions))
	case err == nil && leader == v.id:
		return v.transactions.Verify(id, p, partitions)
	}
	var errs []*kerr.Error
	if err == nil {
		errs, err = v.ask(leader, id, p, partitions, add)
	}
	if err != nil {
		v.logger.Debug("transaction could not be verified; the producer tries again", "transactionalId", id, "coordinator", int32(leader), "error", err)
		return slices.Repeat([]*kerr.Error{kerr.CoordinatorNotAvailable}, len(partitions))
	}
	return errs
}

// coordinator returns the broker that leads a transactional id's partition.
func (v *transactionVerifier) coordinator(id string) (cluster.BrokerID, error) {
	tp := cluster.TopicPartition{Topic: txn.Topic, Partition: v.transactions.PartitionOf(id)}
	partition, found := v.metadata.Image().Partition(tp)
	if !found || partition.Leader < 0 {
		return cluster.NoBroker, fmt.Errorf("%s has no leader", tp)
	}
	return partition.Leader, nil
}

const (
	// batchedAddPartitions is the first version of AddPartitionsToTxn that can ask without adding.
	batchedAddPartitions = 4
	// Producers that use these versions do not add partitions to their transactions themselves (KIP-890
	// part 2). They only use them if the cluster has the feature transaction.version 2.
	addingProduce, addingTxnOffsetCommit = 12, 5
)

func (v *transactionVerifier) ask(coordinator cluster.BrokerID, id string, p lifecycle.Producer, partitions []cluster.TopicPartition, add bool) ([]*kerr.Error, error) {
	ctx, cancel := v.whileLeading(context.Background(), coordinator, []cluster.TopicPartition{{Topic: txn.Topic, Partition: v.transactions.PartitionOf(id)}})
	defer cancel()
	asked := kmsg.NewAddPartitionsToTxnRequestTransaction()
	asked.TransactionalID, asked.ProducerID, asked.ProducerEpoch, asked.VerifyOnly = id, p.ID, p.Epoch, !add
	for _, tp := range partitions {
		asked.Topics = append(asked.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: tp.Topic, Partitions: []int32{tp.Partition}})
	}
	request := kmsg.NewPtrAddPartitionsToTxnRequest()
	request.Transactions = append(request.Transactions, asked)
	request.SetVersion(batchedAddPartitions)
	answer, err := v.askBroker(ctx, coordinator, request)
	if err != nil {
		return nil, err
	}
	errs := make([]*kerr.Error, len(partitions))
	if request.GetVersion() < batchedAddPartitions {
		return errs, nil // an old broker does not know; like Kafka, accept the batch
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
