package vfs

import "golang.org/x/sys/unix"

// bootID names the present run of the kernel; "" if it is unknown.
func bootID() string {
	id, _ := unix.Sysctl("kern.bootsessionuuid")
	return id
}
