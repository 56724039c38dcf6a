package registry

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/crc32"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// TopicClock counts the deletions of topics in one cluster. A new topic's id has its reading.
// So a folder of a topic that the ensemble does not know shows whether the topic was deleted, or is newer
// than a restored backup.
//
//	bytes 0-7    random
//	bytes 8-11   CRC-32 of the znode /cluster/id
//	bytes 12-15  how many children /brokers/topics had lost before the creation
//
// The ids of Apache's brokers and of other clusters show neither.
type TopicClock struct{ cluster, deletions uint32 }

// TopicClock returns the present reading.
func (r *Registry) TopicClock(ctx context.Context) (TopicClock, error) {
	read := r.doAll(ctx, []zkclient.Op{zkclient.GetData(PathClusterID, false), zkclient.Exists(PathTopics, false)})
	deletions := (read[1].Stat.Cversion - read[1].Stat.NumChildren) / 2 // cversion counts creations, too
	return TopicClock{crc32.ChecksumIEEE(read[0].Data), uint32(deletions)}, cmp.Or(read[0].Err, read[1].Err)
}

// NewID returns the id for a topic that is created now.
func (c TopicClock) NewID() cluster.TopicID {
	id := NewTopicID()
	binary.BigEndian.PutUint32(id[8:], c.cluster)
	binary.BigEndian.PutUint32(id[12:], c.deletions)
	return id
}

// Before reports whether the ensemble is known not to have deleted a topic. If it lacks it, it has forgotten it.
func (c TopicClock) Before(id cluster.TopicID) bool {
	return binary.BigEndian.Uint32(id[8:]) == c.cluster && c.deletions <= binary.BigEndian.Uint32(id[12:])
}

// Unused reports whether the ensemble has never deleted a topic. Then it has forgotten any that it lacks, whatever the id.
func (c TopicClock) Unused() bool { return c.deletions == 0 }

// After reports whether the ensemble is known to have deleted some topic since this one was created.
func (c TopicClock) After(id cluster.TopicID) bool {
	return binary.BigEndian.Uint32(id[8:]) == c.cluster && !c.Before(id)
}
