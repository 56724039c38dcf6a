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
)

// diskWatch is what a witness knows of its broker's longest write.
type diskWatch struct {
	writeFor int // ticks for which it had lasted at the last one
	workedAt int // its age at the last tick at which its device worked hard
	usedAt   int // the same for any work; without figures, that is every tick
	work     vfs.DeviceWork
	hung     bool
	slowFor  int // ticks for which slowHungAfter still holds
}

// hungDirectory lets a tick pass, and reports whether a write hangs. It then does so until that write ends.
func (w *Witness) hungDirectory() (directory string, hung bool) {
	d := &w.disk
	directory, writeFor := w.config.LongestWrite()
	ended := writeFor <= d.writeFor
	slow := func(ticks int) bool { return ticks >= slowAfter && ticks < slowHungAfter }
	if slow(int(w.config.TakeLongestSync()/w.interval)) || ended && slow(d.writeFor) {
		d.slowFor = slowDiskTicks
	}
	wasSlow := d.slowFor > 0
	d.slowFor = max(d.slowFor-1, 0)
	if ended {
		*d = diskWatch{slowFor: d.slowFor}
	}
	if d.writeFor = writeFor; writeFor == 0 || d.hung {
		return directory, d.hung
	}
	before := d.work
	d.work = w.config.DeviceWork(directory)
	rate := float64(d.work.Bytes-before.Bytes) / w.interval.Seconds()
	if before.Bytes > 0 && rate >= workingRate && d.work.Busy-before.Busy >= w.interval/2 {
		d.workedAt = writeFor
	}
	if d.work != before || before.Bytes == 0 {
		d.usedAt = writeFor
	}
	limit := hungAfter
	if wasSlow && writeFor-d.usedAt < hungAfter { // a write does not wait for a device that is idle
		limit = slowHungAfter
	}
	d.hung = writeFor >= max(limit, min(d.workedAt+limit/2, workingHungAfter))
	return directory, d.hung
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
	at := slices.IndexFunc(before, func(r journal.Silence) bool { return r.Broker == self })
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
