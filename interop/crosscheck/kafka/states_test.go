package kafka

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestEveryGroupRequestInEveryState sends each request of the classic protocol to a group in each state, from each kind of
// sender, and then compares what has become of the group.
func TestEveryGroupRequestInEveryState(t *testing.T) {
	patience := fmt.Sprint(patienceMs)
	r := newRun(t, startPair(t, 1, map[string]string{"transaction.max.timeout.ms": patience, "offsets.retention.check.interval.ms": patience}), 0, 1)
	r.prepare()
	producer := r.beginProducer("states")
	for _, kind := range groupKinds {
		for _, state := range groupStates {
			var g *stagedGroup
			try := func(who groupSender, request groupRequest) {
				if g == nil {
					g = &stagedGroup{run: r, groupKind: kind, name: r.gen.newName("states"), producer: producer}
					g.note = fmt.Sprintf(" (making a %s group %s)", kind.label, state.label)
					state.enter(g)
				}
				g.note = fmt.Sprintf(" (%s of %s, to a %s group that is %s)", request.label, who.label, kind.label, state.label)
				if !g.try(who, request) {
					g = nil
				}
			}
			for _, request := range requestsOfTools {
				try(groupSenders[0], request)
			}
			for _, who := range groupSenders {
				for _, request := range requestsOfMembers {
					try(who, request)
				}
			}
		}
	}
}

// groupKind is how the members of a group join.
type groupKind struct {
	label, protocolType string
	static              bool
	old                 bool // requests have the last version without instance ids and without a first join for the member id
}

var groupKinds = []groupKind{
	{label: "dynamic", protocolType: "consumer"},
	{label: "static", protocolType: "consumer", static: true},
	{label: "Kafka 2.1", protocolType: "consumer", old: true},
	{label: "Connect", protocolType: "connect"},
}

// Dead is missing, because no request can wait for it: a group has that state only while it is being removed.
var groupStates = []struct {
	label string
	enter func(*stagedGroup)
}{
	{"unknown", func(*stagedGroup) {}},
	{"Empty, with only offsets", func(g *stagedGroup) { g.send(g.commit(member{generation: -1})) }},
	{"Empty after its members", func(g *stagedGroup) { g.stabilise(1); g.send(g.leave(g.members[0])) }},
	{"deleted", func(g *stagedGroup) { g.stabilise(1); g.send(g.leave(g.members[0])); g.send(g.remove(member{})) }},
	{"PreparingRebalance", func(g *stagedGroup) { g.stabilise(3); g.send(g.leave(g.members[2])); g.members = g.members[:2] }},
	{"CompletingRebalance", func(g *stagedGroup) { g.send(g.commit(member{generation: -1})); g.gather(2) }},
	{"Stable", func(g *stagedGroup) { g.stabilise(2) }},
	{"Stable and full", func(g *stagedGroup) { g.stabilise(4) }},
}

type groupSender struct {
	label string
	of    func(*stagedGroup) member
}

var groupSenders = []groupSender{
	{"no member", func(*stagedGroup) member { return member{generation: -1} }},
	{"the leader", func(g *stagedGroup) member { return g.member(0) }},
	{"a follower", func(g *stagedGroup) member { return g.member(1) }},
	{"an earlier generation", func(g *stagedGroup) member { m := g.member(1); m.generation--; return m }},
	{"a member without a generation", func(g *stagedGroup) member { m := g.member(1); m.generation = -1; return m }},
	{"a member without its instance id", func(g *stagedGroup) member { m := g.member(1); m.instance = nil; return m }},
	{"a member with another instance id", func(g *stagedGroup) member { m := g.member(1); m.instance = new("stranger"); return m }},
	{"an unknown or fenced member", func(g *stagedGroup) member { m := g.member(1); m.id = "stranger"; return m }},
	{"a restarted member", func(g *stagedGroup) member { return member{instance: g.member(1).instance, generation: -1} }},
	{"a new instance", func(*stagedGroup) member { return member{instance: new("stranger"), generation: -1} }},
	{"a pending member", (*stagedGroup).pendingMember},
}

type groupRequest struct {
	label string
	build func(*stagedGroup, member) kmsg.Request
}

