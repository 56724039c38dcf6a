package vfs

import (
	"errors"
	"syscall"
)

// IsFull reports whether an operation failed because the volume or the user's quota has no room.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// measurable is an FS that knows the sizes of its volumes.
type measurable interface {
	space(dir string) (total, usable int64)
}

// Space returns the size of the volume that holds a directory, and how many bytes can still be written to it.
// Both are -1 if unknown.
func Space(fsys FS, dir string) (total, usable int64) {
	if volume, ok := fsys.(measurable); ok {
		return volume.space(dir)
	}
	return -1, -1
}

// VolumeSize is Space for the file system of the operating system.
func VolumeSize(dir string) (total, usable int64) { return Space(osFS{}, dir) }

// VolumeID returns a name that the directories on one volume of this machine share, or "" if it is unknown.
func VolumeID(dir string) string {
	if volumes, ok := FS(osFS{}).(interface{ volumeID(dir string) string }); ok {
		return volumes.volumeID(dir)
	}
	return ""
}

func (f *faultFS) space(dir string) (total, usable int64) { return Space(f.FS, dir) }
