package wal

import (
	"io"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

// TestSnapshotOfAnotherHistory: the process ends after it has received a snapshot that contradicts its longer log.
func TestSnapshotOfAnotherHistory(t *testing.T) {
	fs := vfs.NewMem()
	l := openLog(t, fs)
	fill(t, l, 1, 6, 1)
	must.NoError(t, l.SaveSnapshot(SnapshotID{Index: 5, Term: 2}, func(io.Writer) error { return nil }))
	l = openLog(t, fs.Clone())
	last, _ := l.LastIndex()
	if term, _ := l.Term(5); last != 5 || term != 2 {
		t.Errorf("the log ends at %d, and entry 5 has term %d", last, term)
	}
}
