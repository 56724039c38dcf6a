package replication

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// A topic with flush.messages=1 is durable: an acknowledgement with acks=all means that every
// in-sync replica has fsynced the records. Kafka fsyncs inside each append. Here appends continue
// during an fsync, and the next one covers them all (group commit).
//
//   - The leader's high watermark does not pass the end of its fsynced records
//     (partition.Replica.Synced).
//   - A follower fsyncs the records of a response before its next fetch, whose offset
//     acknowledges them. Before its first fetch it fsyncs the records that are in its log, which
//     may only be in the page cache.

// setDurableLocked applies the topic's configuration. The caller then calls syncSoonLocked.
func (h *hosted) setDurableLocked(flushMessages int64) {
	durable := flushMessages == 1 || cluster.RulesOf(h.tp.Topic).Fsync
	h.durable.Store(durable)
	h.replica.SetDurable(durable, h.log.SyncedOffset())
}

// syncSoonLocked has the log of a durable leader fsynced in the background, unless that is in
// progress.
func (h *hosted) syncSoonLocked() {
	if !h.durable.Load() || h.syncing || !h.replica.IsLeader() || h.log.SyncedOffset() >= h.log.EndOffset() {
		return
	}
	h.syncing = true
	h.m.background.Loop(func(ctx context.Context) {
		for h.syncOnce(ctx) {
		}
	})
}

// syncOnce fsyncs the records that are in the log now. It reports whether there are more.
func (h *hosted) syncOnce(ctx context.Context) (more bool) {
	err := h.watchSync(h.log.SyncInTurn)
	effects := takeEffects()
	defer effects.run() // after the lock
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil && h.log.Failed() != nil {
		h.syncing = false
		return false
	}
	// After any other error, the log has been truncated since then: look again.
	env := h.environment()
	synced := h.log.SyncedOffset()
	if h.replica.Synced(synced, &env) {
		h.highWatermarkMovedLocked(effects)
	}
	h.syncing = h.durable.Load() && h.replica.IsLeader() && synced < h.log.EndOffset() && ctx.Err() == nil
	return h.syncing
}

// flush answers cluster.FlushTimestamp, whatever the replica's role.
func (m *Manager) flush(tp cluster.TopicPartition, mayWait bool) error {
	h, err := m.usable(tp)
	if err != nil {
		return err
	}
	if !mayWait {
		return commitlog.ErrWouldWait
	}
	err = h.watchSync(h.log.SyncTo)
	if err != nil && h.log.Failed() == nil { // it has been truncated
		return kerr.OffsetNotAvailable
	}
	return err
}
