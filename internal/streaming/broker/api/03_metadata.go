package api

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/topics"
	"understudy/internal/streaming/wire"
)

// Metadata (key 3), versions 0 to 12. v0 an empty list means all topics, from v1 on null does; v4
// the client may forbid automatic creation; v7 leader epochs; v8 authorized operations; v10 topic
// ids; v12 requests by topic id.
//
// A missing topic may be created. The response then waits until the topic has leaders, but not for
// long. Kafka responds immediately, and every client has to pause and ask again.

func (h *clusterHandlers) metadataAPI() api { return api{key: 3, max: 12, handle: h.handleMetadata} }

func (h *clusterHandlers) handleMetadata(request *wire.Request) {
	body := request.Body.(*kmsg.MetadataRequest)
	if request.Version < 12 && namesNeeded(body) {
		h.refuseMetadata(request, body)
		return
	}
	body.Topics = distinct(onlyIDs(body.Topics), func(topic *kmsg.MetadataRequestTopic) topicKey {
		return topicKey{textOrEmpty(topic.Topic), topic.TopicID}
	})
	if request.Version == 0 && len(body.Topics) == 0 {
		body.Topics = nil // all topics: this version has no null
	}
	if h.witness.DiskHangs() {
		h.replyBorrowedMetadata(request, body)
		return
	}
	image := h.metadata.Image()
	missing, errs := h.missingTopics(request, image)
	if len(missing) == 0 {
		h.leaders.await(body, func() { h.replyMetadata(request, h.metadata.Image(), errs) })
		return
	}
	created := func(topic string) { h.audit(request, nil, "create topic automatically", "topic", topic) }
	h.autoCreate(missing, created, func(failed map[string]error) {
		maps.Copy(errs, failed)
		h.replyMetadata(request, h.metadata.Image(), errs)
	})
}

// topicAsked returns a topic by its name or id, or nil.
func topicAsked(image *metadata.Image, asked *kmsg.MetadataRequestTopic) *metadata.Topic {
	name, _ := image.TopicName(cluster.TopicID(asked.TopicID))
	return image.Topic(cmp.Or(textOrEmpty(asked.Topic), name))
}

// namesNeeded reports whether a request has a topic without a name, or with an id. Only version 12
// supports that, although versions 10 and 11 have the field.
func namesNeeded(body *kmsg.MetadataRequest) bool {
	return slices.ContainsFunc(body.Topics, func(topic kmsg.MetadataRequestTopic) bool {
		return topic.Topic == nil || topic.TopicID != [16]byte{}
	})
}

func (h *clusterHandlers) refuseMetadata(request *wire.Request, body *kmsg.MetadataRequest) {
	response := respond[*kmsg.MetadataResponse](request)
	response.ControllerID = -1
	for i := range body.Topics {
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic, topic.TopicID, topic.ErrorCode = kmsg.StringPtr(textOrEmpty(body.Topics[i].Topic)), body.Topics[i].TopicID, kerr.InvalidRequest.Code
		response.Topics = append(response.Topics, topic)
	}
	request.Reply(response)
}

// onlyIDs removes the topics without an id, and all names, if at least one topic has an id.
func onlyIDs(topics []kmsg.MetadataRequestTopic) []kmsg.MetadataRequestTopic {
	if !slices.ContainsFunc(topics, func(topic kmsg.MetadataRequestTopic) bool { return topic.TopicID != [16]byte{} }) {
		return topics
	}
	topics = slices.DeleteFunc(topics, func(topic kmsg.MetadataRequestTopic) bool { return topic.TopicID == [16]byte{} })
	for i := range topics {
		topics[i].Topic = nil
	}
	return topics
}

