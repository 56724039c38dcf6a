package consumer

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/statemachine"
)

func quietWorld(t *testing.T) *world {
	w := newWorld(t, 1)
	w.settings.WriteBytes = 1 << 20
	return w
}

// ask sends a heartbeat, completes its writes, and returns the answer.
func (w *world) ask(r HeartbeatRequest) HeartbeatResult {
	w.t.Helper()
	r.Token, r.ClientID = "ask", "client"
	var out Effects
	w.beat(&r, &out)
	for i := 0; i < len(out.Writes); i++ {
		w.log = append(w.log, out.Writes[i].Records...)
		out.Writes[i].Complete(w.now, nil, &out)
	}
	if len(out.Replies) != 1 {
		w.t.Fatalf("%d answers", len(out.Replies))
	}
	return out.Replies[0].Body.(HeartbeatResult)
}

func joining(id string, topics ...string) HeartbeatRequest {
	return HeartbeatRequest{MemberID: id, RebalanceTimeoutMs: 5000, Topics: topics}
}

// A coordinator loads its whole log, whose end may never be committed.
func TestNewsFromTheLogWaitForAWrite(t *testing.T) {
	w := quietWorld(t)
	epoch := w.ask(joining("m", "unknown")).Epoch
	w.g = w.replay()
	for i, step := range []struct {
		request HeartbeatRequest
		writes  bool
	}{
		{HeartbeatRequest{MemberID: "m", Epoch: epoch, RebalanceTimeoutMs: -1}, false},
		{joining("m", "unknown"), true},
		{joining("m", "unknown"), false},
	} {
		before := len(w.log)
		if got := w.ask(step.request); got.Err != nil || len(w.log) > before != step.writes {
			t.Errorf("heartbeat %d: %+v after %d records", i, got, len(w.log)-before)
		}
	}
}

