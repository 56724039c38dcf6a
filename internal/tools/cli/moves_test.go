package cli

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// lasting is a number of records whose move takes hours at 1,000 bytes per second.
const lasting = 6000

func (s *stage) expectNoLimits(topic string) {
	s.t.Helper()
	s.await("config show topic/"+topic, "^No settings")
	s.await("config show broker/1", "^No settings")
}

// TestMoveInProgress looks at a move that lasts with Apache's tools, and cancels it.
func TestMoveInProgress(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	plan := " --reassignment-json-file " + s.file(`{"partitions":[{"topic":"a","partition":0,"replicas":[2]}]}`)
	s.expect("kafka-reassign-partitions --execute --throttle 1000"+plan, "Successfully started")
	s.expect("kafka-reassign-partitions --list", "a-0: replicas: 2,1. adding: 2. removing: 1. ok$")
	s.expect("kafka-reassign-partitions --execute"+plan, "Cannot execute")
	s.expect("kafka-reassign-partitions --verify"+plan, "a-0 is still in progress. ok$")
	s.expect("config show broker/1", "throttled.rate dynamic broker 1000 ")
	s.await("kafka-topics --describe --topic a", "ReplicationFactor: 1 .* Adding Replicas: 2 Removing Replicas: 1 ")
	s.expect("kafka-topics --describe --under-replicated-partitions", "^ok$")
	s.expect("topic list", " 1 moving ")
	s.expect("kafka-reassign-partitions --cancel"+plan, "Successfully cancelled partition reassignment for: a-0")
	s.await("topic show a", "END 0 1 1 1 0 6000 ok$")
	s.expectNoLimits("a")
}

// TestPartitionMoveWaits cancels, interrupts and continues a move that lasts.
func TestPartitionMoveWaits(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	const slow = "partition move a --to 2 --limit 1000"
	result, interrupt := s.background(slow)
	s.await("kafka-reassign-partitions --list", "a-0")
	interrupt()
	if got := <-result; !strings.Contains(got, "error: interrupted") {
		t.Errorf("after Ctrl-C: %s", got)
	}
	s.expect("config show topic/a", "throttled.replicas")
	s.expect("partition cancel", "TO a 0 2 1 ok$")
	s.await("topic show a", "END 0 1 1 1 0 6000 ok$")
	s.expectNoLimits("a")

	result, interrupt = s.background(slow)
	s.await("kafka-reassign-partitions --list", "a-0")
	interrupt()
	<-result
	s.expect("partition move a --to 2 --limit 1000000000", "ok$")
	s.expect("topic show a", "END 0 2 2 2 0 6000 ok$")
	s.expectNoLimits("a")
	s.expect("partition wait", "TO ok$")
}

// A move also ends when another operator cancels it.
func TestCancelledMoveFails(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	result, _ := s.background("partition move a --to 2 --limit 1000")
	s.await("kafka-reassign-partitions --list", "a-0")
	s.expect("partition cancel a", "ok$")
	if got := <-result; !strings.Contains(got, "error: a move was cancelled or replaced: a-0 is on 1 instead of 2") {
		t.Error(got)
	}
}

// TestBalanceAndRetire fills new brokers, changes a replication factor, and empties a running and a dead broker.
func TestBalanceAndRetire(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 4)
	s.topic("a", 50, slices.Repeat([][]int32{{1, 2}}, 8)...)
	s.topic("single", 50, []int32{1}, []int32{1}, []int32{1}, []int32{1})
	before := slices.Concat(s.keys("a"), s.keys("single"))
	saved := s.file("")
	s.expect("cluster balance --dry-run --save "+saved, `Partitions to move: \d+, to copy: .* KiB ok$`)
	s.expect("kafka-reassign-partitions --verify --reassignment-json-file "+saved, "There is no active reassignment")
	s.expect("cluster balance", "ok$")
	s.expect("kafka-reassign-partitions --verify --reassignment-json-file "+saved, `^Status of partition reassignment: (Reassignment of partition \S+ is completed. )+Clearing`)
	s.await("broker list", `( \d \S+ \w+ 3 5 .*){4}`)
	s.expect("cluster balance --save "+saved, "is not replaced.* Partitions to move: 0,.* ok$")
	s.expect("cluster balance --dry-run --save "+saved, "error: there is no move to begin")
	s.expect("kafka-reassign-partitions --verify --reassignment-json-file "+saved, "is completed")
	s.expectNoLimits("a")

	s.expect("broker retire 9", "error: there is no broker 9")
	s.expect("broker retire 2 3 4", "error: partition a-. cannot have 2 replicas on 1 brokers")
	s.expect("broker retire 4", "No replicas are left on broker 4, .*Broker 4 takes no new replicas.*ok$")
	s.await("cluster balance --dry-run", `^TOPIC PARTITION FROM TO (\S+ \d [123,]+ [123,]+ )*No new replicas go to broker 4`)
	s.expect("config unset broker/4 cordoned.log.dirs", "ok$")
	s.expect("cluster balance --replicas 2", "error: --replicas needs")
	s.expect("partition move a --to 1,2,3", "ok$")
	s.expect("cluster balance single --replicas 2", "ok$")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 3})
	s.await("broker list", " 3 down 0 ")
	s.expect("cluster balance", "error: broker 3 is down")
	s.expect("broker retire 3", "No replicas are left on broker 3, .*ok$")
	s.await("topic list", "a 8 2 ok single 4 2 ok ok$")
	if after := slices.Concat(s.keys("a"), s.keys("single")); !slices.Equal(before, after) || len(after) != 600 {
		t.Errorf("there were %d records, and are %d", len(before), len(after))
	}
}

