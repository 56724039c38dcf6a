package vfs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// A backup may read or link a file while it is removed.
func TestRemoveGraduallyLeavesOthersTheirFile(t *testing.T) {
	content := bytes.Repeat([]byte("abc"), stepBytes)
	dir := t.TempDir()
	write := func(name string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	unused, open, linked, target := write("unused"), write("open"), write("linked"), write("target")
	backup, symbolic := filepath.Join(dir, "backup"), filepath.Join(dir, "symbolic")
	reader := must[*os.File](t)(os.Open(open))
	defer reader.Close()
	if err := errors.Join(os.Link(linked, backup), os.Symlink(target, symbolic)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{unused, open, linked, symbolic} {
		if err := RemoveGradually(OS(), path); err != nil {
			t.Error(err)
		}
		if err := RemoveGradually(OS(), path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s, again: %v", path, err)
		}
	}
	for name, got := range map[string][]byte{
		"open": must[[]byte](t)(io.ReadAll(reader)), "linked": readFile(t, OS(), backup), "target": readFile(t, OS(), target),
	} {
		if !bytes.Equal(got, content) {
			t.Errorf("%s: %d of %d bytes are left", name, len(got), len(content))
		}
	}
}