// Compaction can end between any two batches, and the tombstones before that point can expire.
func TestTombstonesOfAMemberShareABatch(t *testing.T) {
	w := quietWorld(t)
	members := []string{"a", "b", "c"}
	for _, id := range members {
		w.ask(joining(id, "a"))
	}
	w.settings.WriteBytes = 1
	var out Effects
	w.g.Tick(w.now.Add(w.settings.SessionTimeout), &out)
	for i := 0; i < len(out.Writes); i++ {
		out.Writes[i].Complete(w.now, nil, &out)
	}
	for i, id := range members {
		var want []Record
		for _, kind := range ofMembers {
			want = append(want, Record{Key: records.EncodeConsumerKey(kind, w.g.id, id)})
		}
		if got := out.Writes[i].Records; !reflect.DeepEqual(got, want) {
			t.Errorf("batch %d has %v, want %v", i, got, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	w := quietWorld(t)
	w.settings.MaxSize = 2
	static, other, bad := "i", "j", "(a"
	join := joining("one", "a")
	join.InstanceID = &static
	if r := w.ask(join); r.Err != nil || r.Epoch != 1 || len(*r.Assignment) != 1 {
		t.Fatalf("got %+v", r)
	}
	again := joining("two", "a")
	again.InstanceID = &static
	wrong := joining("two")
	wrong.Regex = &bad
	for _, test := range []struct {
		name string
		r    HeartbeatRequest
		want *kerr.Error
	}{
		{"an unknown member", HeartbeatRequest{MemberID: "x", Epoch: 1, RebalanceTimeoutMs: -1}, kerr.UnknownMemberID},
		{"an unknown member that leaves", HeartbeatRequest{MemberID: "x", Epoch: -1}, kerr.UnknownMemberID},
		{"an instance id that is in use", again, kerr.UnreleasedInstanceID},
		{"an unknown instance id", HeartbeatRequest{MemberID: "one", Epoch: 1, InstanceID: &other}, kerr.UnknownMemberID},
		{"another member's instance id", HeartbeatRequest{MemberID: "two", Epoch: 1, InstanceID: &static}, kerr.FencedInstanceID},
		{"a greater epoch", HeartbeatRequest{MemberID: "one", Epoch: 2, RebalanceTimeoutMs: -1}, kerr.FencedMemberEpoch},
		{"a regular expression that is none", wrong, kerr.InvalidRegularExpression},
	} {
		if r := w.ask(test.r); refusal.Of(r.Err) != test.want {
			t.Errorf("%s: %v, want %v", test.name, r.Err, test.want)
		}
	}
	if r := w.ask(joining("two", "a")); r.Err != nil {
		t.Fatal(r.Err)
	}
	if r := w.ask(joining("three", "a")); refusal.Of(r.Err) != kerr.GroupMaxSizeReached {
		t.Errorf("a third member: %v", r.Err)
	}
	if len(w.g.members) != 2 {
		t.Errorf("refused requests left members: %v", w.g.inOrder())
	}
}

// TestPartitionsMoveWhenTheirOwnerHasGivenThemUp follows two members through a rebalance.
func TestPartitionsMoveWhenTheirOwnerHasGivenThemUp(t *testing.T) {
	w := quietWorld(t)
	w.ask(joining("one", "a"))
	if r := w.ask(joining("two", "a")); r.Epoch != 2 || len(*r.Assignment) != 0 {
		t.Fatalf("the second member got %+v", r)
	}
	r := w.ask(HeartbeatRequest{MemberID: "one", Epoch: 1, RebalanceTimeoutMs: -1})
	if r.Epoch != 1 || len((*r.Assignment)[0].Partitions) != 3 {
		t.Fatalf("the first member got %+v", r)
	}
	written := len(w.log)
	if r := w.ask(HeartbeatRequest{MemberID: "two", Epoch: 2, RebalanceTimeoutMs: -1}); r.Assignment != nil || len(w.log) > written {
		t.Fatalf("the second member got %+v before the first gave anything up, and %d records were written", r, len(w.log)-written)
	}
	if r := w.ask(HeartbeatRequest{MemberID: "one", Epoch: 1, RebalanceTimeoutMs: -1, Owned: r.Assignment}); r.Epoch != 2 {
		t.Fatalf("the first member got %+v", r)
	}
	if r := w.ask(HeartbeatRequest{MemberID: "two", Epoch: 2, RebalanceTimeoutMs: -1}); len((*r.Assignment)[0].Partitions) != 2 {
		t.Fatalf("the second member got %+v", r)
	}
	if w.g.State() != Stable {
		t.Errorf("state %v", w.g.State())
	}
}

// A third member joins while the first gives up partitions for the second. So the first has to give up more,
// in a new epoch: the old one's commits may be for partitions that the second has by then.
func TestEachRevocationHasItsOwnEpoch(t *testing.T) {
	w := quietWorld(t)
	w.ask(joining("one", "a"))
	w.ask(joining("two", "a"))
	r := w.ask(HeartbeatRequest{MemberID: "one", Epoch: 1, RebalanceTimeoutMs: -1})
	w.ask(joining("three", "a"))
	for _, want := range []int32{2, 3} {
		r = w.ask(HeartbeatRequest{MemberID: "one", Epoch: r.Epoch, RebalanceTimeoutMs: -1, Owned: r.Assignment})
		if r.Epoch != want {
			t.Fatalf("the first member got %+v, not epoch %d", r, want)
		}
	}
}

// TestAMemberThatKeepsItsPartitionsIsRemoved: it sends heartbeats, but does not give anything up.
func TestAMemberThatKeepsItsPartitionsIsRemoved(t *testing.T) {
	w := quietWorld(t)
	w.ask(joining("one", "a"))
	w.ask(joining("two", "a"))
	w.ask(HeartbeatRequest{MemberID: "one", Epoch: 1, RebalanceTimeoutMs: -1})
	w.pass(4 * time.Second)
	w.ask(HeartbeatRequest{MemberID: "one", Epoch: 1, RebalanceTimeoutMs: -1})
	if w.g.members["one"] == nil {
		t.Fatal("removed too early")
	}
	w.pass(time.Second)
	if w.g.members["one"] != nil {
		t.Error("still a member after its rebalance timeout")
	}
}

// TestARemovedClassicMemberGivesUpItsPartitions: it may join again only without them.
func TestARemovedClassicMemberGivesUpItsPartitions(t *testing.T) {
	w := quietWorld(t)
	w.ask(joining("one", "a"))
	join := func(owned ...int32) *kerr.Error {
		metadata := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{"a"}}
		if len(owned) > 0 {
			metadata.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "a", Partitions: owned}}
		}
		r := &classic.JoinRequest{
			Token: "ask", MemberID: "removed", RebalanceTimeout: time.Second, SessionTimeout: time.Second,
			ProtocolType: classic.ConsumerProtocolType, Protocols: []classic.Protocol{{Name: "p", Metadata: metadata.AppendTo(nil)}},
		}
		var out Effects
		w.g.Join(w.now, r, &out)
		for i := 0; i < len(out.Writes); i++ {
			out.Writes[i].Complete(w.now, nil, &out)
		}
		return refusal.Of(out.Replies[0].Body.(classic.JoinResult).Err)
	}
	if code := join(2); code != kerr.UnknownMemberID {
		t.Errorf("with a partition: %v", code)
	}
	if code := join(); code != nil {
		t.Errorf("without partitions: %v", code)
	}
}