func TestRepeatedMoveLiftsItsLimit(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	result, interrupt := s.background("partition move a --to 2 --limit 1000")
	s.await("kafka-reassign-partitions --list", "a-0")
	interrupt()
	<-result
	s.expect("partition move a --to 2 --limit 0", "Removing the limits .* ok$")
	s.expectNoLimits("a")
}

// While the first partitions of a plan move, a topic of its rest is created again with more replicas.
func TestAnOutdatedPlanEnds(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 3)
	s.topic("a", lasting, []int32{2})
	s.topic("z", 0, []int32{2})
	result, _ := s.background("partition move a z --to 1,3 --limit 1000 --together 1")
	s.await("kafka-reassign-partitions --list", "a-0")
	s.expect("topic delete z", "ok$")
	s.await("kafka-topics --create --topic z --replica-assignment 3:1", "ok$")
	s.expect("config unset topic/a leader.replication.throttled.replicas follower.replication.throttled.replicas", "ok$")
	if got := <-result; !strings.Contains(got, "out of date, so repeat the command: z-0 got other replicas") {
		t.Error(got)
	}
	s.expect("topic list", " z 1 2 ")
}

// The second retirement replaces the move of the first one, which is not cancelled by that.
func TestTwoRetirementsOverlap(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 4)
	s.topic("a", lasting, []int32{3, 4})
	first, _ := s.background("broker retire 3 --limit 1000")
	s.await("kafka-reassign-partitions --list", "a-0")
	s.expect("broker retire 4 --limit 1000000000", "No replicas are left on broker 4")
	if got := <-first; !strings.Contains(got, "No replicas are left on broker 3") {
		t.Error(got)
	}
	s.await("kafka-topics --describe --topic a", "Replicas: [12],[12] ")
	s.expectNoLimits("a")
}

// The rest of a plan must not fill a broker that has been retired since, and may be stopped.
func TestAPlanRespectsALaterRetirement(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 3)
	s.topic("a", lasting, []int32{1})
	s.topic("b", 0, slices.Repeat([][]int32{{1}}, 10)...)
	result, _ := s.background("broker retire 1 --limit 1000 --together 1")
	s.await("kafka-reassign-partitions --list", "a-0")
	closed, filled := "2", "3" // a-0 moves to the latter
	if strings.Contains(s.run(t.Context(), "kafka-reassign-partitions --list"), "a-0: replicas: 2") {
		closed, filled = "3", "2"
	}
	s.await("broker retire "+closed, "may be stopped")
	s.expect("config unset topic/a leader.replication.throttled.replicas follower.replication.throttled.replicas", "ok$")
	if got := <-result; !regexp.MustCompile("No replicas are left on broker 1.* Do not stop broker " + filled + ",").MatchString(got) {
		t.Error(got)
	}
	s.await("broker list", " "+closed+` \S+ \w+ 0 0 `)
}

func TestTheTargetOfAMoveDies(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	result, interrupt := s.background("partition move a --to 2 --limit 1000")
	s.await("kafka-reassign-partitions --list", "a-0")
	interrupt()
	<-result
	s.expect("cluster balance --dry-run", "Partitions that move already: 1")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	s.await("broker list", " 2 down 0 ")
	s.expect("partition cancel", "TO a 0 2 1 ok$")
	s.must(s.StartBroker(t.Context(), 2))
	s.await("config show broker/2", "ok$")
	s.expect("config show broker/2", "^No settings")
}

