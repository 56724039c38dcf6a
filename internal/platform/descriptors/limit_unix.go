//go:build unix

package descriptors

import "syscall"

// Limit returns how many descriptors the process can have, or -1 if that is unknown.
func Limit() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return -1
	}
	return int64(min(limit.Cur, 1<<40)) // some systems have no limit
}
