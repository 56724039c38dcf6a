package vfs

import "golang.org/x/sys/unix"

// VolumeSize returns the size of the volume that holds a directory, and how many bytes can still be
// written to it. Both are -1 if unknown.
func VolumeSize(dir string) (total, usable int64) {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil {
		return -1, -1
	}
	return int64(stat.Blocks) * stat.Bsize, int64(stat.Bavail) * stat.Bsize
}
