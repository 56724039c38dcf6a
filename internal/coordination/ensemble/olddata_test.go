package ensemble

import (
	"archive/zip"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// TestOldDirectories starts an ensemble on directories that earlier commits have written. Its members
// were killed.
func TestOldDirectories(t *testing.T) {
	for _, commit := range []string{"ad0ddc0", "3930dbd", "4055ab9a"} {
		archive, err := zip.OpenReader("../../process/datadir/testdata/" + commit + ".zip")
		must.NoError(t, err)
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

// TestOldDirectoriesAfterReconfigs: the ensemble has grown from one to three, and no configuration was edited.
func TestOldDirectoriesAfterReconfigs(t *testing.T) {
	archive, err := zip.OpenReader("../../process/datadir/testdata/ca83e369.zip")
	must.NoError(t, err)
	defer archive.Close()
	c, all := newMachines(), ids{1, 2, 3}
	c.config.Joinable = true
	for i, id := range all {
		copyToMem(t, archive, fmt.Sprintf("ensemble/%d/data", id), c.disks[i])
		c.startWith(t, all[:i+1], id)
	}
	c.write(t, c.awaitLeader(t), 1)
	for _, m := range c.members[:3] {
		if data, _, _ := m.applier.machine.GetData("/kept"); string(data) != "ca83e369" || m.loop.recovery.damaged || !c.haveVoters(all...)() {
			t.Errorf("member %d has %q, and the list %v", m.config.ID, data, m.members.roster())
		}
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
	must.NoError(t, err)
}
