package consumer

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/statemachine"
)

// A group is a statemachine.Machine, with these types.
type (
	Token   = statemachine.Token
	Effects = statemachine.Effects
	Write   = statemachine.Write
	Record  = statemachine.Record
)

// Settings are the limits of all groups.
type Settings struct {
	SessionTimeout    time.Duration // group.consumer.session.timeout.ms
	HeartbeatInterval time.Duration // group.consumer.heartbeat.interval.ms
	MaxSize           int           // group.consumer.max.size
	Assignors         []string      // group.consumer.assignors, of Assignors; the first is the default
	RegexRefresh      time.Duration // group.consumer.regex.refresh.interval.ms
	MaxOffsetMetadata int           // offset.metadata.max.bytes
	OffsetsRetention  time.Duration // offsets.retention.minutes
	WriteBytes        int           // how many bytes of records are written together
	Topics            func() Topics // the cluster's topics at this moment
}

// Topics are the cluster's topics at one moment.
type Topics interface {
	// Version grows whenever a topic or a partition is created or deleted. It is never 0.
	Version() uint64
	// Topic returns a topic's id and its number of partitions; the zero id if there is none.
	Topic(name string) (id cluster.TopicID, partitions int)
	// Names yields all topics, in any order.
	Names() iter.Seq[string]
}

// State is a group's state.
type State uint8

const (
	Empty State = iota
	Assigning
	Reconciling
	Stable
	Dead
)

var stateNames = [...]string{"Empty", "Assigning", "Reconciling", "Stable", "Dead"}

// String is the name that clients see.
func (s State) String() string { return stateNames[s] }

// Group is one group. Its owner calls it from one goroutine at a time.
type Group struct {
	id       string
	settings *Settings
	dead     bool

	epoch         int32
	targetEpoch   int32  // at most epoch
	metadataHash  int64  // of the subscribed topics in topicsVersion
	topicsVersion uint64 // 0: the hash is of an earlier coordinator

	searchedVersion uint64 // of the topics in which the regexes were searched

	members map[string]*member
	static  map[string]*member    // by instance id
	owners  map[partition]*member // who has a partition, or has not confirmed that it gave it up
	regexes map[string]*regex     // those that members have subscribed to

	// lastLeft is when a member was last removed. That raises the epoch, so for an empty group the log has it as the
	// timestamp of the group's record.
	lastLeft time.Time

	offsets *offsets.Table
	journal journal
	wake    time.Time
}

// New makes an empty group with the offsets that were committed before.
func New(id string, settings *Settings, table *offsets.Table) *Group {
	return &Group{
		id: id, settings: settings, offsets: table,
		members: map[string]*member{}, static: map[string]*member{}, owners: map[partition]*member{}, regexes: map[string]*regex{},
	}
}

// ID is the group's id.
func (g *Group) ID() string { return g.id }

// Over reports whether the group has ended.
func (g *Group) Over() bool { return g.dead }

// State is the group's state.
func (g *Group) State() State {
	switch {
	case g.dead:
		return Dead
	case len(g.members) == 0:
		return Empty
	case g.epoch > g.targetEpoch:
		return Assigning
	}
	for _, m := range g.members { // any order: each is independent
		if !m.reached(g.targetEpoch) {
			return Reconciling
		}
	}
	return Stable
}

// inOrder returns the members by their ids, so that results do not depend on the order of a map.
func (g *Group) inOrder() []*member {
	ordered := make([]*member, 0, len(g.members))
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		ordered = append(ordered, g.members[id])
	}
	return ordered
}

// Wake returns the time of the next Tick; zero for none. It may be earlier than the earliest
// deadline: a deadline that moves back does not change it.
func (g *Group) Wake() time.Time { return g.wake }

func (g *Group) schedule(deadline time.Time) {
	if !deadline.IsZero() && (g.wake.IsZero() || deadline.Before(g.wake)) {
		g.wake = deadline
	}
}

// Tick removes the members that have sent no heartbeat, or have not taken part in a rebalance in time.
func (g *Group) Tick(now time.Time, out *Effects) {
	late := func(deadline time.Time) bool { return !deadline.IsZero() && !deadline.After(now) }
	var expired []*member
	for _, m := range g.inOrder() {
		if late(m.session) || late(m.rebalance) {
			expired = append(expired, m)
			reason := "rebalance timeout"
			if late(m.session) {
				reason = "session timeout"
			}
			out.Note("member removed from group", "group", g.ID(), "member", m.id, "client", m.subscription.ClientHost, "reason", reason)
		}
	}
	g.fence(expired, now)
	g.wake = time.Time{}
	for _, m := range g.members { // any order: the earliest counts
		g.schedule(m.session)
		g.schedule(m.rebalance)
	}
	g.finish(nil, nil, nil, out)
}

// Postpone moves the deadlines after a pause of the process, in which it could not receive heartbeats.
func (g *Group) Postpone(pause statemachine.Pause) {
	for _, m := range g.members { // any order: each is independent
		m.session = pause.ExtendSession(m.session)
		m.rebalance = pause.Extend(m.rebalance)
	}
	g.wake = pause.ExtendSession(g.wake) // no deadline moves less
}

// Abandon ends the group here, because another coordinator takes over. No request waits, except for
// writes.
func (g *Group) Abandon(*kerr.Error, *Effects) { g.dead = true }
