package zookeeper

import (
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/member"
)

// TestBackupAndRestore has a backup of several pieces. The list of members is not restored.
func TestBackupAndRestore(t *testing.T) {
	longtest.Slow(t)
	m, file := newMachine(t, 1), filepath.Join(t.TempDir(), "backup")
	m.start()
	large := strings.Repeat("x", 50_000)
	m.shell(strings.Repeat("create -s /large "+large+"\n", 12)+"create /kept before", "Created /kept")
	m.shell("reconfig -remove 9", "Committed")
	m.shell("backup "+file, "Saved")
	m.shell("set /kept after\nget /kept", "after")
	backup, err := apache.Unpack([]byte(harness.ReadFile(t, file)))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := member.Restore(m.dir, backup); err == nil {
		t.Fatal("restored under a running server")
	}
	for range 2 {
		m.stop()
		if _, err := member.Restore(m.dir, backup); err != nil {
			t.Fatal(err)
		}
		m.start()
		m.shell("get /kept\nconfig", "before\n"+m.line+"\nversion=100000000\n")
	}
}
