package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"path"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// Folder is a partition's directory on a broker.
type Folder struct {
	Broker     int32
	Path       string
	Topic      string
	Partition  int32
	Size       int64
	OtherID    string // the topic id on disk, if the cluster's topic has another one
	OnlyCopy   bool   // see cluster.OnlyCopyTag
	RepairRoom int64  // see cluster.RepairRoomTag

	Truncations []cluster.Truncation
	Tier        *cluster.TierStatus // nil without tiered storage, and from Apache's brokers
}

// decodeFolders lists the partitions on the disks of brokers, their strays, and the brokers that have not answered.
func decodeFolders(shards []kgo.ResponseShard) (folders []Folder, strays []KeptCopy, failed []int32) {
	count := 0
	for _, shard := range shards {
		if response, ok := shard.Resp.(*kmsg.DescribeLogDirsResponse); ok && shard.Err == nil {
			for i := range response.Dirs {
				count += replicasIn(&response.Dirs[i])
			}
		}
	}
	folders = slices.Grow(folders, count)
	for _, shard := range shards {
		response, ok := shard.Resp.(*kmsg.DescribeLogDirsResponse)
		if shard.Err != nil || !ok || response.ErrorCode != 0 && response.ErrorCode != kerr.ClusterAuthorizationFailed.Code {
			failed = append(failed, shard.Meta.NodeID)
			continue
		}
		for _, dir := range response.Dirs {
			if kerr.ErrorForCode(dir.ErrorCode) != nil {
				continue
			}
			strays = append(strays, decodeStrays(shard.Meta.NodeID, &dir.UnknownTags)...)
			for _, topic := range dir.Topics {
				for i := range topic.Partitions {
					p := &topic.Partitions[i]
					if p.IsFuture {
						continue
					}
					f := Folder{Broker: shard.Meta.NodeID, Path: path.Join(dir.Dir, topic.Topic+"-"+strconv.Itoa(int(p.Partition))), Topic: topic.Topic, Partition: p.Partition, Size: p.Size}
					p.UnknownTags.Each(func(tag uint32, value []byte) {
						f.OnlyCopy = f.OnlyCopy || tag == cluster.OnlyCopyTag
						if tag == cluster.OtherTopicIDTag && len(value) == len(cluster.TopicID{}) {
							f.OtherID = cluster.TopicID(value).String()
						}
						if tag == cluster.TruncationsTag && json.Unmarshal(value, &f.Truncations) != nil {
							f.Truncations = nil // another server uses the tag
						}
						if tag == cluster.RepairRoomTag {
							f.RepairRoom, _ = strconv.ParseInt(string(value), 10, 64) // 0 if another server uses the tag
						}
						if tag == cluster.TierTag && json.Unmarshal(value, &f.Tier) != nil {
							f.Tier = nil
						}
					})
					folders = append(folders, f)
				}
			}
		}
	}
	return folders, strays, failed
}

func decodeStrays(broker int32, tags *kmsg.Tags) (copies []KeptCopy) {
	var strays []cluster.Stray
	if value, _ := cluster.Tagged(tags, cluster.StraysTag); json.Unmarshal(value, &strays) != nil {
		return nil
	}
	for _, stray := range strays {
		copies = append(copies, KeptCopy{cluster.TopicPartition{Topic: stray.Topic, Partition: stray.Partition}, broker, stray.Path, false})
	}
	return copies
}

// KeptCopy is a folder in which a broker keeps acknowledged records that its partition has lost.
type KeptCopy struct {
	Partition cluster.TopicPartition
	Broker    int32
	Path      string
	Doubtful  bool // the broker does not know whether they were acknowledged
}

// KeptCopies returns those of the brokers that answer, and the running brokers that could not be checked.
func KeptCopies(ctx context.Context, client *Client) (copies []KeptCopy, silent []int32) {
	asking, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	folders, copies, silent := decodeFolders(describeLogDirs(asking, client, nil, cluster.StraysTag, cluster.TierTag))
	state, err := ReadMetadata(ctx, client)
	for _, f := range folders {
		tp := cluster.TopicPartition{Topic: f.Topic, Partition: f.Partition}
		if err != nil && !slices.Contains(silent, f.Broker) { // any of its folders may be a former replica
			silent = append(silent, f.Broker)
		}
		if f.OnlyCopy {
			copies = append(copies, KeptCopy{tp, f.Broker, f.Path, false})
		} else if err == nil && state.isLeftover(&f) { // a leader may still confirm its records
			copies = append(copies, KeptCopy{tp, f.Broker, f.Path, state.Topic(f.Topic).Partitions[f.Partition].Leader >= 0})
		}
		for _, t := range f.Truncations {
			if kept := cmp.Or(t.Path, t.DoubtfulPath); kept != "" {
				copies = append(copies, KeptCopy{tp, f.Broker, kept, t.Path == ""})
			}
		}
	}
	return copies, silent
}

// isLeftover reports whether a folder has records of a partition that is on other brokers.
func (s *ClusterState) isLeftover(f *Folder) bool {
	topic := s.Topic(f.Topic)
	return f.Size > 0 && f.OtherID == "" && !s.Assigns(f) && topic != nil && uint(f.Partition) < uint(len(topic.Partitions))
}

// dropNewFolders forgets the folders of replicas that were assigned after the metadata were read, which would look unused.
func (s *ClusterState) dropNewFolders(ctx context.Context, client *Client) {
	if !slices.ContainsFunc(s.Folders, func(f Folder) bool { return !s.Assigns(&f) }) {
		return
	}
	if later, err := ReadMetadata(ctx, client); err == nil {
		s.Folders = slices.DeleteFunc(s.Folders, func(f Folder) bool { return !s.Assigns(&f) && later.Assigns(&f) })
	}
}

// Assigns reports whether the cluster has a replica in a folder.
func (s *ClusterState) Assigns(f *Folder) bool {
	topic := s.Topic(f.Topic)
	return topic != nil && uint(f.Partition) < uint(len(topic.Partitions)) && slices.Contains(topic.Partitions[f.Partition].Replicas, f.Broker)
}

// DirSpace is what one of our brokers says of the room in a log directory.
type DirSpace struct {
	Broker int32
	Dir    string
	cluster.DiskSpace
}

// decodeSpaces returns the answers to cluster.DiskSpaceTag. Apache's brokers give none.
func decodeSpaces(shards []kgo.ResponseShard) (spaces []DirSpace) {
	for _, shard := range shards {
		response, ok := shard.Resp.(*kmsg.DescribeLogDirsResponse)
		if shard.Err != nil || !ok {
			continue
		}
		for _, dir := range response.Dirs {
			dir.UnknownTags.Each(func(tag uint32, value []byte) {
				found := DirSpace{Broker: shard.Meta.NodeID, Dir: dir.Dir}
				if tag == cluster.DiskSpaceTag && json.Unmarshal(value, &found.DiskSpace) == nil {
					spaces = append(spaces, found)
				}
			})
		}
	}
	slices.SortFunc(spaces, func(a, b DirSpace) int { return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Dir, b.Dir)) })
	return spaces
}
