package fetcher

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

// The versions of Kafka 3.9. The connection may lower them, so a request has the fields of older ones, too.
const (
	fetchVersion          = 17
	fetchVersionWithoutID = 12
)

const (
	// preemptGrace is how long the fetcher still waits for an answer when other partitions are
	// ready to be fetched. The leader may hold a fetch for half a second. A partition whose leader
	// has just changed must not wait for that, because appends with acks=all would wait, too.
	preemptGrace = 3 * time.Millisecond
	// An interruption ends the session, and the next request names all partitions again. In a wave of
	// elections, a session with manyPartitions would never be complete. So for shortFetchPeriod after it
	// got partitions, such a fetcher asks the leader to answer within shortFetchWait, and waits for that.
	manyPartitions   = 100
	shortFetchPeriod = 2 * time.Second
	shortFetchWait   = 10 * time.Millisecond
	// With hugeSession partitions, a new session takes about as long as hugeWait, so the fetcher
	// waits for the answer at all times.
	hugeSession = 10_000
	hugeWait    = 500 * time.Millisecond
	// longPreemptGrace replaces preemptGrace in both cases. After it, the connection is probably dead.
	longPreemptGrace = 10 * time.Second
	// partBackoffMax and linkBackoffMax are the longest delays after repeated failures of a partition
	// and of the connection.
	partBackoffMax = time.Second
	linkBackoffMax = 200 * time.Millisecond
	// idleBeforeRetiring is how long a fetcher without partitions keeps its connection.
	idleBeforeRetiring = time.Second
)

type fetcherKey struct {
	leader cluster.BrokerID
	number int
}

// fetcher fetches from one leader. It uses one incremental session (KIP-227) on one connection,
// with one request at a time. Only its loop communicates with the leader. Partitions are added and
// removed under mu.
type fetcher struct {
	*Config
	set    *Set
	key    fetcherKey
	logger *slog.Logger
	wake   queue.Signal // partitions were added or removed, or an attempt to connect has ended

	mu        sync.Mutex
	parts     map[cluster.TopicPartition]*fetchState
	byID      map[partitionID]*fetchState
	changed   []*fetchState // partitions that the next request may have to name
	forgotten []*fetchState // removed partitions that the leader's session still has
	delayed   []*fetchState
	unsynced  []*fetchState // durable partitions to be fsynced before the next request
	unsaved   []*fetchState // partitions whose log starts wait for saveStarts
	saving    bool          // saveStarts runs
	nameless  int           // number of partitions without a topic id: they require version 12
	urgent    bool          // a partition is ready that the request in flight does not name
	// endpoint is the leader's address from the last order that had one.
	endpoint cluster.Endpoint
	answers  Answers

	// Used by the loop alone, or in its place under exchange.mu.

	client       peers.Connection
	next         nextConnection
	sessionID    int32
	sessionEpoch int32 // 0: the next request is a full one
	version      int16
	asked        time.Time     // when the last request was built
	grown        time.Time     // when a request last named added partitions
	grace        time.Duration // of the request in flight: see preemptGrace
	retry        background.Retry
	stall        stall
	breaks       int   // see Fetched
	forgone      int32 // of TotalMaxBytes, because of a quota
}

type partitionID struct {
	topic     cluster.TopicID
	partition int32
}

// fetchState is the state of one partition in a fetcher. It is guarded by fetcher.mu.
type fetchState struct {
	Order
	replica   Replica // the sink, if it is one
	next      Position
	sent      Position // the last one that the leader's session got
	session   bool     // the leader's session has the partition
	listed    bool     // in fetcher.changed
	removed   bool
	lagging   bool // the last answer did not have all committed records
	retry     background.Retry
	retryAt   time.Time // zero: ready to be fetched
	delayedAt int       // index in fetcher.delayed, unless retryAt is zero

	savedStart cluster.Offset // the log start that is known to be on disk
	sentStart  cluster.Offset // savedStart as of the last request that named the partition
	unsaved    bool           // in fetcher.unsaved
}

func (s *fetchState) throttle() time.Duration {
	if !s.lagging || s.replica == nil {
		return 0
	}
	return s.replica.Throttle()
}

// fetcherNumber spreads partitions over a leader's fetchers as Kafka does
// (AbstractFetcherManager.getFetcherId).
func fetcherNumber(tp cluster.TopicPartition, count int) int {
	hash := 31*cluster.JavaStringHash(tp.Topic) + tp.Partition
	if hash == -1<<31 {
		return 0
	}
	return int(max(hash, -hash)) % count
}

