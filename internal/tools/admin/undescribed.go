package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// revealedTopicsMax spares the controller, which reads several znodes for each topic.
const revealedTopicsMax = 100

// RevealPartitions adds the undescribed partitions at the end of topics. No request returns their number, but the
// controller does not validate a growth to a number that a topic has. The topics stay as they are if they are many,
// if the user may not alter them, or if the controller does not answer.
func RevealPartitions(ctx context.Context, client *Client, topics []Topic) {
	if len(topics) == 0 || len(topics) > revealedTopicsMax {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	for asked, controller := alterable(ctx, client, topics); len(asked) > 0; {
		request := kmsg.NewPtrCreatePartitionsRequest()
		request.ValidateOnly = true
		for _, topic := range asked {
			request.Topics = append(request.Topics, kmsg.CreatePartitionsRequestTopic{Topic: topic.Name, Count: int32(len(topic.Partitions) + 1)})
		}
		response, err := request.RequestWith(ctx, client.Requests.Broker(int(controller)))
		if err != nil {
			return
		}
		asked = slices.DeleteFunc(asked, func(topic *Topic) bool {
			return !slices.ContainsFunc(response.Topics, func(answer kmsg.CreatePartitionsResponseTopic) bool {
				return answer.Topic == topic.Name && answer.ErrorCode == kerr.InvalidPartitions.Code
			})
		})
		for _, topic := range asked {
			topic.addUndescribed()
		}
	}
}

// alterable returns the topics that the user may alter. A request for the others would be logged as a denied access.
func alterable(ctx context.Context, client *Client, topics []Topic) (allowed []*Topic, controller int32) {
	response, err := askAny(ctx, func(ctx context.Context) (*kmsg.MetadataResponse, error) {
		request := kmsg.NewPtrMetadataRequest()
		request.AllowAutoTopicCreation, request.IncludeTopicAuthorizedOperations = false, true
		for i := range topics {
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &topics[i].Name})
		}
		return request.RequestWith(ctx, client.Requests)
	})
	if err != nil {
		return nil, -1
	}
	for _, found := range response.Topics {
		at := slices.IndexFunc(topics, func(topic Topic) bool { return found.Topic != nil && topic.Name == *found.Topic })
		if at >= 0 && found.AuthorizedOperations&(1<<kmsg.ACLOperationAlter) != 0 {
			allowed = append(allowed, &topics[at])
		}
	}
	return allowed, response.ControllerID
}
