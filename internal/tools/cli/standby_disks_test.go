package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
)

// restartWithout removes files from the log directory of broker 1.
func (s site) restartWithout(pattern string) {
	s.t.Helper()
	s.must(s.KillBroker(1))
	files, err := filepath.Glob(filepath.Join(s.data, "broker-1", "log", pattern))
	if len(files) == 0 {
		s.t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for _, file := range files {
		s.must(os.RemoveAll(file))
	}
	s.must(s.StartBroker(s.t.Context(), 1))
}

func TestRecordsThatARecopyGivesUpDoNotReturn(t *testing.T) {
	longtest.Require(t)
	first, second := site{newStageOn(t, t.TempDir(), 1, nil)}, newSite(t, 1)
	first.topic("t", 0, []int32{1})
	second.follow(first, "")
	second.expect("standby failover --yes", " ok$")
	first.write(first.application(), "t", "given", "up")
	first.expect("config set topic/t remote.storage.enable=true local.retention.ms=1", "ok$")
	first.await("topic show t", " 0 2 2 2 0 B ")

	first.expect("standby follow --force "+second.address(), " ok$")
	first.await("standby recopy --yes", "Copying again: t")
	first.await("topic show t", " 0 0 0 0 0 B ")
	first.await("standby switch", " ok$")
	first.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 1})
	first.await("topic show t", " 0 0 0 0 0 B ")
	first.restartWithout("t-0")
	first.write(first.application(), "t", "new")
	first.await("topic show t", " 0 1 1 1 0 B ")
	first.restartWithout("t-0") // the copies of the new history count
	first.expectCommitted("t", "0=new")
}

func TestAFailoverNamesNoTimeForACopyThatIsLost(t *testing.T) {
	longtest.Require(t)
	source, standby := newSite(t, 1), newSite(t, 1)
	source.topic("orders", 3, []int32{1})
	standby.follow(source, "")
	standby.stage.await("znode -c "+standby.address()+" get /understudy/standby/topics/orders", `"ends":\[3\]`)
	source.must(source.KillBroker(1))
	standby.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 1})
	standby.expect("standby failover", "All records from before .* nothing was changed")
	standby.restartWithout("orders-0")
	standby.expect("standby failover --yes", "has taken over.* records of any age may be missing.* orders 0 0 .*ok$")
}

func TestAMissingSegmentIsNoticedAfterAFailover(t *testing.T) {
	longtest.Require(t)
	source, standby := newSite(t, 1, "log.segment.bytes=1048576"), newSite(t, 1)
	source.topic("orders", 0, []int32{1})
	standby.follow(source, "")
	writer := source.application(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 { // each fills a segment
		source.write(writer, "orders", strings.Repeat("x", 600_000))
		standby.awaitRecordsOf(source)
	}
	standby.expect("standby failover --yes", " ok$")
	standby.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 1})
	standby.restartWithout("orders-0/*01.*")
	standby.await("doctor", "(?i)damage.* orders-0")
}

func TestTieredRecordsContinueAcrossAFailover(t *testing.T) {
	longtest.Require(t)
	standby, source := site{newStageOn(t, t.TempDir(), 1, nil)}, newSite(t, 1)
	source.topic("t", 2, []int32{1})
	standby.follow(source, "")
	standby.expect("config set topic/t remote.storage.enable=true local.retention.ms=1", "ok$")
	standby.await("topic show t", " 0 2 0 2 ")
	source.write(source.application(), "t", "last")
	standby.await("topic show t", " 0 3 2 3 ")
	standby.provoke(understudy.Fault{Kind: understudy.Restart, Broker: 1})
	standby.await("standby verify t", "t: 1 records agree") // the last batch stays on the disk
	standby.expect("standby failover --yes", " ok$")
	standby.write(standby.application(), "t", "new")
	standby.await("topic show t", " 0 4 4 4 0 B ")
	standby.expectCommitted("t", "0=0", "1=1", "2=last", "3=new")
}

func TestAStandbyMissesWhatItsSourceUndeletes(t *testing.T) {
	longtest.Require(t)
	source := site{newStageOn(t, t.TempDir(), 1, nil)}
	source.remoteTopic(1)
	source.expect("config set topic/t retention.ms=1", "ok$")
	source.await("topic show t", ` 20 20 20 20 .* 20 20 20 20 `)
	standby := newSite(t, 1)
	standby.expect("standby follow "+source.address(), "ok$")
	standby.await("standby status", "It lags by")
	source.expect("tier restore t --undelete", "ok$")
	standby.await("standby status", "lag is not known.* has old records of t")
	standby.expect("standby switch", "refused without --force: The source has old records of t")
	standby.expect("standby failover", "records of any age may be missing")
	standby.expect("standby recopy --yes t", "ok$")
	standby.await("standby verify t", "40 records agree.* It lags by")
}
