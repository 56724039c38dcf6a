package processor

import "runtime"

// WakePoller precedes work that may wait for a disk, on a goroutine that has just waited for a socket.
//
// In Go, the thread that waits for all sockets also runs the goroutine of the one that became ready, and no
// other thread takes its place (runtime.findRunnable). If it then blocks, all other connections wait until the
// runtime notices that, after 10 to 20 ms. Gosched wakes another thread, which costs some microseconds.
func WakePoller() { runtime.Gosched() }
