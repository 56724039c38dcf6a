package commitlog

import "time"

// A start after a crash reads each log from its recovery point on. With Config.FlushBytes alone, thousands of slow logs would
// each keep up to that much, for days. So rounds flush all logs that have more than one read, in a small share of the disk's time.
const (
	flushRoundInterval = 30 * time.Second // at least
	flushRoundBytes    = recoveryBuffer
	flushRoundShare    = 10 // one part in so many
	flushRoundStep     = 80 * time.Millisecond
)

// moveRecoveryPoints does one step of a round.
func (k *keeper) moveRecoveryPoints() {
	began := k.m.config.Now()
	if len(k.unvisited) == 0 || began.Before(k.restUntil) {
		return
	}
	took := time.Duration(0)
	for len(k.unvisited) > 0 && took < flushRoundStep {
		if l := k.unvisited[0]; l.location.dir() == k.dir && l.unflushedBytes() >= flushRoundBytes {
			k.flusher.flush(l)
		}
		k.unvisited, took = k.unvisited[1:], k.m.config.Now().Sub(began)
	}
	k.restUntil = began.Add(min(took*flushRoundShare, flushRoundInterval))
}

func (l *Log) unflushedBytes() int64 {
	l.writer.Lock()
	defer l.writer.Unlock()
	return l.writer.unflushed
}
