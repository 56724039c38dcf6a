//go:build unix

package main

import (
	"log/slog"
	"os"
	"syscall"
)

// warnOfOtherOwner finds a server that root has started on the data of another user. That user's server, such as
// Apache's after a return, could not change the new files.
func warnOfOtherOwner(key, folder string, logger *slog.Logger) {
	info, err := os.Stat(folder)
	if err != nil || os.Geteuid() != 0 {
		return
	}
	if owner := info.Sys().(*syscall.Stat_t).Uid; owner != 0 {
		logger.Warn("the server runs as root, so the owner of the data cannot change the new files; run it as that user, after chown -R",
			"key", key, "folder", folder, "owner", owner)
	}
}