var requestsOfMembers = []groupRequest{
	{"Heartbeat", (*stagedGroup).heartbeat},
	{"OffsetCommit", (*stagedGroup).commit},
	{"TxnOffsetCommit", (*stagedGroup).commitInTransaction},
	{"OffsetFetch", (*stagedGroup).fetch},
	{"SyncGroup", (*stagedGroup).sync},
	{"SyncGroup with another protocol", func(g *stagedGroup, m member) kmsg.Request {
		request := g.sync(m).(*kmsg.SyncGroupRequest)
		request.Version, request.Protocol = 5, new("other")
		return request
	}},
	{"JoinGroup", (*stagedGroup).join},
	{"JoinGroup with other metadata", func(g *stagedGroup, m member) kmsg.Request {
		request := g.join(m).(*kmsg.JoinGroupRequest)
		request.Protocols[0].Metadata = subscription(g.gen.topics[1].name)
		return request
	}},
	{"JoinGroup with another protocol", func(g *stagedGroup, m member) kmsg.Request {
		request := g.join(m).(*kmsg.JoinGroupRequest)
		request.Protocols[0].Name = "other"
		return request
	}},
	{"JoinGroup of another type", func(g *stagedGroup, m member) kmsg.Request {
		request := g.join(m).(*kmsg.JoinGroupRequest)
		request.ProtocolType = "other"
		return request
	}},
	{"LeaveGroup", (*stagedGroup).leave},
}

var requestsOfTools = []groupRequest{
	{"ListGroups", func(*stagedGroup, member) kmsg.Request { return &kmsg.ListGroupsRequest{Version: 5} }},
	{"ConsumerGroupDescribe", func(g *stagedGroup, _ member) kmsg.Request {
		return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.name}}
	}},
	{"ConsumerGroupHeartbeat", func(g *stagedGroup, _ member) kmsg.Request {
		return &kmsg.ConsumerGroupHeartbeatRequest{Group: g.name, RebalanceTimeoutMillis: patienceMs, SubscribedTopicNames: []string{g.gen.topics[0].name}}
	}},
	{"OffsetDelete of the subscribed topic", func(g *stagedGroup, _ member) kmsg.Request { return g.deleteOffset(0) }},
	{"OffsetDelete of another topic", func(g *stagedGroup, _ member) kmsg.Request { return g.deleteOffset(1) }},
	{"DeleteGroups", (*stagedGroup).remove},
}

// patienceMs outlasts the test, so that no timeout changes a group.
const patienceMs = 1_800_000

// stagedGroup is a group of the same name on both sides.
type stagedGroup struct {
	*run
	groupKind
	name, note string
	producer   *kmsg.InitProducerIDResponse
	members    []member // the leader first; also those of an Empty group that have left
	pending    string   // a member id that was given out
}

// Sessions of the request under test, and of the first member.
const probeSession, firstMemberSession = 9, 10

func (r *run) beginProducer(id string) *kmsg.InitProducerIDResponse {
	for _, s := range r.pair.sides() {
		(&transactional{side: s, id: id}).prepare(r.t)
	}
	request := &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &id, TransactionTimeoutMillis: patienceMs, ProducerID: -1, ProducerEpoch: -1}
	return r.do(step{broker: 1, request: request}).(*kmsg.InitProducerIDResponse)
}

// begin sends a request. Member ids begin with the client id, which gives them the same order on both sides.
func (g *stagedGroup) begin(session int, request kmsg.Request) *sent {
	return g.start(step{broker: 1, session: session, clientID: new(fmt.Sprint("client-", session)), request: request, note: g.note})
}

func (g *stagedGroup) send(request kmsg.Request) kmsg.Response { return g.finish(g.begin(0, request)) }

func (g *stagedGroup) version(old, newest int16) int16 {
	if g.old {
		return old
	}
	return newest
}

// member returns one of the last generation, or what it would be.
func (g *stagedGroup) member(i int) member {
	if len(g.members) == 0 {
		return member{id: "never", generation: 1}
	}
	return g.members[min(i, len(g.members)-1)]
}

func (g *stagedGroup) pendingMember() (m member) {
	request := g.join(m).(*kmsg.JoinGroupRequest)
	request.Version = 9
	g.take(&m, g.finish(g.begin(probeSession, request)))
	g.pending = m.id
	return m
}

