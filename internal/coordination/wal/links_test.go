package wal

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

func TestFilesCanBeLinks(t *testing.T) {
	stopped := vfs.NewMem()
	l := openLog(t, stopped)
	fill(t, l, 1, 55, 1)
	saveSnapshot(t, l, 25)
	want := content(t, l)
	paths := []string{l.segmentPath(1), l.active.path, l.snapshotPath(25), identityPath(testDir), testDir + "/log", testDir + "/snapshot"}
	must.NoError(t, l.Close())
	for _, path := range paths {
		disk := stopped.Clone()
		must.NoError(t, errors.Join(disk.Rename(path, "/unmounted"), disk.Symlink("/moved", path)))
		_, err := tryOpen(disk)
		if err == nil || errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), path+" is a symbolic link to /moved") {
			t.Errorf("without the target of %s: %v", path, err)
		}
		if _, err := disk.Stat("/moved"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the start has created the target of %s", path)
		}
		must.NoError(t, disk.Rename("/unmounted", "/moved"))
		l := openLog(t, disk)
		if got := content(t, l); got != want || l.NewestSnapshot().Index != 25 {
			t.Errorf("with a link at %s: snapshot %d, and %s", path, l.NewestSnapshot().Index, got)
		}
	}
}
