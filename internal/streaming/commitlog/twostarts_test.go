package commitlog

import (
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

func TestTheSnapshotAtTheLocalStartSurvivesAPowerLoss(t *testing.T) {
	mem := vfs.NewMem()
	config, topic := testConfig(mem, testDir), DefaultLogConfig()
	config.Stepped = true
	topic.Tiered, topic.LocalRetentionBytes, topic.SegmentBytes = true, 1, 100
	l := openLog(t, openManager(t, config), topic)
	for range 2 {
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "x"))
	}
	l.SetHighWatermark(2)
	must.NoError(t, l.DropCopied(1, l.EpochForOffset(0)))
	data, err := vfs.ReadFile(mem.Crash(nil), l.location.filePath(offsetName(1, snapshotSuffix)))
	if err != nil || len(data) == 0 || l.LocalStartOffset() != 1 {
		t.Errorf("%d bytes, %v; the local start is %d", len(data), err, l.LocalStartOffset())
	}
}

// A hole goes as soon as the store has its records. The replica may not know yet that they are committed.
func TestTheHighWatermarkFollowsTheLocalStartOverAHole(t *testing.T) {
	mem := vfs.NewMem()
	config := testConfig(mem, testDir)
	config.Stepped = true
	topic := movedConfig()
	topic.Tiered = true
	m := openManager(t, config)
	grow(t, openLog(t, m, topic), 40, "v")
	must.NoError(t, m.Close(true))
	m = openManager(t, config)
	l := openLog(t, m, topic)
	segments := l.published.view().segments
	m.files.closeIdle()
	must.NoError(t, mem.RemoveAll(segments[1].log.path()))
	readAround(t, l)
	l.SetHighWatermark(0)

	copied := segments[2].base
	must.NoError(t, l.DropCopied(copied, l.EpochForOffset(copied-1)))
	if l.LocalStartOffset() != copied || l.HighWatermark() != copied {
		t.Errorf("the local start is %d, and the high watermark %d; want %d", l.LocalStartOffset(), l.HighWatermark(), copied)
	}
}