func TestStaticMemberReturnsToItsPartitions(t *testing.T) {
	w := quietWorld(t)
	static := "i"
	join := joining("one", "a")
	join.InstanceID = &static
	w.ask(join)
	w.ask(joining("two", "a"))
	if r := w.ask(HeartbeatRequest{MemberID: "one", Epoch: -2, InstanceID: &static}); r.Err != nil || r.Epoch != -2 {
		t.Fatalf("got %+v", r)
	}
	target := w.g.members["one"].target
	join.MemberID = "new"
	if r := w.ask(join); r.Err != nil || !slices.Equal(fromTopics(*r.Assignment), target) {
		t.Fatalf("got %+v, want %v", r, target)
	}
	if w.g.members["one"] != nil || len(w.g.members) != 2 {
		t.Errorf("members %v", w.g.members)
	}
}

func TestNewPartitionsAndTopicsAreAssigned(t *testing.T) {
	w := quietWorld(t)
	regex := "a|n.*"
	join := joining("one")
	join.Regex = &regex
	w.ask(join)
	for _, step := range []struct {
		topic string
		count int
		want  int
	}{{"a", 7, 7}, {"new", 2, 9}, {"anew", 1, 9}, {"a", 0, 2}} {
		w.topics.set(step.topic, step.count)
		r := w.ask(HeartbeatRequest{MemberID: "one", Epoch: w.g.members["one"].epoch, RebalanceTimeoutMs: -1})
		if w.ask(HeartbeatRequest{
			MemberID: "one", Epoch: r.Epoch, RebalanceTimeoutMs: -1, Owned: r.Assignment,
		}); len(w.g.members["one"].assigned) != step.want {
			t.Errorf("%s with %d partitions: %d assigned, want %d", step.topic, step.count, len(w.g.members["one"].assigned), step.want)
		}
	}
}

func TestCommitsNeedTheMembersEpoch(t *testing.T) {
	w := quietWorld(t)
	w.ask(joining("one", "a"))
	for _, test := range []struct {
		r    offsets.CommitRequest
		want *kerr.Error
	}{
		{offsets.CommitRequest{MemberID: "one", Generation: 1, MemberEpochs: true}, nil},
		{offsets.CommitRequest{MemberID: "one", Generation: 0, MemberEpochs: true}, kerr.StaleMemberEpoch},
		{offsets.CommitRequest{MemberID: "one", Generation: 1}, kerr.UnsupportedVersion},
		{offsets.CommitRequest{MemberID: "one", Generation: 0, Producer: &statemachine.Producer{ID: 1}}, kerr.IllegalGeneration},
		{offsets.CommitRequest{MemberID: "two", Generation: 1, MemberEpochs: true}, kerr.UnknownMemberID},
		{offsets.CommitRequest{Generation: -1, MemberEpochs: true}, kerr.UnknownMemberID},
	} {
		test.r.Token, test.r.Offsets = "commit", []offsets.CommitOffset{{TP: cluster.TopicPartition{Topic: "a"}, Offset: 5, Retention: -1}}
		var out Effects
		w.g.Commit(w.now, &test.r, &out)
		for i := range out.Writes {
			out.Writes[i].Complete(w.now, nil, &out)
		}
		if got := out.Replies[0].Body.(offsets.CommitResult).Errs[0]; got != test.want {
			t.Errorf("%+v: %v, want %v", test.r, got, test.want)
		}
	}
}

