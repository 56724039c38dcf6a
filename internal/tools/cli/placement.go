package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
)

// placement is where the replicas of some topics are.
type placement struct {
	*admin.ClusterState
	brokers    []balance.Broker    // that run
	partitions []balance.Partition // as they will be when the moves have ended
	moving     []balance.Move
	sizes      replicaSizes
}

// readPlacement reads the topics, or without any, all.
func readPlacement(ctx context.Context, s *session, topics []string) (*placement, error) {
	if _, err := admin.CurrentAssignment(ctx, s.Client, topics); err != nil { // they must exist
		return nil, err
	}
	state, err := admin.ReadMetadata(ctx, s.Client)
	if err != nil {
		return nil, err
	}
	moves, err := admin.ListMoves(ctx, s.Client)
	if err != nil {
		return nil, err
	}
	now := &placement{ClusterState: state, moving: []balance.Move{}}
	if now.sizes, err = readSizes(ctx, s.Client, nil); err != nil {
		s.note("WARN: the sizes of some partitions are unknown, and count as 0: %v", err)
	}
	for _, b := range state.Metadata.Brokers {
		broker := balance.Broker{ID: b.NodeID}
		if b.Rack != nil {
			broker.Rack = *b.Rack
		}
		now.brokers = append(now.brokers, broker)
	}
	for _, topic := range state.Topics {
		if len(topics) > 0 && !slices.Contains(topics, topic.Name) {
			continue
		}
		for _, p := range topic.Partitions {
			planned := balance.Partition{TopicPartition: cluster.TopicPartition{Topic: p.Topic, Partition: p.Partition}, Replicas: p.Replicas}
			for _, bytes := range now.sizes[planned.TopicPartition] {
				planned.Bytes = max(planned.Bytes, bytes)
			}
			if move, runs := moves[planned.TopicPartition]; runs {
				planned.Replicas = move.Target()
				now.moving = append(now.moving, balance.Move{
					Topic: p.Topic, Partition: p.Partition, From: move.Origin(), To: move.Target(), Bytes: planned.Bytes * int64(len(move.Adding)),
				})
			}
			now.partitions = append(now.partitions, planned)
		}
	}
	return now, ctx.Err()
}

// replicaSizes has the bytes of partitions on each broker.
type replicaSizes map[cluster.TopicPartition]map[int32]int64

// readSizes returns the sizes of partitions, or of all for nil. With an error, some are missing.
func readSizes(ctx context.Context, client *admin.Client, partitions kadm.TopicsSet) (replicaSizes, error) {
	described, err := client.DescribeAllLogDirs(ctx, partitions)
	sizes := replicaSizes{}
	for id, directories := range described {
		directories.EachPartition(func(replica kadm.DescribedLogDirPartition) {
			p := cluster.TopicPartition{Topic: replica.Topic, Partition: replica.Partition}
			if sizes[p] == nil {
				sizes[p] = map[int32]int64{}
			}
			sizes[p][id] = max(sizes[p][id], replica.Size)
		})
	}
	return sizes, err
}

// on returns the partitions that have replicas on some of the brokers.
func (p *placement) on(ids []int32) (names []string) {
	named := func(id int32) bool { return slices.Contains(ids, id) }
	for _, topic := range p.Topics {
		for _, partition := range topic.Partitions {
			if slices.ContainsFunc(partition.Replicas, named) {
				names = append(names, partition.String())
			}
		}
	}
	for partition, sizes := range p.sizes { // the directories also have topics that the user may not see
		if p.Topic(partition.Topic) == nil && slices.ContainsFunc(slices.Collect(maps.Keys(sizes)), named) {
			names = append(names, partition.String())
		}
	}
	slices.Sort(names)
	return names
}

// checkRunning returns an error if the partitions have replicas on brokers that are down, except on some. Such a
// broker may return, and a move that keeps it would not end before.
func (p *placement) checkRunning(partitions []balance.Partition, except []int32) error {
	for _, partition := range partitions {
		for _, id := range partition.Replicas {
			if !p.Runs(id) && !slices.Contains(except, id) {
				return fmt.Errorf(`broker %d is down, and has a replica of %s: start it, or name it in "understudy broker retire"`, id, partition.TopicPartition)
			}
		}
	}
	return nil
}

// movable returns the moves of partitions that have a leader to copy from, and an error for the others.
func (p *placement) movable(plan []balance.Move) ([]balance.Move, error) {
	var stuck []string
	plan = slices.DeleteFunc(plan, func(move balance.Move) bool {
		if p.Topic(move.Topic).Partitions[move.Partition].Leader >= 0 {
			return false
		}
		stuck = append(stuck, move.Of().String())
		return true
	})
	if len(stuck) > 0 {
		return plan, fmt.Errorf("partitions without a leader cannot move: %s; start a broker that has their records", admin.Some(stuck))
	}
	return plan, nil
}
