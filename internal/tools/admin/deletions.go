package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/registry"
)

// In ZooKeeper mode, a topic disappears for clients at once, but its deletion ends only when the broker of each replica
// has confirmed it.

// DeletionRemedy says what a deletion that waits for a broker means, and how to end it.
const DeletionRemedy = "Until then, the records stay on the disks, and no topic can have that name. " +
	"For a broker that is gone, start one with the same broker.id and empty log.dirs."

// Deletion is the deletion of a topic.
type Deletion struct {
	Topic
	Down     []int32 // the brokers with replicas that do not run
	replaced []int32 // those that run, and cannot confirm it
	waits    bool    // false in KRaft mode
}

// PlanDeletion changes nothing.
func PlanDeletion(ctx context.Context, client *Client, name string) (*Deletion, error) {
	state, err := ReadTopicMetadata(ctx, client, name)
	if err != nil {
		return nil, err
	}
	if state.Topic(name) == nil {
		return nil, Refused(kerr.UnknownTopicOrPartition, "there is no topic "+name)
	}
	if name == RemoteMetadataTopic {
		if err := checkNoTiers(ctx, client); err != nil {
			return nil, err
		}
	}
	d := &Deletion{Topic: *state.Topic(name)}
	settings, _, _ := brokerSettings(ctx, client, state.Brokers) // not every user may see them
	if d.waits = len(settings) == 0 || ZooKeeperConnect(settings) != ""; d.waits {
		d.replaced = slices.DeleteFunc(d.brokers(), func(id int32) bool { return state.Replaced(id) == nil })
		d.Down = replicasExcept(state.NotRunning(d.brokers()), d.replaced)
	}
	return d, nil
}

// GroupsByTopic returns the sorted names of the groups that have offsets in each topic, or members that subscribe to
// it. It waits only briefly, and reports whether all groups that the user may see have answered.
func GroupsByTopic(ctx context.Context, client *Client) (readers map[string][]string, complete bool) {
	groups, silent, err := ListReachableGroups(ctx, client)
	complete = err == nil && len(silent) == 0
	if len(groups) == 0 {
		return nil, complete
	}
	names := make([]string, len(groups))
	for i, group := range groups {
		names[i] = group.Name
	}
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	committed := client.FetchManyOffsets(ctx, names...)
	described, err := client.DescribeGroups(ctx, names...)
	readers, complete = map[string][]string{}, complete && err == nil
	for _, name := range names {
		group := described[name]
		topics := slices.Concat(committed[name].Fetched.Partitions().Topics(), group.JoinTopics())
		for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
			readers[topic] = append(readers[topic], name)
		}
		complete = complete && committed[name].Err == nil
	}
	return readers, complete
}

// brokers returns those that have replicas.
func (t *Topic) brokers() (ids []int32) {
	for _, p := range t.Partitions {
		ids = append(ids, p.Replicas...)
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// Begin deletes the topic for clients.
func (d *Deletion) Begin(ctx context.Context, client *Client) error {
	err := DeleteTopics(ctx, client, []string{d.Name})
	if errors.Is(err, kerr.UnknownTopicOrPartition) { // the client repeats a request whose response was lost
		if _, lookup := FindTopic(ctx, client, d.Name); errors.Is(lookup, kerr.UnknownTopicOrPartition) {
			return nil
		}
	}
	return err
}

// Await gives the running brokers some seconds to drop their replicas. It returns those that have not shown it: one
// that hangs is still registered. If a broker does not answer, or this user may not describe the cluster, the
// controller is asked whether the name is free. A user who may not ask that either only learns that the brokers answer.
func (d *Deletion) Await(ctx context.Context, client *Client) (unconfirmed []int32) {
	if !d.waits {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*BrokerTimeout)
	defer cancel()
	for unconfirmed = replicasExcept(d.brokers(), slices.Concat(d.Down, d.replaced)); ; {
		holding, hidden := d.ask(ctx, client, unconfirmed)
		if len(holding)+len(hidden) == 0 || len(holding) == 0 && len(d.Down)+len(d.replaced) > 0 {
			return d.replaced
		}
		if unconfirmed = holding; len(holding) == 0 {
			unconfirmed = hidden
		}
		err := d.tryName(ctx, client)
		if err == nil || len(holding) == 0 && errors.Is(err, kerr.TopicAuthorizationFailed) || d.createdAgain(ctx, client) {
			return nil
		}
		select {
		case <-ctx.Done():
			return append(unconfirmed, d.replaced...)
		case <-time.After(20 * time.Millisecond): // Kafka's protocol has no event for it
		}
	}
}

// ask returns the brokers that still have a replica or do not answer, and those that do not tell this user.
func (d *Deletion) ask(ctx context.Context, client *Client, brokers []int32) (holding, hidden []int32) {
	asked := kmsg.DescribeLogDirsRequestTopic{Topic: d.Name}
	for _, p := range d.Partitions {
		asked.Partitions = append(asked.Partitions, p.Partition)
	}
	request := func() kmsg.Request {
		return &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{asked}}
	}
	for _, shard := range askBrokers(ctx, client, brokers, request) {
		switch response, answered := shard.Resp.(*kmsg.DescribeLogDirsResponse); {
		case shard.Err == nil && answered && response.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
			hidden = append(hidden, shard.Meta.NodeID)
		case shard.Err != nil || !answered || !hasDropped(response):
			holding = append(holding, shard.Meta.NodeID)
		}
	}
	return holding, hidden
}

func hasDropped(response *kmsg.DescribeLogDirsResponse) bool {
	for _, dir := range response.Dirs {
		for _, topic := range dir.Topics {
			if len(topic.Partitions) > 0 { // a broker may list the other topics, without partitions
				return false
			}
		}
	}
	return response.ErrorCode == 0
}

// tryName returns nil if a topic of this name could be created, which changes nothing.
func (d *Deletion) tryName(ctx context.Context, client *Client) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.ValidateOnly, request.Topics = true, []kmsg.CreateTopicsRequestTopic{{Topic: d.Name, NumPartitions: 1, ReplicationFactor: 1}}
	response, err := request.RequestWith(ctx, client.Requests)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

// createdAgain reports whether another topic has the name, which is free only after the deletion has ended.
func (d *Deletion) createdAgain(ctx context.Context, client *Client) bool {
	state, err := ReadTopicMetadata(ctx, client, d.Name)
	return err == nil && state.Topic(d.Name) != nil && state.Topic(d.Name).ID != d.ID
}

// readDeletions notes the topics whose deletion waits for brokers that are down or replaced.
func (s *ClusterState) readDeletions(ctx context.Context, znodes *registry.Registry) error {
	marked, err := znodes.TopicsMarkedDeleted(ctx)
	if err != nil {
		return err
	}
	assignments, err := znodes.TopicAssignments(ctx, marked, false)
	s.Deletions = map[int32][]string{}
	for _, name := range slices.Sorted(maps.Keys(assignments)) {
		for _, partition := range assignments[name].Partitions {
			for _, replica := range partition.Replicas {
				if id := int32(replica); (!s.Runs(id) || s.Replaced(id) != nil) && !slices.Contains(s.Deletions[id], name) {
					s.Deletions[id] = append(s.Deletions[id], name)
				}
			}
		}
	}
	return err
}
