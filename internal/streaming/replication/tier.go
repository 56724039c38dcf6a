package replication

import (
	"context"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// Tier has the records between a log's start and its local start. Only the methods with a context wait for its store.
type Tier interface {
	// Prepare has the records at an offset downloaded. soon says that this has just begun. Manager.WakeReaders is called
	// when it ends.
	Prepare(log *commitlog.Log, from cluster.Offset) (ready, soon bool)
	// Read is commitlog.Reader.ReadRecords, or Read without onlyRecords. The slice is empty while the records are not ready.
	Read(log *commitlog.Log, from, upTo cluster.Offset, maxBytes int, minOne, onlyRecords, committed bool) (*commitlog.Slice, error)
	// FetchWait is how long a fetch waits for that.
	FetchWait() time.Duration
	// Search finds the first remote record from a time on; with largest, from the latest time of any, if that is no earlier.
	Search(ctx context.Context, log *commitlog.Log, timestampMs int64, largest bool) (commitlog.TimestampOffset, bool, error)
	// LastCopied returns the last offset that has a copy, or NoOffset.
	LastCopied(ctx context.Context, log *commitlog.Log) (cluster.Offset, error)
	// Beginning finds a remote segment that reaches the leader's local start. endOf asks where an epoch ends in the
	// leader's log, and returns NoOffset if that log lacks it.
	Beginning(ctx context.Context, log *commitlog.Log, localStart cluster.Offset,
		endOf func(cluster.LeaderEpoch) (cluster.Offset, error)) (commitlog.Beginning, error)
	// Holds reports whether a new leader must wait for Manager.Release. Wake is called when it does.
	Holds(log *commitlog.Log, epoch cluster.LeaderEpoch, unclean bool) bool
	Wake()
	// TopicDeleted is called before the log of a deleted topic is removed.
	TopicDeleted(log *commitlog.Log)
}

// tierSearchTimeout bounds how long a ListOffsets request waits for the store, and so do later requests of its connection.
const tierSearchTimeout = 10 * time.Second

// SetTier turns tiered storage on. Call it before the first LeaderAndISR.
func (m *Manager) SetTier(tier Tier) { m.tier = tier }

// WakeReaders makes the waiting consumers of a partition look again.
func (m *Manager) WakeReaders(tp cluster.TopicPartition) {
	if h := m.partitions.get(tp); h != nil {
		effects := takeEffects()
		h.mu.Lock()
		h.waiters.wakeConsumers(h.log.LocalStartOffset(), effects)
		h.mu.Unlock()
		effects.run()
	}
}

// Leads reports whether this broker leads the partition of a log, and may act on that.
func (m *Manager) Leads(log *commitlog.Log) bool {
	h, err := m.leaderAccess(log.TopicPartition(), cluster.NoLeaderEpoch)
	return err == nil && h.log == log && h.mayLead() == nil
}

// RaiseStart is DeleteRecords for one log. After a nil error, all in-sync replicas have saved that start.
func (m *Manager) RaiseStart(log *commitlog.Log, to cluster.Offset, done func(error)) {
	parts := []DeleteRecordsPart{{TP: log.TopicPartition(), Before: to}}
	m.deleteRecords(parts, log, m.config.SocketTimeout, func(results []DeleteRecordsResult) { done(results[0].Err) })
}

// RecordReader is a commitlog.Reader, for consumers.
type RecordReader interface {
	ReadRecords(from cluster.Offset, maxBytes int, upTo cluster.Offset, minOne bool) (*commitlog.Slice, error)
}

// BothTiers extends a reader to the remote records. Its slice is empty while those are being downloaded.
func (m *Manager) BothTiers(local commitlog.Reader) RecordReader { return bothTiers{local, m.tier} }

type bothTiers struct {
	local commitlog.Reader
	tier  Tier
}

func (b bothTiers) ReadRecords(from cluster.Offset, maxBytes int, upTo cluster.Offset, minOne bool) (*commitlog.Slice, error) {
	slice, err := b.local.ReadRecords(from, maxBytes, upTo, minOne)
	if err != nil && b.tier != nil && from < b.local.Log.LocalStartOffset() {
		return b.tier.Read(b.local.Log, from, upTo, maxBytes, minOne, true, false)
	}
	return slice, err
}

// remoteIsReady reports whether a fetch has remote records to return, and no more are about to arrive.
func (op *fetchOp) remoteIsReady(parts []FetchPart, views []view) bool {
	some, more := false, false
	for i := range views {
		if v := &views[i]; v.remote {
			ready, soon := op.m.tier.Prepare(v.host.log, parts[i].FetchOffset)
			some, more = some || ready, more || soon
		}
	}
	return some && !more
}

// search finds a record by time in both tiers. The local one comes first, because its records can leave it in between.
func (h *hosted) search(timestampMs int64, ticket *commitlog.Ticket, mayWait bool, until time.Time) (found commitlog.TimestampOffset, ok bool, err error) {
	reader, largest := commitlog.Reader{Log: h.log, MayWait: mayWait, Ticket: ticket}, timestampMs == timestampMaximum
	if largest {
		found, ok, err = reader.MaxTimestampOffset()
		timestampMs = found.TimestampMs
	} else {
		found, ok, err = reader.OffsetForTimestamp(timestampMs)
	}
	if err != nil || !h.log.HasRemote() {
		return found, ok, err
	}
	err = h.m.askTier(mayWait, until, func(ctx context.Context) error {
		earlier, exists, err := h.m.tier.Search(ctx, h.log, timestampMs, largest)
		if exists {
			found, ok = earlier, true
		}
		return err
	})
	return found, ok, err
}

// lastCopied answers timestampLatestTiered.
func (h *hosted) lastCopied(mayWait bool, until time.Time) (last cluster.Offset, err error) {
	if last = cluster.NoOffset; h.log.Config().Tiered || h.log.HasRemote() {
		err = h.m.askTier(mayWait, until, func(ctx context.Context) (err error) {
			last, err = h.m.tier.LastCopied(ctx, h.log)
			return err
		})
	}
	return last, err
}

func (m *Manager) askTier(mayWait bool, until time.Time, ask func(context.Context) error) error {
	if m.tier == nil {
		return nil
	}
	if !mayWait {
		return commitlog.ErrWouldWait
	}
	ctx, cancel := m.background.WithTimeout(context.Background(), until.Sub(m.background.Now()))
	defer cancel()
	return ask(ctx)
}
