package commitlog

import (
	"slices"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
)

// expireProducers also shrinks the snapshots of a log whose last producer has expired. An idle log gets no newer ones, so
// each start would bring those producers back.
func (k *keeper) expireProducers(now time.Time) {
	for l := range k.logs {
		for _, offset := range l.producers.expire(k.m.ExpiryMs(now), k.m.expirationMs.Load()) {
			if k.m.stopping() {
				return // the newest snapshot comes last, so the next process does the rest
			}
			l.shrinkSnapshot(offset)
		}
	}
}

// expire returns the snapshots if it has removed the last producer.
func (ps *Producers) expire(nowMs, expirationMs int64) (outdated []cluster.Offset) {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	wasEmpty := ps.table.IsEmpty()
	if ps.table.Expire(nowMs, expirationMs); wasEmpty || !ps.table.IsEmpty() {
		return nil
	}
	return slices.Clone(ps.snapshots)
}

// shrinkSnapshot leaves the transactions that were open at the offset: a replay from there needs them. After a failure the
// old file stays, which is as valid.
func (l *Log) shrinkSnapshot(offset cluster.Offset) {
	if !l.moving.TryLock() { // a move may be reading the file, or waiting for another disk
		return
	}
	defer l.moving.Unlock()
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.writer.Lock()
	outdated := l.producers.table.IsEmpty() && len(l.producers.hidden) == 0
	l.writer.Unlock()
	if !outdated || l.Failed() != nil {
		return
	}
	fsys, path := l.location.files.fs, l.location.filePath(offsetName(offset, snapshotSuffix))
	old, err := l.location.readSnapshot(offset)
	if rest := producers.OnlyTransactions(old); err == nil && len(rest) < len(old) {
		_ = vfs.ReplaceFile(fsys, path, rest, false)
	}
}
