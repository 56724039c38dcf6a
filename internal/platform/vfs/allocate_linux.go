package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// allocate makes a file of from bytes longer, with blocks of its own.
func allocate(file File, from, to int64) error {
	if os := file.OSFile(); os != nil {
		if err := unix.Fallocate(int(os.Fd()), 0, from, to-from); !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, unix.EINTR) {
			return err
		}
	}
	return writeZeros(file, from, to)
}