// The deletion waits for the broker that is down. The retirement of another one goes on, and leaves no limits.
func TestAMovingTopicIsDeleted(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 3)
	s.topic("a", lasting, []int32{2})
	s.topic("b", 0, []int32{2})
	s.expect("config set broker/1 cordoned.log.dirs=*", "ok$")
	result, _ := s.background("broker retire 2 --limit 1000 --together 1")
	s.await("kafka-reassign-partitions --list", "a-0: replicas: 3,2")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 3})
	s.await("broker list", " 3 down 0 ")
	s.expect("config unset broker/1 cordoned.log.dirs", "ok$")
	s.expect("topic delete a", "deletion waits")
	s.await("topic show b", "END 0 1 1 1 ")
	if got := <-result; !strings.Contains(got, "No replicas are left on broker 2") {
		t.Error(got)
	}
	s.expectNoLimits("b")
}

// beforeCancel calls a function when a client sends its first AlterPartitionReassignments.
type beforeCancel struct{ once func() }

func (h beforeCancel) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.AlterPartitionAssignments.Int16() {
		h.once()
	}
}

func TestCancelFindsMovesThatBeginMeanwhile(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	s.topic("b", lasting, []int32{1})
	move := func(topic string) string {
		return "kafka-reassign-partitions --execute --additional --throttle 1000 --reassignment-json-file " +
			s.file(`{"partitions":[{"topic":"`+topic+`","partition":0,"replicas":[2]}]}`)
	}
	s.expect(move("a"), "Successfully started")
	later := move("b")
	client := s.connect(kgo.WithHooks(beforeCancel{sync.OnceFunc(func() { s.run(t.Context(), later) })}))
	var out strings.Builder
	s.must(cancelMoves(t.Context(), &session{Client: client, out: &out, err: t.Output()}, nil))
	if got := strings.Join(strings.Fields(out.String()), " "); got != "TOPIC PARTITION FROM TO a 0 2 1 b 0 2 1" {
		t.Error(got)
	}
	s.expect("kafka-reassign-partitions --list", "No partition reassignments")
}

func TestCancelKeepsThePreferredLeader(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 3)
	s.topic("a", lasting, []int32{1, 2})
	plan := s.file(`{"partitions":[{"topic":"a","partition":0,"replicas":[3,2]}]}`)
	s.expect("kafka-reassign-partitions --execute --throttle 1000 --reassignment-json-file "+plan, "Successfully started")
	s.await("kafka-topics --describe --topic a", "Replicas: 3,2,1 ")
	s.expect("partition cancel", "TO a 0 3,2 1,2 ok$")
	s.await("kafka-topics --describe --topic a", "Leader: 1 Replicas: 1,2 ")
}

func TestARetirementNeedsRoom(t *testing.T) {
	for room, want := range map[int64]string{500: "there is no room for a replica of -0 (1000 B)", 1000: "<nil>", 1 << 62: "<nil>"} {
		now := &placement{
			ClusterState: &admin.ClusterState{Brokers: []int32{1, 2}},
			brokers:      []balance.Broker{{ID: 1}, {ID: 2, Directories: []balance.Directory{{Room: room}, {Room: room}, {Room: 1000, Closed: true}}}},
			partitions:   []balance.Partition{{Replicas: []int32{1}, Bytes: 1000}},
		}
		if _, _, err := now.evacuate([]int32{1}, 80); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("with two disks of %d bytes: %v", room, err)
		}
	}
}

