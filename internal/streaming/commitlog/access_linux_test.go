package commitlog

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

// Otherwise the directory would fail at the first read of that segment.
func TestAnOldSegmentThatIsNotWritableStopsTheStart(t *testing.T) {
	dir := t.TempDir()
	config := testConfig(vfs.OS(), dir)
	m := openManager(t, config)
	l := openLog(t, m, damageConfig())
	grow(t, l, 40, "v")
	must.NoError(t, m.Close(true))
	must.NoError(t, filepath.WalkDir(filepath.Dir(dir), func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chmod(path, 0o777))
	}))
	asUser := func(work func() error) error { // permissions do not apply to root
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		_ = syscall.Setfsuid(65534)
		defer func() { _ = syscall.Setfsuid(os.Geteuid()) }()
		return work()
	}
	rehearse := func() error { return Rehearse(config.Dirs, config.BrokerID).CheckUsable() }
	must.NoError(t, asUser(rehearse))
	for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix} {
		file := l.location.filePath(offsetName(0, suffix))
		must.NoError(t, os.Chmod(file, 0o444))
		for name, work := range map[string]func() error{
			"rehearsal": rehearse,
			"start": func() error {
				return m.newLoader(m.newLog(l.location.dir(), testPartition)).load(describe(l.location.dir(), testPartition))
			},
		} {
			if err := asUser(work); !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), file) {
				t.Errorf("the %s with a read-only %s: %v", name, suffix, err)
			}
		}
		must.NoError(t, os.Chmod(file, 0o666))
	}
}
