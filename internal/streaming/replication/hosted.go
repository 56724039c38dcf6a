package replication

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/partition"
)

var errNotLeader error = kerr.NotLeaderForPartition

// hosted is one partition with a replica on this broker.
type hosted struct {
	m    *Manager
	tp   cluster.TopicPartition
	log  *commitlog.Log
	disk atomic.Pointer[diskWrites] // see beginWrite

	since cluster.BrokerEpoch // the registration in which the broker began to host it

	// Appends hold role shared, from the check of the replica's role until the batch is in the log.
	// A change of role and a truncation hold it exclusively.
	role sync.RWMutex

	// confirmedLoss is the last lost session (leadershipRight.losses) after which the controller
	// has named this broker the leader again.
	confirmedLoss atomic.Uint64
	// confirmedIn is the last leader epoch in which the controller has named this broker the leader. overtakenIn is
	// one in which the ensemble has shown another leader.
	confirmedIn, overtakenIn atomic.Int32
	// confirmedDoubt is the last doubt (standing.doubts) after which the followers have taken an append.
	confirmedDoubt atomic.Uint64

	durable     atomic.Bool // flush.messages=1; see durable.go
	held        atomic.Bool // it is elected, and serves nothing yet; see tier_restore.go
	ahead       atomic.Bool // partition.Replica.Ahead; see publishLocked
	hasEligible atomic.Bool // partition.Replica.HasEligible; the same
	lowerStart  atomic.Pointer[lowerStart]

	newLeaderUntil   atomic.Int64 // Manager.now; see gapError
	unthrottledUntil atomic.Int64 // Manager.now; see noteLevelLocked

	fetching   fetcher.Handle
	configRead uint64 // the read that its configuration is from; guarded by topicConfigs.mu

	mu sync.Mutex // guards the fields below; held for microseconds, never during I/O

	replica   *partition.Replica
	minISR    int
	syncing   bool // the background work of syncSoonLocked is in progress
	sampleDue bool // it is in Manager.lagSampling
	topicID   cluster.TopicID
	waiters   waitList
	deletes   []*deleteWait // deletions that wait for followers; see delete.go
	stopped   bool          // deleted, and no longer in hostedPartitions

	comparedIn cluster.LeaderEpoch // of the last fetch in which the leader found no divergence
	ineligible bool                // the controller has refused the last ISR change because of a member
}

type partitionID struct {
	topic     cluster.TopicID
	partition int32
}

// hostedPartitions are all partitions with a replica on this broker.
type hostedPartitions struct {
	mu      sync.RWMutex
	byTP    map[cluster.TopicPartition]*hosted
	byTopic map[string]map[int32]*hosted
	ordered cluster.Roster[hosted]
}

func (p *hostedPartitions) get(tp cluster.TopicPartition) *hosted {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.byTP[tp]
}

func (p *hostedPartitions) add(h *hosted) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byTP[h.tp] = h
	p.ordered.Set(h.tp, h)
	if p.byTopic[h.tp.Topic] == nil {
		p.byTopic[h.tp.Topic] = map[int32]*hosted{}
	}
	p.byTopic[h.tp.Topic][h.tp.Partition] = h
}

func (p *hostedPartitions) remove(h *hosted) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ordered.Set(h.tp, nil)
	delete(p.byTP, h.tp)
	delete(p.byTopic[h.tp.Topic], h.tp.Partition)
	if len(p.byTopic[h.tp.Topic]) == 0 {
		delete(p.byTopic, h.tp.Topic)
	}
}

// all returns the partitions by topic and number. The caller must not change the slice.
func (p *hostedPartitions) all() []*hosted {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ordered.All()
}

// of returns the partitions of a topic, in any order.
func (p *hostedPartitions) of(topic string) (hosts []*hosted) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for _, h := range p.byTopic[topic] {
		hosts = append(hosts, h)
	}
	return hosts
}

func (h *hosted) environment() partition.Environment {
	m := h.m
	return partition.Environment{Now: m.now(), MinISR: h.minISR, Alive: m.aliveFunc, Silent: m.silentFunc, Untold: m.untoldFunc, Sick: m.sickFunc}
}

func (h *hosted) leaderHint() LeaderHint {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leaderHintLocked()
}

func (h *hosted) leaderHintLocked() LeaderHint {
	return LeaderHint{Leader: h.replica.Leader(), Epoch: h.replica.LeaderEpoch()}
}

// publishLocked follows a change of a leader's state. Some of its readers must not wait for the partition's lock.
func (h *hosted) publishLocked() {
	h.ahead.Store(h.replica.Ahead())
	h.hasEligible.Store(h.replica.HasEligible())
}