func TestOnFewerRacks(t *testing.T) {
	now := &placement{brokers: []balance.Broker{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"}}}
	got := now.onFewerRacks([]balance.Move{
		{Topic: "narrowed", From: []int32{1, 3}, To: []int32{1, 2}},
		{Topic: "same", From: []int32{1, 3}, To: []int32{2, 3}},
		{Topic: "shrunk", From: []int32{1, 3}, To: []int32{1}},
	})
	if !slices.Equal(got, []string{"narrowed-0"}) {
		t.Error(got)
	}
}

func TestASlowMoveDoesNotHoldUpTheRest(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	s.topic("b", 0, []int32{1}, []int32{1}, []int32{1})
	result, _ := s.background("broker retire 1 --limit 1000 --together 2")
	s.await("topic show b", `END( \d 2 2 2 0 0){3} ok$`)
	s.expect("kafka-reassign-partitions --list", "a-0")
	s.expect("config unset topic/a leader.replication.throttled.replicas follower.replication.throttled.replicas", "ok$")
	if got := <-result; !strings.Contains(got, "No replicas are left on broker 1") {
		t.Error(got)
	}
	s.await("config show topic/b", "^No settings")
	s.await("config show broker/2", "^No settings")
}

// movesWithAFullDisk returns moves, each the only one of its topic, and a storage in which /a of broker 1 is full.
func movesWithAFullDisk() ([]balance.Move, *admin.Storage) {
	moves := []balance.Move{
		{Topic: "stays", From: []int32{1, 2}, To: []int32{1, 3}},
		{Topic: "elsewhere", From: []int32{2}, To: []int32{3}},
		{Topic: "arrives", From: []int32{2}, To: []int32{1}},
		{Topic: "leaves", From: []int32{1, 2}, To: []int32{3, 2}},
		{Topic: "relocates", From: []int32{1}, To: []int32{1}, Directories: []string{"/b"}},
	}
	full := cluster.DiskSpace{Full: true}
	storage := &admin.Storage{
		Replicas:    map[cluster.TopicPartition]map[int32]admin.Stored{},
		Directories: map[int32][]balance.Directory{1: balance.AppendDirectory([]balance.Directory{{Path: "/b"}}, "/a", 100, 1, 0, &full)},
	}
	for _, move := range moves {
		if slices.Contains(move.From, 1) {
			storage.Replicas[move.Of()] = map[int32]admin.Stored{1: {Directory: "/a"}}
		}
	}
	return moves, storage
}

func TestMovesOffAFullDiskComeFirst(t *testing.T) {
	moves, storage := movesWithAFullDisk()
	sortForRoom(moves, storage)
	var order []string
	for _, move := range moves {
		order = append(order, move.Topic)
	}
	if got := strings.Join(order, " "); got != "leaves relocates elsewhere arrives stays" {
		t.Error(got)
	}
}

func TestFullDisksAreNamed(t *testing.T) {
	var notes strings.Builder
	s := &session{err: &notes}
	moves, storage := movesWithAFullDisk()
	shown := newProgress(s, moves)
	if shown.noteFull(moves[1:], storage); notes.Len() > 0 {
		t.Errorf("no move waits: %s", &notes)
	}
	shown.noteFull(moves, storage)
	if shown.noteFull(moves, storage); strings.Count(notes.String(), "moves wait for room on broker 1:") != 1 {
		t.Errorf("a move waits: %s", &notes)
	}
	if new(placement).noteClosed(s, []int32{1}); strings.Contains(notes.String(), "cordoned") {
		t.Errorf("no broker is cordoned: %s", &notes)
	}
}

// An operator limits all replicas of a topic, with a rate on one broker. The topic moves, too.
func TestFormerLimitsReturn(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{1})
	s.expect("config set topic/a leader.replication.throttled.replicas=*", "ok$")
	s.expect("config set broker/1 leader.replication.throttled.rate=7000000", "ok$")
	s.await("config show broker/1", "7000000")
	const named = `broker 1 \(leader.replication.throttled.rate=7000000\)\.`
	s.expect("partition move a --to 2 --limit 300000", "replaces the limits .* for "+named+".* these limits stay: "+named+".* ok$")
	s.await("config show broker/1", `VALUE leader.replication.throttled.rate dynamic broker 7000000 ok$`)
	s.await("config show broker/2", "^No settings")
	s.await("config show topic/a", `VALUE leader.replication.throttled.replicas [a-z ]+ \* ok$`)
	s.expect("partition wait", "these limits stay: "+named)
}

// A move has replaced one of two dead replicas, and waits for the other.
func TestCancelKeepsNeededReplicas(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 4)
	s.topic("a", 1, []int32{1, 2, 3})
	s.expect("config set topic/a min.insync.replicas=2", "ok$")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 3})
	plan := " --reassignment-json-file " + s.file(`{"partitions":[{"topic":"a","partition":0,"replicas":[1,2,4]}]}`)
	s.await("topic show a", "END 0 1 1,2,3 1 ")
	_, err := admin.Move(t.Context(), s.client, admin.Assignment{{Topic: "a"}: {1, 2, 4}})
	s.must(err)
	s.await("kafka-topics --describe --topic a", "Isr: 1,4 ")
	s.expect("partition cancel", "error: a-0 would refuse records without the new replicas")
	s.expect("kafka-reassign-partitions --list", "a-0")
	s.expect("kafka-reassign-partitions --cancel"+plan, "Successfully cancelled")
}

