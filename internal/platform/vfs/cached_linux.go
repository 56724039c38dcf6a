package vfs

import (
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Cached reports whether the bytes in [from, to) are known to be in the page cache. It starts no read, unlike
// RWF_NOWAIT. Pages that are being read do not count, unlike with cachestat.
func Cached(file File, from, to int64) bool {
	os, page := file.OSFile(), unix.Getpagesize()
	if os == nil || from >= to {
		return from >= to
	}
	from -= from % int64(page)
	mapped, err := unix.Mmap(int(os.Fd()), from, int(to-from), unix.PROT_NONE, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(mapped) }() // it fails only for what is no mapping
	pages := make([]byte, (len(mapped)+page-1)/page)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&pages[0])))
	return errno == 0 && !slices.ContainsFunc(pages, func(state byte) bool { return state&1 == 0 })
}
