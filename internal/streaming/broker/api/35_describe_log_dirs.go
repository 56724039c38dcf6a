package api

import (
	"encoding/json"
	"path/filepath"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/wire"
)

// DescribeLogDirs (key 35), versions 0 to 4: the partitions in each log directory. A null list
// means all partitions. v2 flexible; v3 an error code for the whole response; v4 the size of the
// volume. The tagged fields are our own.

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
	_, withSpace := cluster.Tagged(&body.UnknownTags, cluster.DiskSpaceTag)
	_, withStrays := cluster.Tagged(&body.UnknownTags, cluster.StraysTag)
	_, withTier := cluster.Tagged(&body.UnknownTags, cluster.TierTag)
	go func() { // it asks the file system
		response := respond[*kmsg.DescribeLogDirsResponse](request)
		replicas := h.describeReplicas(request, wanted, withTier)
		for _, dir := range h.config.LogDirs {
			response.Dirs = append(response.Dirs, h.describeLogDir(request, dir, replicas[filepath.Clean(dir)], withSpace, withStrays))
		}
		request.Reply(response)
	}()
}

// describeReplicas describes the wanted logs (nil: all) and their futures by directory, in order of topic and partition.
func (h *partitionHandlers) describeReplicas(request *wire.Request, wanted map[cluster.TopicPartition]bool, withTier bool) map[string][]kmsg.DescribeLogDirsResponseDirTopic {
	byDir := map[string][]kmsg.DescribeLogDirsResponseDirTopic{}
	add := func(dir, topic string, partition kmsg.DescribeLogDirsResponseDirTopicPartition) {
		topics := byDir[dir]
		if len(topics) == 0 || topics[len(topics)-1].Topic != topic {
			topics = append(topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: topic})
		}
		last := &topics[len(topics)-1]
		last.Partitions, byDir[dir] = append(last.Partitions, partition), topics
	}
	for _, log := range h.logs.All() {
		tp := log.TopicPartition()
		if wanted != nil && !wanted[tp] {
			continue
		}
		dir, future := log.Locate()
		add(dir, tp.Topic, h.describeReplica(request, log, withTier))
		if future != nil {
			add(future.Dir, tp.Topic, kmsg.DescribeLogDirsResponseDirTopicPartition{
				Partition: tp.Partition, Size: future.Size, OffsetLag: max(int64(log.EndOffset()-future.End), 0), IsFuture: true,
			})
		}
	}
	return byDir
}

func (h *partitionHandlers) describeReplica(request *wire.Request, log *commitlog.Log, withTier bool) kmsg.DescribeLogDirsResponseDirTopicPartition {
	tp := log.TopicPartition()
	partition := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
	partition.Partition, partition.Size = tp.Partition, log.Size()
	partition.OffsetLag = max(int64(log.HighWatermark()-log.EndOffset()), 0)
	switch id, current := log.TopicID(), h.metadata.Image().TopicID(tp.Topic); {
	case id.IsZero() || id == current:
	case current.IsZero():
		request.AddPrivate(&partition.UnknownTags, cluster.UnknownTopicIDTag, id[:])
	default:
		request.AddPrivate(&partition.UnknownTags, cluster.OtherTopicIDTag, id[:])
	}
	if truncations := encodeTruncations(log); truncations != nil {
		request.AddPrivate(&partition.UnknownTags, cluster.TruncationsTag, truncations)
	}
	if log.OnlyCopy() {
		request.AddPrivate(&partition.UnknownTags, cluster.OnlyCopyTag, nil)
	}
	if bytes := h.replicas.RoomForRepair(log); bytes > 0 {
		request.AddPrivate(&partition.UnknownTags, cluster.RepairRoomTag, strconv.AppendInt(nil, bytes, 10))
	}
	if withTier {
		if status := h.tierStatus(log); status != nil {
			encoded, _ := json.Marshal(status) // numbers and strings
			request.AddPrivate(&partition.UnknownTags, cluster.TierTag, encoded)
		}
	}
	return partition
}

func (h *partitionHandlers) describeLogDir(request *wire.Request, dir string, topics []kmsg.DescribeLogDirsResponseDirTopic, withSpace, withStrays bool) kmsg.DescribeLogDirsResponseDir {
	answer := kmsg.NewDescribeLogDirsResponseDir()
	answer.Dir = dir
	if absolute, err := filepath.Abs(dir); err == nil {
		answer.Dir = absolute
	}
	if h.dirFailed(dir) {
		answer.ErrorCode = kerr.KafkaStorageError.Code
		return answer
	}
	answer.Topics = topics
	volume, answered := h.volumes.describe(dir, h.readVolume)
	answer.TotalBytes, answer.UsableBytes = volume.totalBytes, volume.usableBytes
	if withStrays && answered {
		h.addStrays(request, &answer)
	}
	if space, known := h.logs.Directories().Space(answer.Dir); known && withSpace {
		if space.Volume = volume.id; volume.corrected && !space.Full {
			space.RoomBytes = max(volume.usableBytes-space.ReserveBytes, 0)
		}
		space.ClockUnconfirmed = h.clock.Waits()
		own, ensemble := h.clock.Offsets(h.runner.Now())
		space.ClockAheadSeconds, space.EnsembleAheadSeconds = int64(own.Seconds()), int64(ensemble.Seconds())
		data, _ := json.Marshal(space) // numbers and strings cannot fail
		request.AddPrivate(&answer.UnknownTags, cluster.DiskSpaceTag, data)
	}
	return answer
}

func (h *partitionHandlers) addStrays(request *wire.Request, answer *kmsg.DescribeLogDirsResponseDir) {
	if strays := h.logs.Strays(answer.Dir); strays != nil {
		data, _ := json.Marshal(strays) // numbers and strings cannot fail
		request.AddPrivate(&answer.UnknownTags, cluster.StraysTag, data)
	}
}

// encodeTruncations returns the value of cluster.TruncationsTag, or nil.
func encodeTruncations(log *commitlog.Log) []byte {
	var all []cluster.Truncation
	for _, t := range log.Truncations() {
		one := cluster.Truncation{
			From: t.From, End: t.End, Committed: t.Committed, TimeMs: t.TimeMs, Path: t.Path, Obstacle: t.Obstacle, Remote: t.Remote, GivenUp: t.GivenUp,
		}
		if !t.Permanent() {
			one.Path, one.DoubtfulPath = "", t.Path
		}
		all = append(all, one)
	}
	if all == nil {
		return nil
	}
	data, _ := json.Marshal(all) // numbers and strings cannot fail
	return data
}
