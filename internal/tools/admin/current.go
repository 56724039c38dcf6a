package admin

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/journal"
)

// Each broker answers Metadata from its own copy, which ages without a sign while the broker is cut off from the
// controller. The tools therefore take the copy of the controller.

const (
	// controllerWait is how long a command that has an answer waits for a better one.
	controllerWait = time.Second
	// sourceTTL is how long a client keeps the broker that it has chosen for metadata.
	sourceTTL = 3 * time.Second
)

// source is the broker from which a client takes metadata.
type source struct {
	broker int32 // negative: any, because the controller does not answer
	chosen time.Time
}

func metadataRequest(topics []kmsg.MetadataRequestTopic) *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics, request.AllowAutoTopicCreation = topics, false
	request.UnknownTags.Set(journal.TroubleTag, nil)
	return request
}

// askMetadata returns the controller's metadata of some topics, or of all for nil. If the controller does not answer,
// it returns those of any broker.
func askMetadata(ctx context.Context, client *Client, topics []kmsg.MetadataRequestTopic) (*kmsg.MetadataResponse, error) {
	known := client.source.Load()
	recent := known != nil && time.Since(known.chosen) < sourceTTL
	if recent && known.broker >= 0 {
		if response := askController(ctx, client, known.broker, topics, controllerWait); response != nil {
			return response, nil
		}
		recent = false
	}
	began := time.Now()
	first, err := askAny(ctx, func(ctx context.Context) (*kmsg.MetadataResponse, error) {
		return metadataRequest(topics).RequestWith(ctx, client.Requests)
	})
	if err != nil || recent {
		return first, err
	}
	if len(first.Brokers) < 2 {
		client.source.Store(nil)
		return first, nil
	}
	limit := controllerWait + 2*min(time.Since(began), controllerWait) // many partitions take their time
	controller := agreedController(ctx, client, first)
	response := askController(ctx, client, controller, topics, limit)
	if response == nil {
		controller, response = -1, first
	}
	client.source.Store(&source{controller, time.Now()})
	return response, nil
}

// LacksController reports whether the latest metadata may be outdated, because the controller has not answered.
func (c *Client) LacksController() bool {
	known := c.source.Load()
	return known != nil && known.broker < 0
}

// askController returns nil unless a broker answers in time, and as the controller.
func askController(ctx context.Context, client *Client, id int32, topics []kmsg.MetadataRequestTopic, limit time.Duration,
) *kmsg.MetadataResponse {
	if id < 0 {
		return nil
	}
	select {
	case answer := <-askLater(ctx, client, topics, id):
		if answer != nil && answer.ControllerID == id {
			return answer
		}
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return nil
}

// askLater delivers the answer of each broker, or nil. The caller need not wait for them. Its context does not end the
// requests, because kgo would close the connections, on which other requests may be in flight.
func askLater(ctx context.Context, client *Client, topics []kmsg.MetadataRequestTopic, ids ...int32) <-chan *kmsg.MetadataResponse {
	answers := make(chan *kmsg.MetadataResponse, len(ids))
	for _, id := range ids {
		go func() { answers <- askOne(ctx, client, metadataRequest(topics), id) }()
	}
	return answers
}

// askOne returns nil without an answer.
func askOne(ctx context.Context, client *Client, request *kmsg.MetadataRequest, id int32) *kmsg.MetadataResponse {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), BrokerTimeout)
	defer cancel()
	response, err := request.RequestWith(ctx, client.Requests.Broker(int(id)))
	if err != nil {
		return nil
	}
	return response
}

// agreedController returns the controller that most brokers name. A former one that is cut off still names itself.
func agreedController(ctx context.Context, client *Client, first *kmsg.MetadataResponse) int32 {
	ids := listedBrokers(first)
	answers, late := askLater(ctx, client, []kmsg.MetadataRequestTopic{}, ids...), time.After(controllerWait)
	votes, unlisted := map[int32]int{}, map[int32]bool{}
	agreed := first.ControllerID
	for range ids {
		var answer *kmsg.MetadataResponse
		select {
		case answer = <-answers:
		case <-late:
			return agreed
		case <-ctx.Done():
			return agreed
		}
		if answer == nil || answer.ControllerID < 0 || !sameCluster(first, answer) {
			continue
		}
		for _, id := range replicasExcept(ids, listedBrokers(answer)) {
			unlisted[id] = true
		}
		votes[answer.ControllerID]++
		for _, id := range slices.Sorted(maps.Keys(votes)) { // in a tie, a controller loses that others know to be gone
			if votes[id] > votes[agreed] || votes[id] == votes[agreed] && unlisted[agreed] {
				agreed = id
			}
		}
		if votes[agreed] > len(ids)/2 {
			break
		}
	}
	return agreed
}

func sameCluster(a, b *kmsg.MetadataResponse) bool {
	return a.ClusterID == nil || b.ClusterID == nil || *a.ClusterID == *b.ClusterID
}

func listedBrokers(response *kmsg.MetadataResponse) (ids []int32) {
	for _, b := range response.Brokers {
		ids = append(ids, b.NodeID)
	}
	return ids
}
