package vfs

import "golang.org/x/sys/unix"

func volumeKind(stat *unix.Statfs_t) (blockBytes uint64, speculates, countsInodes bool) {
	return uint64(stat.Bsize), false, false
}
