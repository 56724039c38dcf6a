package replication

import (
	"cmp"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/invariant"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/partition"
	"understudy/internal/streaming/repair"
)

// Manager hosts this broker's replicas. Its parts own their state, and have locks of their own.
type Manager struct {
	config     Config
	logger     *slog.Logger
	settings   partition.Settings
	background background.Runner
	started    time.Time
	wheel      *wheel
	tier       Tier // nil without tiered storage

	control     controlRequests
	partitions  hostedPartitions
	fetchers    *fetcher.Set
	isrChanges  *alterPartitionChannel
	configs     topicConfigs
	right       leadershipRight
	standing    standing
	refused     refusedBatches
	verdicts    verdictCounts
	disks       disks
	full        atomic.Pointer[FullReplicas]
	activity    fetchActivities
	lagSampling lagSampling
	throttles   throttles
	repairer    *repair.Repairer
	unhosted    unhostedFetches
	roleChanges roleChanges
	violations  invariant.Reporter
	leaving     atomic.Bool // see Leave
	ending      atomic.Bool // see SetEnding
	closed      atomic.Bool // see SetClosed

	// These are m.alive, m.silent, m.untold and m.sick. Made once, they cost no allocation.
	aliveFunc, silentFunc, untoldFunc, sickFunc func(cluster.BrokerID) bool
}

// New returns a manager that hosts no partition yet.
func New(config Config) *Manager { return newManager(config, background.New()) }

func newManager(config Config, runner background.Runner) *Manager {
	config.setDefaults()
	m := &Manager{
		config:     config,
		logger:     config.Logger,
		settings:   partition.Settings{Self: config.Self, LagTimeMax: config.ReplicaLagTimeMax},
		background: runner,
		started:    runner.Now(),
		throttles:  newThrottles(&config, runner.Now),
	}
	m.aliveFunc, m.silentFunc, m.untoldFunc, m.sickFunc = m.alive, m.silent, m.untold, m.sick
	m.wheel = newWheel(m.since, runner)
	m.partitions.byTP, m.partitions.byTopic = map[cluster.TopicPartition]*hosted{}, map[string]map[int32]*hosted{}
	m.fetchers = m.newFetchers()
	m.verdicts = newVerdictCounts()
	m.configs.m = m
	m.right.m = m
	m.standing.trustedUntil.Store(math.MaxInt64)
	m.standing.status.Store(&health.Status{})
	m.right.lastTick.Store(int64(m.now()))
	m.repairer = m.newRepairer()
	m.isrChanges = newAlterPartitionChannel(m)
	runner.Go(m.wheel.run)
	runner.Go(m.tick)
	runner.Loop(m.repairer.Run)
	runner.Go(m.isrChanges.run)
	return m
}

func (c *Config) setDefaults() {
	c.FollowerSilenceMax = cmp.Or(c.FollowerSilenceMax, time.Second)
	c.ConfirmationWaitMax = cmp.Or(c.ConfirmationWaitMax, time.Second)
	c.StallCheckEvery = cmp.Or(c.StallCheckEvery, time.Second)
	c.FetchBackoff = cmp.Or(c.FetchBackoff, 10*time.Millisecond)
	c.PauseLimit = cmp.Or(c.PauseLimit, background.PauseLimit)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Epoch == nil {
		c.Epoch = func() cluster.BrokerEpoch { return cluster.UnknownBrokerEpoch }
	}
}

// now is the clock of package partition: monotonic, and never near zero.
func (m *Manager) now() partition.Instant { return partition.Instant(m.since() + time.Hour) }

func (m *Manager) since() time.Duration { return m.background.Now().Sub(m.started) }

func (m *Manager) silent(id cluster.BrokerID) bool {
	return !m.config.WaitForSilent && m.activity.silent(id, m.now(), m.config.FollowerSilenceMax)
}

func (m *Manager) alive(id cluster.BrokerID) bool { return m.config.Metadata.Image().Alive(id) }

// LeaderOf returns a partition's leader: from the last LeaderAndIsr if this broker hosts the
// partition, otherwise from the metadata cache.
func (m *Manager) LeaderOf(tp cluster.TopicPartition) LeaderHint {
	if m.StandsAside(tp) { // what this broker knows is outdated
		return LeaderHint{Leader: cluster.NoBroker, Epoch: cluster.NoLeaderEpoch}
	}
	if h := m.partitions.get(tp); h != nil {
		return h.leaderHint()
	}
	if state, found := m.config.Metadata.Image().Partition(tp); found {
		return LeaderHint{Leader: state.Leader, Epoch: state.LeaderEpoch}
	}
	return LeaderHint{Leader: cluster.NoBroker, Epoch: cluster.NoLeaderEpoch}
}

// Hosted reports whether this broker has a replica of the partition.
func (m *Manager) Hosted(tp cluster.TopicPartition) bool { return m.partitions.get(tp) != nil }

// ISRChanges counts the changes that this broker has asked for as a leader, and the controller has
// made.
type ISRChanges struct {
	Slow, Silent int64 // followers left that had not caught up in time, or had stopped fetching
	Expanded     int64 // a follower joined
}

// ISRChanges returns the changes of the ISRs of partitions that this broker leads or has led.
func (m *Manager) ISRChanges() ISRChanges {
	m.isrChanges.mu.Lock()
	defer m.isrChanges.mu.Unlock()
	return m.isrChanges.committed
}

// Describe returns a snapshot of one hosted partition.
func (m *Manager) Describe(tp cluster.TopicPartition) (PartitionDescription, bool) {
	h := m.partitions.get(tp)
	if h == nil {
		return PartitionDescription{}, false
	}
	return h.describe(), true
}

// roleChanges has the coordinators that follow the roles of internal topics' partitions.
type roleChanges struct {
	mu      sync.RWMutex
	byTopic map[string]RoleChange
}

// OnRoleChange registers the coordinator of an internal topic. Call it before the first
// LeaderAndISR.
func (m *Manager) OnRoleChange(topic string, change RoleChange) {
	m.roleChanges.mu.Lock()
	defer m.roleChanges.mu.Unlock()
	if m.roleChanges.byTopic == nil {
		m.roleChanges.byTopic = map[string]RoleChange{}
	}
	m.roleChanges.byTopic[topic] = change
}

// of returns the coordinator of a topic, or nil.
func (r *roleChanges) of(topic string) RoleChange {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byTopic[topic]
}

// Leave is called before the broker shuts down. From then on, the broker does not begin to follow a
// leader whose ISR it is not in, because that leader would only try to add it to the ISR. An Apache
// leader would delay acknowledgements: its high watermark waits for this follower while it asks the
// controller and, after a refusal, until a follower makes progress again.
func (m *Manager) Leave() { m.leaving.Store(true) }

// SetEnding is for a broker that is about to close. It refuses new records, so that those in its logs
// are answered first, and not doubled.
func (m *Manager) SetEnding(ending bool) { m.ending.Store(ending) }

// Close stops fetching and acknowledging, answers all waiting requests, and waits for the
// background work. The logs stay open; they have the high watermarks.
func (m *Manager) Close() {
	m.right.close()
	for _, d := range m.config.Logs.Directories().All() {
		d.Turns.Clients.Close() // the reads in line can take longer than a stop may
	}
	m.background.Stop()
	effects := takeEffects()
	for _, h := range m.partitions.all() {
		h.mu.Lock()
		h.releaseAllLocked(errNotLeader, effects)
		h.wakeAllLocked(effects)
		h.mu.Unlock()
	}
	effects.run()
	m.right.release()
	m.unhosted.wake()
	m.background.Join()
}
