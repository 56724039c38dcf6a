package member

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"understudy/internal/coordination/apache"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// Restore prepares the dataDir of a stopped member for a new ensemble that begins with a backup, and
// returns the backup's state. The member's files are kept in the folder aside.
func Restore(dataDir string, backup []byte) (state *znode.Machine, aside string, err error) {
	state, files, err := apache.Unpack(backup)
	if err != nil {
		return nil, "", fmt.Errorf("cannot use the backup: %w", err)
	}
	if err := os.MkdirAll(dataDir, 0o755); err != nil {
		return nil, "", err
	}
	lock, err := lockStopped(dataDir)
	if err != nil {
		return nil, "", err
	}
	defer func() { _ = lock.Close() }()
	folder, aside := filepath.Join(dataDir, importFolder), asideFolder(dataDir)
	unfinished := folder + ".unfinished"
	if err := os.RemoveAll(unfinished); err != nil {
		return nil, "", err
	}
	for name, content := range files {
		if err := writeSynced(filepath.Join(unfinished, name), content); err != nil {
			return nil, "", err
		}
	}
	if err := retireImport(dataDir, aside); err != nil {
		return nil, "", err
	}
	// The import comes first: after a crash in between, the member has both, and does not start empty.
	if err := os.Rename(unfinished, folder); err != nil {
		return nil, "", err
	}
	return state, aside, setAside(dataDir, aside)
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
