package cli

import (
	"os"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
)

// stageWithLateReplica leaves broker 2 down, with a record that the leader lacks, in topic a and in the others.
func stageWithLateReplica(t *testing.T, others ...string) *stage {
	s := newStage(t, 3)
	topics := append(others, "a")
	for _, topic := range topics {
		s.topic(topic, 1, []int32{2, 3})
	}
	s.must(s.KillBroker(3))
	for _, topic := range topics {
		s.await("topic show "+topic, "END 0 2 2,3 2 ")
		s.must(s.client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("only on 2")}).FirstErr())
	}
	s.must(s.KillBroker(2))
	s.must(s.StartBroker(t.Context(), 3))
	for _, topic := range topics {
		s.await("kafka-leader-election --election-type unclean --partition 0 --topic "+topic, "Successfully")
	}
	return s
}

func stageWithLostRecord(t *testing.T) *stage {
	s := stageWithLateReplica(t)
	s.must(s.StartBroker(t.Context(), 2))
	s.await("doctor", "has kept them in")
	return s
}

func TestMoveSparesTheCopyOfLostRecords(t *testing.T) {
	longtest.Require(t)
	s := stageWithLostRecord(t)
	s.expect("broker retire 2", "error: the move of a-0 would leave behind the only copy")
	folder := regexp.MustCompile(`(\S+) on broker 2`).FindStringSubmatch(s.run(t.Context(), "broker retire 2 --dry-run"))
	s.must(os.RemoveAll(folder[1]))
	s.await("broker retire 2", "may be stopped")
}

func TestARefusedMoveNamesAllCopies(t *testing.T) {
	longtest.Require(t)
	s := stageWithLateReplica(t, "b")
	s.must(s.StartBroker(t.Context(), 2))
	s.await("doctor", "has kept them in.*has kept them in")
	s.expect("broker retire 2", "/a-0/truncated-")
	s.expect("broker retire 2", "/b-0/truncated-")
}

func TestReassignmentKeepsTheCopyOfLostRecords(t *testing.T) {
	longtest.Require(t)
	s := stageWithLostRecord(t)
	kept := regexp.MustCompile(`has kept them in (\S+)/a-0/(truncated-[-\w]+)`).FindStringSubmatch(s.run(t.Context(), "doctor"))
	plan := s.file(`{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[3,1]}]}`)
	s.expect("kafka-reassign-partitions --execute --reassignment-json-file "+plan, "Successfully")
	s.await("doctor "+kept[1], "-stray/"+kept[2]+" has records that their partition has lost")
	s.await("doctor", "-stray/"+kept[2]+". Producers may have repeated them")
	s.expect("broker retire 2", "-stray/"+kept[2]+" on broker 2 may have the only copy")
}

func TestRetirementNamesAFolderOfAPartitionWithoutALeader(t *testing.T) {
	longtest.Require(t)
	s := newStage(t, 3)
	s.topic("a", 1, []int32{3, 2})
	s.must(s.client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: []byte("x")}).FirstErr())
	s.must(s.KillBroker(2))
	plan := s.file(`{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[3]}]}`)
	s.await("kafka-reassign-partitions --execute --reassignment-json-file "+plan, "Successfully")
	s.await("topic show a", "END 0 3 3 3 ")
	s.must(s.KillBroker(3))
	s.must(s.StartBroker(t.Context(), 2))
	s.await("broker retire 2", "a-0 on broker 2 may have the only copy")
}

// The leader has had another record at the offset of the lost one, and has deleted it.
func TestAMovedReplicaKeepsLostRecordsBelowTheLeadersStart(t *testing.T) {
	longtest.Require(t)
	s := stageWithLateReplica(t)
	s.must(s.client.Requests.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: []byte("only on 3")}).FirstErr())
	plan := s.file(`{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[3]}]}`)
	s.await("kafka-reassign-partitions --execute --reassignment-json-file "+plan, "Successfully")
	s.await("topic show a", "END 0 3 3 3 ")
	offsets := s.file(`{"version":1,"partitions":[{"topic":"a","partition":0,"offset":-1}]}`)
	s.await("kafka-delete-records --offset-json-file "+offsets, "low_watermark")
	s.must(s.StartBroker(t.Context(), 2))
	s.await("broker retire 2", "a-0 on broker 2 may have the only copy")
}
