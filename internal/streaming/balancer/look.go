package balancer

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// look asks the controller and the brokers. A broker whose room is unknown gets no replica, unless it may not be asked:
// that would never change.
func (b *Balancer) look(ctx context.Context, image *metadata.Image) (*view, error) {
	moving, err := b.moving(ctx)
	if err != nil {
		return nil, err
	}
	v := &view{}
	if v.cordoned, err = b.registry.Cordoned(ctx); err != nil {
		return nil, err
	}
	disks := measure(ctx, b.Peers, image.Brokers())
	disks.claimForMoves(moving)
	b.blocked = disks.progressOf(image, moving).blocked
	for _, broker := range image.Brokers() {
		id := int32(broker.ID)
		closed := slices.Contains(v.cordoned, broker.ID)
		if err := disks.failures[id]; errors.Is(err, kerr.ClusterAuthorizationFailed) {
			b.Logger.Warn("balancing without the sizes of partitions", "error", err)
		} else if err != nil {
			closed, v.unmeasured = true, err
		}
		own := disks.dirs[id]
		closed = closed || len(own) > 0 && !slices.ContainsFunc(own, func(dir balance.Directory) bool { return !dir.Closed })
		v.brokers = append(v.brokers, balance.Broker{ID: id, Rack: broker.Rack, Closed: closed, Directories: own})
	}
	for tp, p := range partitionsOf(image) {
		one := disks.describe(image, tp, p, targetOf(tp, p, moving))
		one.moves = moving[tp].To != nil && b.blocked[tp] == ""
		v.partitions = append(v.partitions, one)
	}
	return v, nil
}

func (s *storage) describe(image *metadata.Image, tp cluster.TopicPartition, p *metadata.Partition, target []int32) partition {
	one := partition{led: image.Alive(p.Leader)}
	one.Partition = balance.Partition{TopicPartition: tp, Replicas: target, Bytes: s.sizes[tp], Directories: map[int32]string{}}
	for _, id := range cluster.BrokerIDs(target) {
		r := replica{TopicPartition: tp, broker: int32(id)}
		if one.Directories[r.broker] = s.replicas[r].dir; slices.Contains(p.ISR, id) {
			continue
		}
		one.Lagging, one.catchesUp = append(one.Lagging, r.broker), one.catchesUp || s.hindrance(image, p, r) == ""
		if image.Alive(id) && slices.Contains(p.Offline, id) {
			one.Offline = append(one.Offline, r.broker)
		}
	}
	return one
}

// targetOf returns the replicas that a partition has when its move has ended.
func targetOf(tp cluster.TopicPartition, p *metadata.Partition, moving map[cluster.TopicPartition]balance.Move) []int32 {
	if move, runs := moving[tp]; runs {
		return move.To
	}
	return numbers(p.Replicas)
}

func numbers(ids []cluster.BrokerID) []int32 {
	list := make([]int32, len(ids))
	for i, id := range ids {
		list[i] = int32(id)
	}
	return list
}

func partitionsOf(image *metadata.Image) iter.Seq2[cluster.TopicPartition, *metadata.Partition] {
	return func(yield func(cluster.TopicPartition, *metadata.Partition) bool) {
		for topic := range image.Topics() {
			for number, p := range topic.Partitions {
				if p != nil && len(p.Replicas) > 0 && !yield(cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)}, p) {
					return
				}
			}
		}
	}
}
