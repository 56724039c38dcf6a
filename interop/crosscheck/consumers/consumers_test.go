package consumers

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
)

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

func TestSameAnswersAsKafka4(t *testing.T) {
	longtest.Require(t)
	ctx := harness.Limited(t)
	_, apache := foreign.KRaft(ctx, t, 1)
	dir := t.TempDir()
	ours, err := fleet.Start(ctx, fleet.ProcessSpec{
		Name: "understudy start", LogFile: filepath.Join(dir, "log"),
		Command: []string{program, "start", "--kafka", "127.0.0.1:0", "--zookeeper", "127.0.0.1:0", "--data", filepath.Join(dir, "data")},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Kill()
	want, got := transcript(ctx, t, apache), transcript(ctx, t, ours.Field("kafka"))
	for i, line := range want {
		if i >= len(got) || got[i] != line {
			t.Fatalf("the answers differ\nKafka 4:\n%s\nunderstudy:\n%s", strings.Join(want[:i+1], "\n"), strings.Join(got[:min(i+1, len(got))], "\n"))
		}
	}
	t.Logf("the same:\n%s", strings.Join(got, "\n"))
}

// client sends the requests to one cluster, and notes the answers.
type client struct {
	ctx   context.Context
	t     *testing.T
	kafka *kgo.Client
	topic [16]byte // the id of "t"
	lines []string
}

func (c *client) note(what string, format string, args ...any) {
	c.lines = append(c.lines, what+": "+fmt.Sprintf(format, args...))
}

// ask sends a request until the coordinator is ready.
func ask[R kmsg.Response](c *client, request kmsg.Request, code func(R) int16) R {
	c.t.Helper()
	for {
		response, err := c.kafka.Request(c.ctx, request)
		if err != nil {
			c.t.Fatalf("%T: %v", request, err)
		}
		if answer := response.(R); !retriable(code(answer)) {
			return answer
		}
		time.Sleep(50 * time.Millisecond) // no event announces that the coordinator has loaded the group
	}
}

func retriable(code int16) bool {
	return code == kerr.CoordinatorNotAvailable.Code || code == kerr.CoordinatorLoadInProgress.Code || code == kerr.NotCoordinator.Code
}

func name(code int16) string {
	if err := kerr.TypedErrorForCode(code); err != nil {
		return err.Message
	}
	return "ok"
}

func text(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

type heartbeat = kmsg.ConsumerGroupHeartbeatRequest

func (c *client) heartbeat(what, member string, epoch int32, changes ...func(*heartbeat)) {
	c.t.Helper()
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = "g", member, epoch
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 30_000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	for _, change := range changes {
		change(r)
	}
	answer := ask(c, r, func(r *kmsg.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
	assignment := "null"
	if answer.Assignment != nil {
		assignment = "none"
		for _, topic := range answer.Assignment.Topics {
			assignment = fmt.Sprint(topic.Partitions)
		}
	}
	c.note(what, "%s %q, member %s, epoch %d, interval %d, assignment %s", name(answer.ErrorCode), text(answer.ErrorMessage), text(answer.MemberID), answer.MemberEpoch, answer.HeartbeatIntervalMillis, assignment)
}

func instance(id string) func(*heartbeat) { return func(r *heartbeat) { r.InstanceID = &id } }

func (c *client) owns(partitions ...int32) func(*heartbeat) {
	return func(r *heartbeat) {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: c.topic, Partitions: partitions}}
	}
}

// look notes how the group is described and listed.
func (c *client) look() {
	c.t.Helper()
	r := kmsg.NewPtrConsumerGroupDescribeRequest()
	r.Groups = []string{"g"}
	answer := ask(c, r, func(r *kmsg.ConsumerGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode })
	for _, g := range answer.Groups {
		c.note("  group "+g.Group, "%s %q, %s, epoch %d, assignment epoch %d, %s", name(g.ErrorCode), text(g.ErrorMessage), g.State, g.Epoch, g.AssignmentEpoch, g.AssignorName)
		slices.SortFunc(g.Members, func(a, b kmsg.ConsumerGroupDescribeResponseGroupMember) int {
			return strings.Compare(anonymous(a.MemberID), anonymous(b.MemberID))
		})
		for _, m := range g.Members {
			c.note("    member "+anonymous(m.MemberID), "instance %s, epoch %d, topics %v %s, type %d, %d of %d partitions",
				text(m.InstanceID), m.MemberEpoch, m.SubscribedTopics, text(m.SubscribedTopicRegex), m.MemberType, count(m.Assignment), count(m.TargetAssignment))
		}
	}
	listed := ask(c, kmsg.NewPtrListGroupsRequest(), func(r *kmsg.ListGroupsResponse) int16 { return r.ErrorCode })
	for _, g := range listed.Groups {
		c.note("  listed", "%s %s %s %s", g.Group, g.ProtocolType, g.GroupState, g.GroupType)
	}
}

var uuid = regexp.MustCompile(`.*[0-9a-zA-Z_-]{22}`)

// anonymous replaces ids that the coordinator has made.
func anonymous(member string) string { return uuid.ReplaceAllString(member, "UUID") }

func count(assignment kmsg.Assignment) (count int) {
	for _, topic := range assignment.TopicPartitions {
		count += len(topic.Partitions)
	}
	return count
}

func (c *client) commit(what, member string, generation int32) {
	c.t.Helper()
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.MemberID, r.Generation = "g", member, generation
	r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 3, LeaderEpoch: -1}}}}
	answer := ask(c, r, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	c.note("  commit "+what, "%s", name(answer.Topics[0].Partitions[0].ErrorCode))
}

