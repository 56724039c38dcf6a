package apache

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

// foreignFS has only folders of another user.
type foreignFS struct{ vfs.FS }

func (foreignFS) List(string) ([]fs.DirEntry, error) { return nil, fs.ErrPermission }

func TestUnreadableFolderIsNotEmpty(t *testing.T) {
	if !Has(foreignFS{}, "/data") {
		t.Error("a folder that cannot be read counts as empty")
	}
	if _, err := Last(foreignFS{}, "/data", "/data"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("its last transaction: %v", err)
	}
}

func TestALogWithHalfAHeaderIsNamed(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, versionDir, "log.1")
	must.NoError(t, os.Mkdir(filepath.Dir(log), 0o755))
	must.NoError(t, os.WriteFile(log, []byte("ZKLG\x00\x00"), 0o644))
	if _, err := Last(vfs.OS(), dir, dir); err == nil || !strings.Contains(err.Error(), log) {
		t.Error(err)
	}
}
