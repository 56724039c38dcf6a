package member

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/coordination/znode"
)

// oldFiles unpacks what commit ca83e369 has written.
func oldFiles(t *testing.T) (dir string) {
	t.Helper()
	archive, err := zip.OpenReader("../../process/datadir/testdata/ca83e369.zip")
	must.NoError(t, err)
	defer archive.Close()
	dir = t.TempDir()
	must.NoError(t, os.CopyFS(dir, archive))
	return dir
}

// TestOldNotes: each of the two notes of a reconfig gives an empty member the ensemble's list.
func TestOldNotes(t *testing.T) {
	for kept := range 2 {
		dir := filepath.Join(oldFiles(t), "ensemble", "2")
		c := Config{
			ID: 2, File: filepath.Join(dir, "zoo.cfg"), DataDir: filepath.Join(dir, "data"), Reconfig: zkserver.Reconfig{Enabled: true},
			Members: map[znode.MemberID]string{1: "127.0.0.1:2881", 2: "127.0.0.1:2882"},
			MemberLines: map[znode.MemberID]string{
				1: "127.0.0.1:2881:3881:participant;127.0.0.1:2181", 2: "127.0.0.1:2882:3882:participant;127.0.0.1:2182",
			},
		}
		paths := c.notePaths()
		note, readErr := os.ReadFile(paths[kept])
		here, err := json.Marshal(c.DataDir) // a note names the directory that it belongs to
		note = bytes.Replace(note, []byte(`"/var/lib/understudy/ensemble/2/data"`), here, 1)
		must.NoError(t, errors.Join(readErr, err, os.WriteFile(paths[kept], note, 0o644), os.Remove(paths[1-kept])))
		if list := c.notedMembers(); !slices.Equal(list.Numbers(), []uint64{1, 2, 3}) {
			t.Errorf("%s gives the list %v", paths[kept], list)
		}
	}
}

// TestOldBeginnings: new-ensemble has prepared the directories, and no member has started on them.
func TestOldBeginnings(t *testing.T) {
	dir := oldFiles(t)
	for _, part := range []Part{CopyState, NoState} {
		c := Config{DataDir: filepath.Join(dir, string(part), "data")}
		_, err := c.firstState()
		if first := c.ofEnsemble().FirstStart; errors.Is(err, ensemble.ErrCopyFirst) != (part == CopyState) || first != (part == NoState) {
			t.Errorf("after new-ensemble %s: %v; a first start: %v", part, err, first)
		}
	}
}