// gather leaves a new group in CompletingRebalance.
func (g *stagedGroup) gather(size int) {
	var waiting []*sent
	for i := range size {
		m := member{session: firstMemberSession + i}
		if g.static {
			m.instance = new(fmt.Sprint("instance-", i))
		} else if !g.old {
			g.take(&m, g.finish(g.begin(m.session, g.join(m))))
		}
		if i == 0 {
			g.take(&m, g.finish(g.begin(m.session, g.join(m))))
		} else {
			waiting = append(waiting, g.begin(m.session, g.join(m)))
			g.pair.await(g.t, "a new member"+g.note, func(s *side) bool { return len(g.describedBy(s).Members) > i })
		}
		g.members = append(g.members, m)
	}
	if size == 1 {
		return
	}
	leading := g.begin(firstMemberSession, g.join(g.members[0]))
	for i, x := range waiting {
		g.take(&g.members[i+1], g.finish(x))
	}
	g.take(&g.members[0], g.finish(leading))
}

func (g *stagedGroup) stabilise(size int) {
	g.gather(size)
	for _, m := range g.members {
		g.send(g.sync(m))
	}
	g.send(g.commit(g.members[0]))
}

func (g *stagedGroup) describe() kmsg.Request {
	return &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{g.name}}
}

func (g *stagedGroup) describedBy(s *side) kmsg.DescribeGroupsResponseGroup {
	response, err := s.ask(1, g.describe())
	if err != nil {
		g.t.Fatal(err)
	}
	return response.(*kmsg.DescribeGroupsResponse).Groups[0]
}

// try compares a request and its effects. It reports whether the group is still in its state.
func (g *stagedGroup) try(who groupSender, request groupRequest) (unchanged bool) {
	m := who.of(g)
	if g.old {
		m.instance = nil
	}
	before := map[*side]kmsg.DescribeGroupsResponseGroup{}
	for _, s := range g.pair.sides() {
		before[s] = g.describedBy(s)
	}
	changed := func(s *side) bool { return !reflect.DeepEqual(g.describedBy(s), before[s]) }
	asked := request.build(g, m)
	x := g.begin(probeSession, asked)
	answered := make(chan struct{})
	go func() {
		x.wait.Wait()
		close(answered)
	}()
	isAnswered := func() bool {
		select {
		case <-answered:
			return true
		default:
			return false
		}
	}
	_, joins := asked.(*kmsg.JoinGroupRequest)
	waits := g.waitsUnseen(before[g.pair.reference].State, m, asked)
	if joins && !waits {
		g.pair.await(g.t, "the effect"+g.note, func(s *side) bool { return isAnswered() || changed(s) })
		hasOthers := len(before[g.pair.reference].Members) > 0 // a first member passes PreparingRebalance by itself
		waits = hasOthers && changed(g.pair.reference) && g.describedBy(g.pair.reference).State == "PreparingRebalance"
	}
	var others []*sent
	if waits {
		g.send(g.describe())
		others = g.release(m, joins)
	}
	response := g.finish(x)
	for _, other := range others {
		g.finish(other)
	}
	g.send(g.describe())
	g.send(g.fetch(member{generation: -1}))
	g.send(g.heartbeat(g.member(0)))
	return response != nil && !waits && g.pending == "" && !changed(g.pair.reference) && !changed(g.pair.candidate) && leavesNoTrace(response)
}

// waitsUnseen reports whether a request waits for other members, and changes no description. Those can come first.
func (g *stagedGroup) waitsUnseen(state string, sender member, request kmsg.Request) bool {
	at := slices.IndexFunc(g.members, func(m member) bool {
		return m.id == sender.id && (sender.instance == nil || sender.instance == m.instance)
	})
	switch request := request.(type) {
	case *kmsg.JoinGroupRequest:
		return state == "PreparingRebalance" && at >= 0 && request.ProtocolType == g.protocolType && request.Protocols[0].Name == "range"
	case *kmsg.SyncGroupRequest:
		return state == "CompletingRebalance" && at > 0 && sender.generation == g.members[at].generation && *request.Protocol == "range"
	}
	return false
}

// release sends what a waiting request needs from the other members.
func (g *stagedGroup) release(sender member, joins bool) (started []*sent) {
	if !joins {
		return []*sent{g.begin(firstMemberSession, g.sync(g.members[0]))}
	}
	for _, m := range g.members {
		if m.id != sender.id && (m.instance == nil || m.instance != sender.instance) {
			started = append(started, g.begin(m.session, g.join(m)))
		}
	}
	return started
}

