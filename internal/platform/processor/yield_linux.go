// Package processor lets long work and short requests share the processors.
package processor

import "golang.org/x/sys/unix"

// Yield lets other threads go first that wait for this thread's processor. Long work calls it often.
// Otherwise a thread that has a request to answer can wait for milliseconds, until the system's next
// tick. On Linux, the call always succeeds.
func Yield() { _, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }
