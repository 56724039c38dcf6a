package zkmode

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/refusal"
)

// OrphanedLogs finds the logs of topics that the ensemble has forgotten, after it was lost or restored. A topic
// that is created again gets their id, and with it their records.
type OrphanedLogs struct {
	*Broker
	Network peers.Network
	Brokers func() []cluster.Broker // the registrations
}

// NewTopicID returns the id for a topic that is about to be created.
func (f *OrphanedLogs) NewTopicID(ctx context.Context, topic string, partitions int32) (cluster.TopicID, error) {
	id, err := f.find(ctx, topic, partitions)
	if err != nil {
		return id, err
	}
	if id.IsZero() {
		return f.unusedID(ctx)
	}
	f.Logger.Warn("the new topic gets the records that brokers have of it", "topic", topic, "topicID", id)
	return id, nil
}

func (f *OrphanedLogs) unusedID(ctx context.Context) (cluster.TopicID, error) {
	clock, err := f.Registry.TopicClock(ctx)
	return clock.NewID(), err
}

// find returns the id that most forgotten logs of the topic's first partitions have, or the zero id.
func (f *OrphanedLogs) find(ctx context.Context, topic string, partitions int32) (most cluster.TopicID, err error) {
	counts := map[cluster.TopicID]int{}
	for _, b := range f.Brokers() {
		if len(b.OrphanedTopics) == 0 {
			continue
		}
		ids, err := f.ask(ctx, b.ID, topic, partitions)
		if err != nil {
			return most, refusal.New(kerr.BrokerNotAvailable, "Broker %d may have records of this topic, and does not answer: %v.", b.ID, err)
		}
		for _, id := range ids {
			if !b.HasOrphaned(id) { // the topic was deleted
				continue
			}
			if counts[id]++; counts[id] > counts[most] {
				most = id
			}
		}
	}
	return most, nil
}

func (f *OrphanedLogs) ask(ctx context.Context, broker cluster.BrokerID, topic string, partitions int32) (ids []cluster.TopicID, err error) {
	asked := kmsg.DescribeLogDirsRequestTopic{Topic: topic}
	for number := range partitions {
		asked.Partitions = append(asked.Partitions, number)
	}
	answer, err := f.Network.Ask(ctx, broker, &kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{asked}})
	if err != nil {
		return nil, err
	}
	response := answer.(*kmsg.DescribeLogDirsResponse)
	for _, dir := range response.Dirs {
		for _, found := range dir.Topics {
			for _, partition := range found.Partitions {
				if value, _ := cluster.Tagged(&partition.UnknownTags, cluster.UnknownTopicIDTag); len(value) == len(cluster.TopicID{}) {
					ids = append(ids, cluster.TopicID(value))
				}
			}
		}
	}
	return ids, kerr.ErrorForCode(response.ErrorCode)
}
