package session

import "time"

// excusedMax bounds a timeout with its excuse, so that dead brokers also leave if the cause lasts. It is the default
// timeout of brokers, so only shorter sessions are excused.
const excusedMax = 18 * time.Second

// A heartbeat is overdue after two thirds of the timeout, when its client gives the connection up. overdueMin allows for
// its way through another member.
const overdueMin = time.Second

// brokers are the sessions with fast expiry. Their timeouts can be short, so they do not run while the ensemble itself may be
// the cause of the silence. Other sessions keep ZooKeeper's times. All times are the clock's own.
type brokers struct {
	count        int
	overdueAt    time.Duration // from then on, the heartbeats of all are overdue
	excusedUntil time.Duration
}

// SlowLog reports that a write of the log takes long. Re-attaches and syncs wait for it, and heartbeats behind them.
func (c *Clock) SlowLog(now time.Duration) { c.brokers.excusedUntil = c.clockTime(now) }

// noticeSilence extends the brokers' sessions while all their heartbeats are overdue, as when the ensemble is cut off. No
// broker could take over after an expiry. The first broker to reconnect would replace leaders that are still serving.
func (b *brokers) noticeSilence(t time.Duration) {
	if b.count > 1 && t > b.overdueAt {
		b.excusedUntil = t
	}
}

// extra returns how much of a session's silence does not count.
func (b *brokers) extra(e *entry) time.Duration {
	if e.Grace <= 0 || e.proposed != "" {
		return 0
	}
	return max(min(b.excusedUntil-e.seen, excusedMax-e.Timeout), 0)
}

func (b *brokers) add(e *entry) {
	if e.Grace > 0 {
		b.count++
	}
	b.hear(e)
}

func (b *brokers) hear(e *entry) {
	if e.Grace > 0 {
		b.overdueAt = max(b.overdueAt, e.seen+max(e.Timeout*2/3, overdueMin))
	}
}

func (b *brokers) remove(e *entry) {
	if e.Grace > 0 {
		b.count--
	}
}
