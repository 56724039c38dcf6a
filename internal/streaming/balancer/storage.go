package balancer

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
)

// measureTimeout bounds the wait for a broker's description of its disks.
const measureTimeout = 15 * time.Second

// storage is what the brokers have on their disks.
type storage struct {
	sizes    map[cluster.TopicPartition]int64 // of the largest replica
	dirs     map[int32][]balance.Directory    // those that work, by broker
	replicas map[replica]stored
	failures map[int32]error // of the brokers that are missing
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

// measure asks some brokers at the same time.
func measure(ctx context.Context, network peers.Network, brokers []cluster.Broker) *storage {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	responses, errs := make([]kmsg.Response, len(brokers)), make([]error, len(brokers))
	var asking sync.WaitGroup
	for i := range brokers {
		request := kmsg.NewPtrDescribeLogDirsRequest()
		request.SetVersion(request.MaxVersion())
		request.UnknownTags.Set(cluster.DiskSpaceTag, nil)
		asking.Go(func() { responses[i], errs[i] = network.Ask(ctx, brokers[i].ID, request) })
	}
	asking.Wait()
	s := &storage{map[cluster.TopicPartition]int64{}, map[int32][]balance.Directory{}, map[replica]stored{}, map[int32]error{}}
	for i, err := range errs {
		id := int32(brokers[i].ID)
		if err == nil {
			err = s.add(id, responses[i].(*kmsg.DescribeLogDirsResponse))
		}
		if err != nil {
			s.failures[id] = fmt.Errorf("describe the log directories of broker %d: %w", id, err)
		}
	}
	return s
}

func (s *storage) add(id int32, response *kmsg.DescribeLogDirsResponse) error {
	for _, dir := range response.Dirs {
		logs := int64(0)
		for _, topic := range dir.Topics {
			for _, p := range topic.Partitions {
				tp := cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
				s.sizes[tp], s.replicas[replica{tp, id, p.IsFuture}] = max(s.sizes[tp], p.Size), stored{dir.Dir, p.Size}
				logs += p.Size
			}
		}
		var space *cluster.DiskSpace
		if value, _ := cluster.Tagged(&dir.UnknownTags, cluster.DiskSpaceTag); json.Unmarshal(value, &space) != nil {
			space = nil
		}
		if dir.ErrorCode == 0 {
			s.dirs[id] = balance.AppendDirectory(s.dirs[id], dir.Dir, dir.TotalBytes, dir.UsableBytes, logs, space)
		}
	}
	return kerr.ErrorForCode(response.ErrorCode)
}

// missing returns how much a replica still has to copy.
func (s *storage) missing(r replica) int64 { return s.sizes[r.TopicPartition] - s.replicas[r].bytes }

// claimForMoves takes the room that the copies under way still need. The repair of lost replicas does not wait for them.
func (s *storage) claimForMoves(moving map[cluster.TopicPartition]balance.Move) {
	claim := func(r replica) { balance.Claim(s.dirs[r.broker], s.replicas[r].dir, s.missing(r)) }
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

// hindrance says why a replica cannot get in sync, or is empty.
func (s *storage) hindrance(image *metadata.Image, p *metadata.Partition, r replica) string {
	switch id := cluster.BrokerID(r.broker); {
	case !image.Alive(p.Leader):
		return "there is no leader"
	case slices.Contains(p.ISR, id):
	case !image.Alive(id):
		return fmt.Sprintf("broker %d is down", id)
	case slices.Contains(p.Offline, id):
		return fmt.Sprintf("the replica on broker %d is offline", id)
	case balance.IsFull(s.dirs[r.broker], s.replicas[r].dir):
		return fmt.Sprintf("a disk of broker %d is full", id)
	}
	return ""
}
