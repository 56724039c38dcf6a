package group

import (
	"cmp"
	"iter"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/refusal"
)

// oneTopic is a cluster with the topic "t" of three partitions.
type oneTopic struct{}

func (oneTopic) Version() uint64         { return 1 }
func (oneTopic) Names() iter.Seq[string] { return maps.Keys(map[string]bool{"t": true}) }

func (oneTopic) Topic(name string) (cluster.TopicID, int) {
	if name != "t" {
		return cluster.TopicID{}, 0
	}
	return cluster.TopicID{1}, 3
}

func startConsumers(t *testing.T, log *memoryLog) *Coordinator {
	t.Helper()
	config := testConfig(log)
	config.MessageMaxBytes = cmp.Or(log.messageMaxBytes, config.MessageMaxBytes)
	config.Consumer = consumer.Settings{
		SessionTimeout: 45 * time.Second, HeartbeatInterval: 5 * time.Second, MaxSize: 10, Assignors: consumer.Assignors(),
		Topics: func() consumer.Topics { return oneTopic{} },
	}
	c := New(config)
	t.Cleanup(c.Close)
	return c
}

func heartbeat(t *testing.T, c *Coordinator, id string, epoch int32) consumer.HeartbeatResult {
	t.Helper()
	return await(t, func(done func(consumer.HeartbeatResult)) {
		c.ConsumerHeartbeat("g", &consumer.HeartbeatRequest{MemberID: id, Epoch: epoch, RebalanceTimeoutMs: 1000, Topics: []string{"t"}}, nil, done)
	})
}

// A group of the consumer protocol moves to another coordinator, which has only the log. Its member
// continues in its epoch.
func TestConsumersContinueWithTheNextCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newMemoryLog()
		first := startConsumers(t, log)
		elect(first, 1)
		joined := heartbeat(t, first, "one", 0)
		if joined.Err != nil || joined.Epoch != 1 || len((*joined.Assignment)[0].Partitions) != 3 {
			t.Fatalf("got %+v", joined)
		}
		first.Close()
		second := startConsumers(t, log)
		elect(second, 2)
		if r := heartbeat(t, second, "one", joined.Epoch); r.Err != nil || r.Epoch != 1 || r.Assignment != nil {
			t.Fatalf("got %+v", r)
		}
		if _, code := second.FetchOffsets("g", Fetcher{&[]string{"one"}[0], 0}, topicsNow{}, nil, true); code != kerr.StaleMemberEpoch {
			t.Errorf("a fetch in an old epoch: %v", code)
		}
	})
}

// An empty group takes the protocol of its next member, and keeps its offsets, also for the next
// coordinator.
func TestEmptyGroupsChangeTheirProtocol(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newMemoryLog()
		c := startConsumers(t, log)
		elect(c, 1)
		member := join(t, c, "g", "")
		syncGroup(t, c, "g", member)
		if code := commit(t, c, "g", member, 42); code != nil {
			t.Fatal(code)
		}
		if r := heartbeat(t, c, "one", 0); refusal.Of(r.Err) != kerr.GroupIDNotFound {
			t.Fatalf("a consumer among classic members whose metadata cannot be read: %+v", r)
		}
		time.Sleep(time.Minute) // the session of the classic member ends
		expect := func(what, protocol string) {
			t.Helper()
			for epoch := range cluster.LeaderEpoch(2) {
				list, code := c.List()
				if code != nil || len(list) != 1 || list[0].Type != protocol || committed(t, c, "g") != 42 {
					t.Errorf("%s: %v %v, offset %d", what, list, code, committed(t, c, "g"))
				}
				c.Close()
				c = startConsumers(t, log)
				elect(c, 2+epoch)
			}
		}
		if r := heartbeat(t, c, "one", 0); r.Err != nil {
			t.Fatal(r.Err)
		}
		if r := join(t, c, "g", ""); r.Err != kerr.InconsistentGroupProtocol {
			t.Errorf("a classic member without readable metadata among consumers: %+v", r)
		}
		if r := heartbeat(t, c, "one", -1); r.Err != nil {
			t.Fatal(r.Err)
		}
		expect("after a consumer", "consumer")
		member = join(t, c, "g", "")
		if r := syncGroup(t, c, "g", member); r.Err != nil {
			t.Fatal(r.Err)
		}
		expect("after a classic member", "classic")
	})
}

