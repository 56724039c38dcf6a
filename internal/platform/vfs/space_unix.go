//go:build linux || darwin

package vfs

import (
	"fmt"

	"golang.org/x/sys/unix"
)

func (osFS) space(dir string) (total, usable int64) {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil || stat.Blocks == 0 { // a tmpfs without a limit, and some FUSE file systems, say 0
		return -1, -1
	}
	block := uint64(stat.Bsize)
	return int64(min(stat.Blocks*block, 1<<62)), int64(min(stat.Bavail*block, 1<<62))
}

func (osFS) volumeID(dir string) string {
	var stat unix.Stat_t
	if unix.Stat(dir, &stat) != nil {
		return ""
	}
	return fmt.Sprint(stat.Dev)
}
