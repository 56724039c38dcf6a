package metadata

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
)

// maxPartitions limits partition numbers. Topic.Partitions is indexed by them, so a nonsensical
// number would allocate a huge slice.
const maxPartitions = 1 << 20

// Cache holds the current Image.
type Cache struct {
	image atomic.Pointer[Image]
	mu    sync.Mutex // serialises updates
}

// Change describes what an update changed.
type Change struct {
	Image             *Image // after the update
	Topics            []string
	Removed           []cluster.TopicPartition // deleted, whether or not the image had them
	Joined, Left      []cluster.BrokerID
	BrokersChanged    bool // also if only an endpoint or a rack changed
	ControllerChanged bool
}

// New returns an empty cache.
func New() *Cache {
	c := &Cache{}
	c.image.Store(&Image{controllerID: cluster.NoBroker, completeSince: incomplete, shares: map[cluster.BrokerID]Share{}, superseded: make(chan struct{})})
	return c
}

// Image returns the current state.
func (c *Cache) Image() *Image { return c.image.Load() }

// Changed returns a channel that is closed at the next change. To miss no change, call Changed
// before Image, or use WaitFor.
func (c *Cache) Changed() <-chan struct{} { return c.Image().superseded }

// WaitFor waits for an image that satisfies the condition, and returns it. If ctx ends first, the
// error is ctx's.
func (c *Cache) WaitFor(ctx context.Context, condition func(*Image) bool) (*Image, error) {
	for {
		image := c.Image()
		if condition(image) {
			return image, nil
		}
		select {
		case <-image.superseded:
		case <-ctx.Done():
			return image, context.Cause(ctx)
		}
	}
}

// Await is WaitFor on a runner's clock, so that the simulator can run it. It reports whether the condition holds.
func (c *Cache) Await(ctx context.Context, runner background.Runner, condition func(*Image) bool) bool {
	for image := c.Image(); !condition(image); image = c.Image() {
		if !runner.Wait(ctx, time.Time{}, image.superseded) {
			return false
		}
	}
	return true
}

// ApplyUpdateMetadata replaces the live brokers with those of the request, and merges its
// partitions. A partition with leader -2 is removed. The caller has checked the broker epoch and
// the controller epoch. A topic with the zero id keeps the id that the image has; Apache's cache
// forgets it, and then answers UNKNOWN_TOPIC_ID. If the request has all topics, others are removed.
// The cache does not keep the request.
func (c *Cache) ApplyUpdateMetadata(request *kmsg.UpdateMetadataRequest) Change {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.Image()
	d := newDraft(before)
	var change Change

	d.image.controllerID = max(cluster.BrokerID(request.ControllerID), cluster.NoBroker)
	d.image.controllerEpoch = cluster.ControllerEpoch(request.ControllerEpoch)
	change.ControllerChanged = d.image.controllerID != before.controllerID
	c.replaceBrokers(d, request, &change)

	for at := range request.TopicStates { // version 5 and later
		topic := &request.TopicStates[at]
		change.Topics = append(change.Topics, topic.Topic)
		if id := cluster.TopicID(topic.TopicID); !id.IsZero() && !onlyDeletions(topic.PartitionStates) {
			d.identify(topic.Topic, id)
		}
		for p := range topic.PartitionStates {
			merge(d, topic.Topic, &topic.PartitionStates[p])
		}
		// Set the id again: if the request removes a topic's last partition and then adds one, the
		// topic is a new entry without an id.
		if id := cluster.TopicID(topic.TopicID); !id.IsZero() && d.image.Topic(topic.Topic) != nil {
			d.identify(topic.Topic, id)
		}
	}
	for p := range request.PartitionStates { // up to version 4
		state := &request.PartitionStates[p]
		if len(change.Topics) == 0 || change.Topics[len(change.Topics)-1] != state.Topic {
			change.Topics = append(change.Topics, state.Topic)
		}
		merge(d, state.Topic, state)
	}
	if typeOf(request) == everything {
		unsettled := unsettledOf(request)
		named := make(map[string]bool, len(request.TopicStates))
		for i := range request.TopicStates {
			named[request.TopicStates[i].Topic] = true
		}
		d.complete(func(topic string) bool { return named[topic] || unsettled[topic] }, unsettled)
	}
	change.Removed = d.removed
	change.Image = d.image
	c.publish(before, d.image)
	return change
}

// Complete makes the image complete without the controller's help. partitions has the number of
// partitions of every topic that exists; -1 if it is unknown. If the image has changed since the
// caller began to read them, Complete does nothing and returns false.
func (c *Cache) Complete(since *Image, partitions map[string]int) (Change, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.Image()
	if before.controllerEpoch != since.controllerEpoch || before.topicsVersion != since.topicsVersion {
		return Change{Image: before}, false
	}
	unsettled := map[string]bool{}
	for name, count := range partitions {
		if topic := before.Topic(name); topic == nil || len(topic.Partitions) != count || slices.Contains(topic.Partitions, nil) {
			unsettled[name] = true
		}
	}
	d := newDraft(before)
	d.complete(func(topic string) bool { _, exists := partitions[topic]; return exists }, unsettled)
	c.publish(before, d.image)
	return Change{Image: d.image, Removed: d.removed}, true
}