func (f *fetcher) add(order Order, from Position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removeLocked(order.TP)
	state := &fetchState{Order: order, next: from, retry: background.Retry{First: f.Backoff, Last: partBackoffMax}}
	state.replica, _ = order.Sink.(Replica)
	f.parts[order.TP] = state
	if order.TopicID.IsZero() {
		f.nameless++
	} else {
		f.byID[partitionID{order.TopicID, order.TP.Partition}] = state
	}
	f.listLocked(state)
	f.noteUnsyncedLocked(state)
	f.urgent = true
	if order.Endpoint.Host != "" {
		f.endpoint = order.Endpoint
	}
	f.wake.Wake()
}

// orderOf returns the order for a partition and its position, unless the order has ended.
func (f *fetcher) orderOf(tp cluster.TopicPartition) (order Order, next Position, fetching bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	state, fetching := f.parts[tp]
	if fetching {
		order, next = state.Order, state.next
		order.Endpoint = f.endpoint
	}
	return order, next, fetching
}

func (f *fetcher) listLocked(state *fetchState) {
	if !state.listed {
		state.listed = true
		f.changed = append(f.changed, state)
	}
}

func (f *fetcher) remove(tp cluster.TopicPartition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removeLocked(tp)
	f.wake.Wake()
}

func (f *fetcher) removeLocked(tp cluster.TopicPartition) {
	state := f.parts[tp]
	if state == nil {
		return
	}
	state.removed = true
	delete(f.parts, tp)
	if state.TopicID.IsZero() {
		f.nameless--
	} else {
		delete(f.byID, partitionID{state.TopicID, tp.Partition})
	}
	if state.session {
		f.forgotten = append(f.forgotten, state)
	}
	f.undelayLocked(state)
}

func (f *fetcher) undelayLocked(state *fetchState) {
	if state.retryAt.IsZero() {
		return
	}
	last := f.delayed[len(f.delayed)-1]
	f.delayed[state.delayedAt], last.delayedAt = last, state.delayedAt
	f.delayed = slices.Delete(f.delayed, len(f.delayed)-1, len(f.delayed))
}

// run sends a request, processes the response, and immediately sends the next request. The offsets
// in that request acknowledge the new records. So the leader knows after one round trip that they
// are replicated.
func (f *fetcher) run(ctx context.Context) {
	defer f.disconnect()
	f.stall.count = f.set.stallsOf(f.key.leader)
	defer f.stall.end()
	for ctx.Err() == nil {
		if !f.anyReady() {
			f.stall.end()
			if f.idle(ctx) {
				return
			}
			continue
		}
		if f.client == nil && !f.connect(ctx) {
			f.pause(ctx)
			continue
		}
		if err := f.fetch(ctx); err != nil && !errors.Is(err, errPreempted) && ctx.Err() == nil {
			f.fail("fetch failed", err)
			f.pause(ctx)
		}
	}
}

// anyReady ends the delays that have passed, and reports whether there is a partition to fetch.
func (f *fetcher) anyReady() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.undelayDueLocked(f.Runner.Now())
	return len(f.parts) > len(f.delayed)
}

func (f *fetcher) undelayDueLocked(now time.Time) {
	kept := f.delayed[:0]
	for _, state := range f.delayed {
		if pause := state.throttle(); pause > 0 && !state.retryAt.After(now) {
			state.retryAt = now.Add(pause)
		}
		if state.retryAt.After(now) {
			state.delayedAt = len(kept)
			kept = append(kept, state)
			continue
		}
		state.retryAt = time.Time{}
		f.listLocked(state)
		f.noteUnsyncedLocked(state)
	}
	clear(f.delayed[len(kept):])
	f.delayed = kept
}

// nextRetryLocked returns when the first delayed partition is ready; zero if none is delayed.
func (f *fetcher) nextRetryLocked() (at time.Time) {
	for _, state := range f.delayed {
		at = earlier(at, state.retryAt)
	}
	return at
}

// earlier returns the first of two times. The zero time is never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// idle waits for a partition to fetch. It reports whether the fetcher has ended instead.
func (f *fetcher) idle(ctx context.Context) (ended bool) {
	f.mu.Lock()
	until := f.nextRetryLocked()
	empty := len(f.parts) == 0
	f.mu.Unlock()
	if empty {
		until = f.Runner.Now().Add(idleBeforeRetiring)
	}
	if !f.Runner.Wait(ctx, until, f.wake.Ready()) {
		return true
	}
	return empty && !f.Runner.Now().Before(until) && f.set.retire(f)
}

// pause waits after a failure of the connection, at first for 10 ms. Added or removed partitions do
// not end it early: they would not reach the leader either.
func (f *fetcher) pause(ctx context.Context) {
	f.Runner.Wait(ctx, f.Runner.Now().Add(f.retry.Next()))
}

// fail closes the connection. It logs the first of several failures in a row as a warning.
func (f *fetcher) fail(what string, err error) {
	level := slog.LevelWarn
	if f.retry.Failing() {
		level = slog.LevelDebug
	}
	f.logger.Log(context.Background(), level, what, "err", err)
	f.disconnect()
}
