package replication

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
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

// syncFollowed fsyncs the durable logs that have grown since the last fetch, many at the same time.
// The next request waits for it.
func (f *fetcher) syncFollowed() {
	f.mu.Lock()
	states := f.unsynced
	f.unsynced = nil
	f.mu.Unlock()
	if len(states) == 0 {
		return
	}
	errs := make([]error, len(states))
	f.m.background.Each(len(states), logdir.ParallelSyncsMax, func(i int) {
		h := states[i].host
		errs[i] = h.watchSync(h.log.SyncTo)
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, state := range states {
		if errs[i] != nil && !state.removed {
			f.partFailedLocked(state, errs[i]) // delayed; afterwards it is in unsynced again
		}
	}
}

// buildSynced builds the next request when all logs are fsynced. Partitions may be added during an
// fsync, and then need one, too.
func (f *fetcher) buildSynced() *kmsg.FetchRequest {
	for {
		f.syncFollowed()
		f.mu.Lock()
		if len(f.unsynced) == 0 {
			defer f.mu.Unlock()
			return f.buildLocked()
		}
		f.mu.Unlock()
	}
}

// noteUnsyncedLocked has a partition's log fsynced before the next request, if necessary.
func (f *fetcher) noteUnsyncedLocked(state *fetchState) {
	if state.host.durable.Load() && state.host.log.SyncedOffset() < state.next.offset {
		f.unsynced = append(f.unsynced, state)
	}
}