// spread assigns topics with the given numbers of partitions to members with the given subscriptions,
// and returns how many partitions each member has.
func spread(assignor string, counts []int, subscriptions [][]int, old []partitions) (loads []int, assigned []partitions) {
	t := &task{topics: map[cluster.TopicID]int{}}
	for i, topics := range subscriptions {
		s := subscriber{member: &member{id: fmt.Sprint(i)}, topics: map[cluster.TopicID]bool{}}
		if i < len(old) {
			s.assigned = old[i]
		}
		for _, topic := range topics {
			id := cluster.TopicID{15: byte(topic + 1)}
			s.topics[id], t.topics[id] = true, counts[topic]
		}
		t.subscribers = append(t.subscribers, s)
	}
	assignors[assignor](t)
	for i := range t.subscribers {
		assigned = append(assigned, sorted(t.subscribers[i].assigned))
		loads = append(loads, len(assigned[i]))
	}
	return loads, assigned
}

func TestAssignors(t *testing.T) {
	for _, test := range []struct {
		assignor      string
		counts        []int
		subscriptions [][]int
		want          []int
	}{
		{"uniform", []int{5, 3}, [][]int{{0, 1}, {0, 1}, {0, 1}}, []int{3, 3, 2}},
		{"uniform", []int{6, 3}, [][]int{{0}, {0, 1}, {1}}, []int{3, 3, 3}},
		{"uniform", []int{9, 1}, [][]int{{0}, {1}}, []int{9, 1}},
		{"uniform", []int{0}, [][]int{{0}, {}}, []int{0, 0}},
		{"range", []int{5, 3}, [][]int{{0, 1}, {0, 1}}, []int{5, 3}},
		{"range", []int{2}, [][]int{{0}, {0}, {0}}, []int{1, 1, 0}},
	} {
		if loads, _ := spread(test.assignor, test.counts, test.subscriptions, nil); !slices.Equal(loads, test.want) {
			t.Errorf("%s, %v for %v: %v, want %v", test.assignor, test.counts, test.subscriptions, loads, test.want)
		}
	}
}

// TestUniformMovesFewPartitions: a member joins three others, and gets a quarter of the partitions.
func TestUniformMovesFewPartitions(t *testing.T) {
	all := []int{0, 1, 2}
	_, before := spread("uniform", []int{8, 8, 8}, [][]int{all, all, all}, nil)
	loads, after := spread("uniform", []int{8, 8, 8}, [][]int{all, all, all, all}, before)
	if !slices.Equal(loads, []int{6, 6, 6, 6}) {
		t.Fatalf("loads %v", loads)
	}
	for i := range before {
		if gained := after[i].without(before[i]); len(gained) > 0 {
			t.Errorf("member %d got %v, which others had", i, gained)
		}
	}
}

func TestAMemberHasAShortTimeAfterAPause(t *testing.T) {
	w := quietWorld(t)
	w.ask(joining("m", "unknown"))
	w.now = w.now.Add(time.Hour)
	w.g.Postpone(statemachine.Pause{Length: time.Hour, End: w.now})
	for _, step := range []struct {
		after   time.Duration
		members int
	}{{2 * time.Second, 1}, {3 * time.Second, 0}} {
		if at := w.now.Add(step.after); !w.g.Wake().After(at) {
			w.g.Tick(at, &Effects{})
		}
		if len(w.g.members) != step.members {
			t.Errorf("%v after the pause, the group has %d members", step.after, len(w.g.members))
		}
	}
}
