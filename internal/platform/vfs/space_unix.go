//go:build linux || darwin

package vfs

import "golang.org/x/sys/unix"

func (osFS) space(dir string) (total, usable int64) {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil || stat.Blocks == 0 { // a tmpfs without a limit, and some FUSE file systems, say 0
		return -1, -1
	}
	block := uint64(stat.Bsize)
	return int64(min(stat.Blocks*block, 1<<62)), int64(min(stat.Bavail*block, 1<<62))
}
