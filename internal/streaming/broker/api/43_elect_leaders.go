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

// ElectLeaders (key 43), versions 0 to 2, served by the active controller: preferred elections,
// from v1 on also unclean ones. The response waits until this broker's metadata has the new
// leaders.

func (h *controlHandlers) electLeadersAPI() api {
	return api{key: 43, max: 2, handle: h.handleElectLeaders, needs: onCluster(access.Alter), refuse: refuseElection}
}

const (
	electionTypePreferred = 0
	electionTypeUnclean   = 1
)

func (h *controlHandlers) handleElectLeaders(request *wire.Request) {
	body := request.Body.(*kmsg.ElectLeadersRequest)
	if body.Version >= 1 && body.ElectionType != electionTypePreferred && body.ElectionType != electionTypeUnclean {
		refuseElection(request, kerr.UnknownServerError) // Apache's broker fails on an unknown type
		return
	}
	h.controller.ElectLeaders(body, func(response *kmsg.ElectLeadersResponse) {
		if response.ErrorCode != 0 {
			refuseElections(h.oncePerPartition(body), response)
			if response.ErrorCode == kerr.NotController.Code {
				response.ErrorCode = 0 // the partitions have it
			}
			request.Reply(response)
			return
		}
		go func() {
			for _, topic := range response.Topics {
				for _, p := range topic.Partitions {
					h.audit(request, kerr.ErrorForCode(p.ErrorCode), "elect leader", "topic", topic.Topic, "partition", p.Partition,
						"unclean", body.ElectionType == electionTypeUnclean)
				}
			}
			h.awaitElections(body, response)
			request.Reply(response)
		}()
	})
}

// oncePerPartition returns the request without repeated partitions. If it names none, the result
// names all.
func (h *controlHandlers) oncePerPartition(body *kmsg.ElectLeadersRequest) *kmsg.ElectLeadersRequest {
	once := *body
	once.Topics = mergeNumbered(body.Topics, func(topic *kmsg.ElectLeadersRequestTopic) (string, *[]int32) { return topic.Topic, &topic.Partitions })
	if body.Topics == nil {
		for known := range h.metadata.Image().Topics() {
			topic := kmsg.ElectLeadersRequestTopic{Topic: known.Name}
			for number := range known.Partitions {
				topic.Partitions = append(topic.Partitions, int32(number))
			}
			once.Topics = append(once.Topics, topic)
		}
	}
	return &once
}

func refuseElection(request *wire.Request, err error) {
	response := respond[*kmsg.ElectLeadersResponse](request)
	response.ErrorCode = refusal.Code(err)
	refuseElections(request.Body.(*kmsg.ElectLeadersRequest), response)
	request.Reply(response)
}

// refuseElections repeats the error for each partition, because version 0 has no other field for
// it.
func refuseElections(body *kmsg.ElectLeadersRequest, response *kmsg.ElectLeadersResponse) {
	for _, asked := range body.Topics {
		topic := kmsg.ElectLeadersResponseTopic{Topic: asked.Topic}
		for _, number := range asked.Partitions {
			result := kmsg.ElectLeadersResponseTopicPartition{Partition: number, ErrorCode: response.ErrorCode}
			topic.Partitions = append(topic.Partitions, result)
		}
		response.Topics = append(response.Topics, topic)
	}
}

// awaitElections waits until the metadata has the new leaders. An election that it does not show in
// time has timed out.
func (h *controlHandlers) awaitElections(body *kmsg.ElectLeadersRequest, response *kmsg.ElectLeadersResponse) {
	unclean := body.Version >= 1 && body.ElectionType == electionTypeUnclean
	shown := func(image *metadata.Image, topic string, number int32) bool {
		p, found := image.Partition(cluster.TopicPartition{Topic: topic, Partition: number})
		if unclean || !found || len(p.Replicas) == 0 {
			return found && p.Leader >= 0
		}
		return p.Leader == p.Replicas[0]
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(body.TimeoutMillis)*time.Millisecond)
	defer cancel()
	image, err := h.metadata.WaitFor(ctx, func(image *metadata.Image) bool {
		return !slices.ContainsFunc(response.Topics, func(topic kmsg.ElectLeadersResponseTopic) bool {
			return slices.ContainsFunc(topic.Partitions, func(p kmsg.ElectLeadersResponseTopicPartition) bool {
				return p.ErrorCode == 0 && !shown(image, topic.Topic, p.Partition)
			})
		})
	})
	if err == nil {
		return
	}
	if image == nil {
		image = h.metadata.Image()
	}
	for i := range response.Topics {
		for j := range response.Topics[i].Partitions {
			p := &response.Topics[i].Partitions[j]
			if p.ErrorCode == 0 && !shown(image, response.Topics[i].Topic, p.Partition) {
				p.ErrorCode = kerr.RequestTimedOut.Code
			}
		}
	}
}
