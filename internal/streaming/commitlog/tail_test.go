package commitlog

import (
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func TestAPartOfACopyLacksRecords(t *testing.T) {
	l, err := openManager(t, testConfig(vfs.NewMem(), "/logs")).GetOrCreate(testPartition, cluster.TopicID{}, DefaultLogConfig(), false)
	must.NoError(t, err)
	// The leader's high watermark rises while the copy is made, and after it.
	for i, step := range []struct {
		committed cluster.Offset
		lost      bool
	}{{2, true}, {3, true}, {3, false}, {9, false}} {
		l.CopiesUpTo(step.committed)
		batch := batchOf(t, record.BuilderOptions{}, 1, "v")
		batch.SetBaseOffset(cluster.Offset(i))
		if _, err := l.AppendFollower(batch); err != nil || l.LostTail() != step.lost {
			t.Errorf("with %d of %d records: lost %v, %v", i+1, step.committed, l.LostTail(), err)
		}
	}
}

// The process was killed while it kept records aside.
func TestUnfinishedCopyDoesNotStopTheStart(t *testing.T) {
	fsys := vfs.NewMem()
	m := openManager(t, testConfig(fsys, "/logs"))
	l := openLog(t, m, DefaultLogConfig())
	mustAppend(t, l, batchOf(t, record.BuilderOptions{}, 1, "v"))
	must.NoError(t, fsys.MkdirAll(l.Path()+"/"+unfinishedCopy+"/segment"))
	if again := openManager(t, testConfig(fsys.Clone(), "/logs")).Get(testPartition); again == nil || again.EndOffset() != 1 {
		t.Error("the log is not there")
	}
}

// The checkpoint marks a log whose folder was missing. That says nothing about the records that come later.
func TestFirstRecordOfARecreatedLogIsNotCommitted(t *testing.T) {
	fsys := vfs.NewMem()
	m := openManager(t, testConfig(fsys, "/logs"))
	l, err := m.GetOrCreate(testPartition, cluster.TopicID{}, DefaultLogConfig(), false)
	must.NoError(t, err)
	must.NoError(t, m.CheckpointHighWatermarks())
	mustAppend(t, l, batchOf(t, record.BuilderOptions{}, 1, "v"))
	again := openManager(t, testConfig(fsys.Clone(), "/logs")).Get(testPartition)
	if again.EndOffset() != 1 || again.HighWatermark() != 0 {
		t.Errorf("%d of %d records count as committed", again.HighWatermark(), again.EndOffset())
	}
}
