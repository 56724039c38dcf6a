package main

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// settleMachine gives each measurement the same start: no data waits to be written to the disk, and
// the memory for the page cache has been touched recently. On a virtual machine whose host takes
// unused memory back, the first touch of a page costs several times as much as the server's own
// work.
func settleMachine(bytes int64) error {
	unix.Sync()
	const slack = 768 << 20 // clients take some of it
	memory, err := unix.Mmap(-1, 0, int(bytes+slack), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return fmt.Errorf("map %d MiB of memory: %w", (bytes+slack)>>20, err)
	}
	_ = unix.Madvise(memory, unix.MADV_NOHUGEPAGE) // small pages, as the page cache takes them; a kernel without huge ones refuses
	for at := 0; at < len(memory); at += os.Getpagesize() {
		memory[at] = 1
	}
	return unix.Munmap(memory)
}

// syncDisks waits until all data has been written to the disks.
func syncDisks() { unix.Sync() }

// freeCache takes a file out of the page cache, except for the page that the next append needs.
func freeCache(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return unix.Fadvise(int(file.Fd()), 0, max(info.Size()-1, 1), unix.FADV_DONTNEED)
}
