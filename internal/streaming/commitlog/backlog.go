package commitlog

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

const (
	// syncsTogether is how many logs are fsynced at the same time. They share the commit of the file system's
	// journal, and the flush of the disk's cache. More would only lengthen the queue that other writes wait in.
	syncsTogether = 32
	// takeTime is about how long the fsyncs of a round that run together may last. On ext4, appends wait for a commit of
	// the journal, and that waits for all of them.
	takeTime = 50 * time.Millisecond
	// aloneTime is how long a round may fsync one log after the other. On a fast disk an fsync is mostly work for a
	// processor, and many at a time keep requests from all processors for milliseconds.
	aloneTime = 100 * time.Millisecond

	// An fsync of so many bytes counts like that of another log.
	bytesLikeALog = 128 << 10
	// costMemory is about how many fsyncs the estimate of their cost remembers.
	costMemory = 256
	// restMax is the longest rest within a round, in durations of the fsyncs before it.
	restMax = 3

	// bulkLimit is the burst that the page cache takes at full speed, as it does for Apache's broker. With much more, the
	// kernel begins its own write-back, which fills the disk's queue.
	bulkLimit = 256 << 20
)

// backlog has the logs of a directory with records that are not fsynced, and decides when they are. It uses neither
// clock nor disk, and has no lock.
//
//   - Age: when the oldest record has waited for syncAfter, a round fsyncs all logs. If rounds would take more than
//     half of the disk's time, they rest between their fsyncs, and the age grows: producers need the disk, too.
//   - Amount: a log with writebackBytes of new bytes leaves the rounds until it has had its turn to be written back. The
//     bulk is what logs have beyond that size each. At half of bulkLimit, these logs are fsynced. Above it, writers pause.
//     Only an fsync lowers the bulk, because on some file systems, such as overlayfs, write-back does nothing.
//   - Deadlines: flush.ms, flush.messages and a lost replica let a log go before the round.
type backlog struct {
	syncAfter time.Duration

	waiting []*unsynced        // oldest first
	bulky   []*unsynced        // the first one is being written back
	byLog   map[*Log]*unsynced // waiting and bulky
	syncing []*unsynced
	bulk    int64 // of all three lists

	roundLogs int // at the start of the round; 0 if it is in a hurry
	restUntil time.Time

	cost     time.Duration // of a small fsync, when many run together
	lastCost time.Duration // the same in the last take
	wakeAt   time.Time     // when take has more; zero: never
}

// unsynced is what a log has appended since its last fsync began.
type unsynced struct {
	log      *Log
	since    time.Time
	deadline time.Time // zero: none
	inRound  bool
	stays    bool // in its list, however much it grows
	bytes    int64
	written  int64 // of those, when it was last written back
	records  cluster.Offset
}

func (u *unsynced) bulk() int64 { return max(u.bytes-writebackBytes, 0) }

func (u *unsynced) needsWriteback() bool { return u.bytes-u.written > writebackBytes }

// add notes an append. It reports whether take has work earlier than it has said.
func (b *backlog) add(l *Log, bytes int64, records cluster.Offset, config *LogConfig, now func() time.Time) (wake bool) {
	u := b.byLog[l]
	if u == nil {
		u = &unsynced{log: l, since: now()}
		b.byLog[l], b.waiting = u, append(b.waiting, u)
		wake = b.wakeAt.IsZero()
		if config.FlushMs < time.Hour.Milliseconds() { // a round comes before a later one
			u.deadline = u.since.Add(time.Duration(config.FlushMs) * time.Millisecond)
			wake = wake || u.deadline.Before(b.wakeAt)
		}
	}
	b.bulk -= u.bulk()
	u.bytes, u.records = u.bytes+bytes, u.records+records
	b.bulk += u.bulk()
	if u.needsWriteback() && !u.stays {
		b.waiting = slices.DeleteFunc(b.waiting, func(other *unsynced) bool { return other == u })
		b.bulky, u.stays = append(b.bulky, u), true
	}
	if int64(u.records) >= config.FlushMessages {
		return b.hurry(l, u.since)
	}
	return wake
}

// nextBulky returns the log to write back, or nil. The caller calls writtenBack afterwards.
func (b *backlog) nextBulky() *unsynced {
	if len(b.bulky) == 0 {
		return nil
	}
	return b.bulky[0]
}

// writtenBack lets the first bulky log wait for its fsync again. It reports the same as add.
func (b *backlog) writtenBack(now time.Time) (wake bool) {
	u := b.bulky[0]
	b.bulky = slices.Delete(b.bulky, 0, 1)
	// It may have missed its round. Once it is due it stays, or a fast producer would always send it back.
	if due := u.since.Add(b.syncAfter); b.presses(u) {
		u.deadline = u.since
	} else if u.deadline.IsZero() || due.Before(u.deadline) {
		u.deadline = due
	}
	u.written, u.inRound, u.stays = u.bytes, false, !now.Before(u.deadline)
	at, _ := slices.BinarySearchFunc(b.waiting, u.since, func(other *unsynced, since time.Time) int { return other.since.Compare(since) })
	b.waiting = slices.Insert(b.waiting, at, u)
	return b.wakeAt.IsZero() || u.deadline.Before(b.wakeAt)
}

