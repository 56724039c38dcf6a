package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/standby/plan"
)

// Ends reads where the logs end. It asks as the debugging replica, which needs no more rights than a consumer, and also
// learns of records with acks=1 that are not committed yet. The result lacks the partitions whose leaders do not answer.
func (c *Cluster) Ends(ctx context.Context, leaders map[cluster.TopicPartition]Leader) plan.Ends {
	requests := map[cluster.BrokerID]*kmsg.ListOffsetsRequest{}
	for _, tp := range slices.SortedFunc(maps.Keys(leaders), cluster.TopicPartition.Compare) {
		leader := leaders[tp]
		if requests[leader.ID] == nil {
			requests[leader.ID] = &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: int32(cluster.DebugReplica)}
		}
		request := requests[leader.ID]
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		asked := &request.Topics[len(request.Topics)-1]
		asked.Partitions = append(asked.Partitions,
			kmsg.ListOffsetsRequestTopicPartition{Partition: tp.Partition, CurrentLeaderEpoch: int32(leader.Epoch), Timestamp: peers.Latest})
	}
	brokers := slices.Sorted(maps.Keys(requests))
	responses := make([]kmsg.Response, len(brokers))
	c.runner.Each(len(brokers), len(brokers), func(i int) { responses[i], _ = c.Ask(ctx, brokers[i], requests[brokers[i]]) })
	ends := plan.Ends{}
	for _, response := range responses {
		if response == nil {
			continue
		}
		for _, topic := range response.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode == 0 {
					ends[cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = cluster.Offset(p.Offset)
				}
			}
		}
	}
	return ends
}

// Partition returns a way to ask a partition's leader.
func (c *Cluster) Partition(view *View, tp cluster.TopicPartition) (peers.Partition, error) {
	leader, found := view.Leader(tp)
	if !found {
		return peers.Partition{}, fmt.Errorf("%v has no leader at the source", tp)
	}
	ask := func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		return c.Ask(ctx, leader.ID, request)
	}
	return peers.Partition{Ask: ask, TP: tp, Epoch: leader.Epoch, Replica: cluster.DebugReplica}, nil
}

// Hidden returns those of some topics that Metadata would leave out, whether they exist or not. No quota withholds this answer.
func (c *Cluster) Hidden(ctx context.Context, view *View, names []string) (denied []string, err error) {
	request := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: int32(cluster.ConsumerReplica)}
	for _, name := range names {
		parts := []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: int32(cluster.NoLeaderEpoch), Timestamp: peers.Earliest}}
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: parts})
	}
	answer, err := c.Ask(ctx, view.Broker, request)
	if err != nil {
		return nil, err
	}
	answered := answer.(*kmsg.ListOffsetsResponse).Topics
	if len(answered) != len(names) {
		return nil, errIncomplete
	}
	for _, topic := range answered {
		if len(topic.Partitions) == 0 || topic.Partitions[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
			denied = append(denied, topic.Topic)
		}
	}
	slices.Sort(denied)
	return denied, nil
}

var errIncomplete = errors.New("the source has not answered for all topics")

// Unreadable returns those of some topics that the login may not read, whether they exist or not. It fetches no record.
func (c *Cluster) Unreadable(ctx context.Context, view *View, names []string) (denied []string, err error) {
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.ReplicaID, request.MaxBytes, request.SessionEpoch = 12, int32(cluster.ConsumerReplica), 1, -1
	for _, name := range names {
		part := kmsg.NewFetchRequestTopicPartition()
		part.FetchOffset = math.MaxInt64
		request.Topics = append(request.Topics, kmsg.FetchRequestTopic{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{part}})
	}
	apart := New(c.network, c.id, c.runner) // a quota mutes the connection of a fetch
	defer apart.Close()
	answer, err := apart.askAt(ctx, view.Brokers[view.Broker].Address(), request)
	if err != nil {
		return nil, err
	}
	response := answer.(*kmsg.FetchResponse)
	for _, topic := range response.Topics {
		if len(topic.Partitions) > 0 && topic.Partitions[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
			denied = append(denied, topic.Topic)
		}
	}
	if response.ThrottleMillis > 0 && len(response.Topics) == 0 { // the copy's own fetches show the rest
		return c.Hidden(ctx, view, names)
	}
	if len(response.Topics) != len(names) {
		err = errIncomplete
	}
	return denied, cmp.Or(kerr.ErrorForCode(response.ErrorCode), err)
}
