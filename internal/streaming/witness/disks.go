package witness

import (
	"log/slog"
	"slices"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/journal"
)

const (
	// hungAfter is for how many ticks a write must last before the broker reports its disk.
	hungAfter = 3 * ticksPerTimeout
	// slowHungAfter replaces hungAfter for slowDiskTicks after a write or fsync of slowAfter or more has ended within that time.
	// Otherwise brokers whose disks are only busy would resign in turns, which costs more than the stalls.
	slowAfter     = ticksPerTimeout
	slowHungAfter = growthMax * ticksPerTimeout
	slowDiskTicks = 200 * ticksPerTimeout
	// workingHungAfter is the limit while the device works hard on other writes. A write can wait long in its queue,
	// and a truncation waits for the flush of whole segments.
	workingHungAfter = 200 * ticksPerTimeout
	// workingRate is the least number of bytes that such a device writes in a second. One that fails writes less.
	workingRate = 4 << 20
	// pauseMax is for how many ticks an overloaded device may be busy and finish nothing, as it does to flush its cache.
	pauseMax = 50 * ticksPerTimeout
)

// diskWatch is what a witness knows of its broker's disks.
type diskWatch struct {
	longestWrite
	slowFor       int // ticks for which slowHungAfter still holds
	overloadedFor int // the same for pauseMax
}

// longestWrite is the oldest write in progress. Its age is in ticks.
type longestWrite struct {
	writeFor int // its age at the last tick
	usedAt   int // at the last one at which its device was not known to be idle
	wroteAt  int // at the last one at which the device was busy, and wrote at workingRate
	workedAt int // the same, or in a pause after it
	work     vfs.DeviceWork
	hung     bool
}

// hungDirectory lets a tick pass, and reports whether a write hangs. It then does so until that write ends.
func (w *Witness) hungDirectory() (directory string, hung bool) {
	d := &w.disk
	d.slowFor, d.overloadedFor = max(d.slowFor-1, 0), max(d.overloadedFor-1, 0)
	directory, writeFor := w.config.LongestWrite()
	ended := writeFor <= d.writeFor
	slow := func(ticks int) bool { return ticks >= slowAfter && ticks < slowHungAfter }
	if slow(int(w.config.TakeLongestSync()/w.interval)) || ended && slow(d.writeFor) {
		d.slowFor = slowDiskTicks
	}
	if ended {
		d.longestWrite = longestWrite{}
	}
	if d.writeFor = writeFor; writeFor == 0 || d.hung {
		return directory, d.hung
	}
	d.noteWork(w.config.DeviceWork(directory), w.interval)
	limit := hungAfter
	if d.slowFor > 0 && writeFor-d.usedAt < hungAfter { // a write does not wait for a device that is idle
		limit = slowHungAfter
	}
	d.hung = writeFor >= max(limit, min(d.workedAt+limit/2, workingHungAfter))
	return directory, d.hung
}

// noteWork compares the device's figures with those of the tick before.
func (d *diskWatch) noteWork(work vfs.DeviceWork, interval time.Duration) {
	before := d.work
	d.work = work
	if work != before || before.Bytes == 0 {
		d.usedAt = d.writeFor
	}
	switch {
	case before.Bytes == 0 || work.Busy-before.Busy < interval/2:
	case float64(work.Bytes-before.Bytes)/interval.Seconds() >= workingRate:
		d.wroteAt, d.workedAt = d.writeFor, d.writeFor
		if d.writeFor >= slowAfter {
			d.overloadedFor = slowDiskTicks
		}
	case d.overloadedFor > 0 && d.writeFor-d.wroteAt <= pauseMax:
		d.workedAt = d.writeFor
	}
}

// checkDisks returns this broker's report of itself, if there is one.
func (w *Witness) checkDisks(now time.Time, before []journal.Silence) []journal.Silence {
	if w.config.Timeout == 0 {
		return nil
	}
	directory, hung := w.hungDirectory()
	self := w.config.Self
	report := journal.Silence{
		Witness: self, Broker: self, BrokerEpoch: w.config.Epoch(),
		Since: now.Add(-time.Duration(w.disk.writeFor) * w.interval),
	}
	if hung {
		report.Directory = directory
	} else if w.config.FullDirectory != nil {
		report.Since = now
		report.Directory, report.Full = w.config.FullDirectory()
	}
	at := slices.IndexFunc(before, func(r journal.Silence) bool { return r.Broker == self && !r.Follower })
	switch hungBefore := at >= 0 && before[at].Full == ""; {
	case hungBefore && !hung:
		lasted := now.Sub(before[at].Since)
		w.log(slog.LevelInfo, "disk answers again", "directory", before[at].Directory, "after", lasted.Round(time.Millisecond))
	case hung && !hungBefore:
		w.log(slog.LevelError, "disk does not answer", "directory", report.Directory)
	case at >= 0:
		report.Since = before[at].Since
	}
	if report.Directory == "" {
		return nil
	}
	return []journal.Silence{report}
}

// resignsUntold reports whether this broker must assume that its report of its disk has become a verdict. Its only
// coordinator may be on that disk, and pass the report on, but show no change. As in journal.Judge, at least half of the
// brokers must work.
func (w *Witness) resignsUntold() bool {
	e := &w.evidence
	return w.disk.hung && e.connected && e.unstoredFor >= cutOffAfter && 2*e.working > e.peers
}
