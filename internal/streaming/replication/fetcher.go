package replication

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

// Versions of a follower's requests at inter.broker.protocol.version 3.9. As in Kafka, brokers do
// not negotiate them.
const (
	fetchVersion          = 17
	fetchVersionWithoutID = 12
	listOffsetsVersion    = 9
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
	m      *Manager
	key    fetcherKey
	logger *slog.Logger
	wake   queue.Signal // partitions were added or removed, or an attempt to connect has ended

	mu        sync.Mutex
	parts     map[cluster.TopicPartition]*fetchState
	byID      map[partitionID]*fetchState
	changed   []*fetchState        // partitions that the next request may have to name
	forgotten []forgottenPartition // removed partitions that the leader's session still has
	delayed   []*fetchState
	unsynced  []*fetchState // durable partitions to be fsynced before the next request
	unsaved   []*fetchState // partitions whose log starts wait for saveStarts
	saving    bool          // saveStarts runs
	nameless  int           // number of partitions without a topic id: they require version 12
	urgent    bool          // a partition is ready that the request in flight does not name
	// endpoint is the leader's address from LeaderAndIsr. It is used while the metadata cache lacks
	// the leader.
	endpoint cluster.Endpoint

	// Used by the loop alone.

	client       peers.Connection
	next         nextConnection
	sessionID    int32
	sessionEpoch int32 // 0: the next request is a full one
	version      int16
	grown        time.Time     // when a request last named added partitions
	grace        time.Duration // of the request in flight: see preemptGrace
	retry        background.Retry
	stall        stall
}

type partitionID struct {
	topic     cluster.TopicID
	partition int32
}

type forgottenPartition struct {
	tp cluster.TopicPartition
	id cluster.TopicID
}

// fetchState is the state of one partition in a fetcher. It is guarded by fetcher.mu.
type fetchState struct {
	host       *hosted
	topicID    cluster.TopicID
	epoch      cluster.LeaderEpoch
	next       position
	sent       position // the last one that the leader's session got
	session    bool     // the leader's session has the partition
	listed     bool     // in fetcher.changed
	removed    bool
	moved      atomic.Bool // to another fetcher; set under the role lock
	skipping   atomic.Bool // the task of skipRemote runs
	skipFailed bool        // its last one has failed; guarded by skipping
	lagging    bool        // the last answer did not have all committed records
	retry      background.Retry
	retryAt    time.Time // zero: ready to be fetched
	delayedAt  int       // index in fetcher.delayed, unless retryAt is zero

	savedStart cluster.Offset // the log start that is known to be on disk
	sentStart  cluster.Offset // savedStart as of the last request that named the partition
	unsaved    bool           // in fetcher.unsaved
}

// position is a follower's state of a partition, as a fetch names it.
type position struct {
	offset    cluster.Offset
	lastEpoch cluster.LeaderEpoch
	logStart  cluster.Offset
}

// followOrder is an order to fetch a partition.
type followOrder struct {
	host     *hosted
	leader   cluster.BrokerID
	epoch    cluster.LeaderEpoch
	topicID  cluster.TopicID
	endpoint cluster.Endpoint // the leader's; zero if LeaderAndIsr did not have it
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

// handOver removes a partition, and returns the order for another fetcher if this one still fetched
// it. The caller holds the role lock. A response that is being processed has no effect afterwards.
func (f *fetcher) handOver(h *hosted) (order followOrder, fetching bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	state := f.parts[h.tp]
	if state == nil {
		return followOrder{}, false
	}
	state.moved.Store(true)
	f.removeLocked(h.tp)
	f.wake.Wake()
	return followOrder{host: h, leader: f.key.leader, epoch: state.epoch, topicID: state.topicID, endpoint: f.endpoint}, true
}

func (f *fetcher) add(order followOrder) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removeLocked(order.host.tp)
	state := &fetchState{
		host: order.host, topicID: order.topicID, epoch: order.epoch,
		next: positionOf(order.host.log, order.epoch), retry: f.partRetry(),
	}
	f.parts[order.host.tp] = state
	f.nameLocked(state)
	f.listLocked(state)
	f.noteUnsyncedLocked(state)
	f.urgent = true
	if order.endpoint.Host != "" {
		f.endpoint = order.endpoint
	}
	f.wake.Wake()
}

func (f *fetcher) partRetry() background.Retry {
	return background.Retry{First: f.m.config.FetchBackoff, Last: partBackoffMax}
}

