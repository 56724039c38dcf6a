package replication

import (
	"math"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/partition"
	"understudy/internal/streaming/quota"
)

// throttlePauseMax is the longest time until a follower checks its rate again: the limit may have
// been changed.
const throttlePauseMax = 100 * time.Millisecond

// throttles limit the rate of replication (kafka-reassign-partitions --throttle). They concern the
// replicas that the topic's settings name, as long as these are out of sync, such as new replicas.
// While its rate is exceeded, a leader sends them no records, and a follower does not fetch them.
// Other partitions of the same fetch do not wait.
//
// A replica that has left the ISR after a short silence is not throttled for the lag time. Kafka would have kept it, and
// next to a move it might not catch up for hours.
//
// The rates also count the named replicas that are in sync, as Kafka's do.
type throttles struct {
	self             cluster.BrokerID
	now              func() time.Time
	leader, follower *quota.Rate
}

func newThrottles(config *Config, now func() time.Time) throttles {
	return throttles{
		self: config.Self, now: now,
		leader:   quota.NewRate(config.ThrottleSamples, config.ThrottleSample),
		follower: quota.NewRate(config.ThrottleSamples, config.ThrottleSample),
	}
}

// SetThrottles changes the rates, in bytes per second: leader.replication.throttled.rate and
// follower.replication.throttled.rate. quota.Unlimited removes them.
func (m *Manager) SetThrottles(leader, follower int64) {
	m.throttles.leader.SetLimit(leader)
	m.throttles.follower.SetLimit(follower)
}

func (t *throttles) leads(h *hosted) bool {
	if !t.leader.Limited() {
		return false
	}
	config := h.log.Config()
	return config.ThrottledLeaders.Has(h.tp.Partition, t.self)
}

func (t *throttles) follows(h *hosted) bool {
	if !t.follower.Limited() {
		return false
	}
	config := h.log.Config()
	return config.ThrottledFollowers.Has(h.tp.Partition, t.self)
}

// withheldLocked reports whether a leader sends a follower no records for now.
func (t *throttles) withheldLocked(h *hosted, follower cluster.BrokerID) bool {
	return t.leads(h) && !h.replica.InSyncForKafka(follower, h.m.now()) && t.leader.Excess(t.now()) > 0
}

// sent counts the bytes that a leader sends to a follower.
func (t *throttles) sent(h *hosted, size int) {
	if t.leads(h) {
		t.leader.Record(t.now(), int64(size))
	}
}

// fetched counts the bytes that a follower has fetched.
func (t *throttles) fetched(h *hosted, size int) {
	if t.follows(h) {
		t.follower.Record(t.now(), int64(size))
	}
}

// noteLevelLocked is called with whether a replica has all committed records.
func (h *hosted) noteLevelLocked(level bool, now partition.Instant) {
	if level {
		h.unthrottledUntil.Store(math.MaxInt64)
	} else {
		h.unthrottledUntil.CompareAndSwap(math.MaxInt64, int64(now.Add(h.m.config.ReplicaLagTimeMax)))
	}
}

// pause returns how long a lagging follower must not fetch a partition, or 0.
func (t *throttles) pause(h *hosted) time.Duration {
	if !t.follows(h) || int64(h.m.now()) < h.unthrottledUntil.Load() {
		return 0
	}
	return min(t.follower.Excess(t.now()), throttlePauseMax)
}
