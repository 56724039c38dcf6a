package vfs

import (
	"cmp"
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// volumeKind says how to read a statfs. Linux counts blocks in f_frsize; f_bsize is only the best size of a write.
// File systems on a network or in FUSE may make their numbers of inodes up.
func volumeKind(stat *unix.Statfs_t) (blockBytes uint64, speculates, countsInodes bool) {
	xfs := stat.Type == unix.XFS_SUPER_MAGIC
	return uint64(cmp.Or(stat.Frsize, stat.Bsize)), xfs, xfs || stat.Type == unix.EXT4_SUPER_MAGIC || stat.Type == unix.TMPFS_MAGIC
}

// BytesAfterEnd returns how much a volume that Speculates has set aside for a file.
func BytesAfterEnd(info fs.FileInfo) int64 {
	const sectorBytes = 512
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return max(stat.Blocks*sectorBytes-stat.Size-2*blockBytes, 0) // the last block, and one for the list of blocks
	}
	return 0
}
