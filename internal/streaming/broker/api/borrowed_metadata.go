package api

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/topics"
	"understudy/internal/streaming/wire"
)

// A broker whose disk hangs stays in the clients' list of brokers (see unlisted), so they keep asking it for
// metadata. Its own is outdated, because the controller's requests wait for the disk. Closing the connection is
// only the last resort: after that, a new consumer of librdkafka 2.16 may not ask again for five minutes. So the
// broker answers with the metadata of a healthy one.

// borrowWait includes the other broker's leaderWait.
const borrowWait = time.Second

// borrowTag is a tagged field of a Metadata request, without a value. A user who may act as a broker then sees all
// topics, as it does in the controller's requests. Apache's brokers ignore it.
const borrowTag = 10009

// lendsTo reports whether a Metadata request is from a broker that borrows.
func (h *clusterHandlers) lendsTo(request *wire.Request) bool {
	_, tagged := cluster.Tagged(&request.Body.(*kmsg.MetadataRequest).UnknownTags, borrowTag)
	return tagged && h.may(request, access.ClusterAction, access.Cluster) == nil
}

// borrowImage calls answer with another broker's view of some topics; nil: of all. Without one, it resets the connection.
func (h *clusterHandlers) borrowImage(request *wire.Request, topics []kmsg.MetadataRequestTopic, answer func(*metadata.Image)) {
	request.Hold(func() {
		ctx, cancel := h.runner.WithTimeout(h.running, borrowWait)
		defer cancel()
		registered := h.witness.Brokers()
		for _, broker := range registered {
			if broker.ID == h.id || slices.Contains(h.witness.Unresponsive(), broker.ID) {
				continue
			}
			theirs := h.askForMetadata(ctx, broker.ID, topics)
			if theirs == nil {
				continue
			}
			if image, ok := metadata.Borrow(theirs, registered); ok && (topics != nil || h.hasAllTopics(ctx, broker.ID, image)) {
				answer(image)
				return
			}
		}
		request.ResetConnection()
	})
}

// askForMetadata returns nil without an answer, or if the brokers' own user may not describe one of the topics.
func (h *clusterHandlers) askForMetadata(ctx context.Context, lender cluster.BrokerID, topics []kmsg.MetadataRequestTopic) *kmsg.MetadataResponse {
	request := &kmsg.MetadataRequest{Version: 12, Topics: topics}
	request.UnknownTags.Set(borrowTag, nil)
	response, err := h.network.Ask(ctx, lender, request)
	if err != nil {
		return nil
	}
	theirs := response.(*kmsg.MetadataResponse)
	if slices.ContainsFunc(theirs.Topics, func(topic kmsg.MetadataResponseTopic) bool {
		return topic.ErrorCode == kerr.TopicAuthorizationFailed.Code
	}) {
		return nil
	}
	return theirs
}

// hasAllTopics is needed because a list of all topics leaves out the denied ones without an error. Only a request
// that names them tells them from deleted ones.
func (h *clusterHandlers) hasAllTopics(ctx context.Context, lender cluster.BrokerID, borrowed *metadata.Image) bool {
	var missing []kmsg.MetadataRequestTopic
	for topic := range h.metadata.Image().Topics() {
		if borrowed.Topic(topic.Name) == nil {
			missing = append(missing, kmsg.MetadataRequestTopic{Topic: &topic.Name})
		}
	}
	return missing == nil || h.askForMetadata(ctx, lender, missing) != nil
}

// hasTopic asks the ensemble if this broker's own metadata may be outdated.
func (h *configHandlers) hasTopic(ctx context.Context, store Store, topic string) (bool, error) {
	if valid := topics.ValidateName(topic) == nil; !valid || !h.outdated() {
		return h.metadata.Image().Topic(topic) != nil, nil
	}
	assignment, err := store.TopicAssignment(ctx, topic)
	return len(assignment.Partitions) > 0, err
}

func (h *clusterHandlers) replyBorrowedMetadata(request *wire.Request, body *kmsg.MetadataRequest) {
	h.borrowImage(request, body.Topics, func(image *metadata.Image) {
		missing, errs := h.missingTopics(request, image)
		if len(missing) > 0 {
			request.ResetConnection() // another broker has to create them
			return
		}
		h.replyMetadata(request, image, errs)
	})
}

func (h *clusterHandlers) replyBorrowedCoordinator(request *wire.Request, topic string) {
	if h.metadata.Image().Topic(topic) == nil {
		request.ResetConnection() // this broker could not tell a key's partition
		return
	}
	h.borrowImage(request, []kmsg.MetadataRequestTopic{{Topic: &topic}}, func(image *metadata.Image) { h.replyFindCoordinator(request, image) })
}
