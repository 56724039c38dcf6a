package cli

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/process/config"
)

// newStageOn starts a cluster that keeps deleted records in a store for a day.
func newStageOn(t *testing.T, store string, brokers int, more map[string]string) *stage {
	longtest.Slow(t)
	properties := config.TierInto(store)
	delete(properties, "understudy.remote.delete.delay.ms")
	properties["remote.log.manager.task.interval.ms"] = "50"
	properties["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = fmt.Sprint(brokers)
	maps.Copy(properties, more)
	return newStageWith(t, brokers, properties)
}

// remoteTopic creates a topic t with two partitions, whose 20 records each are only in the store. It returns its id.
func (s *stage) remoteTopic(replicas ...int32) string {
	s.topic("t", 20, replicas, replicas)
	s.expect("config set topic/t remote.storage.enable=true local.retention.ms=1 max.message.bytes=77777", "ok$")
	s.await("topic show t", ` 0 20 20 20 0 B .* 0 20 20 20 0 B `)
	return strings.Fields(s.run(s.t.Context(), "tier list t"))[7]
}

func (s *stage) expectRecords(topic string, want int) {
	s.t.Helper()
	if got := len(s.keys(topic)); got != want {
		s.t.Fatalf("%s has %d records, want %d", topic, got, want)
	}
}

func TestRestoreUndoesDeletions(t *testing.T) {
	s := newStageOn(t, t.TempDir(), 2, nil)
	id := s.remoteTopic(1, 2)
	s.expect("tier restore t", "Nothing was changed. .*ok$")
	s.expect("tier restore other", "error: the object store has no topic other")

	s.expect("config set topic/t retention.ms=1", "includes the records in tiered storage")
	s.await("topic show t", ` 20 20 20 20 .* 20 20 20 20 `)
	s.expect("tier restore t", "--undelete brings back: 20.* Nothing was changed")
	s.expect("tier restore t --undelete --dry-run", "SIZE 0 0 20 1 .* retention.ms=-1 Nothing was changed")
	s.expect("tier restore t --undelete", "Restored topic t. .* It was retention.ms=1. .*ok$")
	s.expectRecords("t", 40)

	s.expect("topic delete t", "ok$")
	s.await("tier list", " 2 2 deleted .* this cluster")
	s.expect("topic create t --replicas 2 --set remote.storage.enable=true", "ok$")
	s.await("tier restore t --dry-run", "error: the object store has several topics t.* "+id)
	s.expect("tier restore "+id, "error: .* --as")
	s.expect("tier restore --as old "+id, "with 2 replicas.* max.message.bytes=77777 .*Restored topic old. .*ok$")
	s.expectRecords("old", 40)
	s.expect("produce old", "ok$")
	s.await("tier list old", " 2 3 in use this cluster")

	s.expect("topic delete old", "ok$")
	s.await("tier list old", "deleted")
	s.expect("tier restore old", "Restored topic old. .*ok$")
	s.await("topic show old", " 0 21 21 21 ")
	s.await("doctor", "ok$")
}

func TestRestoreIntoAnotherCluster(t *testing.T) {
	for _, layout := range []string{"compressed", "Apache's", "without markers"} {
		t.Run(layout, func(t *testing.T) {
			store, more := t.TempDir(), map[string]string{"rsm.config.compression.enabled": "true", "rsm.config.key.prefix": "a/b-"}
			if layout == "Apache's" {
				more = map[string]string{
					"remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage", "rsm.config.dir": store,
				}
			}
			first := newStageOn(t, store, 1, more)
			first.remoteTopic(1)
			first.must(first.KillBroker(1))
			if layout == "without markers" {
				first.must(os.RemoveAll(filepath.Join(store, "a/b-understudy")))
			}

			more["log.retention.ms"] = "1"
			s := newStageOn(t, store, 2, more)
			s.expect("tier restore t --dry-run", "SIZE 0 0 20 1 .* 1 0 20 1 .* Nothing was changed")
			s.expect("tier list", " 2 2 not in this cluster")
			s.expect("tier restore t --replicas 2", "Restored topic t. .* tier claim t.*ok$")
			s.expectRecords("t", 40)
			s.await("doctor", "failed to own its copies")
			s.expect("tier claim other", "error: .* other")
			s.expect("tier claim", "owns these remote segments now. .*ok$")
			s.expect("config set topic/t local.retention.ms=1", "ok$")
			s.expect("produce t", "ok$")
			s.await("tier list", " 2 3 in use this cluster")
			s.await("doctor", "ok$")

			first.must(first.StartBroker(t.Context(), 1))
			first.await("doctor --cluster "+first.Kafka()[0], "failed to own its copies")
		})
	}
}

func TestRestoreKeepsDeletedRecordsDeleted(t *testing.T) {
	store := t.TempDir()
	first := newStageOn(t, store, 1, map[string]string{"understudy.remote.delete.delay.ms": "0"})
	first.remoteTopic(1)
	cuts := `{"version":1,"partitions":[{"topic":"t","partition":0,"offset":5},{"topic":"t","partition":1,"offset":20}]}`
	first.expect("kafka-delete-records --offset-json-file "+first.file(cuts), "ok$")
	first.await("tier list", " 2 1 in use")

	s := newStageOn(t, store, 1, nil)
	s.await("tier restore t --dry-run", "SIZE 0 5 20 1 .* 1 20 20 0 ")
	s.expect("tier restore t", "ok$")
	s.expectRecords("t", 15)
	s.expect("tier restore t --undelete", "ok$")
	s.expectRecords("t", 20)

	first.expect("produce t --cluster "+first.Kafka()[0], "ok$")
	s.await("tier restore t", "the object store has later records")
	s.expect("tier claim", "error: .* the object store has later records")
	s.expect("topic delete t", "ok$")
	s.await("tier restore t", "Restored topic t")
	s.expect("tier claim", "ok$")
	s.expect("topic show t", " 21 21 21 ")
}

func TestARehearsalTakesNothingFromTheOriginal(t *testing.T) {
	// An earlier version has written no markers, and here no copy of the first partition.
	for name, absent := range map[string][]string{"with markers": nil, "without": {"understudy", "t-*/0"}} {
		t.Run(name, func(t *testing.T) {
			store := t.TempDir()
			find := func(pattern string) []string {
				paths, _ := filepath.Glob(filepath.Join(store, pattern)) // the patterns are valid
				return paths
			}
			first := newStageOn(t, store, 1, nil)
			id := first.remoteTopic(1)
			first.must(first.KillBroker(1))
			for _, pattern := range absent {
				first.must(os.RemoveAll(find(pattern)[0]))
			}
			markers := find("understudy/*")

			s := newStageOn(t, store, 1, nil)
			s.expect("tier restore t", "ok$")
			s.expect("kafka-topics --alter --topic t --partitions 3", "ok$")
			s.await("doctor", "failed to own its copies .* t-0, t-1, t-2")
			s.expect("topic delete t", "ok$")
			s.await("tier claim --dry-run "+id, "deleted here.*ok$")
			s.expect("tier claim", "Nothing has to be handed over")
			if now := find("understudy/*"); !slices.Equal(now, markers) {
				t.Errorf("the markers were %v, and are %v", markers, now)
			}

			s.await("tier restore t", "Restored topic t")
			s.expect("tier claim", "owns these remote segments now")
			s.expect("kafka-topics --alter --topic t --partitions 3", "ok$")
			s.await("tier list", " 3 . in use this cluster")
		})
	}
}

func TestRestoreSaysWhichRightItLacks(t *testing.T) {
	s := newStageOn(t, t.TempDir(), 1, map[string]string{
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "allow.everyone.if.no.acl.found": "true",
	})
	s.remoteTopic(1)
	s.expect("topic delete t", "ok$")
	s.await("tier list", "deleted")
	const allow = "kafka-acls --add --allow-principal User:ANONYMOUS --topic t --operation "
	s.expect(allow+"Create --operation AlterConfigs", "ok$")
	s.await("kafka-acls --list", "ALTER_CONFIGS")
	s.expect("tier restore t", "^error: topic t: a restore needs the right to describe it")
	s.expect(allow+"Describe", "ok$")
	s.await("tier restore t", "Restored topic t")
}
