package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// ListedGroup is a consumer group as the list of all groups shows it.
type ListedGroup struct {
	Name  string `json:"name"`
	State string `json:"state"`
	Type  string `json:"type"`
}

// Group is a consumer group with its members and offsets.
type Group struct {
	Name        string        `json:"name"`
	State       string        `json:"state"` // Dead: there is no such group
	Assignor    string        `json:"assignor"`
	Coordinator string        `json:"coordinator"` // HOST:PORT
	Broker      int32         `json:"broker"`      // the coordinator's id
	Members     []Member      `json:"members"`
	Offsets     []GroupOffset `json:"offsets"`
	// Unknown says for each partition whose log is not known why.
	Unknown []error `json:"-"`
}

type Member struct {
	ID         string                   `json:"id"`
	Instance   string                   `json:"instance,omitempty"`
	Client     string                   `json:"client"`
	Host       string                   `json:"host"`
	Partitions []cluster.TopicPartition `json:"-"`
	topics     []string                 // that it has subscribed to
}

// GroupOffset is how far a group has read a partition.
type GroupOffset struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Committed *int64  `json:"committed"`        // nil: nothing
	First     int64   `json:"first"`            // of the log; -1: unknown, for example without a leader
	End       int64   `json:"end"`              // -1: unknown
	Member    *Member `json:"member,omitempty"` // that reads it now
}

// Lag is the distance from the committed offset to the end, as Apache's tool shows it.
func (o *GroupOffset) Lag() (lag int64, known bool) {
	if o.Committed == nil || o.End < 0 {
		return 0, false
	}
	return o.End - *o.Committed, true
}

// Unread returns how many offsets the group has still to read, and how many were deleted before it read them.
func (o *GroupOffset) Unread() (left, deleted int64, known bool) {
	if o.Committed == nil || o.End < 0 {
		return 0, 0, false
	}
	return max(o.End-max(*o.Committed, o.First), 0), max(o.First-*o.Committed, 0), true
}

// ListGroups returns the consumer groups, sorted by name. With an error, it returns those of the other brokers.
func ListGroups(ctx context.Context, client *Client) ([]ListedGroup, error) {
	groups, err := listGroups(ctx, client, func(int32) bool { return true })
	if err == nil {
		return groups, nil
	}
	state, unread := ReadTopicMetadata(ctx, client, offsetsTopic)
	if unread != nil || state.Topic(offsetsTopic) == nil || len(state.Unresponsive) == 0 {
		return groups, err
	}
	// The groups of a replaced broker may have moved after their new coordinators had answered, so all are asked again.
	return listGroups(ctx, client, func(id int32) bool {
		return state.Replaced(id) == nil || slices.ContainsFunc(state.Topic(offsetsTopic).Partitions, func(p Partition) bool { return p.Leader == id })
	})
}

// listGroups ignores the failure of a broker that is not needed.
func listGroups(ctx context.Context, client *Client, needed func(int32) bool) ([]ListedGroup, error) {
	groups := []ListedGroup{}
	var failed error
	for _, shard := range client.Requests.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		response, answered := shard.Resp.(*kmsg.ListGroupsResponse)
		if shard.Err == nil && answered {
			shard.Err = RefusedCode(response.ErrorCode, nil)
		}
		if shard.Err != nil && shard.Meta.NodeID < 0 { // no broker was asked
			return groups, shard.Err
		}
		if shard.Err != nil {
			if needed(shard.Meta.NodeID) {
				failed = errors.Join(failed, fmt.Errorf("the groups of broker %d are missing: %w", shard.Meta.NodeID, shard.Err))
			}
			continue
		}
		for _, g := range response.Groups {
			if g.ProtocolType == "consumer" || g.ProtocolType == "" {
				kind := cmp.Or(g.GroupType, "unknown")
				groups = append(groups, ListedGroup{g.Group, cmp.Or(g.GroupState, "Unknown"), strings.ToUpper(kind[:1]) + kind[1:]})
			}
		}
	}
	return distinctGroups(groups), failed
}

