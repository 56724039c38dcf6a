package api

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
)

// A broker whose disk hangs stays in the clients' list of brokers (see unlistSilent), so they keep asking it for
// metadata. Its own is outdated, because the controller's requests wait for the disk. Closing the connection is
// only the last resort: after that, a new consumer of librdkafka 2.16 may not ask again for five minutes. So the
// broker answers with the metadata of a healthy one.

// borrowWait includes the other broker's leaderWait.
const borrowWait = time.Second

// diskHangs reports whether this broker was replaced because of its disk.
func (h *clusterHandlers) diskHangs() bool {
	return slices.ContainsFunc(h.witness.Verdict(), func(found journal.UnresponsiveBroker) bool {
		return found.Broker == h.id && found.Cause() == journal.DiskHung
	})
}

// borrowImage calls answer with another broker's view of some topics; nil: of all. Without one, it resets the connection.
func (h *clusterHandlers) borrowImage(request *wire.Request, topics []kmsg.MetadataRequestTopic, answer func(*metadata.Image)) {
	request.Hold(func() {
		ctx, cancel := h.runner.WithTimeout(h.running, borrowWait)
		defer cancel()
		own := h.metadata.Image()
		for _, broker := range own.Brokers() {
			if broker.ID == h.id || slices.Contains(h.witness.Unresponsive(), broker.ID) {
				continue
			}
			response, err := h.network.Ask(ctx, broker.ID, &kmsg.MetadataRequest{Version: 12, Topics: topics})
			if err != nil {
				continue
			}
			theirs := response.(*kmsg.MetadataResponse)
			if image, ok := own.Borrow(theirs); ok && !deniesTopics(theirs) && (topics != nil || hasAllTopics(image, own)) {
				answer(image)
				return
			}
		}
		request.ResetConnection()
	})
}

// deniesTopics reports whether the brokers' own user may not describe a topic that it has named.
func deniesTopics(response *kmsg.MetadataResponse) bool {
	return slices.ContainsFunc(response.Topics, func(topic kmsg.MetadataResponseTopic) bool {
		return topic.ErrorCode == kerr.TopicAuthorizationFailed.Code
	})
}

// hasAllTopics is needed because a list of all topics leaves out the denied ones without an error.
func hasAllTopics(borrowed, own *metadata.Image) bool {
	for topic := range own.Topics() {
		if borrowed.Topic(topic.Name) == nil {
			return false
		}
	}
	return true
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
