package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// Partition is the state of a partition, as all brokers know it.
type Partition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1: none
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
	Adding    []int32 `json:"adding,omitempty"`
	Removing  []int32 `json:"removing,omitempty"`
}

func (p *Partition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Partition)) }

// Factor is the number of replicas without those that a reassignment adds.
func (p *Partition) Factor() int { return len(p.Replicas) - len(p.Adding) }

func (p *Partition) UnderReplicated() bool { return p.Factor() > len(p.InSync) }

// Moves reports whether a reassignment is in progress.
func (p *Partition) Moves() bool { return len(p.Adding)+len(p.Removing) > 0 }

// Undescribed reports whether the brokers leave the partition out, as they do until it has had a leader. Only a higher
// number or RevealPartitions reveals such a partition.
func (p *Partition) Undescribed() bool { return len(p.Replicas) == 0 }

// Origin returns the replicas before a reassignment.
func (p *Partition) Origin() []int32 { return replicasExcept(p.Replicas, p.Adding) }

// Target returns the replicas after a reassignment.
func (p *Partition) Target() []int32 { return replicasExcept(p.Replicas, p.Removing) }

func replicasExcept(replicas, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return slices.Contains(others, id) })
}

// Topic is a topic with its settings.
type Topic struct {
	Name       string            `json:"name"`
	ID         string            `json:"id,omitempty"`
	Partitions []Partition       `json:"partitions"`
	Settings   map[string]string `json:"settings"` // those that are not Kafka's defaults
	// Inherited are the keys of the Settings that come from the broker which has answered.
	Inherited []string `json:"inherited,omitempty"`
	MinInSync int      `json:"minInSync"`
	// Hidden is why the settings are not known, such as that the user may not see them.
	Hidden string `json:"settingsHidden,omitempty"`
	// Internal topics belong to the brokers.
	Internal bool `json:"-"`
}

// InternalContent says what the brokers keep in an internal topic. It is empty for others.
func (t *Topic) InternalContent() string {
	if rules := cluster.RulesOf(t.Name); rules.Internal() || !t.Internal {
		return rules.Content
	}
	return "their own state" // a topic of a later version of Kafka
}

// Factor is the number of replicas of the first partition that is described.
func (t *Topic) Factor() int {
	for i := range t.Partitions {
		if p := &t.Partitions[i]; !p.Undescribed() {
			return p.Factor()
		}
	}
	return 0
}

// add appends a partition with a higher number than the others, so that each number is an index.
func (t *Topic) add(p Partition) {
	for len(t.Partitions) < int(p.Partition) {
		t.addUndescribed()
	}
	t.Partitions = append(t.Partitions, p)
}

func (t *Topic) addUndescribed() {
	t.Partitions = append(t.Partitions, Partition{Topic: t.Name, Partition: int32(len(t.Partitions)), Leader: -1, Replicas: []int32{}, InSync: []int32{}})
}

// SettingsUnread begins Topic.Hidden if the brokers have not answered.
const SettingsUnread = "the brokers do not tell the settings, for which they need the coordinators: "

// TopicSpec describes a new topic. Zero values take the cluster's defaults.
type TopicSpec struct {
	Name       string
	Partitions int32
	Factor     int16
	Assignment [][]int32 // the replicas of each partition; it replaces partitions and factor
	Settings   map[string]string
	Restored   *cluster.RestoredTopic
}

