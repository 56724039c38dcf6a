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
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// DeleteTopics (key 20), versions 0 to 6, served by the active controller's broker. v3
// TOPIC_DELETION_DISABLED; v5 messages and THROTTLING_QUOTA_EXCEEDED; v6 topics by id. The handler
// marks the topics. The response waits until they are no longer in this broker's metadata. The
// controller deletes their znodes when every replica has confirmed, which may be later.

func (h *topicAdmin) deleteTopicsAPI() api {
	return api{key: 20, max: 6, administer: h.handleDeleteTopics, controller: true}
}

func (h *topicAdmin) handleDeleteTopics(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.DeleteTopicsRequest)
	response := respond[*kmsg.DeleteTopicsResponse](request)
	messages := h.parseDeletions(request, body, response)
	timeout := time.Duration(body.TimeoutMillis) * time.Millisecond
	ctx, cancel := h.runner.WithTimeout(context.Background(), max(timeout, h.config.RequestTimeout))
	defer cancel()
	h.deleteTopics(ctx, store, request, timeout, response, messages)
	request.Reply(response)
}

// parseDeletions begins the response, and refuses invalid topics. It returns the names to delete,
// at the same index as in the response; "" if the topic was refused.
func (h *topicAdmin) parseDeletions(request *wire.Request, body *kmsg.DeleteTopicsRequest, response *kmsg.DeleteTopicsResponse) []string {
	image := h.metadata.Image()
	asked := body.Topics
	for i := range body.TopicNames {
		asked = append(asked, kmsg.DeleteTopicsRequestTopic{Topic: &body.TopicNames[i]})
	}
	names := make([]string, len(asked))
	twofold := slices.ContainsFunc(asked, func(topic kmsg.DeleteTopicsRequestTopic) bool {
		return topic.Topic != nil && topic.TopicID != [16]byte{}
	})
	for i := range asked {
		answer := kmsg.DeleteTopicsResponseTopic{Topic: asked[i].Topic, TopicID: asked[i].TopicID}
		names[i], answer.ErrorCode = resolveDeletion(image, &asked[i])
		switch {
		case !h.controls(): // checked before the topics
			names[i], answer.ErrorCode = "", kerr.NotController.Code
		case twofold && h.config.DeleteTopics: // one topic with both a name and an id fails the whole request
			names[i], answer.ErrorCode = "", kerr.InvalidRequest.Code
		}
		if names[i] != "" {
			name := names[i]
			answer.Topic = &name
		}
		response.Topics = append(response.Topics, answer)
	}
	quota := h.quotas.mutationsOf(request, 5)
	for i, name := range names {
		if name == "" {
			continue
		}
		if asked[i].Topic == nil && h.may(request, access.Describe, access.Topic(name)) != nil {
			response.Topics[i].Topic = nil // the client knows the id, and must not learn the name
		}
		err := h.refuseDeletion(request, image, name)
		if err == nil {
			err = quota.spend(len(image.Topic(name).Partitions))
		}
		if err != nil {
			h.failDeletion(&response.Topics[i], err)
			names[i] = ""
		}
	}
	return names
}

// resolveDeletion returns the name of a topic, which version 6 may give by id.
func resolveDeletion(image *metadata.Image, asked *kmsg.DeleteTopicsRequestTopic) (name string, code int16) {
	id := cluster.TopicID(asked.TopicID)
	switch {
	case asked.Topic != nil && *asked.Topic != "":
		return *asked.Topic, 0
	case id.IsZero() && asked.Topic == nil:
		return "", kerr.TopicAuthorizationFailed.Code // as Apache's broker does
	case id.IsZero():
		return "", kerr.UnknownTopicOrPartition.Code
	}
	name, found := image.TopicName(id)
	if !found {
		return "", kerr.UnknownTopicID.Code
	}
	return name, 0
}

func (h *topicAdmin) refuseDeletion(request *wire.Request, image *metadata.Image, name string) error {
	denied := h.may(request, access.Delete, access.Topic(name))
	switch {
	case !h.config.DeleteTopics && request.Version < 3:
		return refusal.New(kerr.InvalidRequest, "Topic deletion is disabled.")
	case !h.config.DeleteTopics:
		return refusal.New(kerr.TopicDeletionDisabled, "Topic deletion is disabled.")
	case denied != nil:
		return denied
	case image.Topic(name) == nil:
		return refusal.New(kerr.UnknownTopicOrPartition, "This server does not host this topic-partition.")
	}
	return nil
}

func (h *topicAdmin) failDeletion(answer *kmsg.DeleteTopicsResponseTopic, err error) {
	answer.ErrorCode = h.code(err) // the message stays null in Apache's answer, too
}

func (h *topicAdmin) deleteTopics(ctx context.Context, store Store, request *wire.Request, timeout time.Duration, response *kmsg.DeleteTopicsResponse, names []string) {
	var marking []string
	var at []int
	for i, name := range names {
		if name != "" {
			marking, at = append(marking, name), append(at, i)
		}
	}
	for i, err := range store.MarkTopicsDeleted(ctx, marking) {
		h.audit(request, err, "delete topic", "topic", marking[i])
		if err != nil {
			h.failDeletion(&response.Topics[at[i]], err)
			names[at[i]] = ""
		}
	}
	gone := func(image *metadata.Image, name string) bool { return name == "" || image.Topic(name) == nil }
	waiting, cancel := h.runner.WithTimeout(ctx, timeout)
	defer cancel()
	allGone := h.metadata.Await(waiting, h.runner, func(image *metadata.Image) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return !gone(image, name) })
	})
	if allGone {
		return
	}
	image := h.metadata.Image()
	for i, name := range names {
		if !gone(image, name) {
			h.failDeletion(&response.Topics[i], kerr.RequestTimedOut)
		}
	}
}
