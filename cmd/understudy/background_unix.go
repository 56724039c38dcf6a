//go:build unix

package main

import (
	"fmt"
	"os"
	"strconv"
	"syscall"
)

func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// leaveProcessGroup keeps signals for the parent's group and terminal away. It fails only in a group's leader.
func leaveProcessGroup() { _, _ = syscall.Setsid() }

// keepDescriptorsFromChildren marks the descriptors that this process has inherited, such as the lock of flock(1). Go
// marks only those that it opens itself.
func keepDescriptorsFromChildren() {
	for _, folder := range []string{"/proc/self/fd", "/dev/fd"} {
		listing, err := os.Open(folder)
		if err != nil {
			continue
		}
		names, _ := listing.Readdirnames(0) // macOS cannot stat all of them
		_ = listing.Close()
		for _, name := range names {
			if descriptor, _ := strconv.Atoi(name); descriptor > syscall.Stderr {
				syscall.CloseOnExec(descriptor)
			}
		}
		return
	}
}

// lockHolder returns the id of the process that has locked a file, or 0.
func lockHolder(path string) (int, error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	lock := syscall.Flock_t{Type: syscall.F_RDLCK}
	if err := syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &lock); err != nil || lock.Type == syscall.F_UNLCK {
		return 0, err
	}
	if lock.Pid <= 0 {
		return 0, fmt.Errorf("%s is locked from another container or machine: stop the cluster there", path)
	}
	return int(lock.Pid), nil
}
