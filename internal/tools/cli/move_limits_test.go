package cli

import (
	"strings"
	"testing"

	"understudy"
	"understudy/internal/checks/longtest"
)

// An operator has limits on the moving topic, on another one, and on a broker. They outlast a command without moves, an
// interrupted one, and its cancellation.
func TestOtherLimitsStay(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	s.topic("b", 1, []int32{1, 2})
	s.expect("config set topic/a leader.replication.throttled.replicas=0:1", "ok$")
	s.expect("config set topic/b follower.replication.throttled.replicas=0:2", "ok$")
	s.expect("config set broker/1 leader.replication.throttled.rate=500 follower.replication.throttled.rate=7000 "+
		"replica.alter.log.dirs.io.max.bytes.per.second=9", "ok$")
	s.await("config show broker/1", "7000")
	look := func() (all string) {
		for _, of := range []string{"topic/a", "topic/b", "broker/1", "broker/2"} {
			all += s.run(t.Context(), "config show "+of)
		}
		return all
	}
	before := look()
	s.expect("cluster balance b", "to copy: 0 B .*ok$")
	result, interrupt := s.background("partition move a --to 2 --limit 1000")
	s.await("kafka-reassign-partitions --list", "a-0")
	s.expect("config show broker/1", "follower.replication.throttled.rate dynamic broker 01000 leader.replication.throttled.rate dynamic broker 500 ")
	interrupt()
	<-result
	s.expect("partition cancel", "TO a 0 2 1 .*ok$")
	if after := look(); after != before {
		t.Errorf("before: %s\nafter:  %s", before, after)
	}
}

// Another tool's move keeps its limit while a command runs. Its cancellation removes that limit.
func TestAnotherToolsMoveStaysLimited(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 2)
	s.topic("a", lasting, []int32{1})
	s.topic("b", 0, []int32{1}, []int32{1})
	s.expect("kafka-reassign-partitions --execute --throttle 1000 --reassignment-json-file "+
		s.file(`{"partitions":[{"topic":"a","partition":0,"replicas":[2]}]}`), "Successfully started")
	s.await("config show broker/1", " 1000 ")
	s.await("config show broker/2", " 1000 ")
	s.expect("cluster balance b", "Partitions to move: 1,.* apply instead of --limit.* ok$")
	s.expect("config show broker/2", " 1000 ")
	s.expect("config show topic/b", "^No settings")
	s.expect("partition cancel", "TO a 0 2 1 ok$")
	s.expectNoLimits("a")
}

// Broker 3 is down when its moves are due. The others do not wait for them.
func TestACommandOutlastsARestart(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 3)
	s.topic("a", lasting, []int32{1})
	s.topic("b", 0, []int32{1}, []int32{1}, []int32{1})
	result, _ := s.background("broker retire 1 --limit 1000 --together 1")
	s.await("kafka-reassign-partitions --list", "a-0: replicas: 2,1")
	s.provoke(understudy.Fault{Kind: understudy.Kill, Broker: 3})
	s.expect("config unset topic/a leader.replication.throttled.replicas follower.replication.throttled.replicas", "ok$")
	s.await("kafka-topics --describe --topic b", "Replicas: 2 ")
	s.must(s.StartBroker(t.Context(), 3))
	if got := <-result; !strings.Contains(got, "wait for the start of broker 3") || !strings.HasSuffix(got, " ok") {
		t.Error(got)
	}
}
