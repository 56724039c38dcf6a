package api

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/wire"
)

// DescribeLogDirs (key 35), versions 0 to 4: the partitions in each log directory. A null list
// means all partitions. v2 flexible; v3 an error code for the whole response; v4 the size of the
// volume. cluster.OtherTopicIDTag and cluster.TruncationsTag are our own.

func (h *partitionHandlers) describeLogDirsAPI() api {
	return api{key: 35, max: 4, handle: h.handleDescribeLogDirs, needs: onCluster(access.Describe)}
}

func (h *partitionHandlers) handleDescribeLogDirs(request *wire.Request) {
	body := request.Body.(*kmsg.DescribeLogDirsRequest)
	var wanted map[cluster.TopicPartition]bool
	if body.Topics != nil {
		wanted = map[cluster.TopicPartition]bool{}
		for i := range body.Topics {
			for _, number := range body.Topics[i].Partitions {
				wanted[cluster.TopicPartition{Topic: body.Topics[i].Topic, Partition: number}] = true
			}
		}
	}
	go func() { // it asks the file system
		response := respond[*kmsg.DescribeLogDirsResponse](request)
		logs := h.logs.All()
		for _, dir := range h.config.LogDirs {
			response.Dirs = append(response.Dirs, h.describeLogDir(dir, logs, wanted))
		}
		request.Reply(response)
	}()
}

// describeLogDir describes one directory, with the wanted logs (nil: all).
func (h *partitionHandlers) describeLogDir(dir string, logs []*commitlog.Log, wanted map[cluster.TopicPartition]bool) kmsg.DescribeLogDirsResponseDir {
	answer := kmsg.NewDescribeLogDirsResponseDir()
	answer.Dir = dir
	if absolute, err := filepath.Abs(dir); err == nil {
		answer.Dir = absolute
	}
	if h.dirFailed(dir) {
		answer.ErrorCode = kerr.KafkaStorageError.Code
		return answer
	}
	answer.TotalBytes, answer.UsableBytes = vfs.VolumeSize(dir)
	byTopic := map[string]*kmsg.DescribeLogDirsResponseDirTopic{}
	for _, log := range logs {
		tp := log.TopicPartition()
		if log.Dir() != dir || wanted != nil && !wanted[tp] {
			continue
		}
		topic := byTopic[tp.Topic]
		if topic == nil {
			topic = &kmsg.DescribeLogDirsResponseDirTopic{Topic: tp.Topic}
			byTopic[tp.Topic] = topic
		}
		partition := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		partition.Partition, partition.Size = tp.Partition, log.Size()
		partition.OffsetLag = max(int64(log.HighWatermark()-log.EndOffset()), 0)
		if id, current := log.TopicID(), h.metadata.Image().TopicID(tp.Topic); id != current && !id.IsZero() && !current.IsZero() {
			partition.UnknownTags.Set(cluster.OtherTopicIDTag, id[:])
		}
		if truncations := encodeTruncations(log); truncations != nil {
			partition.UnknownTags.Set(cluster.TruncationsTag, truncations)
		}
		topic.Partitions = append(topic.Partitions, partition)
	}
	for _, topic := range byTopic {
		slices.SortFunc(topic.Partitions, func(a, b kmsg.DescribeLogDirsResponseDirTopicPartition) int {
			return int(a.Partition) - int(b.Partition)
		})
		answer.Topics = append(answer.Topics, *topic)
	}
	slices.SortFunc(answer.Topics, func(a, b kmsg.DescribeLogDirsResponseDirTopic) int { return strings.Compare(a.Topic, b.Topic) })
	return answer
}

// encodeTruncations returns the value of cluster.TruncationsTag, or nil.
func encodeTruncations(log *commitlog.Log) []byte {
	var all []cluster.Truncation
	for _, t := range log.Truncations() {
		all = append(all, cluster.Truncation{From: t.From, End: t.End, Committed: t.Committed, TimeMs: t.TimeMs, Path: t.Path})
	}
	if all == nil {
		return nil
	}
	data, _ := json.Marshal(all) // numbers and strings cannot fail
	return data
}
