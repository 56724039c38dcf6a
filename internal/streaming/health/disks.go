package health

import (
	"time"

	"understudy/internal/streaming/cluster"
)

// A write hangs after a second. Brokers whose disks are only busy would then resign in turns, which costs more than the
// stalls. So a disk that was slow within the last minute gets nearly the two seconds that are promised, and three if its
// device shows that it is in use. While the device works hard on other writes, one may wait for a minute.

// workingRate is the least number of bytes that a device writes in a second if it works hard. One that fails writes less.
const workingRate = 4 << 20

// Disk is what a broker has observed of its log directories in one tick.
type Disk struct {
	Directory     string           // with the oldest write in progress
	WriteFor      int              // the age of that write, in ticks
	Work          DeviceWork       // of the device below that directory; zero: unknown
	LongestSync   time.Duration    // of the fsyncs that have ended
	FullDirectory string           // refuses producers for lack of room; "": none does
	Full          cluster.Replicas // those that lack it
}

// DeviceWork has the totals of a device.
type DeviceWork struct {
	Bytes int64
	Busy  time.Duration
}

// diskWatch is what a witness knows of its broker's disks.
type diskWatch struct {
	longestWrite
	slowFor int // ticks for which it counts as slow
}

// longestWrite is the oldest write in progress. Its age is in ticks.
type longestWrite struct {
	writeFor int // its age at the last tick
	usedAt   int // at the last one at which its device was not known to be idle
	workedAt int // at the last one at which the device was busy, and wrote at workingRate
	work     DeviceWork
	hung     bool
}

// hangs lets a tick pass, and reports whether a write hangs. It then does so until that write ends.
func (d *diskWatch) hangs(seen *Disk, interval time.Duration) bool {
	d.slowFor = max(d.slowFor-1, 0)
	writeFor := seen.WriteFor
	ended := writeFor <= d.writeFor
	slow := func(ticks int) bool { return ticks >= ticksPerTimeout && ticks < longest }
	if slow(int(seen.LongestSync/interval)) || (ended && slow(d.writeFor)) {
		d.slowFor = minute
	}
	if ended {
		d.longestWrite = longestWrite{}
	}
	d.writeFor = writeFor
	if writeFor == 0 || d.hung {
		return d.hung
	}
	d.noteWork(seen.Work, interval)
	limit := settled
	switch {
	case d.slowFor == 0:
	case seen.Work.Bytes == 0:
		limit = 2*settled - 1
	case writeFor-d.usedAt < settled: // a write does not wait for a device that is idle
		limit = longest
	}
	d.hung = writeFor >= max(limit, min(d.workedAt+limit/2, minute))
	return d.hung
}

// noteWork compares the device's figures with those of the tick before.
func (d *diskWatch) noteWork(work DeviceWork, interval time.Duration) {
	before := d.work
	d.work = work
	if work != before || before.Bytes == 0 {
		d.usedAt = d.writeFor
	}
	if before.Bytes > 0 && work.Busy-before.Busy >= interval/2 && float64(work.Bytes-before.Bytes)/interval.Seconds() >= workingRate {
		d.workedAt = d.writeFor
	}
}
