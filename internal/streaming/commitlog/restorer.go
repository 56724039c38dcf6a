package commitlog

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// Restorer joins a log with records that only tiered storage still has. For its changes, the caller excludes appends.
type Restorer struct{ Log *Log }

// Reach returns the leader epochs as far back as the log remembers them, and its local start after any LowerStart.
func (r Restorer) Reach() (epochs []cluster.EpochStart, localStart cluster.Offset) {
	r.Log.writer.Lock()
	defer r.Log.writer.Unlock()
	return r.reachLocked()
}

func (r Restorer) reachLocked() (epochs []cluster.EpochStart, localStart cluster.Offset) {
	now, past := r.Log.published.view(), r.Log.History()
	if past.Committed != now.logStart || len(past.Epochs) == 0 {
		return r.Log.Epochs(), now.start
	}
	epochs = slices.CompactFunc(append(past.Epochs, r.Log.Epochs()...), func(a, b cluster.EpochStart) bool { return a.Epoch == b.Epoch })
	return epochs, max(now.segments[0].base, epochs[0].Start)
}

// LowerStart undoes AdvanceStart, durably.
func (r Restorer) LowerStart(to cluster.Offset) error {
	l, p := r.Log, r.Log.published
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if err := l.Failed(); err != nil || to >= l.StartOffset() {
		return err
	}
	l.writer.Lock()
	epochs, localStart := r.reachLocked()
	for _, e := range slices.Backward(epochs) {
		if l.epochs.learn(e.Epoch, max(e.Start, to)); e.Start <= to {
			break
		}
	}
	l.epochs.cutHistory(to)
	p.Lock()
	p.logStart, p.start = to, max(to, localStart)
	p.assertOffsetsLocked()
	p.Unlock()
	l.writer.Unlock()
	if err := l.pinStart(); err != nil {
		return l.location.failUnlessFull(err)
	}
	return nil
}

// Continue is StartAfterRemote for a leader. If the log was lost, Truncations lists the records after the copies.
func (r Restorer) Continue(logStart cluster.Offset, b Beginning) error {
	l, lost := r.Log, r.Log.LostFolder()
	err := l.StartAfterRemote(logStart, b)
	if err == nil && lost {
		l.removed.add(Truncation{From: l.EndOffset(), End: math.MaxInt64, Committed: math.MaxInt64, TimeMs: l.location.nowMs()})
	}
	return err
}

// Undecided returns the transactions that are open although all records are remote. Only records of ended transactions
// are copied, so their markers are lost, and no coordinator will send them again.
func (r Restorer) Undecided() []producers.State {
	if now := r.Log.published.view(); now.logStart == now.start || now.start < now.end {
		return nil
	}
	return inTransaction(r.Log.producers.List())
}

// AbortUndecided ends these transactions. Any of them may have been aborted, so none may be served as committed.
func (r Restorer) AbortUndecided(epoch cluster.LeaderEpoch) error {
	options := AppendOptions{LeaderEpoch: epoch, Origin: Coordinator, NowMs: r.Log.location.nowMs()}
	for _, p := range r.Undecided() {
		abort := record.Marker{Type: record.Abort, CoordinatorEpoch: max(p.CoordinatorEpoch, 0)}
		if _, err := r.Log.AppendLeader(record.BuildMarker(abort, p.ProducerID, p.Epoch, epoch, options.NowMs), options); err != nil {
			return err
		}
	}
	return nil
}

// Filler returns a segment without records, which leads consumers from a remote segment to the offset next. Its index
// aborts the transactions whose markers may have been in between. epochs are those of the log. It is not to be closed.
func Filler(after Beginning, next cluster.Offset, epochs []cluster.EpochStart) (*Sealed, error) {
	if cluster.Offset(len(after.open)) > next-after.next {
		return nil, fmt.Errorf("commitlog: the offsets %d to %d cannot end %d transactions", after.next, next-1, len(after.open))
	}
	filler := &Sealed{First: after.next, Next: next, Snapshot: new(producers.Table).Snapshot()}
	for i, p := range after.open {
		entry := abortedEntry{producerID: p.ProducerID, first: p.TxnFirstOffset, last: after.next + cluster.Offset(i)}
		filler.TxnIndex = entry.append(filler.TxnIndex)
	}
	var cache epochCache
	for _, e := range epochs {
		cache.assign(e.Epoch, e.Start)
	}
	cache.truncateFromEnd(next)
	filler.EpochCheckpoint = encodeEpochs(cache.entries)
	cache.truncateFromStart(after.next)
	batch := record.Placeholder(next-1, cache.forOffset(next-1))
	filler.Epochs, filler.Batches = epochStarts(cache.entries), io.NewSectionReader(bytes.NewReader(batch), 0, int64(len(batch)))
	return filler, nil
}

// CheckpointedEpochs returns the entries of a leader epoch checkpoint for the offsets from first to before next.
func CheckpointedEpochs(checkpoint []byte, first, next cluster.Offset) ([]cluster.EpochStart, error) {
	entries, err := decodeEpochs(checkpoint)
	cache := epochCache{entries: entries}
	cache.truncateFromEnd(next)
	cache.truncateFromStart(first)
	return epochStarts(cache.entries), err
}
