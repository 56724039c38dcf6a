package classic

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/statemachine"
)

// State is a group's state.
type State uint8

const (
	Empty State = iota
	PreparingRebalance
	CompletingRebalance
	Stable
	Dead
)

var stateNames = [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}

// String is the name that clients see.
func (s State) String() string { return stateNames[s] }

// Settings are the limits of all groups.
type Settings struct {
	MinSessionTimeout     time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout     time.Duration // group.max.session.timeout.ms
	InitialRebalanceDelay time.Duration // group.initial.rebalance.delay.ms
	MaxSize               int           // group.max.size
	MaxOffsetMetadata     int           // offset.metadata.max.bytes
	OffsetsRetention      time.Duration // offsets.retention.minutes
}

// newMemberJoinTimeout limits how long a member waits in its first join phase, where its
// session timeout does not count yet (GroupCoordinator.NewMemberJoinTimeoutMs).
const newMemberJoinTimeout = 5 * time.Minute

// ConsumerProtocolType is the protocol type of consumers. Their metadata names the topics.
const ConsumerProtocolType = "consumer"

// Protocol is one protocol that a member supports, with its metadata for it.
type Protocol = records.ClassicProtocol

// Group is one group. Its owner calls it from one goroutine at a time.
type Group struct {
	id       string
	settings *Settings

	state        State
	stateSince   time.Time
	generation   int32 // grows with every rebalance
	protocolType string
	protocol     string // selected; "" while there are no members

	members members
	join    joinPhase
	sync    syncPhase
	offsets *offsets.Table

	superseded []Record  // see Continue
	rewrite    time.Time // see Supersede; zero: none
	wake       time.Time
}

// New makes an empty group.
func New(id string, settings *Settings, now time.Time) *Group {
	return newGroup(id, settings, offsets.New(id), now)
}

func newGroup(id string, settings *Settings, table *offsets.Table, now time.Time) *Group {
	return &Group{
		id: id, settings: settings, stateSince: now,
		members: members{byID: map[string]*member{}, static: map[string]*member{}}, offsets: table,
	}
}

// Restore makes a group from its records in __consumer_offsets: the last metadata (nil if there is
// none) and its offsets. The sessions of the members begin again.
func Restore(id string, settings *Settings, metadata *kmsg.GroupMetadataValue, table *offsets.Table, now time.Time) *Group {
	g := newGroup(id, settings, table, now)
	if metadata == nil {
		return g
	}
	g.generation = metadata.Generation
	g.protocolType = metadata.ProtocolType
	if metadata.CurrentStateTimestamp >= 0 {
		g.stateSince = time.UnixMilli(metadata.CurrentStateTimestamp)
	} else {
		g.stateSince = time.Time{}
	}
	if len(metadata.Members) == 0 {
		return g
	}
	g.state = Stable
	g.protocol = text(metadata.Protocol)
	for i := range metadata.Members {
		if g.members.byID[metadata.Members[i].MemberID] != nil {
			continue // no coordinator writes a member twice
		}
		g.members.add(restoreMember(&metadata.Members[i], g.protocol))
	}
	if leader := text(metadata.Leader); g.members.byID[leader] != nil {
		g.members.leader = leader
	}
	for _, m := range g.members.all {
		g.extendSession(m, now)
	}
	return g
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// ID is the group's id.
func (g *Group) ID() string { return g.id }

// State is the group's state.
func (g *Group) State() State { return g.state }

// Over reports whether the group has ended.
func (g *Group) Over() bool { return g.state == Dead }

// Generation is the group's generation.
func (g *Group) Generation() int32 { return g.generation }

// ProtocolType is the group's protocol type, "" if only offsets have been committed.
func (g *Group) ProtocolType() string { return g.protocolType }

// transition changes the state. An illegal transition is a bug.
func (g *Group) transition(to State, now time.Time) {
	legal := map[State][]State{
		Empty:               {PreparingRebalance},
		PreparingRebalance:  {Stable, CompletingRebalance, Empty},
		CompletingRebalance: {PreparingRebalance},
		Stable:              {CompletingRebalance},
		Dead:                {Empty, PreparingRebalance, CompletingRebalance, Stable, Dead},
	}
	if !slices.Contains(legal[to], g.state) {
		panic("classic: group " + g.id + " cannot go from " + g.state.String() + " to " + to.String())
	}
	g.state, g.stateSince = to, now
}

// Wake returns the time of the next Tick; zero for none. It may be earlier than the earliest
// deadline: a deadline that moves back does not change it.
func (g *Group) Wake() time.Time { return g.wake }

// schedule makes sure that Tick is called at or before a deadline.
func (g *Group) schedule(deadline time.Time) {
	if !deadline.IsZero() && (g.wake.IsZero() || deadline.Before(g.wake)) {
		g.wake = deadline
	}
}

// Tick handles the deadlines that are over, and computes the next wake.
func (g *Group) Tick(now time.Time, out *Effects) {
	g.expirePending(now, out)
	g.expireMembers(now, out)
	if g.state == PreparingRebalance && due(g.join.deadline, now) {
		g.joinPhaseOver(now, out)
	}
	if (g.state == CompletingRebalance || g.state == Stable) && due(g.sync.deadline, now) {
		g.syncPhaseOver(now, out)
	}
	g.maybeRewrite(now, out)
	g.wake = g.rewrite
	for _, id := range sortedKeys(g.members.pending) {
		g.schedule(g.members.pending[id])
	}
	for _, m := range g.members.all {
		g.schedule(m.deadline)
	}
	if g.state == PreparingRebalance {
		g.schedule(g.join.deadline)
	}
	if g.state == CompletingRebalance || g.state == Stable {
		g.schedule(g.sync.deadline)
	}
}

// Postpone moves the deadlines after a pause of the process, in which it could not receive heartbeats.
func (g *Group) Postpone(pause statemachine.Pause) {
	for _, m := range g.members.all {
		m.lapsed = m.lapsed || due(m.deadline, pause.End)
		m.deadline = pause.ExtendSession(m.deadline)
	}
	for id, deadline := range g.members.pending { // any order: each is independent
		g.members.pending[id] = pause.ExtendSession(deadline)
	}
	g.join.deadline = pause.Extend(g.join.deadline)
	g.sync.deadline = pause.Extend(g.sync.deadline)
	g.rewrite = pause.Extend(g.rewrite)
	g.wake = pause.ExtendSession(g.wake) // no deadline moves less
}

func due(deadline, now time.Time) bool { return !deadline.IsZero() && !deadline.After(now) }

// metadataRecords returns the record of the group with these assignments; nil for none. Before it are the
// tombstones of the group that it continues.
func (g *Group) metadataRecords(assignments map[string][]byte) []Record {
	value := kmsg.GroupMetadataValue{
		Version: records.GroupValueVersion, ProtocolType: g.protocolType, Generation: g.generation,
		CurrentStateTimestamp: max(g.stateSince.UnixMilli(), records.NoTimestamp),
	}
	if len(g.members.all) > 0 {
		protocol, leader := g.protocol, g.members.leader
		value.Protocol, value.Leader = &protocol, &leader
	}
	for _, m := range g.members.all {
		value.Members = append(value.Members, kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: m.instanceID, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeoutMillis: milliseconds(m.rebalanceTimeout), SessionTimeoutMillis: milliseconds(m.sessionTimeout),
			Subscription: m.metadata(g.protocol), Assignment: bytes.Clone(assignments[m.id]),
		})
	}
	return append(slices.Clip(g.superseded), Record{Key: records.EncodeGroupKey(g.id), Value: value.AppendTo(nil)})
}

func milliseconds(d time.Duration) int32 { return int32(d / time.Millisecond) }
