package commitlog

import (
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

// The file has the format of commit 9ca84c3e. Do not change it.
func TestStoredJoiningMarkOpens(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, DefaultLogConfig())
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1000, "a"))
	must.NoError(t, m.Close(true))
	must.NoError(t, vfs.WriteFile(mem, l.location.filePath("replica-joining"), nil, true))

	m = openManager(t, testConfig(mem, testDir))
	if l = openLog(t, m, DefaultLogConfig()); !l.joining.exists.Load() || m.IsLeftover(l, 1) {
		t.Error("a reassignment would not continue its copy")
	}
	must.NoError(t, m.Close(true))
}
