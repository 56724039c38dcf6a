package vfs

import (
	"errors"
	"syscall"
)

// IsFull reports whether an operation failed because the volume or the user's quota has no room.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// Volume describes the room in a file system.
type Volume struct {
	Total, Usable      int64 // bytes; -1 if unknown
	Inodes, FreeInodes int64 // 0 if there is no fixed number
	// Speculates is true for XFS. It sets blocks aside after the end of a growing file, up to its size again, and takes
	// them back when a write needs them. They are missing from Usable: see BytesAfterEnd.
	Speculates bool
}

// measurable is an FS that knows its volumes.
type measurable interface{ volume(dir string) Volume }

// VolumeOf describes the volume that holds a directory.
func VolumeOf(fsys FS, dir string) Volume {
	if volumes, ok := fsys.(measurable); ok {
		return volumes.volume(dir)
	}
	return Volume{Total: -1, Usable: -1}
}

// Space returns the size of the volume that holds a directory, and how many bytes can still be written to it.
// Both are -1 if unknown.
func Space(fsys FS, dir string) (total, usable int64) {
	v := VolumeOf(fsys, dir)
	return v.Total, v.Usable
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

func (f *faultFS) volume(dir string) Volume { return VolumeOf(f.FS, dir) }
