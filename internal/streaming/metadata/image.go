// Package metadata holds a broker's view of its cluster: the live brokers, the controller, and the
// leader, replicas and in-sync set of every partition. The controller sends it with UpdateMetadata
// (Kafka: ZkMetadataCache).
//
// The Cache hands out an Image, which never changes. Readers take it without a lock and see one
// consistent state. Topics are divided into shards, and an update copies only the shards that it
// changes, so that a small update of a large cluster is cheap.
//
// A LeaderAndIsr changes the image immediately, too (OverlayLeaderAndISR). The controller sends
// UpdateMetadata later; a client that asks in between would otherwise be sent back to a dead
// broker.
//
// When a broker starts, its image is empty, and a controller can take a while to announce a large
// cluster. So what the image lacks need not be missing in the cluster. Image.Complete and
// Image.Deleted tell the two apart.
//
// The cache serialises updates. Only WaitFor and Await block.
package metadata

import (
	"cmp"
	"iter"
	"slices"

	"understudy/internal/streaming/cluster"
)

// Image is an immutable state of the cluster's metadata. Callers must not change the values that
// its methods return.
type Image struct {
	controllerID    cluster.BrokerID
	controllerEpoch cluster.ControllerEpoch
	brokers         []cluster.Broker // alive, sorted by id
	arrivals        int
	shards          [shardCount]shard
	topicCount      int
	partitionCount  int
	topicsVersion   uint64
	leadership      Leadership
	shares          map[cluster.BrokerID]Share // none is zero
	arrived         map[cluster.BrokerID]int   // of the live brokers: see Arrival
	// completeSince is the epoch of the last controller that has announced everything, or
	// incomplete. unsettled are the topics that existed then without a state for each partition.
	completeSince cluster.ControllerEpoch
	unsettled     map[string]bool
	superseded    chan struct{} // closed when there is a newer image
}

// incomplete is the Image.completeSince of a broker to which no controller has announced everything.
const incomplete cluster.ControllerEpoch = -1

const shardCount = 256

// shard holds the topics whose names hash to it, and the names of the topics whose ids do.
type shard struct {
	topics map[string]*Topic
	names  map[cluster.TopicID]string
	inSync brokerFilter // of all topics that it has had
}

// Topic is one topic. Partitions is indexed by partition number. An entry is nil if the controller
// has not sent the state of that partition.
type Topic struct {
	Name       string
	ID         cluster.TopicID // zero if it has none
	Partitions []*Partition
	inSync     brokerFilter // has every broker that is in one of its ISRs, and maybe others
}

// Partition is one partition's state.
type Partition struct {
	cluster.PartitionState
	Replicas []cluster.BrokerID // in the order of preference
	Offline  []cluster.BrokerID // replicas whose broker or log directory is down
	// FormerLeader is the last other broker that this image has known as the leader, or NoBroker.
	FormerLeader cluster.BrokerID
}

// Share counts the partitions that name a broker.
type Share struct{ Leads, Replicas, Offline int }

// ControllerID returns the id of the active controller, or NoBroker.
func (i *Image) ControllerID() cluster.BrokerID { return i.controllerID }

// ControllerEpoch returns the epoch of the controller that sent the last UpdateMetadata.
func (i *Image) ControllerEpoch() cluster.ControllerEpoch { return i.controllerEpoch }

// Brokers returns the live brokers, sorted by id.
func (i *Image) Brokers() []cluster.Broker { return i.brokers }

// Arrivals counts how often a broker has become live. Another program may then have the same id.
func (i *Image) Arrivals() int { return i.arrivals }

// Arrival returns what Arrivals was when a live broker had last become live, or 0.
func (i *Image) Arrival(id cluster.BrokerID) int { return i.arrived[id] }

// Broker returns a live broker.
func (i *Image) Broker(id cluster.BrokerID) (*cluster.Broker, bool) {
	at, found := slices.BinarySearchFunc(i.brokers, id, func(b cluster.Broker, id cluster.BrokerID) int {
		return cmp.Compare(b.ID, id)
	})
	if !found {
		return nil, false
	}
	return &i.brokers[at], true
}

