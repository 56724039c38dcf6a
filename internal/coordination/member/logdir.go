package member

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"understudy/internal/platform/vfs"
)

// placeLog puts the log of a new data directory into logDir (dataLogDir), and a symbolic link to it
// into dataDir. So later starts find the log, whatever their configuration is, and the server does
// not start with an empty log if the other disk is not mounted. An existing log is not moved.
func placeLog(dataDir, logDir string, logger *slog.Logger) error {
	place := filepath.Join(dataDir, "log")
	if at, err := os.Readlink(place); err == nil && dangles(place) {
		return fmt.Errorf("dataLogDir: the log of %s was in %s, which is gone. Mount that disk. If it is lost: a member of an ensemble "+
			"copies the others' state after understudy coordinator new-ensemble copy, and a single server needs understudy coordinator restore", dataDir, at)
	}
	if logDir == "" || filepath.Clean(logDir) == filepath.Clean(dataDir) || filepath.Clean(logDir) == place {
		return nil
	}
	target, err := filepath.Abs(filepath.Join(logDir, "log"))
	if err != nil {
		return err
	}
	if _, err := os.Lstat(place); err == nil {
		if at, err := filepath.EvalSymlinks(place); err == nil && !sameFile(at, target) {
			logger.Warn("dataLogDir is not used: the log exists in another place, and stays there; to move it, stop the server, "+
				"move the log's directory, and make a symbolic link to it", "log", at, "dataLogDir", logDir, "link", place)
		}
		return nil
	}
	if err := CheckLogDir(dataDir, logDir); err != nil {
		return err
	}
	if err := errors.Join(makeDurable(dataDir), makeDurable(target)); err != nil {
		return fmt.Errorf("dataLogDir: %w", err)
	}
	if err := os.Symlink(target, place); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("dataLogDir: %w", err)
	}
	return vfs.OS().SyncDir(dataDir)
}

// CheckLogDir returns an error if dataDir has no log, and logDir has one. It may be that of a running server.
func CheckLogDir(dataDir, logDir string) error {
	if _, err := os.Lstat(filepath.Join(dataDir, "log")); err == nil || logDir == "" {
		return nil
	}
	target := filepath.Join(logDir, "log")
	if entries, err := os.ReadDir(target); err == nil && len(entries) > 0 {
		return fmt.Errorf("dataLogDir: %s holds the log of another data directory than %s; give each server a dataLogDir of "+
			"its own, or remove that log if its dataDir is lost", target, dataDir)
	}
	return nil
}

// dangles reports whether a symbolic link leads nowhere.
func dangles(link string) bool {
	_, err := os.Stat(link)
	return errors.Is(err, fs.ErrNotExist)
}

func sameFile(a, b string) bool {
	one, err := os.Stat(a)
	if err != nil {
		return false
	}
	other, err := os.Stat(b)
	return err == nil && os.SameFile(one, other)
}

// makeDurable makes a directory and its parents, and syncs the names of those that did not exist.
func makeDurable(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	parent := filepath.Dir(dir)
	if err := makeDurable(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return vfs.OS().SyncDir(parent)
}
