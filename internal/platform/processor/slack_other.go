//go:build !linux

package processor

// RelaxTimers does nothing: only Linux lets a process choose the slack of its timers.
func RelaxTimers() {}