// Alive reports whether a broker is live.
func (i *Image) Alive(id cluster.BrokerID) bool {
	_, found := i.Broker(id)
	return found
}

// Endpoint returns a live broker's endpoint on a listener.
func (i *Image) Endpoint(id cluster.BrokerID, listener string) (cluster.Endpoint, bool) {
	broker, found := i.Broker(id)
	if !found {
		return cluster.Endpoint{}, false
	}
	return broker.Endpoint(listener)
}

// Superseded returns a channel that is closed when there is a newer image.
func (i *Image) Superseded() <-chan struct{} { return i.superseded }

// Topic returns the topic with this name, or nil.
func (i *Image) Topic(name string) *Topic { return i.shards[nameShard(name)].topics[name] }

// TopicName returns the name of the topic with an id.
func (i *Image) TopicName(id cluster.TopicID) (string, bool) {
	name, found := i.shards[idShard(id)].names[id]
	return name, found
}

// TopicID returns a topic's id; the zero id if the topic is unknown or has none.
func (i *Image) TopicID(name string) cluster.TopicID {
	if topic := i.Topic(name); topic != nil {
		return topic.ID
	}
	return cluster.TopicID{}
}

// Partition returns a partition's state.
func (i *Image) Partition(tp cluster.TopicPartition) (Partition, bool) {
	topic := i.Topic(tp.Topic)
	if topic == nil || tp.Partition < 0 || int(tp.Partition) >= len(topic.Partitions) || topic.Partitions[tp.Partition] == nil {
		return Partition{}, false
	}
	return *topic.Partitions[tp.Partition], true
}

// Complete reports whether a controller has announced all topics since this broker started. After
// that, the image only lacks what has changed within the last moments.
func (i *Image) Complete() bool { return i.completeSince != incomplete }

// Current reports whether the present controller has announced all topics. Between two controllers,
// an announcement can be lost.
func (i *Image) Current() bool { return i.Complete() && i.completeSince == i.controllerEpoch }

// Deleted reports whether a partition that has existed was deleted. The result is false if the
// image has the partition, or if it may only lack it: then the caller has to ask again later.
func (i *Image) Deleted(tp cluster.TopicPartition) bool {
	_, found := i.Partition(tp)
	return !found && i.Current() && !i.unsettled[tp.Topic]
}

// Topics yields every topic, in no particular order.
func (i *Image) Topics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for at := range i.shards {
			for _, topic := range i.shards[at].topics {
				if !yield(topic) {
					return
				}
			}
		}
	}
}

// TopicCount returns the number of topics.
func (i *Image) TopicCount() int { return i.topicCount }

// PartitionCount returns the number of partitions of all topics.
func (i *Image) PartitionCount() int { return i.partitionCount }

// LeadsAny reports whether a broker leads a partition.
func (i *Image) LeadsAny(id cluster.BrokerID) bool { return i.shares[id].Leads > 0 }

// Hosts yields the brokers that have replicas, whether they are alive or not, in no particular order.
func (i *Image) Hosts() iter.Seq2[cluster.BrokerID, Share] {
	return func(yield func(cluster.BrokerID, Share) bool) {
		for id, share := range i.shares {
			if share.Replicas > 0 && !yield(id, share) {
				return
			}
		}
	}
}

// TopicsVersion grows whenever a topic or a partition is created or deleted.
func (i *Image) TopicsVersion() uint64 { return i.topicsVersion }

// nameShard is FNV-1a folded to the number of shards.
func nameShard(name string) int {
	hash := uint32(2166136261)
	for at := 0; at < len(name); at++ {
		hash = (hash ^ uint32(name[at])) * 16777619
	}
	return int((hash ^ hash>>16) % shardCount)
}

// idShard uses a byte of the id that is random in every UUID version 4.
func idShard(id cluster.TopicID) int { return int(id[15]) % shardCount }

// AllLed reports whether every partition of a topic is known and has a live leader.
func (i *Image) AllLed(name string) bool {
	topic := i.Topic(name)
	return topic != nil && len(topic.Partitions) > 0 && !slices.ContainsFunc(topic.Partitions, func(p *Partition) bool {
		return p == nil || !i.Alive(p.Leader)
	})
}
