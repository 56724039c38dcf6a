package ensemble

import (
	"archive/zip"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"

	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// TestOldDirectories starts an ensemble on directories that earlier commits have written. Its members
// were killed.
func TestOldDirectories(t *testing.T) {
	for _, commit := range []string{"ad0ddc0", "3930dbd"} {
		archive, err := zip.OpenReader("../../../testdata/" + commit + ".zip")
		if err != nil {
			t.Fatal(err)
		}
		c := newSteppedCluster(t)
		for id := range znode.MemberID(3) {
			c.replaceDisk(id + 1)
			copyToMem(t, archive, fmt.Sprint("ensemble/", id+1), c.disks[id])
		}
		for id := range znode.MemberID(3) {
			c.start(t, id+1)
		}
		c.awaitLeader(t)
		for _, m := range c.members {
			if data, _, code := m.applier.machine.GetData("/kept"); string(data) != commit || m.loop.recovery.damaged {
				t.Errorf("%s: member %d has %q, %v", commit, m.config.ID, data, code)
			}
		}
		_ = archive.Close()
	}
}

func copyToMem(t *testing.T, files fs.FS, folder string, disk *vfs.Mem) {
	t.Helper()
	err := fs.WalkDir(files, folder, func(path string, d fs.DirEntry, err error) error {
		target := "/data" + path[len(folder):]
		if err != nil || d.IsDir() {
			return errors.Join(err, disk.MkdirAll(target))
		}
		data, err := fs.ReadFile(files, path)
		if err != nil {
			return err
		}
		f, err := disk.Create(filepath.FromSlash(target))
		if err != nil {
			return err
		}
		_, err = f.Write(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
