package metadata

import (
	"maps"
	"slices"

	"understudy/internal/streaming/cluster"
)

// draft is the next image while an update builds it. It starts as a shallow copy of the current
// image, and copies each shard and topic before the first write to it.
type draft struct {
	image      *Image
	ownTopics  [shardCount]bool
	ownNames   [shardCount]bool
	freshTopic map[string]*Topic // topics that this draft has copied or created
	removed    []cluster.TopicPartition
}

func newDraft(from *Image) *draft {
	image := *from
	image.shares, image.superseded = maps.Clone(from.shares), make(chan struct{})
	return &draft{image: &image, freshTopic: map[string]*Topic{}}
}

func (d *draft) topics(name string) map[string]*Topic {
	at := nameShard(name)
	if !d.ownTopics[at] {
		d.ownTopics[at] = true
		if d.image.shards[at].topics == nil {
			d.image.shards[at].topics = map[string]*Topic{}
		} else {
			d.image.shards[at].topics = maps.Clone(d.image.shards[at].topics)
		}
	}
	return d.image.shards[at].topics
}

func (d *draft) names(id cluster.TopicID) map[cluster.TopicID]string {
	at := idShard(id)
	if !d.ownNames[at] {
		d.ownNames[at] = true
		if d.image.shards[at].names == nil {
			d.image.shards[at].names = map[cluster.TopicID]string{}
		} else {
			d.image.shards[at].names = maps.Clone(d.image.shards[at].names)
		}
	}
	return d.image.shards[at].names
}

// topic returns the draft's own copy of a topic. It creates the topic if it is missing.
func (d *draft) topic(name string) *Topic {
	if own := d.freshTopic[name]; own != nil {
		return own
	}
	own := &Topic{Name: name}
	topics := d.topics(name)
	if old := topics[name]; old != nil {
		own.ID, own.Partitions, own.inSync = old.ID, slices.Clone(old.Partitions), old.inSync
	} else {
		d.image.topicCount++
	}
	topics[name] = own
	d.freshTopic[name] = own
	return own
}

// identify sets a topic's id. If the topic had another id, it was deleted and recreated, and this
// broker missed the deletion. So its old partitions are removed.
func (d *draft) identify(name string, id cluster.TopicID) {
	topic := d.topic(name)
	if topic.ID == id {
		return
	}
	if !topic.ID.IsZero() {
		delete(d.names(topic.ID), topic.ID)
		for partition := range topic.Partitions {
			d.noteRemoved(name, int32(partition))
			d.unset(topic, int32(partition))
		}
		topic.Partitions = nil
	}
	topic.ID = id
	d.names(id)[id] = name
	d.image.topicsVersion++
}

// set inserts or replaces a partition.
func (d *draft) set(name string, partition int32, state *Partition) {
	topic := d.topic(name)
	if missing := int(partition) + 1 - len(topic.Partitions); missing > 0 {
		topic.Partitions = append(topic.Partitions, make([]*Partition, missing)...)
	}
	state.FormerLeader = cluster.NoBroker
	old := topic.Partitions[partition]
	if old != nil {
		state.FormerLeader = old.FormerLeader
		if old.Leader != state.Leader && old.Leader != cluster.NoBroker {
			state.FormerLeader = old.Leader
		}
	} else {
		d.image.partitionCount++
		d.image.topicsVersion++
	}
	d.recount(topic, partition, state)
	topic.Partitions[partition] = state
	topic.inSync.add(state.ISR)
	d.image.shards[nameShard(name)].inSync.add(state.ISR)
}

// recount changes the sums of the image before a partition gets its next state. That or the present one may be nil.
func (d *draft) recount(topic *Topic, partition int32, next *Partition) {
	old := topic.Partitions[partition]
	sameReplicas := old != nil && next != nil && slices.Equal(old.Replicas, next.Replicas) && slices.Equal(old.Offline, next.Offline)
	count := func(p *Partition, sign int) {
		if p == nil {
			return
		}
		d.image.leadership.count(topic.Name, partition, p, sign)
		d.addShare(p.Leader, Share{Leads: sign})
		for i := 0; i < len(p.Replicas) && !sameReplicas; i++ {
			share := Share{Replicas: sign}
			if slices.Contains(p.Offline, p.Replicas[i]) {
				share.Offline = sign
			}
			d.addShare(p.Replicas[i], share)
		}
	}
	count(next, 1)
	count(old, -1)
}

func (d *draft) addShare(id cluster.BrokerID, more Share) {
	share := d.image.shares[id]
	share = Share{share.Leads + more.Leads, share.Replicas + more.Replicas, share.Offline + more.Offline}
	if d.image.shares[id] = share; share == (Share{}) {
		delete(d.image.shares, id)
	}
}

// noteArrivals follows a change of the live brokers.
func (d *draft) noteArrivals(joined []cluster.BrokerID) {
	arrived := make(map[cluster.BrokerID]int, len(d.image.brokers))
	for i := range d.image.brokers {
		arrived[d.image.brokers[i].ID] = d.image.arrived[d.image.brokers[i].ID]
	}
	for _, id := range joined {
		d.image.arrivals++
		arrived[id] = d.image.arrivals
	}
	d.image.arrived = arrived
}

// noteRemoved notes that a partition does not exist any more.
func (d *draft) noteRemoved(name string, partition int32) {
	d.removed = append(d.removed, cluster.TopicPartition{Topic: name, Partition: partition})
	d.image.topicsVersion++
	if d.image.unsettled[name] {
		d.image.unsettled = maps.Clone(d.image.unsettled)
		delete(d.image.unsettled, name)
	}
}

// complete notes that the image has all topics, and removes those that do not exist.
func (d *draft) complete(exists func(topic string) bool, unsettled map[string]bool) {
	for topic := range d.image.Topics() {
		if !exists(topic.Name) {
			for partition := range topic.Partitions {
				d.remove(topic.Name, int32(partition))
			}
		}
	}
	d.image.completeSince, d.image.unsettled = d.image.controllerEpoch, unsettled
}

// remove removes a partition. A topic without partitions is removed, too.
func (d *draft) remove(name string, partition int32) {
	d.noteRemoved(name, partition)
	if d.image.Topic(name) == nil {
		return
	}
	topic := d.topic(name)
	if partition < 0 || int(partition) >= len(topic.Partitions) {
		return
	}
	d.unset(topic, partition)
	last := len(topic.Partitions)
	for last > 0 && topic.Partitions[last-1] == nil {
		last--
	}
	topic.Partitions = topic.Partitions[:last]
	if last > 0 {
		return
	}
	if !topic.ID.IsZero() {
		delete(d.names(topic.ID), topic.ID)
	}
	delete(d.topics(name), name)
	delete(d.freshTopic, name)
	d.image.topicCount--
}

func (d *draft) unset(topic *Topic, partition int32) {
	if topic.Partitions[partition] == nil {
		return
	}
	d.recount(topic, partition, nil)
	topic.Partitions[partition] = nil
	d.image.partitionCount--
}
