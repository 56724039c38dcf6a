package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// ReadMetadata asks for all brokers, and the topics and partitions that the user may describe. The result has no
// settings, and no Sight.
func ReadMetadata(ctx context.Context, client *Client) (*ClusterState, error) {
	return readMetadata(ctx, client, nil)
}

// ReadTopicMetadata is like ReadMetadata for some topics, or none. It leaves out those that do not exist.
func ReadTopicMetadata(ctx context.Context, client *Client, names ...string) (*ClusterState, error) {
	topics := make([]kmsg.MetadataRequestTopic, len(names))
	for i := range names {
		topics[i].Topic = &names[i]
	}
	return readMetadata(ctx, client, topics)
}

func readMetadata(ctx context.Context, client *Client, topics []kmsg.MetadataRequestTopic) (*ClusterState, error) {
	response, err := askMetadata(ctx, client, topics)
	if err != nil {
		return nil, err
	}
	client.dials.suspectSilent(response)
	state := &ClusterState{Controller: response.ControllerID}
	state.Metadata.Controller = response.ControllerID
	if response.ClusterID != nil {
		state.Metadata.Cluster = *response.ClusterID
	}
	for _, b := range response.Brokers {
		state.Metadata.Brokers = append(state.Metadata.Brokers, kadm.BrokerDetail{NodeID: b.NodeID, Port: b.Port, Host: b.Host, Rack: b.Rack})
	}
	slices.SortFunc(state.Metadata.Brokers, func(a, b kadm.BrokerDetail) int { return int(a.NodeID - b.NodeID) })
	state.Brokers = state.Metadata.Brokers.NodeIDs()
	trouble := troubleIn(response)
	state.Unresponsive, state.Sick, state.Isolated = trouble.Unresponsive, trouble.Sick, trouble.Isolated
	for i := range response.Topics {
		if t := &response.Topics[i]; t.Topic != nil && kerr.ErrorForCode(t.ErrorCode) == nil { // an error: it is being deleted
			state.Topics = append(state.Topics, topicOf(t))
		}
	}
	slices.SortFunc(state.Topics, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	return state, nil
}

func troubleIn(response *kmsg.MetadataResponse) (trouble journal.Trouble) {
	if text, _ := cluster.Tagged(&response.UnknownTags, journal.TroubleTag); json.Unmarshal(text, &trouble) != nil {
		return journal.Trouble{} // there is none, or another server uses the tag
	}
	return trouble
}

// ReplacedBrokers describes the brokers that are silent, or whose disk hangs, as far as a broker tells that quickly.
func ReplacedBrokers(ctx context.Context, requests *kgo.Client) []string {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	response, err := metadataRequest([]kmsg.MetadataRequestTopic{}).RequestWith(ctx, requests)
	if err != nil {
		return nil
	}
	return troubleIn(response).Unresponsive.Describe()
}

func topicOf(t *kmsg.MetadataResponseTopic) Topic {
	topic := Topic{Name: *t.Topic, Internal: t.IsInternal || cluster.RulesOf(*t.Topic).Internal(), MinInSync: 1, Partitions: make([]Partition, 0, len(t.Partitions))}
	if t.TopicID != [16]byte{} {
		topic.ID = base64.RawURLEncoding.EncodeToString(t.TopicID[:])
	}
	byNumber := func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) }
	for _, p := range slices.SortedFunc(slices.Values(t.Partitions), byNumber) {
		topic.add(Partition{Topic: topic.Name, Partition: p.Partition, Leader: p.Leader, Replicas: p.Replicas, InSync: p.ISR})
	}
	return topic
}

// Topic returns the topic with a name, or nil.
func (s *ClusterState) Topic(name string) *Topic {
	at, found := sort.Find(len(s.Topics), func(i int) int { return strings.Compare(name, s.Topics[i].Name) }) // it copies no topic
	if !found {
		return nil
	}
	return &s.Topics[at]
}

// readTopics adds what doctor needs of every topic: how many replicas must be in sync, and reassignments.
func (s *ClusterState) readTopics(ctx context.Context, client *Client) error {
	if len(s.Topics) == 0 {
		return nil
	}
	names := make([]string, len(s.Topics))
	for i := range s.Topics {
		names[i] = s.Topics[i].Name
	}
	configs, err := glanceAtSettings(ctx, client, names, append([]string{minInSync, uncleanElection, topicTiering, kafkaversion.TopicFormatKey}, ReplicaLists...)...)
	if err != nil {
		s.Unread = append(s.Unread, "the settings and reassignments of topics, which brokers get from the coordinators")
		return ctx.Err()
	}
	moves, err := glanceAtMoves(ctx, client)
	if err != nil {
		s.Unread = append(s.Unread, "the reassignments, which the controller has")
	}
	var hidden []string
	for i := range s.Topics {
		topic := &s.Topics[i]
		topic.Settings = map[string]string{}
		if err := topic.addSettings(configs[topic.Name]); IsAny(err, kerr.UnknownTopicOrPartition) {
			continue // deleted since
		} else if err != nil {
			return err
		}
		if topic.Hidden != "" {
			hidden = append(hidden, "the settings of topic "+topic.Name)
		}
		for j := range topic.Partitions {
			p := &topic.Partitions[j]
			move := moves[cluster.TopicPartition{Topic: p.Topic, Partition: p.Partition}]
			p.Adding, p.Removing = move.Adding, move.Removing
		}
	}
	s.Hidden = append(hidden, s.Hidden...)
	return nil
}

