package balancer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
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

// targetOf returns the replicas that a partition has when its move has ended.
func targetOf(tp cluster.TopicPartition, p *metadata.Partition, moving map[cluster.TopicPartition]balance.Move) (ids []int32) {
	if move, runs := moving[tp]; runs {
		return move.To
	}
	for _, id := range p.Replicas {
		ids = append(ids, int32(id))
	}
	return ids
}

func (b *Balancer) look(ctx context.Context, image *metadata.Image) (*view, error) {
	moving, err := b.moving(ctx)
	if err != nil {
		return nil, err
	}
	v := &view{}
	if v.cordoned, err = b.Registry.Cordoned(ctx); err != nil {
		return nil, err
	}
	disks, err := b.measure(ctx, image)
	if err != nil { // lost replicas must not wait for this
		b.Logger.Warn("balancing without the sizes of partitions", "error", err)
	}
	disks.claimForMoves(moving)
	for _, broker := range image.Brokers() {
		own := disks.dirs[int32(broker.ID)]
		closed := slices.Contains(v.cordoned, broker.ID) || len(own) > 0 && !slices.ContainsFunc(own, func(dir balance.Directory) bool { return !dir.Closed })
		v.brokers = append(v.brokers, balance.Broker{ID: int32(broker.ID), Rack: broker.Rack, Closed: closed, Directories: own})
	}
	for topic := range image.Topics() {
		for number, p := range topic.Partitions {
			if tp := (cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)}); p != nil {
				v.partitions = append(v.partitions, partition{
					Partition: balance.Partition{TopicPartition: tp, Replicas: targetOf(tp, p, moving), Bytes: disks.sizes[tp]},
					led:       image.Alive(p.Leader), settled: moving[tp].To == nil && len(p.ISR) == len(p.Replicas),
				})
			}
		}
	}
	return v, nil
}

// storage is what the brokers have on their disks.
type storage struct {
	sizes    map[cluster.TopicPartition]int64 // of the largest replica
	dirs     map[int32][]balance.Directory    // those that work, by broker
	replicas map[replica]stored
}

type replica struct {
	cluster.TopicPartition
	broker int32
	future bool // the copy of a move between log directories
}

type stored struct {
	dir   string
	bytes int64
}

// claimForMoves takes the room that the copies under way still need. The repair of lost replicas does not wait for them.
func (s *storage) claimForMoves(moving map[cluster.TopicPartition]balance.Move) {
	claim := func(r replica) {
		balance.Claim(s.dirs[r.broker], s.replicas[r].dir, s.sizes[r.TopicPartition]-s.replicas[r].bytes)
	}
	for r := range s.replicas {
		if r.future {
			claim(r)
		}
	}
	for _, tp := range slices.SortedFunc(maps.Keys(moving), cluster.TopicPartition.Compare) {
		move := moving[tp]
		for _, id := range move.Added() {
			claim(replica{TopicPartition: tp, broker: id})
		}
	}
}

// measure asks all brokers that run. With an error, the storage is empty.
func (b *Balancer) measure(ctx context.Context, image *metadata.Image) (storage, error) {
	s := storage{map[cluster.TopicPartition]int64{}, map[int32][]balance.Directory{}, map[replica]stored{}}
	for _, broker := range image.Brokers() {
		request := kmsg.NewPtrDescribeLogDirsRequest()
		request.SetVersion(request.MaxVersion())
		request.UnknownTags.Set(cluster.DiskSpaceTag, nil)
		response, err := b.Peers.Ask(ctx, broker.ID, request)
		if err == nil {
			err = kerr.ErrorForCode(response.(*kmsg.DescribeLogDirsResponse).ErrorCode)
		}
		if err != nil {
			return storage{}, fmt.Errorf("describe the log directories of broker %d: %w", broker.ID, err)
		}
		id := int32(broker.ID)
		for _, dir := range response.(*kmsg.DescribeLogDirsResponse).Dirs {
			var space *cluster.DiskSpace
			dir.UnknownTags.Each(func(tag uint32, value []byte) {
				if tag == cluster.DiskSpaceTag && json.Unmarshal(value, &space) != nil {
					space = nil
				}
			})
			if dir.ErrorCode == 0 {
				s.dirs[id] = append(s.dirs[id], balance.NewDirectory(dir.Dir, dir.TotalBytes, dir.UsableBytes, space))
			}
			for _, topic := range dir.Topics {
				for _, p := range topic.Partitions {
					tp := cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
					s.sizes[tp], s.replicas[replica{tp, id, p.IsFuture}] = max(s.sizes[tp], p.Size), stored{dir.Dir, p.Size}
				}
			}
		}
	}
	return s, nil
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
