package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

func TestChangesWithoutAnAnswer(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 5, []int32{1}, []int32{1})
	s.await("group reset g --topic a --to 1", "ok$")
	for request, line := range map[string]string{
		"CreateTopics": "topic create b", "CreatePartitions": "topic grow a 3", "DeleteTopics": "topic delete a",
		"IncrementalAlterConfigs": "kafka-configs --alter --topic a --add-config retention.ms=-1",
		"OffsetCommit":            "group reset g --to 2", "ElectLeaders": "partition elect a",
	} {
		s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: request, Error: "REQUEST_TIMED_OUT"})
		s.expect(line, "not known whether the change was made")
	}
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "DeleteGroups", Error: "UNKNOWN_SERVER_ERROR"})
	s.expect("group delete g", "not known whether the change was made")
	s.expect("topic grow __consumer_offsets 9", "^error: .* belongs to the brokers")
	s.expect("topic grow a 1", "error: [^;]*$")
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "OffsetCommit", Topic: "a", Partition: 1, Error: "OFFSET_METADATA_TOO_LARGE"})
	s.expect("group reset g --to 3", "error: the offsets of a-0 are changed, but for a-1: ")
	s.provoke(understudy.Fault{Kind: understudy.DropResponse, Request: "DeleteGroups"})
	s.expect("group delete g", `^Deleted: g\..* ok$`)
}

func TestDeletionWhileAFollowerHangs(t *testing.T) {
	longtest.Require(t)
	s := newStageWith(t, 2, map[string]string{"zookeeper.session.timeout.ms": "40000"})
	state, err := admin.ReadMetadata(t.Context(), s.client)
	s.must(err)
	follower := 3 - state.Controller
	s.topic("a", 1, []int32{state.Controller, follower})
	s.topic("b", 1, []int32{state.Controller})
	s.topic("c", 1, []int32{state.Controller})
	// The client repeats a request only on a connection that has worked before.
	s.provoke(understudy.Fault{Kind: understudy.Delay, Request: "DeleteTopics", Delay: time.Millisecond})
	s.provoke(understudy.Fault{Kind: understudy.DropResponse, Request: "DeleteTopics"})
	s.expect("topic delete b c", `^Deleted: b, c\..* ok$`)
	t.Setenv(clusterVariable, s.Kafka()[state.Controller-1])
	s.provoke(understudy.Fault{Kind: understudy.Pause, Broker: int(follower)})
	s.expect("topic delete a", fmt.Sprintf("^Topic a.* error: topic a is gone for clients, but its deletion waits for .* broker %d", follower))
	s.must(s.Heal(t.Context()))
}

func TestPartitionsWithoutACommit(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 5, []int32{1}, []int32{1})
	s.await("group reset g --topic a:0 --to earliest --dry-run", "WARN: there is no group g yet")
	s.expect("group reset g --topic a:0 --to latest", "ok$")
	s.expect("group show g", "records to read: 0, and up to 5 in partitions without a committed offset .* a 0 5 5 0 - a 1 - 5 - - ok$")
	s.expect("group reset g --to earliest --dry-run", "WARN: partitions without a committed offset get none .* a-1")
}

func TestPartialAnswersSaySo(t *testing.T) {
	longtest.Slow(t)
	s := newStageWith(t, 2, map[string]string{"offsets.topic.replication.factor": "1"})
	s.topic("a", 1, []int32{1}, []int32{2})
	s.await("group reset g --topic a --to earliest", "ok$")
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "DescribeConfigs", Broker: 2, Error: "UNKNOWN_SERVER_ERROR"})
	s.expect("broker list", "WARN: there is no answer from broker 2")
	group, err := admin.FindGroup(t.Context(), s.client, "g")
	s.must(err)
	s.must(s.KillBroker(int(group.Broker)))
	other := s.Kafka()[len(s.Kafka())-1]
	if group.Broker == 2 {
		other = s.Kafka()[0]
	}
	t.Setenv(clusterVariable, other)
	s.await("topic list", "without leader")
	s.await("group list", fmt.Sprintf("error: groups may be missing: .* broker %d$", group.Broker))
	s.expect(fmt.Sprintf("broker show %d", group.Broker), " a . (not )?in sync - ")
	s.expect("consume a --wait 100ms -f %k", "error: partition a-. has no leader")
}