func (c *client) fetch(what string, member *string, epoch int32) {
	c.t.Helper()
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group, group.MemberID, group.MemberEpoch = "g", member, epoch
	group.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Groups = append(r.Groups, group)
	answer := ask(c, r, func(r *kmsg.OffsetFetchResponse) int16 { return r.Groups[0].ErrorCode })
	offset := int64(-1)
	if topics := answer.Groups[0].Topics; len(topics) > 0 {
		offset = topics[0].Partitions[0].Offset
	}
	c.note("  fetch "+what, "%s %d", name(answer.Groups[0].ErrorCode), offset)
}

// join sends JoinGroup, again if the member needs an id, and returns the member's id and generation.
func (c *client) join(what, member string, protocols ...string) (string, int32) {
	c.t.Helper()
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = "g", member, "consumer", 10_000, 30_000
	metadata := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{"t"}}
	for _, protocol := range protocols {
		r.Protocols = append(r.Protocols, kmsg.JoinGroupRequestProtocol{Name: protocol, Metadata: metadata.AppendTo(nil)})
	}
	code := func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode }
	answer := ask(c, r, code)
	if answer.ErrorCode == kerr.MemberIDRequired.Code {
		r.MemberID = answer.MemberID
		answer = ask(c, r, code)
	}
	c.note("  join "+what, "%s, generation %d, protocol %s %s, leads %v, %d members", name(answer.ErrorCode), answer.Generation,
		text(answer.ProtocolType), text(answer.Protocol), answer.LeaderID == answer.MemberID, len(answer.Members))
	return answer.MemberID, answer.Generation
}

// sync sends SyncGroup. A leader assigns all partitions to itself.
func (c *client) sync(member string, generation int32) {
	c.t.Helper()
	r := kmsg.NewPtrSyncGroupRequest()
	r.Group, r.MemberID, r.Generation, r.ProtocolType, r.Protocol = "g", member, generation, kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
	all := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0, 1, 2, 3, 4, 5}}}}
	r.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: member, MemberAssignment: all.AppendTo(nil)}}
	answer := ask(c, r, func(r *kmsg.SyncGroupResponse) int16 { return r.ErrorCode })
	var assignment kmsg.ConsumerMemberAssignment
	_ = assignment.ReadFrom(answer.MemberAssignment) // none after an error
	c.note("  sync", "%s, protocol %s %s", name(answer.ErrorCode), text(answer.ProtocolType), text(answer.Protocol))
	for _, topic := range assignment.Topics {
		c.note("    partitions", "%s %v", topic.Topic, topic.Partitions)
	}
}

func (c *client) classicHeartbeat(member string, generation int32) {
	c.t.Helper()
	r := kmsg.NewPtrHeartbeatRequest()
	r.Group, r.MemberID, r.Generation = "g", member, generation
	answer := ask(c, r, func(r *kmsg.HeartbeatResponse) int16 { return r.ErrorCode })
	c.note("  classic heartbeat", "%s", name(answer.ErrorCode))
}

func (c *client) leave(member string) {
	c.t.Helper()
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Group, r.Members = "g", []kmsg.LeaveGroupRequestMember{{MemberID: member}}
	answer := ask(c, r, func(r *kmsg.LeaveGroupResponse) int16 { return r.ErrorCode })
	c.note("  leave", "%s", name(answer.Members[0].ErrorCode))
}

