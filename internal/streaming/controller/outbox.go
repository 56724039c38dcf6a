package controller

import (
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// The versions of Kafka 3.9. The connection to an older broker lowers them.
const (
	leaderAndISRVersion   = 7
	updateMetadataVersion = 8
	stopReplicaVersion    = 4
)

// Send is a request to a broker. The requests to one broker leave in their order in Effects. Those
// to different brokers leave at the same time.
type Send struct {
	To       cluster.BrokerID
	Request  kmsg.Request
	encoding sharedEncoding // only for UpdateMetadata
}

// outbox collects the changes that the brokers must learn. flush makes the requests, which describe
// the state at that time. The partitions that some brokers get in LeaderAndIsr, all brokers get in
// UpdateMetadata (Kafka: AbstractControllerBrokerRequestBatch).
type outbox struct {
	*model
	*engine
	epoch    cluster.ControllerEpoch
	listener string // the listener whose addresses LeaderAndIsr has
	out      pendingUpdates
}

// pendingUpdates has the changes that brokers must learn with the next flush.
type pendingUpdates struct {
	leaderAndISR map[cluster.BrokerID]map[*partition]bool // LeaderAndIsr; value: the replica is new
	leading      map[cluster.BrokerID]int                 // how many of these partitions the broker leads
	metadata     map[*partition]struct{}
	metadataAll  bool                                     // UpdateMetadata goes to all brokers
	metadataTo   map[cluster.BrokerID]bool                // UpdateMetadata goes to these; value: with every partition
	stop         map[cluster.BrokerID]map[*partition]bool // StopReplica; value: delete the replica
}

func (n *pendingUpdates) empty() bool {
	hasMetadata := n.metadataAll || len(n.metadataTo) > 0
	return !hasMetadata && len(n.leaderAndISR) == 0 && len(n.stop) == 0
}

// tellLeader queues a partition for a LeaderAndIsr to brokers. It skips those that are not
// registered.
func (o *outbox) tellLeader(ids []cluster.BrokerID, p *partition, isNew bool) {
	if !p.known {
		return
	}
	for _, id := range ids {
		if !o.registered(id) {
			continue
		}
		if o.out.leaderAndISR == nil {
			o.out.leaderAndISR = map[cluster.BrokerID]map[*partition]bool{}
			o.out.leading = map[cluster.BrokerID]int{}
		}
		if o.out.leaderAndISR[id] == nil {
			o.out.leaderAndISR[id] = map[*partition]bool{}
		}
		o.out.leaderAndISR[id][p] = o.out.leaderAndISR[id][p] || isNew
		if p.state.Leader == id {
			o.out.leading[id]++
		}
	}
	o.tellAllBrokers(p)
}

// tellAllBrokers queues partitions for an UpdateMetadata to all registered brokers. Without
// partitions it tells them only the list of brokers and the controller.
func (o *outbox) tellAllBrokers(parts ...*partition) {
	o.out.metadataAll = true
	if o.out.metadata == nil {
		o.out.metadata = map[*partition]struct{}{}
	}
	for _, p := range parts {
		o.out.metadata[p] = struct{}{}
	}
}

// tellMetadata queues an UpdateMetadata to one broker, with every partition or only with the list
// of brokers and the controller.
func (o *outbox) tellMetadata(id cluster.BrokerID, everything bool) {
	if o.out.metadataTo == nil {
		o.out.metadataTo = map[cluster.BrokerID]bool{}
	}
	o.out.metadataTo[id] = o.out.metadataTo[id] || everything
}

// tellStop queues a StopReplica. If one of several calls for a replica deletes it, the request
// does.
func (o *outbox) tellStop(id cluster.BrokerID, p *partition, deleteReplica bool) {
	if !o.registered(id) {
		return
	}
	if o.out.stop == nil {
		o.out.stop = map[cluster.BrokerID]map[*partition]bool{}
	}
	if o.out.stop[id] == nil {
		o.out.stop[id] = map[*partition]bool{}
	}
	o.out.stop[id][p] = o.out.stop[id][p] || deleteReplica
}

// flush makes the requests. Each broker gets LeaderAndIsr, UpdateMetadata and StopReplica in
// Kafka's order. The brokers with the most new leaders come first, so that clients can continue
// early.
func (o *outbox) flush() {
	out := &o.out
	if !out.empty() {
		o.flushLeaderAndISR(out)
		o.flushMetadata(out)
		o.flushStop(out)
	}
	o.out = pendingUpdates{}
}

func sortedPartitions[V any](set map[*partition]V) []*partition {
	list := make([]*partition, 0, len(set))
	for p := range set {
		list = append(list, p)
	}
	slices.SortFunc(list, comparePartitions)
	return list
}

// ofFirstTopic counts the sorted partitions that have the topic of the first one.
func ofFirstTopic(parts []*partition) (count int) {
	for count < len(parts) && parts[count].topic == parts[0].topic {
		count++
	}
	return count
}

func comparePartitions(a, b *partition) int { return a.tp.Compare(b.tp) }

func (o *outbox) flushLeaderAndISR(out *pendingUpdates) {
	order := make([]cluster.BrokerID, 0, len(out.leaderAndISR))
	for _, id := range o.brokerIDs() {
		if len(out.leaderAndISR[id]) > 0 {
			order = append(order, id)
		}
	}
	slices.SortStableFunc(order, func(a, b cluster.BrokerID) int { return out.leading[b] - out.leading[a] })
	for _, id := range order {
		o.send(id, o.leaderAndISRRequest(id, out.leaderAndISR[id]))
	}
}

func (o *outbox) leaderAndISRRequest(to cluster.BrokerID, set map[*partition]bool) *kmsg.LeaderAndISRRequest {
	request := kmsg.NewPtrLeaderAndISRRequest()
	request.Version = leaderAndISRVersion
	request.ControllerID = int32(o.self)
	request.ControllerEpoch = int32(o.epoch)
	request.BrokerEpoch = int64(o.brokers[to].Epoch)
	leaders := map[cluster.BrokerID]struct{}{}
	var current *kmsg.LeaderAndISRRequestTopicState
	parts := sortedPartitions(set)
	for i, p := range parts {
		if current == nil || current.Topic != p.tp.Topic {
			request.TopicStates = append(request.TopicStates, kmsg.LeaderAndISRRequestTopicState{Topic: p.tp.Topic, TopicID: p.topic.id})
			current = &request.TopicStates[len(request.TopicStates)-1]
			current.PartitionStates = slices.Grow(current.PartitionStates, ofFirstTopic(parts[i:]))
		}
		current.PartitionStates = append(current.PartitionStates, kmsg.LeaderAndISRRequestTopicPartition{
			Topic:               p.tp.Topic,
			Partition:           p.tp.Partition,
			ControllerEpoch:     int32(p.state.ControllerEpoch),
			Leader:              int32(p.state.Leader),
			LeaderEpoch:         int32(p.state.LeaderEpoch),
			ISR:                 cluster.Int32s(p.state.ISR),
			ZKVersion:           int32(p.state.PartitionEpoch),
			Replicas:            cluster.Int32s(p.assignment.Replicas),
			AddingReplicas:      cluster.Int32s(p.assignment.Adding),
			RemovingReplicas:    cluster.Int32s(p.assignment.Removing),
			IsNew:               set[p],
			LeaderRecoveryState: int8(p.state.Recovery),
		})
		tags := &current.PartitionStates[len(current.PartitionStates)-1].UnknownTags
		p.state.Eligible.Tell(tags)
		if to == p.state.Leader && o.brokers[to].Ours && o.hasMemberToDrop(p) {
			tags.Set(cluster.CommittedTag, nil)
		}
		if p.isCleared(o.brokers[to]) {
			tags.Set(cluster.UncommittedTag, nil)
		}
		leaders[p.state.Leader] = struct{}{}
	}
	for _, id := range slices.Sorted(maps.Keys(leaders)) {
		if !o.registered(id) {
			continue
		}
		if endpoint, ok := o.brokers[id].Endpoint(o.listener); ok {
			request.LiveLeaders = append(request.LiveLeaders, kmsg.LeaderAndISRRequestLiveLeader{
				BrokerID: int32(id), Host: endpoint.Host, Port: endpoint.Port,
			})
		}
	}
	return request
}

// flushMetadata sends all brokers the same partitions and live brokers. The requests share these
// slices, and must not change them.
func (o *outbox) flushMetadata(out *pendingUpdates) {
	if !out.metadataAll && len(out.metadataTo) == 0 {
		return
	}
	live := o.liveBrokers()
	common := sync.OnceValue(func() []kmsg.UpdateMetadataRequestTopicState { return o.metadataStates(sortedPartitions(out.metadata)) })
	all := sync.OnceValue(o.allMetadataStates)
	unsettled := sync.OnceValue(o.unsettledTopics)
	encodings := map[bool]sharedEncoding{} // by whether the request has everything
	for _, id := range o.brokerIDs() {
		everything, alone := out.metadataTo[id]
		if !alone && !out.metadataAll {
			continue
		}
		everything = everything && !o.partial
		request := kmsg.NewPtrUpdateMetadataRequest()
		if everything {
			request.TopicStates = all()
			metadata.MarkEverything(request, unsettled())
		} else {
			request.TopicStates = common()
			metadata.MarkIncremental(request)
		}
		request.Version = updateMetadataVersion
		request.ControllerID = int32(o.self)
		request.ControllerEpoch = int32(o.epoch)
		request.BrokerEpoch = int64(o.brokers[id].Epoch)
		request.LiveBrokers = live
		if encodings[everything] == nil {
			encodings[everything] = shareEncoding(request)
		}
		o.effects.Sends = append(o.effects.Sends, Send{id, request, encodings[everything]})
	}
}

func (o *outbox) allMetadataStates() []kmsg.UpdateMetadataRequestTopicState {
	var parts []*partition
	o.eachPartition(func(p *partition) { parts = append(parts, p) })
	return o.metadataStates(parts)
}

// isUnsettled reports whether nothing can be announced of a partition. A deletion needs no state: the previous controller
// may have removed it already.
func isUnsettled(p *partition) bool { return !p.known && p.topic.deletion == nil }

// unsettledTopics returns the topics that exist, but of which the state of a partition is unknown.
func (o *outbox) unsettledTopics() []string {
	unsettled := slices.Sorted(maps.Keys(o.unreadable))
	for _, name := range o.topicNames() {
		if slices.ContainsFunc(o.topics[name].partitions, isUnsettled) {
			unsettled = append(unsettled, name)
		}
	}
	return unsettled
}

// metadataStates describes partitions, which must be sorted. Unsettled partitions are
// left out. Those that are being deleted have the leader -2.
func (o *outbox) metadataStates(parts []*partition) []kmsg.UpdateMetadataRequestTopicState {
	states := []kmsg.UpdateMetadataRequestTopicState{}
	var current *kmsg.UpdateMetadataRequestTopicState
	for i, p := range parts {
		if isUnsettled(p) {
			continue
		}
		if current == nil || current.Topic != p.tp.Topic {
			states = append(states, kmsg.UpdateMetadataRequestTopicState{Topic: p.tp.Topic, TopicID: p.topic.id})
			current = &states[len(states)-1]
			current.PartitionStates = slices.Grow(current.PartitionStates, ofFirstTopic(parts[i:]))
		}
		state := kmsg.UpdateMetadataRequestTopicPartition{
			Topic:           p.tp.Topic,
			Partition:       p.tp.Partition,
			ControllerEpoch: int32(p.state.ControllerEpoch),
			Leader:          int32(p.state.Leader),
			LeaderEpoch:     int32(p.state.LeaderEpoch),
			ISR:             cluster.Int32s(p.state.ISR),
			ZKVersion:       int32(p.state.PartitionEpoch),
			Replicas:        cluster.Int32s(p.assignment.Replicas),
			OfflineReplicas: o.offlineReplicas(p),
		}
		if p.topic.deletion != nil { // as Kafka's LeaderAndIsr.duringDelete
			state.Leader = int32(cluster.LeaderDuringDelete)
			state.LeaderEpoch = 0
			state.ZKVersion = 0
		}
		current.PartitionStates = append(current.PartitionStates, state)
	}
	return states
}

func (m *model) offlineReplicas(p *partition) []int32 {
	online := m.online(p.tp)
	out := []int32{}
	for _, id := range p.assignment.Replicas {
		if !online(id) {
			out = append(out, int32(id))
		}
	}
	return out
}

var protocolIDs = map[string]int16{"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}

// liveBrokers returns all registered brokers. The receivers replace their own list with it.
func (o *outbox) liveBrokers() []kmsg.UpdateMetadataRequestLiveBroker {
	out := make([]kmsg.UpdateMetadataRequestLiveBroker, 0, len(o.brokers))
	for _, id := range o.brokerIDs() {
		b := o.brokers[id]
		live := kmsg.UpdateMetadataRequestLiveBroker{ID: int32(id)}
		for _, endpoint := range b.Endpoints {
			live.Endpoints = append(live.Endpoints, kmsg.UpdateMetadataRequestLiveBrokerEndpoint{
				Port: endpoint.Port, Host: endpoint.Host, ListenerName: endpoint.Listener,
				SecurityProtocol: protocolIDs[endpoint.Protocol],
			})
		}
		if b.Rack != "" {
			live.Rack = kmsg.StringPtr(b.Rack)
		}
		out = append(out, live)
	}
	return out
}

func (o *outbox) flushStop(out *pendingUpdates) {
	for _, id := range o.brokerIDs() {
		if len(out.stop[id]) == 0 {
			continue
		}
		request := kmsg.NewPtrStopReplicaRequest()
		request.Version = stopReplicaVersion
		request.ControllerID = int32(o.self)
		request.ControllerEpoch = int32(o.epoch)
		request.BrokerEpoch = int64(o.brokers[id].Epoch)
		var current *kmsg.StopReplicaRequestTopic
		for _, p := range sortedPartitions(out.stop[id]) {
			if current == nil || current.Topic != p.tp.Topic {
				request.Topics = append(request.Topics, kmsg.StopReplicaRequestTopic{Topic: p.tp.Topic})
				current = &request.Topics[len(request.Topics)-1]
				current.UnknownTags.Set(cluster.StoppedTopicIDTag, slices.Clone(p.topic.id[:]))
			}
			epoch := p.state.LeaderEpoch
			switch {
			case p.topic.deletion != nil:
				epoch = cluster.EpochDuringDelete
			case !p.known:
				epoch = cluster.NoLeaderEpoch
			}
			current.PartitionStates = append(current.PartitionStates, kmsg.StopReplicaRequestTopicPartitionState{
				Partition: p.tp.Partition, LeaderEpoch: int32(epoch), Delete: out.stop[id][p],
			})
		}
		o.send(id, request)
	}
}
