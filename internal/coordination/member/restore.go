package member

import (
	"errors"
	"os"
	"path/filepath"

	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/wal"
	"understudy/internal/platform/vfs"
)

// CompareMembers returns the members of the ensemble that a backup is from, if a new ensemble in this directory begins
// with others. old reports whether the configured lines may be from before that ensemble grew: they name one of its
// machines and lack another, and nothing else here knows the ensemble. Old and present lines could each begin one.
func (c *Config) CompareMembers(configured memberlist.List, backup *apache.Backup) (others memberlist.List, old bool) {
	first := c.notedMembers()
	if first == nil {
		first = configured
	}
	saved, _, err := memberlist.Parse(backup.Members)
	if err != nil || len(saved) == 0 || roster.SameMembers(saved, first) {
		return nil, false
	}
	var shares, lacks bool
	for number, m := range saved {
		line, listed := first[number]
		onAllInterfaces := len(first) == 1 && !transport.Reachable(line.QuorumAddress())
		shares = shares || listed && (line.QuorumAddress() == m.QuorumAddress() || onAllInterfaces)
		lacks = lacks || !listed
	}
	return saved, shares && lacks && len(c.readNotes()) == 0 && (wal.WasAlone(vfs.OS(), c.DataDir) || c.checkEmpty() == nil)
}

// Restore prepares the dataDir of a stopped member for a new ensemble that begins with a backup. The member's
// files are kept in the folder aside.
func Restore(dataDir string, backup *apache.Backup) (aside string, err error) {
	if err := os.MkdirAll(dataDir, 0o755); err != nil {
		return "", err
	}
	lock, err := lockStopped(dataDir)
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }()
	folder, aside := filepath.Join(dataDir, importFolder), asideFolder(dataDir)
	unfinished := folder + ".unfinished"
	if err := os.RemoveAll(unfinished); err != nil {
		return "", err
	}
	for name, content := range backup.Files {
		if err := writeSynced(filepath.Join(unfinished, name), content); err != nil {
			return "", err
		}
	}
	if err := writeSynced(filepath.Join(unfinished, backupFile), nil); err != nil {
		return "", err
	}
	if err := retireImport(dataDir, aside); err != nil {
		return "", err
	}
	// The import comes first: after a crash in between, the member has both, and does not start empty.
	if err := os.Rename(unfinished, folder); err != nil {
		return "", err
	}
	return aside, setAside(dataDir, aside)
}

func writeSynced(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := vfs.OS().Create(path)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Sync(), file.Close(), vfs.OS().SyncDir(filepath.Dir(path)))
}