func TestFirstAddressHangs(t *testing.T) {
	longtest.Require(t)
	s := newStageWith(t, 3, map[string]string{"zookeeper.session.timeout.ms": "40000"})
	state, err := admin.ReadMetadata(t.Context(), s.client)
	s.must(err)
	hanging := state.Controller%3 + 1
	s.topic("a", 1, []int32{hanging})
	t.Setenv(clusterVariable, s.Kafka()[hanging-1]+","+s.Kafka()[state.Controller-1])
	s.provoke(understudy.Fault{Kind: understudy.Pause, Broker: int(hanging)})
	s.expect("config show topic/a", "ok$")
	s.expect("config set brokers log.retention.ms=-1 --dry-run", "ok$")
	s.expect("topic list", " a 1 1 1 without (an answer|leader) ")
	s.must(s.Heal(t.Context()))
}

func TestWaitThatEndsBeforeTheRecords(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 1)
	s.topic("a", 2, []int32{1})
	s.await("consume a --wait 300ms -f %k", "^0 1 ok$")
	s.expect("consume a --wait 1ns --from latest", "ok$")
	s.await("consume a --wait 1ns", "error: records were not read in time, such as offset 0 of partition 0")
}

func TestFailuresNameWhatHasChanged(t *testing.T) {
	s := newStageWith(t, 1, map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS"})
	s.topic("a", 5, []int32{1})
	s.topic("b", 5, []int32{1}, []int32{1})
	for _, group := range []string{"g", "h", "i"} {
		s.await("group reset "+group+" --topic a --to 1", "ok$")
	}
	const reset = "kafka-consumer-groups --reset-offsets --execute "
	for _, request := range []string{"OffsetFetch", "OffsetCommit"} {
		s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: request, Group: "h", Error: "GROUP_AUTHORIZATION_FAILED"})
		s.expect(reset+"--all-groups --all-topics --to-latest", "reset the offsets of g, but for h: .* not tried: i .* NEW-OFFSET g a 0 5 ok$")
	}
	s.expect(reset+"--group g --from-file "+s.file("\ufeffa,0,2\r\n"), "NEW-OFFSET g a 0 2 ok$")
	s.expect("kafka-topics --alter --topic a,b --partitions 2", "added partitions to a, but for b: Topic already has 2")
	if err := admin.DeleteTopics(t.Context(), s.client, []string{"b", "none"}); !strings.HasPrefix(fmt.Sprint(err), "deleted b, but for none: ") {
		t.Error(err)
	}
	// The oldest fault applies, so the first request passes.
	s.provoke(understudy.Fault{Kind: understudy.Delay, Request: "DeleteAcls", Delay: time.Millisecond})
	s.provoke(understudy.Fault{Kind: understudy.Refuse, Request: "DeleteAcls", Error: "CLUSTER_AUTHORIZATION_FAILED"})
	s.expect("kafka-acls --remove --force --topic a --topic b", "changed the ACLs of .*name=[ab].*, but for .*name=[ab]")

	s.expect("znode create /x", "ok$")
	s.expect("znode create /x/y data world:anyone:r", "ok$")
	s.expect("znode setAcl -R /x world:anyone:ra", "error: replaced the ACL of /x, but for /x/y: Insufficient permission")
}

func TestScriptsThatConnectElsewhere(t *testing.T) {
	s := newStage(t, 1)
	for _, path := range []string{"/app", "/stage", "/stage/app"} {
		s.expect("znode create "+path, "ok$")
	}
	for script, want := range map[string]int{
		"connect " + s.ZooKeeper() + "/stage\ndeleteall /app": 0,
		"connect ''\ndeleteall /app":                          1,
		"close\ndeleteall /app":                               1,
		"close\nconnect\nget /app\nclose":                     0,
	} {
		var stderr strings.Builder
		terminal := tools.Terminal{In: strings.NewReader(script), Out: io.Discard, Err: &stderr}
		status := tools.Find("zkCli").Run(t.Context(), []string{"-server", s.ZooKeeper()}, terminal)
		if status != want || strings.Contains(stderr.String(), "Not connected") != (want == 1) {
			t.Errorf("%q: status %d, %s", script, status, stderr.String())
		}
	}
	s.expect("znode ls /app", `^\[\] ok$`)
	s.expect("znode ls /stage", `^\[\] ok$`)
}