// missingTopics lists the topics of a request that the broker has to create. errs has the topics
// that the client may not create.
func (h *clusterHandlers) missingTopics(request *wire.Request, image *metadata.Image) (missing []string, errs map[string]error) {
	body := request.Body.(*kmsg.MetadataRequest)
	if !h.config.AutoCreateTopics && !h.asksForInternal(body) || request.Version >= 4 && !body.AllowAutoTopicCreation {
		return nil, nil
	}
	errs = map[string]error{}
	for i := range body.Topics {
		name := body.Topics[i].Topic
		if name == nil || image.Topic(*name) != nil || topics.ValidateName(*name) != nil || h.mayChange(*name) != nil {
			continue
		}
		if !h.config.AutoCreateTopics && !isInternalTopic(*name) || h.may(request, access.Describe, access.Topic(*name)) != nil {
			continue
		}
		if err := h.mayCreate(request, *name); err != nil {
			errs[*name] = err
			continue
		}
		missing = append(missing, *name)
	}
	return missing, errs
}

// asksForInternal reports whether a request names an internal topic. These are created whatever
// auto.create.topics.enable says.
func (h *clusterHandlers) asksForInternal(body *kmsg.MetadataRequest) bool {
	for i := range body.Topics {
		if body.Topics[i].Topic != nil && isInternalTopic(*body.Topics[i].Topic) {
			return true
		}
	}
	return false
}

// listBrokers adds the brokers that a client can reach, and the controller.
func listBrokers(request *wire.Request, image *metadata.Image, response *kmsg.MetadataResponse) {
	for i := range image.Brokers() {
		known := &image.Brokers()[i]
		if endpoint, found := known.Endpoint(request.Listener); found {
			broker := kmsg.NewMetadataResponseBroker()
			broker.NodeID, broker.Host, broker.Port, broker.Rack = int32(known.ID), endpoint.Host, endpoint.Port, rackOrNil(known.Rack)
			response.Brokers = append(response.Brokers, broker)
		}
	}
	response.ControllerID = int32(image.ControllerID())
}

func (h *clusterHandlers) replyMetadata(request *wire.Request, image *metadata.Image, errs map[string]error) {
	body := request.Body.(*kmsg.MetadataRequest)
	response := respond[*kmsg.MetadataResponse](request)
	listBrokers(request, image, response)
	response.Brokers = slices.DeleteFunc(response.Brokers, func(b kmsg.MetadataResponseBroker) bool { return h.unlisted(image, cluster.BrokerID(b.NodeID)) })
	response.ClusterID = &h.clusterID
	h.addTrouble(request, response)
	if _, asked := cluster.Tagged(&body.UnknownTags, cluster.DigestTag); asked && h.may(request, access.Describe, access.Cluster) == nil {
		request.AddPrivate(&response.UnknownTags, cluster.DigestTag, binary.BigEndian.AppendUint64(nil, image.Leadership().Digest))
	}
	if body.IncludeClusterAuthorizedOperations {
		response.AuthorizedOperations = h.clusterOperations(request)
	}

	view := metadataView{node: h.node, request: request, image: image, operations: body.IncludeTopicAuthorizedOperations, lent: h.lendsTo(request)}
	if body.Topics == nil {
		response.Topics = make([]kmsg.MetadataResponseTopic, 0, image.TopicCount())
		for topic := range image.Topics() {
			if view.mayDescribe(topic.Name) == nil {
				response.Topics = append(response.Topics, view.topic(topic))
			}
		}
	}
	for i := range body.Topics {
		response.Topics = append(response.Topics, view.asked(&body.Topics[i], errs))
	}
	request.Reply(response)
}

// metadataView answers one Metadata request, from one image of the cluster.
type metadataView struct {
	*node
	request *wire.Request
	image   *metadata.Image
	// operations: the response lists the operations that the client may perform on each topic.
	operations bool
	lent       bool // see borrowTag
}

func (v *metadataView) mayDescribe(topic string) error {
	if v.lent {
		return nil
	}
	return v.may(v.request, access.Describe, access.Topic(topic))
}

