package engine

import (
	"time"
	"unsafe"
)

var someReading = time.Now()

// Reading returns a result of time.Now on a machine with these two clocks. Package time has no way to make one
// whose wall clock has been set, so this writes its field. TestReading fails if that moves.
func Reading(wall time.Time, monotonic time.Duration) time.Time {
	type layout struct {
		_         uint64
		monotonic time.Duration
	}
	reading := someReading.Add(wall.Round(0).Sub(someReading))
	(*layout)(unsafe.Pointer(&reading)).monotonic = monotonic
	return reading
}
