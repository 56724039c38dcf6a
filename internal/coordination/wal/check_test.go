package wal

import (
	"io"
	"path/filepath"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

// TestCheck: Check finds a changed byte in every file, and takes a log that is being written.
func TestCheck(t *testing.T) {
	fs := vfs.NewMem()
	l := openLog(t, fs)
	defer l.Close()
	fill(t, l, 1, 60, 1)
	if err := l.SaveSnapshot(SnapshotID{Index: 50, Term: 1}, func(w io.Writer) error { _, err := w.Write([]byte("tree")); return err }); err != nil {
		t.Fatal(err)
	}
	check := func() []*CorruptionError {
		t.Helper()
		damaged, err := Check(fs, testDir)
		must.NoError(t, err)
		return damaged
	}
	if damaged := check(); len(damaged) > 0 {
		t.Fatal(damaged)
	}
	segments, err := l.listSegments()
	if err != nil || len(segments) < 2 {
		t.Fatal(segments, err)
	}
	paths := []string{identityPath(testDir), l.snapshotPath(50)}
	for _, number := range segments {
		paths = append(paths, l.segmentPath(number))
	}
	for _, path := range paths {
		data, err := vfs.ReadFile(fs, path)
		must.NoError(t, err)
		at := int64(len(data) / 2)
		change := func() {
			t.Helper()
			file, err := fs.OpenFile(path)
			must.NoError(t, err)
			defer file.Close()
			data[at] ^= 1
			if _, err := file.WriteAt(data[at:at+1], at); err != nil {
				t.Fatal(err)
			}
		}
		change()
		if damaged := check(); len(damaged) != 1 || damaged[0].File != path {
			t.Errorf("%s: found %v", filepath.Base(path), damaged)
		}
		change()
	}
}