// Renewed returns new metadata with the rest of an earlier reading of the same cluster.
func (s *ClusterState) Renewed(metadata *ClusterState) *ClusterState {
	state := *s
	state.Metadata, state.Brokers, state.Controller = metadata.Metadata, metadata.Brokers, metadata.Controller
	state.Unresponsive, state.Sick, state.Isolated = metadata.Unresponsive, metadata.Sick, metadata.Isolated
	state.Unanswered = maps.Clone(s.Unanswered) // a broker that did not answer then may have restarted
	maps.DeleteFunc(state.Unanswered, func(_ int32, err error) bool { return !errors.Is(err, kerr.InvalidRequest) })
	state.Topics = slices.Clone(metadata.Topics)
	for i := range state.Topics {
		topic := &state.Topics[i]
		earlier := s.Topic(topic.Name)
		if earlier == nil {
			continue
		}
		topic.MinInSync, topic.Hidden, topic.Settings = earlier.MinInSync, earlier.Hidden, earlier.Settings
		if !slices.ContainsFunc(earlier.Partitions, func(p Partition) bool { return p.Adding != nil || p.Removing != nil }) {
			continue
		}
		topic.Partitions = slices.Clone(topic.Partitions)
		for j := range topic.Partitions {
			if p := &topic.Partitions[j]; j < len(earlier.Partitions) && slices.Equal(p.Replicas, earlier.Partitions[j].Replicas) {
				p.Adding, p.Removing = earlier.Partitions[j].Adding, earlier.Partitions[j].Removing
			}
		}
	}
	return &state
}

// Addresses returns HOST:PORT of the running brokers.
func (s *ClusterState) Addresses() []string {
	addresses := make([]string, len(s.Metadata.Brokers))
	for i, b := range s.Metadata.Brokers {
		addresses[i] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	return addresses
}

// PartitionCount returns the number of partitions of all topics.
func (s *ClusterState) PartitionCount() (count int) {
	for i := range s.Topics {
		count += len(s.Topics[i].Partitions)
	}
	return count
}

// Runs reports whether a broker is registered.
func (s *ClusterState) Runs(id int32) bool { return slices.Contains(s.Brokers, id) }

// MayAlterCluster reports whether the user may change the cluster and its access control lists.
func MayAlterCluster(ctx context.Context, client *Client) (bool, error) {
	response, err := askAny(ctx, func(ctx context.Context) (*kmsg.DescribeClusterResponse, error) {
		request := kmsg.NewPtrDescribeClusterRequest()
		request.IncludeClusterAuthorizedOperations = true
		return request.RequestWith(ctx, client.Requests)
	})
	if err != nil {
		return false, err
	}
	return response.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationAlter) != 0, RefusedCode(response.ErrorCode, response.ErrorMessage)
}

// askBrokers sends a request to each of some brokers. kgo and kadm would first ask one of them for metadata, and wait
// if it hangs.
func askBrokers(ctx context.Context, client *Client, ids []int32, request func() kmsg.Request) []kgo.ResponseShard {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	shards := make([]kgo.ResponseShard, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		shards[i].Meta.NodeID = id
		asking.Go(func() { shards[i].Resp, shards[i].Err = client.Requests.Broker(int(id)).Request(ctx, request()) })
	}
	asking.Wait()
	return shards
}

// askAny asks a question that any broker can answer. If no answer comes within a second, it also asks the next
// broker, because the first may hang. It returns the first result.
func askAny[T any](ctx context.Context, ask func(ctx context.Context) (T, error)) (value T, err error) {
	const attempts = 3
	type result struct {
		value T
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, attempts)
	for attempt := range attempts {
		go func() {
			value, err := ask(ctx)
			results <- result{value, err}
		}()
		select {
		case first := <-results:
			if attempt == attempts-1 || !isOfOneBroker(first.err) {
				return first.value, first.err
			}
		case <-time.After(time.Second):
		}
	}
	first := <-results
	return first.value, first.err
}

// isOfOneBroker reports whether another broker may answer, although kgo tries none after this error.
func isOfOneBroker(err error) bool {
	return errors.As(err, new(*net.DNSError)) || RefusesLogin(err) || errors.Is(err, keystore.ErrHandshake)
}

func (s *ClusterState) NotRunning(ids []int32) (down []int32) {
	for _, id := range ids {
		if !s.Runs(id) {
			down = append(down, id)
		}
	}
	return down
}
