//go:build !race

package socket

import (
	"syscall"
	"unsafe"
)

// call reads or writes.
func call(number, descriptor uintptr, buffer []byte) (moved uintptr, errno syscall.Errno) {
	moved, _, errno = syscall.RawSyscall(number, descriptor, uintptr(unsafe.Pointer(&buffer[0])), uintptr(len(buffer)))
	return moved, errno
}
