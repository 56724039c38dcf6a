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
	"strings"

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

// LimitMoves limits the traffic of reassignments to a rate in bytes per second. With keepAll, a topic whose replicas
// are all limited (*) stays so. Apache's tool replaces that.
func LimitMoves(ctx context.Context, client *Client, current, target Assignment, moves map[cluster.TopicPartition]Partition, rate int64, keepAll bool) error {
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
	if keepAll {
		settings, _ := TopicSettings(ctx, client, slices.Collect(maps.Keys(topics)), ReplicaLists...) // as far as the user may see them
		for topic, lists := range topics {
			for _, setting := range settings[topic].Configs {
				if limitsAll(setting) {
					lists[setting.Name] = "*"
				}
			}
		}
	}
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

// rates are the settings of a broker that limit moves, and replicaLists those of a topic.
var (
	rates        = []string{balance.LeaderRate, balance.FollowerRate, directoryRate}
	ReplicaLists = []string{balance.LeaderReplicas, balance.FollowerReplicas}
)

func limitsAll(list kmsg.DescribeConfigsResponseResourceConfig) bool {
	return list.Value != nil && *list.Value == "*"
}

// Rates has the limits that are set for single brokers, by broker and key. A broker that is missing has not told them.
type Rates map[int32]map[string]string

// ReadRates asks some brokers.
func ReadRates(ctx context.Context, client *Client, brokers []int32) Rates {
	settings, _, _ := brokerSettings(ctx, client, brokers)
	found := Rates{}
	for id, own := range settings {
		found[id] = map[string]string{}
		for _, key := range rates {
			if setting := own[key]; setting.Source == kmsg.ConfigSourceDynamicBrokerConfig && setting.Value != nil {
				found[id][key] = *setting.Value
			}
		}
	}
	return found
}

// String lists the limits, and is empty if there are none.
func (r Rates) String() string {
	brokers := map[string][]int32{} // by their settings
	for _, id := range slices.Sorted(maps.Keys(r)) {
		var settings []string
		for _, key := range slices.Sorted(maps.Keys(r[id])) {
			settings = append(settings, key+"="+r[id][key])
		}
		if text := strings.Join(settings, " "); text != "" {
			brokers[text] = append(brokers[text], id)
		}
	}
	var parts []string
	for _, text := range slices.Sorted(maps.Keys(brokers)) {
		parts = append(parts, BrokerList(brokers[text])+" ("+text+")")
	}
	return strings.Join(parts, ", ")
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

// KeptLimits says which limits EndIdleLimits has left.
type KeptLimits struct {
	Moving  bool    // all, because partitions still move
	Stopped []int32 // those of brokers that are down, because the ensemble cannot be written
	Why     error
	Topics  []string // whose replicas are all limited
	Rates   Rates    // that stay for these topics
}

// EndIdleLimits removes the limits of all reassignments, unless one still runs. A topic whose replicas are all limited
// (*) was meant to be so: it keeps that, and the brokers get their former rates back, or keep theirs if former is nil. Of
// the brokers that are down, it knows those with replicas, and the given ones.
func EndIdleLimits(ctx context.Context, client *Client, to Connection, brokers []int32, former Rates) (kept KeptLimits, err error) {
	moves, err := ListMoves(ctx, client)
	if err != nil || len(moves) > 0 {
		return KeptLimits{Moving: len(moves) > 0}, err
	}
	storage, _ := ReadStorage(ctx, client, nil) // a broker that does not answer cannot keep the limits of the others
	for p := range storage.Replicas {
		if storage.Moves(p) {
			return KeptLimits{Moving: true}, nil
		}
	}
	state, err := ReadMetadata(ctx, client)
	if err != nil {
		return kept, err
	}
	state.DropReplaced()
	var names []string
	stopped := slices.Clone(brokers)
	for _, topic := range state.Topics {
		names = append(names, topic.Name)
		for _, p := range topic.Partitions {
			stopped = append(stopped, p.Replicas...)
		}
	}
	slices.Sort(stopped)
	stopped = slices.DeleteFunc(slices.Compact(stopped), state.Runs)
	settings, err := TopicSettings(ctx, client, names, ReplicaLists...)
	if err != nil {
		return kept, err
	}
	for _, name := range names {
		var lists []string
		for _, list := range settings[name].Configs {
			if limitsAll(list) {
				kept.Topics = slices.Compact(append(kept.Topics, name))
			} else if list.Source == kmsg.ConfigSourceDynamicTopicConfig {
				lists = append(lists, list.Name)
			}
		}
		if len(lists) > 0 { // an error does not keep the other limits
			err = cmp.Or(err, AlterSettings(ctx, client, Resource{"topic", name}, nil, lists))
		}
	}
	running := state.Brokers
	if len(kept.Topics) > 0 {
		if kept.Rates = former; former == nil {
			kept.Rates = ReadRates(ctx, client, running)
		}
		unknown := func(id int32) bool { return former[id] == nil }
		running, stopped = slices.DeleteFunc(running, unknown), slices.DeleteFunc(stopped, unknown)
	}
	for _, id := range running {
		removed := slices.DeleteFunc(slices.Clone(rates), func(key string) bool { return kept.Rates[id][key] != "" })
		err = cmp.Or(err, AlterSettings(ctx, client, Resource{"broker", strconv.Itoa(int(id))}, kept.Rates[id], removed))
	}
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout) // many users cannot reach the ensemble
	defer cancel()
	for i, id := range stopped {
		if kept.Why = alterStopped(ctx, to, id, func(settings map[string]string) {
			maps.DeleteFunc(settings, func(key, _ string) bool { return slices.Contains(rates, key) })
			maps.Copy(settings, kept.Rates[id])
		}); kept.Why != nil {
			kept.Stopped = stopped[i:]
			break
		}
	}
	return kept, err
}
