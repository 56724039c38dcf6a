package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/txn"
)

// Session returns the broker's present ZooKeeper session.
func (b *Broker) Session() zkclient.Session { return b.session.Client().Session() }

// Partition returns the state of a partition, according to this broker's metadata.
func (b *Broker) Partition(tp cluster.TopicPartition) (metadata.Partition, bool) {
	return b.metadata.Image().Partition(tp)
}

// AwaitReplicas waits until all replicas of all partitions are in sync, and the given number of
// brokers is alive. The ensemble has to confirm this broker's metadata, which are outdated after a pause.
func (b *Broker) AwaitReplicas(ctx context.Context, brokers int) error {
	for retry := registry.Retry(); ; {
		image, err := b.metadata.WaitFor(ctx, func(image *metadata.Image) bool { return isWhole(image, brokers) })
		if err != nil {
			return err
		}
		if stored, err := b.registry.Overview(ctx); err == nil && len(stored.Brokers) >= brokers && agrees(image, stored) {
			return nil
		}
		if !background.Sleep(ctx, b.runner, retry.Next()) {
			return ctx.Err()
		}
	}
}

func isWhole(image *metadata.Image, brokers int) bool {
	for topic := range image.Topics() {
		if slices.ContainsFunc(topic.Partitions, func(p *metadata.Partition) bool { return p != nil && len(p.ISR) < len(p.Replicas) }) {
			return false
		}
	}
	return len(image.Brokers()) >= brokers
}

// agrees reports whether an image has the stored states, and the controller has no reason to change them.
func agrees(image *metadata.Image, stored *journal.Overview) bool {
	return len(stored.Unresponsive) == 0 && !slices.ContainsFunc(stored.States, func(state journal.State) bool {
		returned := func(b cluster.Broker) bool { return slices.Contains(state.ISR, b.ID) && state.Predates(b.Epoch) }
		p, known := image.Partition(state.Partition)
		return known && (p.LeaderEpoch != state.LeaderEpoch || len(p.ISR) != len(state.ISR) || slices.ContainsFunc(stored.Brokers, returned))
	})
}

// TimeOutTransaction ends the open transaction of an id, as its timeout does. It returns
// NOT_COORDINATOR if another broker coordinates the id.
func (b *Broker) TimeOutTransaction(ctx context.Context, id string) error {
	done := make(chan *kerr.Error, 1)
	b.transactions.TimeOut(id, func(code *kerr.Error) { done <- code })
	select {
	case code := <-done:
		if code != nil {
			return code
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// MoveLeader makes another in-sync replica the leader of a partition. For that, it becomes the
// preferred one. MoveLeader returns when this broker's metadata names the new leader.
func (b *Broker) MoveLeader(ctx context.Context, tp cluster.TopicPartition, to cluster.BrokerID) error {
	state, found := b.Partition(tp)
	if !found {
		return fmt.Errorf("there is no partition %s", tp)
	}
	if !slices.Contains(state.ISR, to) {
		return fmt.Errorf("broker %d is not an in-sync replica of %s: choose one of %v", to, tp, state.ISR)
	}
	others := slices.DeleteFunc(slices.Clone(state.Replicas), func(id cluster.BrokerID) bool { return id == to })
	if err := b.Reorder(ctx, tp, append([]cluster.BrokerID{to}, others...)); err != nil {
		return err
	}
	return b.ElectPreferred(ctx, func(p cluster.TopicPartition) bool { return p == tp })
}

// Reorder changes the order of a partition's replicas, and returns when this broker's metadata has it. It does nothing
// if the partition is gone, or has other replicas.
func (b *Broker) Reorder(ctx context.Context, tp cluster.TopicPartition, replicas []cluster.BrokerID) error {
	settled := func(image *metadata.Image) bool {
		state, _ := image.Partition(tp)
		return slices.Equal(state.Replicas, replicas) ||
			!slices.Equal(slices.Sorted(slices.Values(state.Replicas)), slices.Sorted(slices.Values(replicas)))
	}
	if settled(b.metadata.Image()) {
		return nil
	}
	ordered := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: tp.Partition}
	for _, id := range replicas {
		ordered.Replicas = append(ordered.Replicas, int32(id))
	}
	assign := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	assign.TimeoutMillis = int32(b.config.RequestTimeout.Milliseconds())
	assign.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: tp.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{ordered},
	}}
	if err := b.askController(ctx, assign); err != nil {
		return err
	}
	_, err := b.metadata.WaitFor(ctx, settled)
	return err
}

