//go:build race

package socket

import (
	"errors"
	"syscall"
)

// call uses Go's own reads and writes, from which the race detector learns the order of events.
func call(number, descriptor uintptr, buffer []byte) (moved uintptr, errno syscall.Errno) {
	move := syscall.Write
	if number == syscall.SYS_READ {
		move = syscall.Read
	}
	n, err := move(int(descriptor), buffer)
	errno, _ = errors.AsType[syscall.Errno](err)
	return uintptr(n), errno
}
