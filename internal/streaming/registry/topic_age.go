package registry

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/crc32"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// TopicClock counts the creations and deletions of topics in one cluster. A new topic's id has its reading.
// So a folder of a topic that the ensemble does not know shows whether the topic was deleted, or is newer
// than a restored backup.
//
//	bytes 0-7    random
//	bytes 8-11   CRC-32 of the znode /cluster/id
//	bytes 12-15  cversion of /brokers/topics before the creation
//
// The ids of Apache's brokers and of other clusters show neither.
type TopicClock struct{ cluster, changes uint32 }

// TopicClock returns the present reading.
func (r *Registry) TopicClock(ctx context.Context) (TopicClock, error) {
	read := r.doAll(ctx, []zkclient.Op{zkclient.GetData(PathClusterID, false), zkclient.Exists(PathTopics, false)})
	return TopicClock{crc32.ChecksumIEEE(read[0].Data), uint32(read[1].Stat.Cversion)}, cmp.Or(read[0].Err, read[1].Err)
}

// NewID returns the id for a topic that is created now.
func (c TopicClock) NewID() cluster.TopicID {
	id := NewTopicID()
	binary.BigEndian.PutUint32(id[8:], c.cluster)
	binary.BigEndian.PutUint32(id[12:], c.changes)
	return id
}

// Before reports whether the ensemble is known to be from before a topic's creation.
func (c TopicClock) Before(id cluster.TopicID) bool {
	return binary.BigEndian.Uint32(id[8:]) == c.cluster && c.changes <= binary.BigEndian.Uint32(id[12:])
}

// After reports whether the ensemble is known to have changed its topics since the moment before a topic's creation.
func (c TopicClock) After(id cluster.TopicID) bool {
	return binary.BigEndian.Uint32(id[8:]) == c.cluster && !c.Before(id)
}
