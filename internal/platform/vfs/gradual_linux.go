package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

func removeGradually(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return os.Remove(path)
	}
	defer file.Close() // frees what is left
	if err := os.Remove(path); err != nil {
		return err
	}
	var stat unix.Stat_t
	if unix.Fstat(int(file.Fd()), &stat) != nil || stat.Size <= stepBytes || stat.Nlink > 0 || !onlyHolder(file) {
		return nil
	}
	for size := stat.Size - stepBytes; size > 0; size -= stepBytes {
		if file.Truncate(size) != nil || syncData(file) != nil {
			break
		}
	}
	return nil
}

// onlyHolder reports whether this is the file's only open descriptor, in any process. Only then Linux grants
// a lease for writing.
func onlyHolder(file *os.File) bool {
	if _, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}
