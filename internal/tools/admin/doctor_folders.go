package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// folder is a partition's directory on a broker.
type folder struct {
	broker    int32
	path      string
	topic     string
	partition int32
	size      int64
	otherID   string // the topic id on disk, if the cluster's topic has another one

	truncations []cluster.Truncation
}

// readFolders lists the partitions on the disks of all brokers, and the brokers that do not answer.
func readFolders(ctx context.Context, client *Client) (folders []folder, failed []int32) {
	for _, shard := range client.Requests.RequestSharded(ctx, kmsg.NewPtrDescribeLogDirsRequest()) {
		response, ok := shard.Resp.(*kmsg.DescribeLogDirsResponse)
		if shard.Err != nil || !ok || response.ErrorCode != 0 && response.ErrorCode != kerr.ClusterAuthorizationFailed.Code {
			failed = append(failed, shard.Meta.NodeID)
			continue
		}
		for _, dir := range response.Dirs {
			if kerr.ErrorForCode(dir.ErrorCode) != nil {
				continue
			}
			for _, topic := range dir.Topics {
				for i := range topic.Partitions {
					p := &topic.Partitions[i]
					if p.IsFuture {
						continue
					}
					f := folder{broker: shard.Meta.NodeID, path: path.Join(dir.Dir, fmt.Sprintf("%s-%d", topic.Topic, p.Partition)), topic: topic.Topic, partition: p.Partition, size: p.Size}
					p.UnknownTags.Each(func(tag uint32, value []byte) {
						if tag == cluster.OtherTopicIDTag && len(value) == len(cluster.TopicID{}) {
							f.otherID = cluster.TopicID(value).String()
						}
						if tag == cluster.TruncationsTag && json.Unmarshal(value, &f.truncations) != nil {
							f.truncations = nil // another server uses the tag
						}
					})
					folders = append(folders, f)
				}
			}
		}
	}
	return folders, failed
}

// KeptCopy is a folder in which a broker keeps acknowledged records that its partition has lost.
type KeptCopy struct {
	Partition cluster.TopicPartition
	Broker    int32
	Path      string
	Doubtful  bool // the broker does not know whether they were acknowledged
}

// KeptCopies returns those of the brokers that answer, and the other brokers that run.
func KeptCopies(ctx context.Context, client *Client) (copies []KeptCopy, silent []int32) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	folders, silent := readFolders(ctx, client)
	for _, f := range folders {
		for _, t := range f.truncations {
			if kept := cmp.Or(t.Path, t.DoubtfulPath); kept != "" {
				copies = append(copies, KeptCopy{cluster.TopicPartition{Topic: f.topic, Partition: f.partition}, f.broker, kept, t.Path == ""})
			}
		}
	}
	return copies, silent
}

// dropNewFolders forgets the folders of replicas that were assigned after the metadata were read, which would look unused.
func (s *ClusterState) dropNewFolders(ctx context.Context, client *Client) {
	if !slices.ContainsFunc(s.folders, func(f folder) bool { return !s.assigns(&f) }) {
		return
	}
	if later, err := ReadMetadata(ctx, client); err == nil {
		s.folders = slices.DeleteFunc(s.folders, func(f folder) bool { return !s.assigns(&f) && later.assigns(&f) })
	}
}

// assigns reports whether the cluster has a replica in a folder.
func (s *ClusterState) assigns(f *folder) bool {
	topic := s.Topic(f.topic)
	return topic != nil && uint(f.partition) < uint(len(topic.Partitions)) && slices.Contains(topic.Partitions[f.partition].Replicas, f.broker)
}

// largerCopies returns the folders of a partition that have more bytes than those of its in-sync replicas.
func (s *ClusterState) largerCopies(p *Partition) (copies []folder) {
	var largest int64
	for _, f := range s.folders {
		if f.topic != p.Topic || f.partition != p.Partition || f.otherID != "" {
			continue
		}
		if copies = append(copies, f); slices.Contains(p.InSync, f.broker) {
			largest = max(largest, f.size)
		}
	}
	return slices.DeleteFunc(copies, func(f folder) bool { return f.size <= largest })
}

// checkFolders finds partitions on disk that the cluster does not use.
func (s *ClusterState) checkFolders() Findings {
	var found Findings
	ids, replicas := map[string]string{}, map[string][]int32{}
	for _, t := range s.Topics {
		ids[t.Name] = t.ID
		for _, p := range t.Partitions {
			replicas[p.String()] = p.Replicas
		}
	}
	unused := map[int32][]string{}
	for _, f := range s.folders {
		name := fmt.Sprintf("%s-%d", f.topic, f.partition)
		switch assigned := slices.Contains(replicas[name], f.broker); {
		case assigned && f.otherID != "":
			found.add(Critical, fmt.Sprintf("Broker %d does not serve %s: the topic has the id %s, but the records in %s have the id %s.", f.broker, name, ids[f.topic], f.path, f.otherID),
				"The topic was created again, or ZooKeeper was restored. To serve the folder's records, if no replica has others: stop all "+
					"brokers of the topic, delete the file partition.metadata in all its folders, start the brokers, and set the offsets of "+
					"its groups again. If the records are of a deleted topic, stop the broker, move the folder away, and start the broker.")
		case assigned, s.mayHide(f.topic):
		case f.otherID == "" && f.size > 0 && s.lostByElection(&f, s.at):
			one := found.add(Warning, fmt.Sprintf("Broker %d may have the only copy of acknowledged records of %s, in %s: an election "+
				"has lost some, and the broker is no replica any more.", f.broker, name, f.path),
				"Send again what you need before you move the folder away. On that broker, Apache's tool shows the records:",
				dumpCommand(f.path))
			one.Kind, one.Topic = RecordsLost, f.topic
		default:
			unused[f.broker] = append(unused[f.broker], f.path)
		}
	}
	for _, id := range s.Brokers {
		if len(unused[id]) > 0 {
			found.add(Note, fmt.Sprintf("Broker %d has partitions on disk that the cluster has not assigned to it: %s.", id, Some(unused[id])),
				"After a restore or a loss of ZooKeeper they may be the only copies: before producers start, create the topics again with "+
					"the same partitions and brokers, and repeat the reassignments. Otherwise stop the broker, and move the folders away.")
		}
	}
	return found
}