// usableLocked is the first check of every access.
func (h *hosted) usableLocked() error {
	switch {
	case h.stopped:
		return kerr.UnknownTopicOrPartition
	case h.log.Failed() != nil: // its log directory has failed
		return kerr.KafkaStorageError
	default:
		return nil
	}
}

// highWatermarkMovedLocked follows a change of the high watermark, of the committed ISR or of the
// role: it updates the log, releases appends and wakes consumers.
func (h *hosted) highWatermarkMovedLocked(effects *effects) {
	logStart, logEnd := h.log.SetHighWatermark(h.replica.HighWatermark())
	h.assertWithinLocked(logStart, logEnd)
	h.takeReleasedLocked(effects)
	h.waiters.wakeConsumers(h.replica.Readable(), effects)
}

// flushIfExposedLocked has the records fsynced if a replica is out of sync. The last one in sync also checkpoints them.
func (h *hosted) flushIfExposedLocked() {
	if len(h.replica.ISR()) < len(h.replica.Replicas()) {
		h.log.SyncSoon()
	}
	if len(h.replica.ISR()) == 1 && len(h.replica.Replicas()) > 1 {
		h.log.ScheduleCheckpoint()
	}
}

func (h *hosted) takeReleasedLocked(effects *effects) {
	if h.replica.Waiting() > 0 {
		effects.released = h.replica.TakeReleased(h.minISR, effects.released)
	}
}

func (h *hosted) releaseAllLocked(err error, effects *effects) {
	effects.released = h.replica.ReleaseAll(err, effects.released)
	h.endDeletesLocked(err, effects)
}

// wakeAllLocked makes every waiting fetch and deletion look again, after a change of the role, the
// epoch or the log.
func (h *hosted) wakeAllLocked(effects *effects) {
	h.waiters.wakeAll(effects)
	h.progressDeletesLocked(effects)
}

// submit sends an ISR change to the controller.
func (h *hosted) submit(change *partition.Change) {
	h.mu.Lock()
	topicID := h.topicID
	h.mu.Unlock()
	h.m.isrChanges.submit(&isrChange{host: h, topicID: topicID, Change: change})
}

// changeDone handles the controller's answer to an ISR change.
func (h *hosted) changeDone(change *partition.Change, committed *cluster.PartitionState, err error, effects *effects) {
	h.mu.Lock()
	env := h.environment()
	moved, again := h.replica.ChangeDone(change.Sequence, committed, err, &env)
	if moved {
		h.highWatermarkMovedLocked(effects)
	}
	h.publishLocked()
	h.flushIfExposedLocked()
	effects.submit(h, again)
	h.waiters.wakeSessions(effects)
	level, ineligible := slog.LevelInfo, errors.Is(err, kerr.IneligibleReplica)
	if ineligible && h.ineligible { // the request repeats while that follower fetches
		level = slog.LevelDebug
	}
	h.ineligible = ineligible
	h.mu.Unlock()
	switch {
	case err != nil:
		h.m.logger.Log(context.Background(), level, "isr change refused", "topic", h.tp.Topic, "partition", h.tp.Partition,
			"leaderEpoch", change.LeaderEpoch, "isr", change.ISR, "again", again != nil, "err", err)
	case change.Eligible != nil:
	case change.Restates:
		h.m.logger.Info("followers that lag behind acks=1 changed", "topic", h.tp.Topic, "partition", h.tp.Partition, "lagging", change.AheadOf)
	default:
		h.m.logger.Info("isr changed", "topic", h.tp.Topic, "partition", h.tp.Partition,
			"leaderEpoch", change.LeaderEpoch, "isr", committed.ISR, "partitionEpoch", committed.PartitionEpoch)
	}
}

func (h *hosted) describe() PartitionDescription {
	h.mu.Lock()
	defer h.mu.Unlock()
	return PartitionDescription{
		TP: h.tp, TopicID: h.topicID, IsLeader: h.replica.IsLeader(),
		Leader: h.replica.Leader(), LeaderEpoch: h.replica.LeaderEpoch(), PartitionEpoch: h.replica.PartitionEpoch(),
		Replicas: slices.Clone(h.replica.Replicas()), Adding: slices.Clone(h.replica.Adding()), ISR: slices.Clone(h.replica.ISR()),
		HighWatermark: h.replica.Readable(), LogStart: h.log.StartOffset(), LogEnd: h.log.EndOffset(),
		Offline: h.log.Failed() != nil,
	}
}