// A move that was cancelled without a leader waits for broker 2. A second cancellation ends it.
func TestCancelAgainWithALeader(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 4)
	s.topic("a", 1, []int32{3, 2})
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	s.await("kafka-topics --describe --topic a", "Isr: 3 ")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 3})
	s.await("kafka-topics --describe --topic a", "Leader: none")
	for _, target := range [][]int32{{4}, nil} {
		_, err := admin.Move(t.Context(), s.client, admin.Assignment{{Topic: "a"}: target})
		s.must(err)
	}
	s.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 3})
	s.await("kafka-topics --describe --topic a", "Leader: 3 Replicas: 3,2,4 ")
	s.expect("partition cancel", "ok$")
	s.expect("kafka-reassign-partitions --list", "No partition reassignments")
}

// The move names a log directory on a broker that is no replica after its cancellation.
func TestWaitEndsWithACancelledMove(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{1})
	shown := newProgress(&session{Client: s.client, err: t.Output()}, nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s.must(shown.await(ctx, []balance.Move{{Topic: "a", From: []int32{1}, To: []int32{2}, Directories: []string{"/b"}}}))
}

func TestVerifyNamesPartitionsWithoutALeader(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{2})
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	plan := s.file(`{"partitions":[{"topic":"a","partition":0,"replicas":[2]}]}`)
	s.await("kafka-reassign-partitions --verify --preserve-throttles --reassignment-json-file "+plan, "no leader, and their replicas may lack records: a-0")
}

// Broker 2 misses the deletion of a topic, because its replicas have moved away.
func TestFoldersOfADeletedTopic(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 3)
	s.topic("a", 1, []int32{1, 2}, []int32{1, 2})
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 2})
	s.await("topic show a", "END 0 1 1,2 1 ")
	_, err := admin.Move(t.Context(), s.client, admin.Assignment{{Topic: "a"}: {1}, {Topic: "a", Partition: 1}: {1}})
	s.must(err)
	s.await("topic show a", "END 0 1 1 1 0 1 1 1 1 1 ")
	s.expect("topic delete a", "ok$")
	s.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 2})
	s.await("broker show 2", "Broker 2: running")
	s.topic("a", 0, []int32{1, 3}, []int32{1, 2})
	s.await("topic show a", " 1 1 1,2 1 ")

	var notes strings.Builder
	shown := newProgress(&session{Client: s.client, err: &notes}, nil)
	moves := []balance.Move{{Topic: "a", Partition: 1, To: []int32{3, 2}}}
	if shown.noteOffline(t.Context(), moves); notes.Len() > 0 {
		t.Errorf("at the first look, broker 2 may just have started: %q", notes.String())
	}
	if shown.noteOffline(t.Context(), moves); !strings.Contains(notes.String(), "offline replicas: a-1 on broker 2.") {
		t.Errorf("a staying replica: %q", notes.String())
	}

	_, err = admin.Move(t.Context(), s.client, admin.Assignment{{Topic: "a"}: {2}})
	s.must(err)
	s.await("topic show a", "END 0 2 2 2 ")
}

// Topic a has begun to move to broker 2, which has room for only one of the two topics.
func TestMovesOfOtherTopicsKeepTheirRoom(t *testing.T) {
	a, b := cluster.TopicPartition{Topic: "a"}, cluster.TopicPartition{Topic: "b"}
	now := &placement{
		ClusterState: &admin.ClusterState{
			Metadata: kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1}, {NodeID: 2}}},
			Topics:   []admin.Topic{{Name: "b", Partitions: []admin.Partition{{Topic: "b", Replicas: []int32{1}}}}},
		},
		storage: &admin.Storage{
			Replicas:    map[cluster.TopicPartition]map[int32]admin.Stored{a: {1: {Bytes: 100}, 2: {Directory: "/d", Bytes: 10}}, b: {1: {Bytes: 100}}},
			Directories: map[int32][]balance.Directory{2: {{Path: "/d", Room: 189}}},
		},
	}
	now.fill([]string{"b"}, map[cluster.TopicPartition]admin.Partition{a: {Replicas: []int32{1, 2}, Adding: []int32{2}}})
	if _, _, err := now.evacuate([]int32{1}, 80); !strings.Contains(fmt.Sprint(err), "no room for a replica of b-0") {
		t.Errorf("the plan for b: %v", err)
	}
}

