package main

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// residentLimitMin is the smallest limit of a container in which limitMemory leaves enough for the whole program.
const residentLimitMin = 256 << 20

// keepProgramInMemory locks the program's code and constants, if RLIMIT_MEMLOCK allows it. Otherwise the system
// drops pages that are rarely used, and reads them again from a disk that may be overloaded or hang. If the garbage
// collector needs such a page, the whole server stands still, and is taken for dead.
func keepProgramInMemory() {
	program, err := os.Executable()
	if limit := memoryLimit(os.DirFS("/")); err != nil || limit > 0 && limit < residentLimitMin {
		return
	}
	mappings, _ := os.ReadFile("/proc/self/maps")
	for line := range strings.Lines(string(mappings)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x r-", &from, &to); err == nil && strings.HasSuffix(line, " "+program+"\n") {
			_, _, _ = unix.Syscall(unix.SYS_MLOCK, from, to-from, 0)
		}
	}
}
