package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// LogDir is a log directory of a broker. kadm's type has a map for each topic, which is too much for a large cluster.
type LogDir struct {
	Broker                  int32
	Dir                     string
	Err                     error
	TotalBytes, UsableBytes int64 // of its disk; -1: unknown
	Replicas                []DirReplica
}

// DirReplica is a replica in a log directory, or its future copy there.
type DirReplica struct {
	cluster.TopicPartition
	Size     int64
	IsFuture bool
}

// Size returns the bytes of all its replicas.
func (d *LogDir) Size() (bytes int64) {
	for _, replica := range d.Replicas {
		bytes += replica.Size
	}
	return bytes
}

// describeLogDirs asks for some partitions, or all for none, and for what some tagged fields add. The answers are
// large, so a caller asks once and decodes them in several ways.
func describeLogDirs(ctx context.Context, client *Client, partitions kadm.TopicsSet, tags ...uint32) []kgo.ResponseShard {
	request := kmsg.NewPtrDescribeLogDirsRequest()
	for _, topic := range partitions.Sorted() {
		request.Topics = append(request.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic.Topic, Partitions: topic.Partitions})
	}
	for _, tag := range tags {
		request.UnknownTags.Set(tag, nil)
	}
	return client.Requests.RequestSharded(ctx, request)
}

// decodeLogDirs returns the directories of the brokers that have answered, sorted. Its errors are those of kadm.
func decodeLogDirs(shards []kgo.ResponseShard) (dirs []LogDir, err error) {
	failed := &kadm.ShardErrors{Name: kmsg.DescribeLogDirs.Name()}
	for _, shard := range shards {
		response, _ := shard.Resp.(*kmsg.DescribeLogDirsResponse)
		if shard.Err == nil {
			shard.Err = kerr.ErrorForCode(response.ErrorCode)
		}
		if IsAny(shard.Err, kerr.ClusterAuthorizationFailed) {
			err = &kadm.AuthError{Err: shard.Err}
		}
		if shard.Err != nil {
			failed.Errs = append(failed.Errs, kadm.ShardError{Req: shard.Req, Err: shard.Err, Broker: shard.Meta})
			continue
		}
		for i := range response.Dirs {
			dirs = append(dirs, logDirOf(shard.Meta.NodeID, &response.Dirs[i]))
		}
	}
	if failed.AllFailed = len(failed.Errs) == len(shards); err == nil && len(failed.Errs) > 0 {
		err = failed
	}
	slices.SortFunc(dirs, func(a, b LogDir) int { return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Dir, b.Dir)) })
	return dirs, err
}

func logDirOf(broker int32, described *kmsg.DescribeLogDirsResponseDir) LogDir {
	dir := LogDir{
		Broker: broker, Dir: described.Dir, Err: kerr.ErrorForCode(described.ErrorCode),
		TotalBytes: described.TotalBytes, UsableBytes: described.UsableBytes, Replicas: make([]DirReplica, 0, replicasIn(described)),
	}
	for _, topic := range described.Topics {
		for _, p := range topic.Partitions {
			dir.Replicas = append(dir.Replicas, DirReplica{cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}, p.Size, p.IsFuture})
		}
	}
	return dir
}

func replicasIn(dir *kmsg.DescribeLogDirsResponseDir) (count int) {
	for i := range dir.Topics {
		count += len(dir.Topics[i].Partitions)
	}
	return count
}