// A group gets the consumer protocol when the first member uses it, and the classic protocol when the last
// such member has left. The other member only rebalances, whoever coordinates the group.
func TestGroupsMigrateWithTheirMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newMemoryLog()
		c, epoch := startConsumers(t, log), cluster.LeaderEpoch(1)
		elect(c, epoch)
		takeOver := func() {
			c.Close()
			c = startConsumers(t, log)
			epoch++
			elect(c, epoch)
		}
		expect := func(protocol string) {
			t.Helper()
			if list, code := c.List(); code != nil || len(list) != 1 || list[0].Type != protocol {
				t.Fatalf("groups %v %v, want %s", list, code, protocol)
			}
		}
		var old classic.JoinResult // of the member that uses the classic protocol
		rejoin := func(generation int32, protocol string) []int32 {
			t.Helper()
			metadata := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{"t"}}
			old = await(t, func(done func(classic.JoinResult)) {
				r := joinRequest(old.MemberID)
				r.Protocols[0].Metadata = metadata.AppendTo(nil)
				c.Join("g", r, done)
			})
			if old.Err != nil || old.Generation != generation {
				t.Fatalf("joined %+v, want generation %d", old, generation)
			}
			all := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0, 1, 2}}}}
			synced := await(t, func(done func(classic.SyncResult)) {
				c.Sync("g", &classic.SyncRequest{
					MemberID: old.MemberID, Generation: generation, Assignments: map[string][]byte{old.MemberID: all.AppendTo(nil)},
				}, done)
			})
			var assigned kmsg.ConsumerMemberAssignment
			if err := assigned.ReadFrom(synced.Assignment); synced.Err != nil || err != nil || len(assigned.Topics) != 1 {
				t.Fatalf("got %+v, %v", synced, err)
			}
			expect(protocol)
			return assigned.Topics[0].Partitions
		}
		beat := func(want *kerr.Error) {
			t.Helper()
			if code := c.Heartbeat("g", &classic.HeartbeatRequest{MemberID: old.MemberID, Generation: old.Generation}); code != want {
				t.Fatalf("heartbeat: %v, want %v", code, want)
			}
		}
		rejoin(1, "classic")
		if r := heartbeat(t, c, "new", 0); r.Err != nil || r.Epoch != 2 || len(*r.Assignment) != 0 {
			t.Fatalf("the new member got %+v", r)
		}
		expect("consumer")
		takeOver()
		beat(kerr.RebalanceInProgress)
		if code := commit(t, c, "g", old, 42); code != nil {
			t.Fatal(code)
		}
		rest := rejoin(2, "consumer")
		r := heartbeat(t, c, "new", 2)
		if r.Err != nil || len(*r.Assignment) != 1 || len((*r.Assignment)[0].Partitions)+len(rest) != 3 {
			t.Fatalf("the new member got %+v, the old one %v", r, rest)
		}
		takeOver()
		beat(nil)
		if r := heartbeat(t, c, "new", -1); r.Err != nil {
			t.Fatal(r.Err)
		}
		beat(kerr.RebalanceInProgress)
		expect("classic")
		takeOver() // before the classic group has written anything
		beat(kerr.RebalanceInProgress)
		if all := rejoin(3, "classic"); len(all) != 3 || old.Leader != old.MemberID {
			t.Fatalf("joined %+v, assigned %v", old, all)
		}
		takeOver()
		expect("classic")
		beat(nil)
		if committed(t, c, "g") != 42 {
			t.Error("the offset is lost")
		}
	})
}

func TestOffsetsOfAnEmptyGroupAgeFromWhenItsLastMemberLeft(t *testing.T) {
	const day = 24 * time.Hour
	for _, moves := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			log := newMemoryLog()
			c := startConsumers(t, log)
			elect(c, 1)
			if code := commit(t, c, "g", classic.JoinResult{Generation: -1}, 7); code != nil {
				t.Fatal(code)
			}
			time.Sleep(6 * day)
			heartbeat(t, c, "one", 0) // its session expires
			time.Sleep(3 * day)
			if moves {
				c.Close()
				c = startConsumers(t, log)
				elect(c, 2)
			}
			for _, want := range []int64{7, -1} {
				time.Sleep(3 * day)
				if got := committed(t, c, "g"); got != want {
					t.Errorf("another coordinator %t: offset %d, want %d", moves, got, want)
				}
			}
		})
	}
}
