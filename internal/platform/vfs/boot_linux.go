package vfs

import (
	"os"
	"strings"
)

// bootID names the present run of the kernel, which containers share; "" if it is unknown.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}