// Only b is planned. Broker 2 has lost its replica with a disk, and broker 3 only lags.
func TestAPlacementKnowsOtherTopicsAndFailedDisks(t *testing.T) {
	now := &placement{
		ClusterState: &admin.ClusterState{
			Metadata: kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1}}},
			Topics: []admin.Topic{
				{Name: "a", Partitions: []admin.Partition{{Topic: "a", Replicas: []int32{1}}}},
				{Name: "b", Partitions: []admin.Partition{{Topic: "b", Replicas: []int32{1, 2, 3}, InSync: []int32{1}}}},
			},
		},
		storage: &admin.Storage{
			Replicas: map[cluster.TopicPartition]map[int32]admin.Stored{{Topic: "a"}: {1: {Bytes: 100}}, {Topic: "b"}: {3: {Directory: "/d"}}},
			Failed:   []int32{2, 3},
		},
	}
	now.fill([]string{"b"}, nil)
	if got := fmt.Sprint(now.brokers[0].Other, len(now.partitions), now.partitions[0].Offline); got != "{1 1 100 100} 1 [2]" {
		t.Error(got)
	}
}

// No broker is left to take the replicas of the dead one, so the factor has to fall.
func TestAClusterShrinksByADeadBroker(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 3)
	s.topic("a", 10, []int32{1, 2, 3}, []int32{3, 1, 2})
	s.topic("b", 0, []int32{1, 3})
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 3})
	s.await("topic show a", "END 0 1 1,2,3 1,2 0 10 1 [12] 3,1,2 1,2 ")
	s.await("broker list", " 3 down ") // its registration ends a moment after its place in the ISRs
	s.expect("broker retire 3", "error: .* --replicas. changes the number of replicas")
	s.expect("cluster balance a b --replicas 2", "error: broker 3 is down, and has a replica of b-0")
	s.expect("cluster balance a --replicas 2", "Broker 3 is down, .* to copy: 0 B ok$")
	s.expect("broker retire 3", "No replicas are left on broker 3")
	if keys := s.keys("a"); len(keys) != 20 {
		t.Errorf("%d records are left", len(keys))
	}
}

// A move begins well. Then producers write faster than it copies, and later its target is full.
func TestTheTimeLeftFollowsTheMove(t *testing.T) {
	var notes strings.Builder
	moves := []balance.Move{{Topic: "a", From: []int32{1}, To: []int32{2}, Bytes: 400}}
	shown, now := newProgress(&session{err: &notes}, moves), time.Time{}
	look := func(source, target int64, want string) {
		t.Helper()
		notes.Reset()
		now = now.Add(30 * time.Second)
		stored := map[int32]admin.Stored{1: {Bytes: source}, 2: {Bytes: target}}
		shown.print(now, moves, &admin.Storage{Replicas: map[cluster.TopicPartition]map[int32]admin.Stored{{Topic: "a"}: stored}})
		if !regexp.MustCompile(want).MatchString(notes.String()) {
			t.Errorf("with %d of %d bytes: %q, want %s", target, source, &notes, want)
		}
	}
	look(400, 0, "^$")
	look(400, 200, "^Moved: 0 of 1 partitions, 200 B of 400 B; time left: 30s")
	look(600, 400, "^Moved: .* 400 B of 600 B; time left: 1m0s")
	look(800, 500, "^WARN: .* higher --limit.*\n.* 500 B of 800 B; time left: unknown")
	look(900, 600, "^Moved: .* unknown")
	shown.full = []int32{2}
	look(900, 800, "^Moved: .* unknown")
}

func TestDoctorNamesLimitsWithoutMoves(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{1, 2})
	s.topic("b", 1, []int32{1, 2})
	s.expect("config set topic/a leader.replication.throttled.replicas=0:1", "ok$")
	s.expect("config set topic/b leader.replication.throttled.replicas=*", "ok$")
	s.await("doctor "+s.Kafka()[0], `limits of moves, .* catch up: a\. .* partition wait --cluster \S+:\d+`)
	s.expect("partition wait", "ok$")
	s.await("config show topic/a", "^No settings")
}

func TestBalanceReturnsTheLeaders(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", 1, []int32{1, 2}, []int32{2, 1})
	s.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 2})
	s.await("cluster balance --dry-run", "Partitions to move: 0, .* return to their preferred leader: 1 ok$")
	s.expect("cluster balance", "ok$")
	s.await("topic show a", " 1 2 2,1 ")
}