// OverlayLeaderAndISR copies leaders, epochs and in-sync sets from a LeaderAndIsr into the image.
// It ignores leader epochs that are not newer than the image's. It also ignores partitions that the
// image does not have: a topic with only some of its partitions would look smaller than it is.
func (c *Cache) OverlayLeaderAndISR(request *kmsg.LeaderAndISRRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.Image()
	d := newDraft(before)
	changed := false
	for at := range request.TopicStates {
		topic := &request.TopicStates[at]
		known := before.Topic(topic.Topic)
		if known == nil {
			continue
		}
		if id := cluster.TopicID(topic.TopicID); !id.IsZero() && !known.ID.IsZero() && id != known.ID {
			continue // the topic was recreated; UpdateMetadata replaces it
		}
		for p := range topic.PartitionStates {
			changed = overlay(d, before, topic.Topic, &topic.PartitionStates[p]) || changed
		}
	}
	for p := range request.PartitionStates {
		state := &request.PartitionStates[p]
		changed = overlay(d, before, state.Topic, state) || changed
	}
	if changed {
		c.publish(before, d.image)
	}
}

func (c *Cache) publish(before, after *Image) {
	c.image.Store(after)
	close(before.superseded)
}

func (c *Cache) replaceBrokers(d *draft, request *kmsg.UpdateMetadataRequest, change *Change) {
	brokers := liveBrokers(request)
	before := d.image.brokers
	d.image.brokers = brokers
	for i := range brokers {
		old, found := (&Image{brokers: before}).Broker(brokers[i].ID)
		if !found {
			change.Joined = append(change.Joined, brokers[i].ID)
		} else if old.Rack != brokers[i].Rack || !slices.Equal(old.Endpoints, brokers[i].Endpoints) {
			change.BrokersChanged = true
		}
	}
	for i := range before {
		if !d.image.Alive(before[i].ID) {
			change.Left = append(change.Left, before[i].ID)
		}
	}
	if len(change.Joined)+len(change.Left) > 0 {
		d.noteArrivals(change.Joined)
	}
	change.BrokersChanged = change.BrokersChanged || len(change.Joined) > 0 || len(change.Left) > 0
}

// securityProtocols has the names of Kafka's security protocols, by their number
// (SecurityProtocol).
var securityProtocols = [...]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

func protocolName(id int16) string {
	if id < 0 || int(id) >= len(securityProtocols) {
		return "UNKNOWN"
	}
	return securityProtocols[id]
}

// liveBrokers returns the request's brokers, sorted by id. Up to version 2, endpoints have no
// listener name; the protocol's name takes its place.
func liveBrokers(request *kmsg.UpdateMetadataRequest) []cluster.Broker {
	brokers := make([]cluster.Broker, 0, len(request.LiveBrokers))
	for i := range request.LiveBrokers {
		live := &request.LiveBrokers[i]
		broker := cluster.Broker{ID: cluster.BrokerID(live.ID), Epoch: cluster.UnknownBrokerEpoch}
		if live.Rack != nil {
			broker.Rack = *live.Rack
		}
		if request.Version == 0 {
			broker.Endpoints = []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: live.Host, Port: live.Port}}
		}
		for _, endpoint := range live.Endpoints {
			protocol := protocolName(endpoint.SecurityProtocol)
			listener := cmp.Or(endpoint.ListenerName, protocol)
			broker.Endpoints = append(broker.Endpoints, cluster.Endpoint{Listener: listener, Protocol: protocol, Host: endpoint.Host, Port: endpoint.Port})
		}
		brokers = append(brokers, broker)
	}
	slices.SortFunc(brokers, func(a, b cluster.Broker) int { return int(a.ID) - int(b.ID) })
	return slices.CompactFunc(brokers, func(a, b cluster.Broker) bool { return a.ID == b.ID })
}

func onlyDeletions(states []kmsg.UpdateMetadataRequestTopicPartition) bool {
	for i := range states {
		if cluster.BrokerID(states[i].Leader) != cluster.LeaderDuringDelete {
			return false
		}
	}
	return true
}

func merge(d *draft, topic string, state *kmsg.UpdateMetadataRequestTopicPartition) {
	if cluster.BrokerID(state.Leader) == cluster.LeaderDuringDelete {
		d.remove(topic, state.Partition)
		return
	}
	if state.Partition < 0 || state.Partition >= maxPartitions {
		return
	}
	d.set(topic, state.Partition, &Partition{
		PartitionState: cluster.PartitionState{
			Leader:          cluster.BrokerID(state.Leader),
			LeaderEpoch:     cluster.LeaderEpoch(state.LeaderEpoch),
			ISR:             cluster.BrokerIDs(state.ISR),
			ControllerEpoch: cluster.ControllerEpoch(state.ControllerEpoch),
			PartitionEpoch:  cluster.PartitionEpoch(state.ZKVersion),
		},
		Replicas: cluster.BrokerIDs(state.Replicas),
		Offline:  cluster.BrokerIDs(state.OfflineReplicas),
	})
}

func overlay(d *draft, before *Image, topic string, state *kmsg.LeaderAndISRRequestTopicPartition) bool {
	known, found := before.Partition(cluster.TopicPartition{Topic: topic, Partition: state.Partition})
	if !found || cluster.LeaderEpoch(state.LeaderEpoch) <= known.LeaderEpoch {
		return false
	}
	d.set(topic, state.Partition, &Partition{
		PartitionState: cluster.PartitionState{
			Leader:          cluster.BrokerID(state.Leader),
			LeaderEpoch:     cluster.LeaderEpoch(state.LeaderEpoch),
			ISR:             cluster.BrokerIDs(state.ISR),
			Recovery:        cluster.LeaderRecoveryState(state.LeaderRecoveryState),
			ControllerEpoch: cluster.ControllerEpoch(state.ControllerEpoch),
			PartitionEpoch:  cluster.PartitionEpoch(state.ZKVersion),
		},
		Replicas: cluster.BrokerIDs(state.Replicas),
		Offline:  known.Offline,
	})
	return true
}