// distinctGroups sorts groups by name. A coordinator that was replaced may still list them, next to its successor.
func distinctGroups(groups []ListedGroup) []ListedGroup {
	slices.SortFunc(groups, func(a, b ListedGroup) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(groups, func(a, b ListedGroup) bool { return a.Name == b.Name })
}

const offsetsTopic = cluster.OffsetsTopic

// CheckCoordinators returns an error if some groups have no coordinator. No broker lists them.
func CheckCoordinators(ctx context.Context, client *Client) error {
	state, err := ReadTopicMetadata(ctx, client, offsetsTopic)
	if err != nil {
		return err
	}
	if lost := state.lostCoordinators(); len(lost) > 0 {
		return fmt.Errorf("groups may be missing: partitions of %s have no leader, and wait for %s", offsetsTopic, BrokerList(lost))
	}
	return nil
}

// lostCoordinators returns the brokers for which the partitions of the groups without a coordinator wait.
func (s *ClusterState) lostCoordinators() (brokers []int32) {
	topic := s.Topic(offsetsTopic)
	if topic == nil {
		return nil
	}
	for _, p := range topic.Partitions {
		if s.Runs(p.Leader) {
			continue
		}
		if down := s.NotRunning(p.Replicas); len(down) > 0 {
			brokers = append(brokers, down...)
		} else {
			brokers = append(brokers, p.Replicas...)
		}
	}
	return brokers
}

// Topics returns the topics that a group has read, reads, or has subscribed to.
func (g *Group) Topics(committed map[cluster.TopicPartition]*int64) (names []string) {
	for p := range committed {
		names = append(names, p.Topic)
	}
	for _, member := range g.Members {
		names = append(names, member.topics...)
		for _, p := range member.Partitions {
			names = append(names, p.Topic)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// Uncommitted returns the partitions of a group's topics in which it has no offset.
func (g *Group) Uncommitted(ctx context.Context, client *Client, committed map[cluster.TopicPartition]*int64) ([]cluster.TopicPartition, error) {
	state, err := ReadTopicMetadata(ctx, client, g.Topics(committed)...)
	if err != nil {
		return nil, err
	}
	var partitions []cluster.TopicPartition
	for _, topic := range state.Topics {
		for _, p := range topic.Partitions {
			if tp := (cluster.TopicPartition{Topic: p.Topic, Partition: p.Partition}); committed[tp] == nil {
				partitions = append(partitions, tp)
			}
		}
	}
	return partitions, nil
}

// GroupDetail says which offsets DescribeGroup reads, with the ends of their partitions.
type GroupDetail int

const (
	NoOffsets   GroupDetail = iota
	UsedOffsets             // of the partitions that are assigned or have a commit, as in Apache's tool
	AllOffsets              // of all partitions of the group's topics
)

// DescribeGroup reads a group.
func DescribeGroup(ctx context.Context, client *Client, name string, detail GroupDetail) (*Group, error) {
	found, err := FindGroup(ctx, client, name)
	if err != nil || detail == NoOffsets {
		return found, err
	}
	committed, err := CommittedOffsets(ctx, client, name)
	if err != nil {
		return nil, err
	}
	if detail == AllOffsets {
		uncommitted, err := found.Uncommitted(ctx, client, committed)
		if err != nil {
			return nil, err
		}
		for _, p := range uncommitted {
			committed[p] = nil
		}
	}
	assigned := map[cluster.TopicPartition]bool{}
	for i := range found.Members {
		for _, p := range found.Members[i].Partitions {
			assigned[p] = true
			found.Offsets = append(found.Offsets, GroupOffset{Topic: p.Topic, Partition: p.Partition, Committed: committed[p], Member: &found.Members[i]})
		}
	}
	for p, offset := range committed {
		if !assigned[p] {
			found.Offsets = append(found.Offsets, GroupOffset{Topic: p.Topic, Partition: p.Partition, Committed: offset})
		}
	}
	if len(found.Offsets) == 0 {
		return found, nil
	}
	slices.SortFunc(found.Offsets, func(a, b GroupOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	partitions := make([]cluster.TopicPartition, len(found.Offsets))
	for i, o := range found.Offsets {
		partitions[i] = cluster.TopicPartition{Topic: o.Topic, Partition: o.Partition}
	}
	extents := ReadExtents(ctx, client, partitions)
	for i, p := range partitions {
		found.Offsets[i].First, found.Offsets[i].End = extents[p].First, extents[p].End
		if extents[p].Err != nil {
			found.Unknown = append(found.Unknown, extents[p].Err)
		}
	}
	return found, ctx.Err()
}

// FindGroup asks for a group by the request for its type: classic, or Kafka 4's.
func FindGroup(ctx context.Context, client *Client, name string) (*Group, error) {
	classic, err := client.DescribeGroups(ctx, name)
	if err != nil {
		return nil, err
	}
	described := classic[name]
	if described.State == "Dead" || described.Err != nil {
		if newer, err := client.DescribeConsumerGroups(ctx, name); err == nil && newer[name].Err == nil && newer[name].State != "" {
			return newerGroup(newer[name]), nil
		}
	}
	if IsAny(described.Err, kerr.GroupIDNotFound) {
		described.State = "Dead"
	} else if described.Err != nil {
		return nil, Refused(described.Err, described.ErrMessage)
	}
	found := &Group{Name: name, State: described.State, Assignor: described.Protocol, Members: []Member{}, Offsets: []GroupOffset{}}
	found.setCoordinator(described.Coordinator)
	for _, m := range described.Members {
		joined := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}
		if m.InstanceID != nil {
			joined.Instance = *m.InstanceID
		}
		if subscription, ok := m.Join.AsConsumer(); ok {
			joined.topics = subscription.Topics
		}
		if assignment, ok := m.Assigned.AsConsumer(); ok {
			for _, topic := range assignment.Topics {
				for _, number := range topic.Partitions {
					joined.Partitions = append(joined.Partitions, cluster.TopicPartition{Topic: topic.Topic, Partition: number})
				}
			}
		}
		found.Members = append(found.Members, joined)
	}
	return found, nil
}

func newerGroup(described kadm.DescribedConsumerGroup) *Group {
	found := &Group{Name: described.Group, State: described.State, Assignor: described.AssignorName, Members: []Member{}, Offsets: []GroupOffset{}}
	found.setCoordinator(described.Coordinator)
	for _, m := range described.Members {
		joined := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}
		if m.InstanceID != nil {
			joined.Instance = *m.InstanceID
		}
		joined.topics = m.SubscribedTopics
		m.Assignment.Each(func(topic string, number int32) {
			joined.Partitions = append(joined.Partitions, cluster.TopicPartition{Topic: topic, Partition: number})
		})
		found.Members = append(found.Members, joined)
	}
	return found
}

func (g *Group) setCoordinator(broker kadm.BrokerDetail) {
	g.Coordinator, g.Broker = fmt.Sprintf("%s:%d", broker.Host, broker.Port), broker.NodeID
}

func CommittedOffsets(ctx context.Context, client *Client, name string) (map[cluster.TopicPartition]*int64, error) {
	responses, err := client.FetchOffsets(ctx, name)
	if err != nil {
		return nil, err
	}
	committed := map[cluster.TopicPartition]*int64{}
	for _, offset := range responses.Sorted() {
		if offset.Err != nil {
			return nil, Refused(offset.Err, "")
		}
		if offset.At >= 0 {
			committed[cluster.TopicPartition{Topic: offset.Topic, Partition: offset.Partition}] = &offset.At
		}
	}
	return committed, nil
}

// Position is where a group is to continue.
type Position struct {
	Name   string // earliest, latest, current, offset, shift or time
	Number int64  // the offset, the distance, or the time in milliseconds
}

// NewOffsets returns the offsets of partitions at a position. Except for a current offset, they are within the
// logs. For a partition without a record after the time, and without a current offset, it is the end.
func NewOffsets(ctx context.Context, client *Client, name string, partitions []cluster.TopicPartition, to Position) (map[cluster.TopicPartition]int64, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	var committed map[cluster.TopicPartition]*int64
	var later map[cluster.TopicPartition]Listed
	switch to.Name {
	case "shift", "current":
		var err error
		if committed, err = CommittedOffsets(ctx, client, name); err != nil {
			return nil, err
		}
	case "time":
		later = OffsetsAt(ctx, client, partitions, max(to.Number, 0)) // a negative time names a place
	case "earliest", "latest", "offset":
	default:
		return nil, fmt.Errorf("there is no position %q", to.Name)
	}
	extents := ReadExtents(ctx, client, partitions)
	offsets := map[cluster.TopicPartition]int64{}
	for _, p := range partitions {
		log := extents[p]
		switch {
		case to.Name == "shift" && committed[p] == nil:
			return nil, fmt.Errorf("Cannot shift offset for partition %s since %w", p, ErrNotCommitted)
		case log.Err != nil:
			return nil, log.Err
		case later[p].Err != nil:
			return nil, aboutPartition(p, later[p].Err)
		case to.Name == "earliest":
			offsets[p] = log.First
		case to.Name == "offset":
			offsets[p] = log.Nearest(to.Number)
		case to.Name == "time" && later[p].Offset >= 0:
			offsets[p] = log.Nearest(later[p].Offset)
		case to.Name == "shift":
			offsets[p] = log.Nearest(*committed[p] + min(to.Number, log.End)) // the sum must not overflow
		case to.Name == "current" && committed[p] != nil:
			offsets[p] = *committed[p]
		default:
			offsets[p] = log.End
		}
	}
	return offsets, nil
}

// ErrNotCommitted is the error for a position that is relative to an offset that the group does not have.
var ErrNotCommitted = errors.New("there is no current committed offset")

func CommitOffsets(ctx context.Context, client *Client, name string, offsets map[cluster.TopicPartition]int64) error {
	commits := kadm.Offsets{}
	for p, offset := range offsets {
		commits.AddOffset(p.Topic, p.Partition, offset, -1)
	}
	responses, err := client.CommitOffsets(ctx, name, commits)
	if err != nil {
		return Outcome(err)
	}
	var changed, failed []string
	for _, response := range responses.Sorted() {
		if p := fmt.Sprintf("%s-%d", response.Topic, response.Partition); response.Err == nil {
			changed = append(changed, p)
		} else {
			failed = append(failed, p)
		}
	}
	return Partly("the offsets of %s are changed", changed, failed, Outcome(Refused(responses.Error(), "")))
}

// ParseTime reads a time: 2026-12-17T13:00:00.000. Without a time zone it is in UTC.
func ParseTime(text string) (time.Time, error) {
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04:05Z07:00", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07"} {
		if at, err := time.Parse(layout, text); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("%s is not a time; write YYYY-MM-DDTHH:mm:SS.sss", text)
}

var isoDuration = regexp.MustCompile(`^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$`)

// ParseDuration reads a duration as Java writes it: P1DT2H.
func ParseDuration(text string) (time.Duration, error) {
	fields := isoDuration.FindStringSubmatch(strings.ToUpper(text))
	if fields == nil || strings.Join(fields[1:], "") == "" || strings.HasSuffix(fields[0], "T") {
		return 0, fmt.Errorf("%s is not a duration; write PnDTnHnMnS, for example PT1H30M", text)
	}
	total := 0.0
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		if fields[i+1] != "" {
			count, _ := strconv.ParseFloat(fields[i+1], 64)
			total += count * float64(unit)
		}
	}
	return time.Duration(min(total, 1<<62)), nil // 146 years reach back before every record
}
