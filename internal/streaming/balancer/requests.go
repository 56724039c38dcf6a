package balancer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
)

// ask waits for the controller's response to a request.
func ask[Request, Response any](ctx context.Context, send func(Request, func(Response)), request Request) (response Response, err error) {
	answered := make(chan Response, 1)
	send(request, func(response Response) { answered <- response })
	select {
	case response = <-answered:
		return response, nil
	case <-ctx.Done():
		return response, ctx.Err()
	}
}

// moving returns the reassignments that run.
func (b *Balancer) moving(ctx context.Context) (map[cluster.TopicPartition]balance.Move, error) {
	response, err := ask(ctx, b.Controller.ListPartitionReassignments, kmsg.NewPtrListPartitionReassignmentsRequest())
	if err != nil {
		return nil, err
	}
	moves := map[cluster.TopicPartition]balance.Move{}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			without := func(ids []int32) []int32 {
				return slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return slices.Contains(ids, id) })
			}
			move := balance.Move{Topic: topic.Topic, Partition: p.Partition, From: without(p.AddingReplicas), To: without(p.RemovingReplicas)}
			moves[move.Of()] = move
		}
	}
	return moves, kerr.ErrorForCode(response.ErrorCode)
}

// announce tells the brokers in which log directories to create the replicas of some moves. Lost replicas must not wait
// for this, so a broker that refuses chooses by itself.
func (b *Balancer) announce(ctx context.Context, moves []balance.Move) {
	dirs := map[int32][]kmsg.AlterReplicaLogDirsRequestDir{}
	for _, move := range moves {
		for i, dir := range move.Directories {
			if dir != balance.AnyDirectory {
				topics := []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: move.Topic, Partitions: []int32{move.Partition}}}
				dirs[move.To[i]] = append(dirs[move.To[i]], kmsg.AlterReplicaLogDirsRequestDir{Dir: dir, Topics: topics})
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(dirs)) {
		request := &kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: dirs[id]}
		b.epoch.AddTo(&request.UnknownTags)
		if _, err := b.Peers.Ask(ctx, cluster.BrokerID(id), request); err != nil {
			b.Logger.Warn("balancing without a choice of log directories", "broker", id, "error", err)
		}
	}
}

func (b *Balancer) reassign(ctx context.Context, moves []balance.Move) error {
	b.announce(ctx, moves)
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	for _, move := range moves {
		request.Topics = append(request.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{
			Topic: move.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: move.Partition, Replicas: move.To}},
		})
	}
	response, err := ask(ctx, b.Controller.AlterPartitionReassignments, request)
	if err != nil {
		return err
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				return fmt.Errorf("move %s-%d: %w", topic.Topic, p.Partition, err)
			}
		}
	}
	return kerr.ErrorForCode(response.ErrorCode)
}

// electLeaders lets the first replicas lead where they can. The other partitions keep their leaders.
func (b *Balancer) electLeaders(ctx context.Context, moves []balance.Move) error {
	if len(moves) == 0 {
		return nil // a request without topics would mean all
	}
	request := kmsg.NewPtrElectLeadersRequest()
	for _, move := range moves {
		request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: move.Topic, Partitions: []int32{move.Partition}})
	}
	_, err := ask(ctx, b.Controller.ElectLeaders, request)
	return err
}
