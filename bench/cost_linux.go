package main

import (
	"time"

	"golang.org/x/sys/unix"
)

// exactProcessorTime is processorTime by the process's own clock, which is finer than a jiffy.
func exactProcessorTime(pid int) (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED, as in clock_getcpuclockid(3)
	var used unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|scheduled), &used)
	return time.Duration(used.Nano()) - compileTime(pid), err
}