// ElectPreferred lets the first replica lead in the chosen partitions, as far as it is in sync. It returns when this
// broker's metadata says so.
func (b *Broker) ElectPreferred(ctx context.Context, chosen func(cluster.TopicPartition) bool) error {
	for retry, asked := registry.Retry(), false; ; asked = true {
		elect := &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: int32(b.config.RequestTimeout.Milliseconds())}
		for topic := range b.metadata.Image().Topics() {
			wanted := kmsg.ElectLeadersRequestTopic{Topic: topic.Name}
			for number, p := range topic.Partitions {
				tp := cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)}
				canReturn := p != nil && len(p.Replicas) > 0 && p.Leader != p.Replicas[0] && slices.Contains(p.ISR, p.Replicas[0])
				if canReturn && chosen(tp) {
					wanted.Partitions = append(wanted.Partitions, tp.Partition)
				}
			}
			if len(wanted.Partitions) > 0 {
				elect.Topics = append(elect.Topics, wanted)
			}
		}
		if len(elect.Topics) == 0 {
			return nil
		}
		if asked && !background.Sleep(ctx, b.runner, retry.Next()) {
			return fmt.Errorf("the preferred replicas of %s do not lead: %w", elect.Topics[0].Topic, ctx.Err())
		}
		// This broker's metadata can be behind the controller's.
		if err := b.askController(ctx, elect); err != nil && !errors.Is(err, kerr.ElectionNotNeeded) && !kerr.IsRetriable(err) {
			return err
		}
	}
}

// CoordinatorPartition returns the partition whose leader coordinates a group or, without one, a transactional id.
// Its number is -1 if this broker's metadata lacks the topic.
func (b *Broker) CoordinatorPartition(groupID, transactionalID string) cluster.TopicPartition {
	tp, id := cluster.TopicPartition{Topic: group.Topic, Partition: -1}, groupID
	if groupID == "" {
		tp.Topic, id = txn.Topic, transactionalID
	}
	if topic := b.metadata.Image().Topic(tp.Topic); topic != nil && len(topic.Partitions) > 0 {
		tp.Partition = cluster.InternalPartition(id, int32(len(topic.Partitions)))
	}
	return tp
}

// askController sends a request about partitions to the controller, and returns the first error of the response.
// It asks again until a controller answers: there may be an election.
func (b *Broker) askController(ctx context.Context, request kmsg.Request) error {
	for retry := registry.Retry(); ; {
		response, err := b.peers.AskController(ctx, request)
		if err == nil {
			if err = firstError(response); !errors.Is(err, kerr.NotController) {
				return err
			}
		}
		if !background.Sleep(ctx, b.runner, retry.Next()) {
			return fmt.Errorf("no controller answers: %w", err)
		}
	}
}

func firstError(response kmsg.Response) error {
	var codes []int16
	switch response := response.(type) {
	case *kmsg.AlterPartitionAssignmentsResponse:
		codes = append(codes, response.ErrorCode)
		for _, topic := range response.Topics {
			for _, partition := range topic.Partitions {
				codes = append(codes, partition.ErrorCode)
			}
		}
	case *kmsg.FindCoordinatorResponse:
		return withMessage(response.ErrorCode, response.ErrorMessage)
	case *kmsg.CreateTopicsResponse:
		for _, topic := range response.Topics {
			if topic.ErrorCode != 0 && topic.ErrorCode != kerr.RequestTimedOut.Code { // CreateTopic does not let it wait for leaders
				return withMessage(topic.ErrorCode, topic.ErrorMessage)
			}
		}
	case *kmsg.ElectLeadersResponse:
		codes = append(codes, response.ErrorCode)
		for _, topic := range response.Topics {
			for _, partition := range topic.Partitions {
				codes = append(codes, partition.ErrorCode)
			}
		}
	}
	for _, code := range codes {
		if err := kerr.ErrorForCode(code); err != nil {
			return err
		}
	}
	return nil
}
