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
