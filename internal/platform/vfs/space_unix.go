//go:build linux || darwin

package vfs

import (
	"fmt"

	"golang.org/x/sys/unix"
)

func (osFS) volume(dir string) Volume {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil || stat.Blocks == 0 { // a tmpfs without a limit, and some FUSE file systems, say 0
		return Volume{Total: -1, Usable: -1}
	}
	return describeVolume(&stat)
}

func describeVolume(stat *unix.Statfs_t) Volume {
	block, speculates, countsInodes := volumeKind(stat)
	v := Volume{Total: int64(min(stat.Blocks*block, 1<<62)), Usable: int64(min(stat.Bavail*block, 1<<62)), Speculates: speculates}
	if countsInodes {
		v.Inodes, v.FreeInodes = int64(min(stat.Files, 1<<62)), int64(min(stat.Ffree, 1<<62))
	}
	return v
}

func (osFS) volumeID(dir string) string {
	var stat unix.Stat_t
	if unix.Stat(dir, &stat) != nil {
		return ""
	}
	return fmt.Sprint(stat.Dev)
}
