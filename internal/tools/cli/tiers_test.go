package cli

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/process/config"
	"understudy/internal/tools/admin"
)

// newTieredStage has a topic t on broker 1, whose 20 records are only in the store.
func newTieredStage(t *testing.T, brokers int) (s *stage, store string) {
	longtest.Slow(t)
	store = t.TempDir()
	properties := config.TierInto(store)
	properties["remote.log.manager.task.interval.ms"], properties["remote.fetch.max.wait.ms"] = "20", "1"
	properties["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "1"
	s = newStageWith(t, brokers, properties)
	s.topic("t", 20, []int32{1})
	s.expect("topic show t", "FIRST END 0 1 1 1 0 20 ")
	s.expect("config set topic/t remote.storage.enable=true local.retention.ms=1", "ok$")
	s.await("topic show t", `END LOCAL-FIRST UNCOPIED LOCAL REMOTE WAITING 0 1 1 1 0 20 20 20 0 B \S+ KiB 0 B`)
	return s, store
}

func TestCommandsKnowBothTiers(t *testing.T) {
	s, store := newTieredStage(t, 2)
	s.expect("topic show t -o json", `"tiers": { "localFirst": 20, "uncopied": 20, "localBytes": 0, "remoteBytes": 2\d{4},`)
	s.expect("topic list", "SETTINGS t 1")
	s.expect("topic list --internal", "__remote_log_metadata")
	s.expect("kafka-topics --list --exclude-internal", "__remote_log_metadata")
	s.expect("topic delete __remote_log_metadata", "error: .* first delete t;")
	s.expect("topic grow __remote_log_metadata 2", "error: .* remote segments")
	s.expect("config set topic/t remote.storage.enable=false --dry-run", "no longer serve")

	s.expect("cluster balance t --replicas 2", `local records: 1; staying in the store: \S+ KiB .* to copy: 0 B .*ok$`)
	s.expect("config set topic/__remote_log_metadata retention.ms=86400000", "lose the remote segments")
	s.await("doctor", "has a limit.* has fewer replicas")
	s.expect("config set topic/__remote_log_metadata retention.ms=-1 retention.bytes=-1", "ok$")
	s.expect("cluster balance __remote_log_metadata --replicas 2", "ok$")
	s.await("doctor", "ok$")

	s.must(os.Rename(store, filepath.Join(t.TempDir(), "gone")))
	s.expect("produce t", "ok$")
	s.await("doctor", `failed to copy a segment .*: t-0 \(broker \d\). The cause: .*`+filepath.Base(store))
}

// A fetch without records must not pass for the end of a compacted log.
func TestReadersWaitForRemoteRecords(t *testing.T) {
	s, _ := newTieredStage(t, 1)
	s.expect("config set brokers remote.log.manager.fetch.max.bytes.per.second=1", "ok$")
	s.await("consume t --to-end --wait 300ms", "error: .*offsets 0 to 19 were not read")

	topics, err := admin.DescribeTopics(t.Context(), s.client, []string{"t"})
	s.must(err)
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	count := 0
	each := func(*kgo.Record, admin.Visibility) error { count++; return nil }
	if err := admin.ScanRecords(ctx, s.client, admin.RecordQuery{Topic: &topics[0]}, each); err == nil && count != 20 {
		t.Errorf("a scan succeeds with %d of 20 records", count)
	}

	s.expect("config unset brokers remote.log.manager.fetch.max.bytes.per.second", "ok$")
	if keys := s.keys("t"); len(keys) != 20 {
		t.Errorf("got %d of 20 records", len(keys))
	}
}