// hurry makes a log due by a time, and reports whether it has anything to fsync.
func (b *backlog) hurry(l *Log, by time.Time) bool {
	u := b.byLog[l]
	if u != nil && (u.deadline.IsZero() || by.Before(u.deadline)) {
		u.deadline = by
	}
	return u != nil
}

// hurryAll begins a round without rests.
func (b *backlog) hurryAll() {
	for _, u := range b.bulky {
		u.deadline = u.since
	}
	b.beginRound()
	b.roundLogs, b.restUntil = 0, time.Time{}
}

func (b *backlog) beginRound() {
	b.roundLogs = len(b.waiting)
	for _, u := range b.waiting {
		u.inRound = true
	}
}

func (b *backlog) presses(u *unsynced) bool { return u.bulk() > 0 && b.bulk >= bulkLimit/2 }

// width returns how many logs of the round are fsynced together.
func (b *backlog) width() int {
	if b.roundLogs == 0 || b.lastCost*syncsTogether <= takeTime {
		return syncsTogether
	}
	return max(int(takeTime/b.lastCost), 2)
}

// take returns the logs to fsync now. The caller calls synced for each, and then measured. If there are none,
// wakeAt says when to ask again.
func (b *backlog) take(now time.Time) []*unsynced {
	if b.wakeAt = (time.Time{}); len(b.waiting) == 0 {
		return nil
	}
	oldest := b.waiting[0]
	if b.wakeAt = oldest.since.Add(b.syncAfter); !oldest.inRound && !now.Before(b.wakeAt) {
		b.beginRound()
	}
	if oldest.inRound {
		b.wakeAt = b.restUntil
	}
	rests, width := now.Before(b.restUntil), b.width()
	urgent, regular := 0, 0 // neither kind can starve the other
	b.waiting = slices.DeleteFunc(b.waiting, func(u *unsynced) bool {
		timed := !u.deadline.IsZero()
		switch {
		case u.inRound && !rests && regular < width:
			regular++
		case urgent < syncsTogether && (timed && !now.Before(u.deadline) || b.presses(u)):
			urgent++
		default:
			if timed && u.deadline.Before(b.wakeAt) {
				b.wakeAt = u.deadline
			}
			return false
		}
		delete(b.byLog, u.log)
		b.syncing = append(b.syncing, u)
		return true
	})
	return slices.Clone(b.syncing)
}

// timeAlone returns the share of aloneTime that a take has. Logs in a hurry have none.
func (b *backlog) timeAlone(taken []*unsynced) time.Duration {
	if b.roundLogs == 0 || slices.ContainsFunc(taken, func(u *unsynced) bool { return !u.inRound || !u.deadline.IsZero() || u.bulk() > 0 }) {
		return 0
	}
	return aloneTime * time.Duration(len(taken)) / time.Duration(max(b.roundLogs, len(taken)))
}

// synced notes the end of one log's fsync.
func (b *backlog) synced(u *unsynced) {
	b.syncing = slices.DeleteFunc(b.syncing, func(other *unsynced) bool { return other == u })
	b.bulk -= u.bulk()
}

// measured notes how long the fsyncs of one take have lasted. A single stall changes the estimate little.
func (b *backlog) measured(taken []*unsynced, began, now time.Time) {
	var logs, bytes int64
	for _, u := range taken {
		if bytes += u.bytes - u.written; u.inRound { // the others are mostly alone, which costs more
			logs++
		}
	}
	b.lastCost = now.Sub(began) / time.Duration(int64(len(taken))+bytes/bytesLikeALog)
	cost := min(b.lastCost, 2*b.cost+time.Millisecond)
	b.cost += (cost - b.cost) * time.Duration(logs) / costMemory
	if logs > 0 && !began.Before(b.restUntil) {
		share := float64(b.cost) * float64(b.roundLogs) / float64(b.syncAfter) // of the disk's time, without rests
		b.restUntil = now.Add(time.Duration(float64(cost) * float64(logs) * restMax * min(max(2*share-1, 0), 1)))
	}
}

// age returns for how long the oldest record has not been fsynced.
func (b *backlog) age(now time.Time) (age time.Duration) {
	for _, u := range slices.Concat(b.waiting[:min(len(b.waiting), 1)], b.bulky, b.syncing) {
		age = max(age, now.Sub(u.since))
	}
	return age
}

// pause returns how long a writer of so many bytes waits. It is in proportion to the bytes, so a small producer hardly
// notices a large one. It grows from zero with the bulk, until all writers together are as fast as the disk.
func (b *backlog) pause(bytes int) time.Duration {
	const steepness = 4
	over := max(float64(b.bulk)/bulkLimit, 1)
	return time.Duration(float64(time.Second) * float64(bytes) / bulkLimit * steepness * (over*over - 1))
}
