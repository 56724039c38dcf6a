package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/topics"
)

// Assignment says which brokers have the replicas of partitions.
type Assignment map[cluster.TopicPartition][]int32

func (a Assignment) Sorted() []cluster.TopicPartition {
	return slices.SortedFunc(maps.Keys(a), cluster.TopicPartition.Compare)
}

// Elected is the result of an election for one partition. err is ElectionNotNeeded if the leader is
// already the right one.
type Elected struct {
	Partition cluster.TopicPartition
	Err       error
}

// ElectLeaders makes the first replica of each partition its leader. With unclean, it elects any live
// replica for a partition that has no leader, also one that lacks records. nil names all partitions, and
// an empty list none. kadm would take both for all, and ignore most errors of the whole request.
func ElectLeaders(ctx context.Context, client *Client, partitions []cluster.TopicPartition, unclean bool) ([]Elected, error) {
	if partitions != nil && len(partitions) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrElectLeadersRequest()
	if unclean {
		request.ElectionType = int8(kadm.ElectLiveReplica)
	}
	var set kadm.TopicsSet
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}
	for _, topic := range set.Sorted() {
		request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic.Topic, Partitions: topic.Partitions})
	}
	response, err := request.RequestWith(ctx, client.Requests)
	if err == nil {
		err = RefusedCode(response.ErrorCode, nil)
	}
	if err != nil {
		return nil, Outcome(err)
	}
	var all []Elected
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			all = append(all, Elected{cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}, RefusedCode(p.ErrorCode, p.ErrorMessage)})
		}
	}
	slices.SortFunc(all, func(a, b Elected) int { return a.Partition.Compare(b.Partition) })
	return all, nil
}

// CurrentAssignment reads the replicas of all partitions of topics.
func CurrentAssignment(ctx context.Context, client *Client, names []string) (Assignment, error) {
	if len(names) == 0 {
		return nil, nil
	}
	found, err := findTopics(ctx, client, names)
	if err != nil {
		return nil, err
	}
	current := Assignment{}
	for _, topic := range found {
		if err := RefusedCode(topic.ErrorCode, nil); errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, Refused(err, fmt.Sprintf("Topic %s not found.", *topic.Topic))
		} else if err != nil {
			return nil, err
		}
		for _, p := range topic.Partitions {
			current[cluster.TopicPartition{Topic: *topic.Topic, Partition: p.Partition}] = p.Replicas
		}
	}
	return current, nil
}

func (a Assignment) Topics() []string {
	names := map[string]bool{}
	for p := range a {
		names[p.Topic] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// ListMoves returns the reassignments in progress. kadm cannot ask for all of them.
func ListMoves(ctx context.Context, client *Client) (map[cluster.TopicPartition]Partition, error) {
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	request.TimeoutMillis = int32(RequestTimeout.Milliseconds())
	response, err := request.RequestWith(ctx, client.Requests)
	if err == nil {
		err = RefusedCode(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	moves := map[cluster.TopicPartition]Partition{}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			moves[cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = Partition{
				Topic: topic.Topic, Partition: p.Partition, Replicas: p.Replicas, Adding: p.AddingReplicas, Removing: p.RemovingReplicas,
			}
		}
	}
	return moves, nil
}

// Move starts reassignments. nil replicas cancel the reassignment of a partition. It returns the
// errors of the partitions that were refused.
func Move(ctx context.Context, client *Client, target Assignment) (map[cluster.TopicPartition]error, error) {
	request := kadm.AlterPartitionAssignmentsReq{}
	for p, replicas := range target {
		if replicas == nil {
			request.CancelAssign(p.Topic, p.Partition)
		} else {
			request.Assign(p.Topic, p.Partition, replicas)
		}
	}
	responses, err := client.AlterPartitionAssignments(ctx, request)
	if err != nil {
		return nil, err
	}
	failed := map[cluster.TopicPartition]error{}
	for topic, partitions := range responses {
		for number, response := range partitions {
			if response.Err != nil {
				failed[cluster.TopicPartition{Topic: topic, Partition: number}] = Refused(response.Err, response.ErrMessage)
			}
		}
	}
	return failed, nil
}

// Spread proposes replicas on the brokers for the partitions of topics, as for new topics.
func Spread(current Assignment, brokers kadm.BrokerDetails, ids []int32, byRack bool) (Assignment, error) {
	var live []cluster.Broker
	for _, broker := range brokers {
		if slices.Contains(ids, broker.NodeID) {
			described := cluster.Broker{ID: cluster.BrokerID(broker.NodeID)}
			if byRack && broker.Rack != nil {
				described.Rack = *broker.Rack
			}
			live = append(live, described)
		}
	}
	proposed := Assignment{}
	for _, name := range current.Topics() {
		first := cluster.TopicPartition{Topic: name}
		count := 0
		for p := range current {
			if p.Topic == name {
				count++
			}
		}
		placement := topics.Placement{
			Brokers: live, Partitions: int32(count), Factor: int16(len(current[first])), FixedStart: -1,
			Random: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())),
		}
		placed, err := placement.Place()
		if err != nil {
			return nil, err
		}
		for number, replicas := range placed {
			p := cluster.TopicPartition{Topic: name, Partition: int32(number)}
			for _, id := range replicas {
				proposed[p] = append(proposed[p], int32(id))
			}
		}
	}
	return proposed, nil
}

// LimitMoves limits the traffic of reassignments to a rate in bytes per second. As Apache's tool does, it replaces
// all other limits. Our own commands use a Limiter.
func LimitMoves(ctx context.Context, client *Client, current, target Assignment, moves map[cluster.TopicPartition]Partition, rate int64) error {
	var all []balance.Move
	for p, move := range moves {
		if target[p] == nil {
			all = append(all, balance.Move{Topic: p.Topic, Partition: p.Partition, From: move.Origin(), To: move.Target()})
		}
	}
	for p, replicas := range target {
		from := current[p]
		if move, runs := moves[p]; runs {
			from = move.Origin()
		}
		all = append(all, balance.Move{Topic: p.Topic, Partition: p.Partition, From: from, To: replicas})
	}
	topics, brokers := balance.Throttled(all)
	for topic, lists := range topics {
		if err := AlterSettings(ctx, client, Resource{"topic", topic}, lists, nil); err != nil {
			return err
		}
	}
	state, err := ReadTopicMetadata(ctx, client)
	if err != nil {
		return err
	}
	state.DropReplaced()
	for _, id := range brokers {
		if !state.Runs(id) { // only the broker itself can change its settings
			continue
		}
		if err := AlterSettings(ctx, client, Resource{"broker", strconv.Itoa(int(id))}, balance.Rates(rate), nil); err != nil {
			return err
		}
	}
	return nil
}

// EndLimits removes the limits of reassignments from brokers and topics.
func EndLimits(ctx context.Context, client *Client, brokers []int32, topics []string) error {
	var first error // which does not keep the other limits
	for _, id := range brokers {
		first = cmp.Or(first, AlterSettings(ctx, client, Resource{"broker", strconv.Itoa(int(id))}, nil, rates))
	}
	for _, topic := range topics {
		first = cmp.Or(first, AlterSettings(ctx, client, Resource{"topic", topic}, nil, ReplicaLists))
	}
	return first
}
