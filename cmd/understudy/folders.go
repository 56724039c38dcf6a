package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// checkFolders protects the data of a server, above all if systemd runs it. Kafka's default log.dirs and the dataDir
// of ZooKeeper's sample file are in /tmp.
func checkFolders(key string, folders []string, logger *slog.Logger) error {
	for _, folder := range folders {
		warnOfOtherOwner(key, folder, logger)
	}
	if !isUnit() {
		return nil
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // without it, the warning remains
	for _, folder := range folders {
		temporary, private := isTemporary(resolve(folder), string(mounts))
		if private {
			return fmt.Errorf("%s: %s is in the unit's private temporary folder, which systemd deletes at each stop: "+
				"name another folder, or set PrivateTmp=no with `systemctl edit`", key, folder)
		}
		if temporary {
			logger.Warn("the data is in a temporary folder, which the system may empty at any time; stop the server, and move it",
				"key", key, "folder", folder)
		}
	}
	return nil
}

// resolve returns the absolute path of a folder without symbolic links. The folder need not exist.
func resolve(folder string) string {
	if absolute, err := filepath.Abs(folder); err == nil {
		folder = absolute
	}
	resolved, err := filepath.EvalSymlinks(folder)
	if err == nil {
		return resolved
	}
	if parent := filepath.Dir(folder); parent != folder {
		return filepath.Join(resolve(parent), filepath.Base(folder))
	}
	return folder
}

// isTemporary reports whether a folder is in /tmp or /var/tmp, and whether PrivateTmp has replaced that.
// mounts is the text of proc_pid_mountinfo(5).
func isTemporary(folder, mounts string) (temporary, private bool) {
	within := func(parent string) bool { return strings.HasPrefix(folder+"/", parent+"/") }
	if !within("/tmp") && !within("/var/tmp") {
		return false, false
	}
	for line := range strings.Lines(mounts) { // a later mount hides an earlier one
		if fields := strings.Fields(line); len(fields) >= 5 && within(fields[4]) {
			private = strings.Contains(fields[3], "/systemd-private-") || strings.Contains(fields[3], "/unit-private-tmp")
		}
	}
	return true, private
}

// withUnitRemedy adds what helps if a unit may not use a file.
func withUnitRemedy(err error) error {
	switch {
	case !isUnit():
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: if the unit protects this folder, add it to ReadWritePaths= with `systemctl edit`", err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: the unit runs as user %d; give the files to that user (chown -R), "+
			"or name their owner in User= with `systemctl edit`", err, os.Getuid())
	}
	return err
}
