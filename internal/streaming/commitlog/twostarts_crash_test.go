package commitlog

import (
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

func TestATieredLogThatBeginsAnewClaimsNoRemoteRecordsAfterACrash(t *testing.T) {
	open := func(fsys vfs.FS) *Log {
		config, topic := testConfig(fsys, "/logs"), DefaultLogConfig()
		config.Tiered, config.Stepped, topic.Tiered = func(string) bool { return true }, true, true
		return openLog(t, openManager(t, config), topic)
	}
	mem := vfs.NewMem()
	var crashes []*vfs.Mem
	l := open(vfs.WithFaults(mem, func(vfs.Operation, string) error {
		crashes = append(crashes, mem.Clone(), mem.Crash(nil))
		return nil
	}))
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "old"))
	must.NoError(t, l.Flush())
	crashes = nil
	must.NoError(t, l.TruncateFullyAndStartAt(92))
	must.NoError(t, l.location.dir().StartOffsets.Write(true))
	for i, disk := range append(crashes, mem.Clone()) {
		if l := open(disk); l.HasRemote() {
			t.Errorf("crash %d: the log starts at %d, and its segments at %d", i, l.StartOffset(), l.LocalStartOffset())
		}
	}
}
