package commitlog

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// The fsync of a log also covers the records that were appended while the log waited for its turn.
// If another log's fsync has failed before, this log does not fsync.
func TestSyncInTurn(t *testing.T) {
	for _, failing := range []bool{false, true} {
		t.Run(fmt.Sprint("failing ", failing), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { syncInTurn(t, failing) })
		})
	}
}

func syncInTurn(t *testing.T, failing bool) {
	var synced sync.Map
	disk := make(chan error)
	fsys := vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) error {
		if op != vfs.OpSync || !strings.HasSuffix(path, logSuffix) {
			return nil
		}
		synced.Store(path, true)
		return <-disk
	})
	config := testConfig(fsys, testDir)
	config.Stepped = true
	m := openManager(t, config)
	outcomes := make([]error, 2)
	logs := make([]*Log, len(outcomes))
	for i := range logs {
		l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "turns", Partition: int32(i)}, cluster.TopicID{1}, DefaultLogConfig(), true)
		must.NoError(t, err)
		logs[i] = l
		end := mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("before", 6<<10))).Last + 1
		go func() { outcomes[i] = l.SyncInTurn(end) }()
		synctest.Wait()
	}
	last := logs[1]
	mustAppend(t, last, batchOf(t, record.DefaultOptions(), 1, "while it waits"))
	if _, began := synced.Load(last.location.filePath(offsetName(0, logSuffix))); began {
		t.Fatal("large fsyncs side by side")
	}
	if failing {
		disk <- errors.New("on script")
		synctest.Wait()
	}
	close(disk)
	synctest.Wait()
	_, began := synced.Load(last.location.filePath(offsetName(0, logSuffix)))
	if began == failing {
		t.Errorf("fsync of the log that waited: %v", began)
	}
	switch end := last.SyncedOffset(); {
	case failing && (!errors.Is(outcomes[1], kerr.KafkaStorageError) || end != 0):
		t.Errorf("synced to %d after a failed fsync, %v", end, outcomes[1])
	case !failing && (errors.Join(outcomes...) != nil || end != 2):
		t.Errorf("synced to %d, %v", end, outcomes)
	}
}

func TestAPowerLossBringsNoTruncatedBatchesBack(t *testing.T) {
	for name, store := range map[string]func(*Manager, *Log){
		"flushed": func(_ *Manager, l *Log) { must.NoError(t, l.Flush()) },
		"synced":  func(_ *Manager, l *Log) { must.NoError(t, l.SyncTo(l.EndOffset())) },
		"moved":   func(m *Manager, _ *Log) { mustMove(t, m, "/b"); finishMove(t, m) },
	} {
		for _, batches := range []int{8, 25} { // in one segment, and in three
			mem := vfs.NewMem()
			m := twoDirs(t, mem)
			l := openLog(t, m, movedConfig())
			grow(t, l, batches, "x")
			store(m, l)
			must.NoError(t, l.TruncateTo(5))
			if end := openLog(t, twoDirs(t, mem.Crash(nil)), movedConfig()).EndOffset(); end != 5 {
				t.Errorf("%d batches, %s: the log ends at %d", batches, name, end)
			}
		}
	}
}