// transcript sends all requests to a cluster, and returns the answers.
func transcript(ctx context.Context, t *testing.T, bootstrap string) []string {
	t.Helper()
	versions := kversion.V4_0_0()
	for key, version := range map[int16]int16{8: 9, 9: 9, 15: 5} { // those of Kafka 3.9
		versions.SetMaxKeyVersion(key, version)
	}
	kafka := harness.Client(t, kgo.SeedBrokers(bootstrap), kgo.MaxVersions(versions))
	defer kafka.Close()
	c := &client{ctx: ctx, t: t, kafka: kafka}
	created, err := kadm.NewClient(kafka).CreateTopic(ctx, 6, 1, nil, "t")
	if err != nil {
		t.Fatal(err)
	}
	c.topic = created.ID
	c.commit("without members", "", -1) // creates the offsets topic
	c.refusals()
	c.rebalance()
	c.static()
	c.migration()
	return c.lines
}

func (c *client) refusals() {
	c.heartbeat("no rebalance timeout", "a", 0, func(r *heartbeat) { r.RebalanceTimeoutMillis = -1 })
	c.heartbeat("no topics", "a", 0, func(r *heartbeat) { r.SubscribedTopicNames = nil })
	c.heartbeat("no partitions", "a", 0, func(r *heartbeat) { r.Topics = nil })
	c.heartbeat("partitions of a new member", "a", 0, c.owns(1))
	c.heartbeat("no member", "", 0)
	c.heartbeat("blank instance", "a", 0, instance(" "))
	c.heartbeat("an unknown assignor", "a", 0, func(r *heartbeat) { r.ServerAssignor = kmsg.StringPtr("x") })
	c.heartbeat("an invalid epoch", "a", -3)
	c.heartbeat("a dynamic member that leaves for a while", "a", -2)
	c.heartbeat("an invalid regular expression", "a", 0, func(r *heartbeat) { r.SubscribedTopicRegex = kmsg.StringPtr("(a") })
}

func (c *client) rebalance() {
	a := "a"
	c.heartbeat("a joins", "a", 0)
	c.look()
	c.heartbeat("a continues", "a", 1)
	c.heartbeat("a has a wrong epoch", "a", 7)
	for _, epoch := range []int32{1, 0, 9} {
		c.commit("of a", "a", epoch)
		c.fetch("of a", &a, epoch)
	}
	c.commit("of an unknown member", "z", 1)
	c.commit("of a tool", "", -1)
	c.fetch("of a tool", nil, -1)
	c.heartbeat("b joins", "b", 0)
	c.heartbeat("a has to give up partitions", "a", 1)
	c.heartbeat("b waits", "b", 2)
	c.heartbeat("a still has them", "a", 1, c.owns(0, 1, 2, 3, 4, 5))
	c.look()
	c.heartbeat("a has given them up", "a", 1, c.owns(0, 1, 2))
	c.heartbeat("a has lost the answer", "a", 1, c.owns(0, 1, 2))
	c.heartbeat("a has an old epoch", "a", 1)
	c.heartbeat("b gets them", "b", 2)
	c.look()
}

func (c *client) static() {
	c.heartbeat("a static member joins", "s1", 0, instance("i"))
	c.heartbeat("another one joins with its instance", "s2", 0, instance("i"))
	c.heartbeat("another one uses its instance", "s2", 3, instance("i"))
	c.heartbeat("it has another instance", "s1", 3, instance("j"))
	c.heartbeat("it leaves for a while", "s1", -2, instance("i"))
	c.look()
	c.heartbeat("it returns", "s3", 0, instance("i"))
	c.look()
	c.heartbeat("it leaves", "s3", -1, instance("i"))
	c.heartbeat("b leaves", "b", -1)
	c.heartbeat("b leaves again", "b", -1)
}

func (c *client) migration() {
	c.heartbeat("a is alone", "a", 2)
	c.join("without protocols", "")
	member, generation := c.join("a classic member", "", "range", "roundrobin")
	c.classicHeartbeat(member, generation)
	c.sync(member, generation)
	c.look()
	c.heartbeat("a has to give up partitions for it", "a", 5)
	c.classicHeartbeat(member, generation)
	c.heartbeat("a has given them up", "a", 5, c.owns(0, 1, 2))
	c.classicHeartbeat(member, generation)
	member, generation = c.join("for them", member, "range", "roundrobin")
	c.sync(member, generation)
	c.look()
	c.join("another protocol", "", "other")
	c.commit("of the classic member", member, generation)
	c.commit("of the classic member", member, generation-1)
	c.leave("unknown")
	c.heartbeat("a leaves", "a", -1)
	c.classicHeartbeat(member, generation)
	c.look()
	member, generation = c.join("again", member, "range", "roundrobin")
	c.sync(member, generation)
	c.look()
	c.heartbeat("c joins", "c", 0)
	c.look()
	c.classicHeartbeat(member, generation)
	c.leave(member)
	c.heartbeat("c has all", "c", 0)
	c.leave("c")
	c.look()
	c.fetch("of the last offsets", nil, -1)
}
