package ensemble

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/metric"
	"understudy/internal/platform/queue"
)

// applier is the apply loop: the only goroutine that writes the tree. Its queue is bounded by raft
// (16 MiB of committed entries in flight) and by the clients' barriers.
type applier struct {
	m     *Member
	queue *queue.Mailbox[applyItem]

	// treeMu guards the tree and its subscriber. Only the apply loop locks it for writing, except
	// for SetSubscriber.
	treeMu     sync.RWMutex
	machine    *znode.Machine
	subscriber Subscriber

	applied atomic.Uint64 // index of the last applied entry
	term    atomic.Uint64 // its term
	// imported is the checksum of the state that the ensemble began with, 0 if it is not known. It is
	// needed until the ensemble has an id.
	imported atomic.Uint64

	// Figures since the start.
	entries, requests, expired atomic.Uint64
	propagation                metric.Times

	waiting []waitingBarrier // ordered by index

	sinceEntries  uint64 // since the last snapshot
	sinceBytes    atomic.Int64
	forceSnapshot bool // a snapshot is due, whatever was applied since the last one
}

// applyItem is one of: committed entries and the messages that answer raft when they are applied; a
// snapshot to take the tree from; barriers to run at an index; an order to write a snapshot.
type applyItem struct {
	entries       []*pb.Entry
	answers       []*pb.Message
	restore       *wal.SnapshotID
	barriers      []func(bool)
	index         uint64
	forceSnapshot bool
}

type waitingBarrier struct {
	index uint64
	run   []func(bool)
}

func (a *applier) put(item applyItem) { a.queue.Put(item) }

func (a *applier) run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			a.failBarriers()
			return
		case <-a.queue.Ready():
		}
		for _, item := range a.queue.Take() {
			if err := a.handle(item); err != nil {
				a.m.fail(err)
				a.failBarriers()
				return
			}
		}
	}
}

func (a *applier) handle(item applyItem) error {
	if item.restore != nil {
		if err := a.restore(*item.restore); err != nil {
			return err
		}
	}
	for _, e := range item.entries {
		if err := a.apply(e); err != nil {
			return err
		}
	}
	if len(item.barriers) > 0 {
		a.waiting = append(a.waiting, waitingBarrier{item.index, item.barriers})
		slices.SortStableFunc(a.waiting, func(x, y waitingBarrier) int { return int(int64(x.index) - int64(y.index)) })
	}
	a.runBarriers()
	if len(item.answers) > 0 {
		a.m.toRaft(item.answers)
	}
	a.forceSnapshot = a.forceSnapshot || item.forceSnapshot
	a.maybeSnapshot()
	return nil
}

// BatchOf returns the content of an entry. Raft's own entries (the empty one of a new leader) have
// none, and change nothing.
func BatchOf(e *pb.Entry) (batch znode.Batch, has bool, err error) {
	if r := rosterOf(e); r != nil && r.ShownMs != 0 {
		lines := Members{Peers: r.Members()}.List().Lines()
		return znode.Batch{TimeMs: r.ShownMs, Requests: []znode.Request{{Kind: znode.KindMembers, Body: []byte(lines)}}}, true, nil
	}
	if e.GetType() != pb.EntryNormal || len(e.GetData()) == 0 {
		return batch, false, nil
	}
	if batch, err = znode.DecodeBatch(e.GetData()); err != nil {
		return batch, false, fmt.Errorf("ensemble: cannot apply log entry %d: %w", e.GetIndex(), err)
	}
	return batch, true, nil
}

// apply applies one entry.
func (a *applier) apply(e *pb.Entry) error {
	index := e.GetIndex()
	switch applied := a.applied.Load(); {
	case index <= applied:
		return nil
	case index > applied+1:
		return fmt.Errorf("ensemble: log entry %d follows entry %d", index, applied)
	}
	batch, has, err := BatchOf(e)
	if err != nil {
		return err
	}
	if r := rosterOf(e); r != nil {
		// Before a snapshot can include the entry: after a restart, nothing would bring the list again.
		if err := a.m.storeRoster(r, ".applied"); err != nil {
			return err
		}
	}
	if has {
		a.applyBatch(e.GetTerm(), &batch)
		if err := a.m.join(ensembleOf(&batch), ".applied"); err != nil {
			return err
		}
		a.entries.Add(1)
		a.requests.Add(uint64(len(batch.Requests)))
	}
	a.term.Store(e.GetTerm())
	a.applied.Store(index)
	a.sinceEntries++
	a.sinceBytes.Add(int64(len(e.GetData())))
	return nil
}

// flusher is a Subscriber that wants to know when a run of Applied calls has ended: the apply loop
// calls Flush, without the tree's lock, so that the subscriber can act once for all of them.
type flusher interface{ Flush() }

