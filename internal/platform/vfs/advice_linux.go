package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

func writeRange(file File, from, to int64) error {
	os := file.OSFile()
	if os == nil {
		return errors.ErrUnsupported
	}
	err := unix.SyncFileRange(int(os.Fd()), from, to-from, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	switch err {
	case unix.EINTR, unix.EINVAL, unix.EPERM, unix.ESPIPE: // sandboxes refuse the call with these
		return errors.ErrUnsupported
	}
	return err
}

// StartWriteback asks the system to begin writing the first bytes of a file to the disk. It promises
// nothing, and leaves the report of a failed write to the next Sync.
func StartWriteback(file File, bytes int64) {
	if os := file.OSFile(); os != nil && bytes > 0 {
		_ = unix.SyncFileRange(int(os.Fd()), 0, bytes, unix.SYNC_FILE_RANGE_WRITE) // with a flag to wait, it would consume the report
	}
}

// WidenReadAhead doubles how far the system reads ahead of a reader that follows the file. Single reads
// stay as small as they are.
func WidenReadAhead(file File) {
	if os := file.OSFile(); os != nil {
		_ = unix.Fadvise(int(os.Fd()), 0, 0, unix.FADV_SEQUENTIAL) // only advice
	}
}

// keepAccessTime spares a read after a write the change of the inode, which can wait for the disk.
func keepAccessTime(file *os.File) {
	_, _ = unix.FcntlInt(file.Fd(), unix.F_SETFL, unix.O_NOATIME) // only the file's owner may
}