func CreateTopic(ctx context.Context, client *Client, spec TopicSpec) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis = int32(RequestTimeout.Milliseconds())
	created := kmsg.NewCreateTopicsRequestTopic()
	created.Topic, created.NumPartitions, created.ReplicationFactor = spec.Name, -1, -1
	if spec.Partitions > 0 {
		created.NumPartitions = spec.Partitions
	}
	if spec.Factor > 0 {
		created.ReplicationFactor = spec.Factor
	}
	for i, replicas := range spec.Assignment {
		created.ReplicaAssignment = append(created.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	for name, value := range spec.Settings {
		created.Configs = append(created.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	if spec.Restored != nil {
		text, _ := json.Marshal(spec.Restored) // it has only numbers
		created.UnknownTags.Set(cluster.RestoredTopicTag, text)
	}
	request.Topics = append(request.Topics, created)
	return changeOnce(ctx, client, request, kerr.TopicAlreadyExists, func(response *kmsg.CreateTopicsResponse) error {
		return RefusedCode(response.Topics[0].ErrorCode, response.Topics[0].ErrorMessage)
	})
}

// AddPartitions raises the number of partitions. assignment has the replicas of the new ones; nil:
// the cluster places them.
func AddPartitions(ctx context.Context, client *Client, topic string, count int32, assignment [][]int32) error {
	request := kmsg.NewPtrCreatePartitionsRequest()
	request.TimeoutMillis = int32(RequestTimeout.Milliseconds())
	grown := kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: count}
	if assignment != nil { // an empty one is wrong, and the broker says so
		grown.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{}
	}
	for _, replicas := range assignment {
		grown.Assignment = append(grown.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: replicas})
	}
	request.Topics = append(request.Topics, grown)
	return changeOnce(ctx, client, request, kerr.InvalidPartitions, func(response *kmsg.CreatePartitionsResponse) error {
		return RefusedCode(response.Topics[0].ErrorCode, response.Topics[0].ErrorMessage)
	})
}

// controllerRequest has the methods from which kgo learns where a request goes, and how long it may take.
type controllerRequest interface {
	kmsg.AdminRequest
	kmsg.TimeoutRequest
}

// countedRequest counts how often kgo sends a request.
type countedRequest struct {
	controllerRequest
	sent atomic.Int32
}

func (r *countedRequest) AppendTo(frame []byte) []byte {
	r.sent.Add(1)
	return r.controllerRequest.AppendTo(frame)
}

// changeOnce sends a change that is refused with again if it is made already. kgo repeats a request when the controller
// fails, so that refusal may be the result of this very call.
func changeOnce[R kmsg.Response](ctx context.Context, client *Client, request controllerRequest, again error, result func(R) error) error {
	counted := &countedRequest{controllerRequest: request}
	response, err := client.Requests.Request(ctx, counted)
	if err != nil {
		return Outcome(err)
	}
	if err = result(response.(R)); errors.Is(err, again) && counted.sent.Load() > 1 {
		return fmt.Errorf("%w The request had to be repeated, so its first attempt may have made this change", err)
	}
	return Outcome(err)
}

func DeleteTopics(ctx context.Context, client *Client, names []string) error {
	responses, err := client.DeleteTopics(ctx, names...)
	if err != nil {
		return Outcome(err)
	}
	var deleted, failed []string
	for _, name := range names {
		if response := responses[name]; response.Err == nil {
			deleted = append(deleted, name)
		} else if failed = append(failed, name); err == nil {
			err = Outcome(Refused(response.Err, response.ErrMessage))
		}
	}
	return Partly("deleted %s", deleted, failed, err)
}

// FindTopic returns what a broker knows of a topic now. kadm would answer from a cache, and create the topic if
// the client writes records.
func FindTopic(ctx context.Context, client *Client, name string) (*kmsg.MetadataResponseTopic, error) {
	found, err := findTopics(ctx, client, []string{name})
	if err != nil {
		return nil, err
	}
	return &found[0], RefusedCode(found[0].ErrorCode, nil)
}

// findTopics is like FindTopic for at least one topic. The result has an element for each, with its error.
func findTopics(ctx context.Context, client *Client, names []string) ([]kmsg.MetadataResponseTopic, error) {
	if slices.Contains(names, "") {
		return nil, Refused(kerr.InvalidTopicException, "the name of a topic is empty")
	}
	var asked []kmsg.MetadataRequestTopic
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		asked = append(asked, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := askMetadata(ctx, client, asked)
	if err != nil {
		return nil, err
	}
	unnamed := slices.ContainsFunc(response.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic == nil })
	if unnamed || len(response.Topics) != len(asked) {
		return nil, errors.New("the broker has not answered for each topic")
	}
	return response.Topics, nil
}

// ListTopics returns the names of all topics that the user may describe, sorted. As for Apache's tools,
// only the topics of coordinators count as internal.
func ListTopics(ctx context.Context, client *Client, internal bool) ([]string, error) {
	state, err := ReadMetadata(ctx, client)
	if err != nil {
		return nil, err
	}
	var names []string
	for i := range state.Topics {
		if topic := &state.Topics[i]; internal || !topic.Internal || cluster.RulesOf(topic.Name).Writer == cluster.ByBrokers {
			names = append(names, topic.Name)
		}
	}
	return names, nil
}

// DescribeTopics reads topics, with their settings and reassignments. The result has the order of
// the names.
func DescribeTopics(ctx context.Context, client *Client, names []string) ([]Topic, error) {
	if len(names) == 0 {
		return nil, nil
	}
	found, err := findTopics(ctx, client, names)
	if err != nil {
		return nil, err
	}
	details := map[string]*kmsg.MetadataResponseTopic{}
	for i := range found {
		if err := RefusedCode(found[i].ErrorCode, nil); err != nil {
			return nil, err
		}
		details[*found[i].Topic] = &found[i]
	}
	var moves map[cluster.TopicPartition]Partition
	configs, unread := glanceAtSettings(ctx, client, names)
	if unread == nil {
		if moves, err = glanceAtMoves(ctx, client); err != nil && client.warnings != nil {
			fmt.Fprintf(client.warnings, "WARN: the controller does not say which partitions move: %v\n", err)
		}
	}
	topics := make([]Topic, 0, len(names))
	for _, name := range names {
		if details[name] == nil {
			return nil, errors.New("the broker has not answered for topic " + name)
		}
		described := topicOf(details[name])
		described.Settings = map[string]string{}
		if err := described.addSettings(configs[name]); err != nil {
			return nil, err
		}
		if unread != nil {
			described.Hidden = SettingsUnread + unread.Error()
		}
		for i := range described.Partitions {
			p := &described.Partitions[i]
			// The controller can be ahead of the broker that has answered, or behind it.
			if move := moves[cluster.TopicPartition{Topic: name, Partition: p.Partition}]; slices.Equal(move.Replicas, p.Replicas) {
				p.Adding, p.Removing = move.Adding, move.Removing
			}
		}
		topics = append(topics, described)
	}
	return topics, nil
}

// addSettings notes the settings of a topic, or that the user may not see them.
func (t *Topic) addSettings(config kmsg.DescribeConfigsResponseResource) error {
	err := RefusedCode(config.ErrorCode, config.ErrorMessage)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Hidden = err.Error()
	} else if err != nil {
		return err
	}
	for _, c := range config.Configs {
		value := ""
		if c.Value != nil {
			value = *c.Value
		}
		if c.Source != kmsg.ConfigSourceDefaultConfig {
			t.Settings[c.Name] = value
			if c.Source != kmsg.ConfigSourceDynamicTopicConfig {
				t.Inherited = append(t.Inherited, c.Name)
			}
		}
		if c.Name == minInSync {
			t.MinInSync, _ = strconv.Atoi(value)
		}
	}
	slices.Sort(t.Inherited)
	return nil
}