// leavesNoTrace reports whether a request has only read, or was refused.
func leavesNoTrace(response kmsg.Response) bool {
	switch response.(type) {
	case *kmsg.HeartbeatResponse, *kmsg.OffsetFetchResponse, *kmsg.ListGroupsResponse:
		return true
	}
	codes := map[int16]bool{}
	codesIn(reflect.ValueOf(response), codes)
	delete(codes, 0)
	return len(codes) > 0 && !codes[kerr.MemberIDRequired.Code]
}

func (g *stagedGroup) join(m member) kmsg.Request {
	return &kmsg.JoinGroupRequest{
		Version: g.version(3, 9), Group: g.name, MemberID: m.id, InstanceID: m.instance,
		SessionTimeoutMillis: patienceMs, RebalanceTimeoutMillis: patienceMs, ProtocolType: g.protocolType,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription(g.gen.topics[0].name)}},
	}
}

func (g *stagedGroup) sync(m member) kmsg.Request {
	request := &kmsg.SyncGroupRequest{
		Version: g.version(2, 5), Group: g.name, MemberID: m.id, InstanceID: m.instance, Generation: m.generation,
		ProtocolType: &g.protocolType, Protocol: new("range"),
	}
	for i, one := range g.members {
		request.GroupAssignment = append(request.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: one.id, MemberAssignment: []byte{byte(i)}})
	}
	return request
}

func (g *stagedGroup) heartbeat(m member) kmsg.Request {
	return &kmsg.HeartbeatRequest{Version: g.version(2, 4), Group: g.name, MemberID: m.id, InstanceID: m.instance, Generation: m.generation}
}

func (g *stagedGroup) leave(m member) kmsg.Request {
	return &kmsg.LeaveGroupRequest{
		Version: g.version(2, 5), Group: g.name, MemberID: m.id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}},
	}
}

// commit gives two topics a new offset. The members subscribe to the first.
func (g *stagedGroup) commit(m member) kmsg.Request {
	request := &kmsg.OffsetCommitRequest{Version: g.version(6, 9), Group: g.name, MemberID: m.id, InstanceID: m.instance, Generation: m.generation}
	for _, topic := range g.gen.topics[:2] {
		request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{
			Topic: topic.name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: int64(g.step), LeaderEpoch: -1}},
		})
	}
	return request
}

// commitInTransaction first adds the group to the transaction, which never ends.
func (g *stagedGroup) commitInTransaction(m member) kmsg.Request {
	id, epoch := g.producer.ProducerID, g.producer.ProducerEpoch
	g.finish(g.begin(probeSession, &kmsg.AddOffsetsToTxnRequest{Version: 4, TransactionalID: "states", ProducerID: id, ProducerEpoch: epoch, Group: g.name}))
	return &kmsg.TxnOffsetCommitRequest{
		Version: g.version(2, 4), TransactionalID: "states", ProducerID: id, ProducerEpoch: epoch,
		Group: g.name, MemberID: m.id, InstanceID: m.instance, Generation: m.generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: g.gen.topics[0].name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(g.step), LeaderEpoch: -1}}},
		},
	}
}

func (g *stagedGroup) fetch(m member) kmsg.Request {
	group := kmsg.OffsetFetchRequestGroup{Group: g.name, MemberEpoch: m.generation}
	if m.id != "" {
		group.MemberID = &m.id
	}
	for _, topic := range g.gen.topics[:2] {
		group.Topics = append(group.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic.name, Partitions: []int32{0}})
	}
	return &kmsg.OffsetFetchRequest{Version: g.version(5, 9), Group: g.name, Groups: []kmsg.OffsetFetchRequestGroup{group}, RequireStable: true}
}

func (g *stagedGroup) deleteOffset(topic int) kmsg.Request {
	return &kmsg.OffsetDeleteRequest{Group: g.name, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: g.gen.topics[topic].name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
	}}
}

func (g *stagedGroup) remove(member) kmsg.Request {
	return &kmsg.DeleteGroupsRequest{Version: g.version(1, 2), Groups: []string{g.name}}
}