// asked returns the response for a topic that the request names, by name or, from version 12 on, by
// id.
func (v *metadataView) asked(asked *kmsg.MetadataRequestTopic, errs map[string]error) kmsg.MetadataResponseTopic {
	refused := kmsg.NewMetadataResponseTopic()
	refused.Topic, refused.TopicID = asked.Topic, asked.TopicID
	var name string
	switch id := cluster.TopicID(asked.TopicID); {
	case asked.Topic != nil && *asked.Topic != "":
		name = *asked.Topic
		refused.TopicID = [16]byte{}
	case !id.IsZero() && v.request.Version >= 12:
		known, found := v.image.TopicName(id)
		if !found {
			refused.ErrorCode = kerr.UnknownTopicID.Code
			return refused
		}
		name = known
	default:
		if refused.Topic == nil {
			refused.Topic = kmsg.StringPtr("")
		}
		if v.operations && asked.Topic != nil {
			refused.AuthorizedOperations = v.authorizedOperations(v.request, access.Topic(""))
		}
		refused.ErrorCode = kerr.InvalidTopicException.Code
		return refused
	}
	if err := v.mayDescribe(name); err != nil {
		refused.ErrorCode = refusal.Code(err) // whether the topic exists or not
		return refused
	}
	if topic := v.image.Topic(name); topic != nil {
		return v.topic(topic)
	}
	refused.IsInternal = isInternalTopic(name)
	if v.operations {
		refused.AuthorizedOperations = v.authorizedOperations(v.request, access.Topic(name))
	}
	switch err := errs[name]; {
	case err != nil:
		refused.ErrorCode = v.code(err)
	case topics.ValidateName(name) != nil:
		refused.ErrorCode = kerr.InvalidTopicException.Code
	default:
		refused.ErrorCode = kerr.UnknownTopicOrPartition.Code
	}
	return refused
}

func (v *metadataView) topic(topic *metadata.Topic) kmsg.MetadataResponseTopic {
	answer := kmsg.NewMetadataResponseTopic()
	answer.Topic, answer.TopicID = &topic.Name, topic.ID
	answer.IsInternal = isInternalTopic(topic.Name)
	if v.operations {
		answer.AuthorizedOperations = v.authorizedOperations(v.request, access.Topic(topic.Name))
	}
	answer.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(topic.Partitions))
	for number, partition := range topic.Partitions {
		if partition != nil {
			answer.Partitions = append(answer.Partitions, v.partition(int32(number), partition))
		}
	}
	return answer
}

// partition follows the rules of ZkMetadataCache.getPartitionMetadata.
func (v *metadataView) partition(number int32, partition *metadata.Partition) kmsg.MetadataResponseTopicPartition {
	answer := kmsg.NewMetadataResponseTopicPartition()
	answer.Partition = number
	answer.Leader, answer.LeaderEpoch = int32(partition.Leader), int32(partition.LeaderEpoch)
	answer.Replicas, answer.ISR, answer.OfflineReplicas = cluster.Int32s(partition.Replicas), cluster.Int32s(partition.ISR), cluster.Int32s(partition.Offline)
	leader, alive := v.image.Broker(partition.Leader)
	switch {
	case !alive:
		answer.Leader, answer.ErrorCode = -1, kerr.LeaderNotAvailable.Code
	case !hasListener(leader, v.request.Listener):
		answer.Leader, answer.ErrorCode = -1, kerr.ListenerNotFound.Code
		if v.request.Version < 6 {
			answer.ErrorCode = kerr.LeaderNotAvailable.Code
		}
	}
	if v.request.Version == 0 { // v0 has an error if it leaves out dead replicas
		answer.Replicas, answer.ISR = v.onlyAlive(answer.Replicas), v.onlyAlive(answer.ISR)
		if answer.ErrorCode == 0 && (len(answer.Replicas) < len(partition.Replicas) || len(answer.ISR) < len(partition.ISR)) {
			answer.ErrorCode = kerr.ReplicaNotAvailable.Code
		}
	}
	return answer
}

func hasListener(broker *cluster.Broker, listener string) bool {
	_, found := broker.Endpoint(listener)
	return found
}

func (v *metadataView) onlyAlive(ids []int32) []int32 {
	alive := make([]int32, 0, len(ids))
	for _, id := range ids {
		if broker, found := v.image.Broker(cluster.BrokerID(id)); found && hasListener(broker, v.request.Listener) {
			alive = append(alive, id)
		}
	}
	return alive
}