func (f *fetcher) nameLocked(state *fetchState) {
	if state.topicID.IsZero() {
		f.nameless++
	} else {
		f.byID[partitionID{state.topicID, state.host.tp.Partition}] = state
	}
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
	if state.topicID.IsZero() {
		f.nameless--
	} else {
		delete(f.byID, partitionID{state.topicID, tp.Partition})
	}
	if state.session {
		f.forgotten = append(f.forgotten, forgottenPartition{tp, state.topicID})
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

func (f *fetcher) rename(tp cluster.TopicPartition, id cluster.TopicID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.parts[tp]
	if old == nil || old.topicID == id {
		return
	}
	f.removeLocked(tp)
	state := &fetchState{host: old.host, topicID: id, epoch: old.epoch, next: old.next, retry: f.partRetry()}
	f.parts[tp] = state
	f.nameLocked(state)
	f.listLocked(state)
	f.urgent = true
	f.wake.Wake()
}

// run sends a request, processes the response, and immediately sends the next request. The offsets
// in that request acknowledge the new records. So the leader knows after one round trip that they
// are replicated.
func (f *fetcher) run(ctx context.Context) {
	defer f.disconnect()
	f.stall.count = f.m.stallsOf(f.key.leader)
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
		response, err := f.exchange(ctx, f.buildSynced())
		switch {
		case errors.Is(err, errPreempted):
		case err != nil:
			if ctx.Err() == nil {
				f.fail("fetch failed", err)
				f.pause(ctx)
			}
		default:
			if err := f.process(ctx, response); err != nil {
				f.fail("fetch failed", err)
				f.pause(ctx)
			}
		}
	}
}

// anyReady ends the delays that have passed, and reports whether there is a partition to fetch.
func (f *fetcher) anyReady() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.undelayDueLocked(f.m.background.Now())
	return len(f.parts) > len(f.delayed)
}

func (f *fetcher) undelayDueLocked(now time.Time) {
	kept := f.delayed[:0]
	for _, state := range f.delayed {
		if pause := f.m.throttles.pause(state); pause > 0 && !state.retryAt.After(now) {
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
		until = f.m.background.Now().Add(idleBeforeRetiring)
	}
	if !f.m.background.Wait(ctx, until, f.wake.Ready()) {
		return true
	}
	return empty && !f.m.background.Now().Before(until) && f.m.fetchers.retire(f)
}

// pause waits after a failure of the connection, at first for 10 ms. Added or removed partitions do
// not end it early: they would not reach the leader either.
func (f *fetcher) pause(ctx context.Context) {
	f.m.background.Wait(ctx, f.m.background.Now().Add(f.retry.Next()))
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

var errPreempted = errors.New("the fetch was interrupted to add partitions")

// exchange sends a request and waits for the answer. If the request does not name all partitions
// that are ready, it waits only for the grace, and then until another connection replaces this one.
func (f *fetcher) exchange(ctx context.Context, request *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	var response kmsg.Response
	var err error
	answered := make(chan struct{})
	f.client.Start(request, func(got kmsg.Response, failed error) {
		response, err = got, failed
		close(answered)
	})
	runner, silence := f.m.background, f.m.config.FollowerSilenceMax
	deadline := runner.Now().Add(f.m.config.SocketTimeout + f.m.config.FetchMaxWait)
	var grace time.Time // when to dial
	preempting := false
	defer f.next.discard()
	for check := runner.Now().Add(silence); ; {
		runner.Wait(ctx, earlier(earlier(deadline, grace), check), answered, f.wake.Ready())
		select {
		case <-answered:
			if err != nil {
				return nil, err
			}
			f.stall.end()
			return response.(*kmsg.FetchResponse), nil
		default:
		}
		now := runner.Now()
		switch client, failed := f.next.take(); {
		case client != nil:
			f.disconnect()
			f.client = client
			return nil, errPreempted
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case failed != nil:
			grace = now.Add(silence)
		case !grace.IsZero() && !now.Before(grace):
			f.dial(ctx, replacementTimeout)
			grace = time.Time{}
		case !now.Before(deadline):
			return nil, fmt.Errorf("broker %d did not answer a fetch within %v", f.key.leader, f.m.config.SocketTimeout)
		case !now.Before(check):
			f.stall.check(f.client.Received(), int(f.m.config.FetchMaxWait/silence))
			check = now.Add(silence)
		}
		f.mu.Lock()
		if len(f.parts) == 0 {
			f.stall.end()
		}
		if f.urgent && !preempting {
			grace, preempting = now.Add(f.grace), true
		}
		f.mu.Unlock()
	}
}