// applyBatch applies a batch under the tree's write lock, and tells the subscriber and the
// sessions' clock.
func (a *applier) applyBatch(term uint64, b *znode.Batch) {
	m := a.m
	own := b.Origin == m.config.ID && b.Incarnation == m.forward.incarnation
	var expired []expiredSession
	gap := false

	a.treeMu.Lock()
	machine, subscriber := a.machine, a.subscriber
	next := machine.NextSequence(b.Origin, b.Incarnation)
	machine.Apply(term, b, func(i int, r *znode.Result) {
		req := &b.Requests[i]
		sequence := b.FirstSequence + uint64(i)
		if b.Origin != 0 && (b.FirstSequence > next || sequence < next) {
			// Skipped: the batch came too early, or this request was applied before.
			gap = gap || b.FirstSequence > next
			return
		}
		if e, ok := m.sessions.applied(req, r); ok {
			expired = append(expired, e)
		}
		var token any
		if own {
			token = m.forward.done(sequence)
		}
		if subscriber != nil {
			subscriber.Applied(req, r, token)
		}
	})
	a.raiseIncarnation()
	a.treeMu.Unlock()
	if f, ok := subscriber.(flusher); ok {
		f.Flush()
	}

	a.expired.Add(uint64(len(expired)))
	if b.Origin != 0 {
		a.propagation.Add(m.config.wall(m.config.now()).Sub(time.UnixMilli(b.TimeMs)))
	}
	for _, e := range expired {
		m.logger.Info("session expired", "session", fmt.Sprintf("0x%x", uint64(e.id)), "reason", e.reason)
	}
	if own {
		m.events.Wake() // the window to the leader moved
	}
	if gap {
		origin := b.Origin
		m.events.Put(func(l *loop) {
			delete(l.proposer.proposed, origin) // so that the origin can send the missing requests again
			if own {
				l.cursor.back()
			}
		})
	}
}

// raiseIncarnation takes a larger incarnation if this member's earlier process had a later one than this
// process: Apply would skip every request. That happens to a member that lost its disk and whose
// clock is behind.
func (a *applier) raiseIncarnation() {
	if a.m.forward.raiseIncarnation(a.machine.Incarnation(a.m.config.ID), a.m.log.Incarnation()) {
		a.m.events.Put(func(l *loop) { l.cursor.back() })
	}
}

// noteImport is called when the tree comes from a snapshot; index is 0 if there was none.
func (a *applier) noteImport(index uint64) {
	if index > 0 {
		a.m.snapshots.note(a.machine.LastZxid())
	}
	if index == importedIndex && !a.m.members.alone() && a.m.log.Ensemble() == 0 {
		a.imported.Store(a.machine.Checksum())
	}
}

// restore replaces the tree with that of a snapshot.
func (a *applier) restore(id wal.SnapshotID) error {
	if newest := a.m.log.NewestSnapshot(); newest.Index > id.Index {
		id = newest // installed since then, and the older one's file is deleted
	}
	if id.Index <= a.applied.Load() {
		return nil
	}
	machine, err := readSnapshot(a.m.log, id)
	if err != nil {
		return err
	}
	m := a.m
	a.treeMu.Lock()
	a.machine = machine
	m.sessions.restored()
	if a.subscriber != nil {
		a.subscriber.Reset()
	}
	dropped := m.forward.skipTo(machine.NextSequence(m.config.ID, m.forward.incarnation))
	a.noteImport(id.Index)
	a.raiseIncarnation()
	subscriber := a.subscriber
	a.treeMu.Unlock()
	a.term.Store(id.Term)
	a.applied.Store(id.Index)
	a.sinceEntries = 0
	a.sinceBytes.Store(0)
	drop(subscriber, dropped)
	m.events.Wake()
	m.logger.Info("state replaced by a snapshot", "index", id.Index, "term", id.Term)
	return nil
}

// view calls f with the tree under its read lock.
func (a *applier) view(f func(*znode.Machine)) {
	a.treeMu.RLock()
	defer a.treeMu.RUnlock()
	f(a.machine)
}

func (a *applier) currentSubscriber() Subscriber {
	a.treeMu.RLock()
	defer a.treeMu.RUnlock()
	return a.subscriber
}

func (a *applier) runBarriers() {
	applied := a.applied.Load()
	for len(a.waiting) > 0 && a.waiting[0].index <= applied {
		for _, f := range a.waiting[0].run {
			f(true)
		}
		a.waiting = a.waiting[1:]
	}
}

func (a *applier) failBarriers() {
	for _, item := range a.queue.Take() {
		for _, f := range item.barriers {
			f(false)
		}
	}
	for _, w := range a.waiting {
		for _, f := range w.run {
			f(false)
		}
	}
	a.waiting = nil
}

// maybeSnapshot starts a snapshot if one is due and none is in progress.
func (a *applier) maybeSnapshot() {
	m := a.m
	if a.sinceEntries < m.config.SnapshotEntries && a.sinceBytes.Load() < m.config.SnapshotBytes && !a.forceSnapshot {
		return
	}
	a.forceSnapshot = false // one that is in progress is newer than the damaged one, too
	if !m.snapshots.saving.CompareAndSwap(false, true) {
		return
	}
	a.sinceEntries = 0
	a.sinceBytes.Store(0)
	a.treeMu.Lock()
	frozen := a.machine.Freeze()
	a.treeMu.Unlock()
	id := wal.SnapshotID{Index: a.applied.Load(), Term: a.term.Load()}
	m.runAsync(func() {
		defer m.snapshots.saving.Store(false)
		m.snapshots.save(id, frozen)
	})
}

// expiredSession is a session that this leader decided to end, and whose end is applied.
type expiredSession struct {
	id     sessionID
	reason string
}