// The settings that doctor and the console need of every topic.
const (
	minInSync       = "min.insync.replicas"
	uncleanElection = "unclean.leader.election.enable"
)

// ElectsUncleanly reports whether a replica that lacks records may become a leader of the topic.
func (t *Topic) ElectsUncleanly() bool { return strings.EqualFold(t.Settings[uncleanElection], "true") }

// TopicSettings returns the answers about some settings of topics, or all. kadm would return none if the user
// may not see those of one topic.
func TopicSettings(ctx context.Context, client *Client, names []string, settings ...string) (map[string]kmsg.DescribeConfigsResponseResource, error) {
	if len(names) == 0 {
		return nil, nil
	}
	var resources []kmsg.DescribeConfigsRequestResource
	for _, name := range names {
		resources = append(resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: settings})
	}
	response, err := askAny(ctx, func(ctx context.Context) (*kmsg.DescribeConfigsResponse, error) {
		request := kmsg.NewPtrDescribeConfigsRequest()
		request.Resources = resources
		return request.RequestWith(ctx, client.Requests)
	})
	if err != nil {
		return nil, err
	}
	found := map[string]kmsg.DescribeConfigsResponseResource{}
	for _, resource := range response.Resources {
		found[resource.ResourceName] = resource
	}
	return found, nil
}

// glanceAtSettings is TopicSettings for a description that must not wait: without their ensemble, brokers do not answer.
func glanceAtSettings(ctx context.Context, client *Client, names []string, settings ...string,
) (map[string]kmsg.DescribeConfigsResponseResource, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*BrokerTimeout+time.Duration(len(names))*time.Millisecond)
	defer cancel()
	return TopicSettings(ctx, client, names, settings...)
}

// glanceAtMoves is the same for ListMoves.
func glanceAtMoves(ctx context.Context, client *Client) (map[cluster.TopicPartition]Partition, error) {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	moves, err := ListMoves(ctx, client)
	// Before Kafka 2.4 the client library does not send the request, and its error has no code.
	if isUnsupported(err) || err != nil && isUnsupported(client.Require(ctx, kmsg.ListPartitionReassignments, 0, "listing moves")) {
		return nil, nil
	}
	return moves, err
}

// isUnsupported reports that the cluster does not know a request, or does not let this user send it.
func isUnsupported(err error) bool {
	return IsAny(err, kerr.UnsupportedVersion, kerr.ClusterAuthorizationFailed)
}

// RefusesAcksAll applies the rule of the brokers, which require at most as many in-sync replicas as there are.
func (t *Topic) RefusesAcksAll(p *Partition) bool {
	return len(p.InSync) < min(t.MinInSync, len(p.Replicas))
}
