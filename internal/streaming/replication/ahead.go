package replication

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// This file has the clock of partition/ahead.go, which protects records with acks=1 that followers lack.

// lagSampling has the partitions whose followers lag, or have recently. The ticker visits only those.
type lagSampling struct {
	mu    sync.Mutex
	hosts []*hosted
}

// sampleLagSoonLocked has the next tick visit the partition.
func (h *hosted) sampleLagSoonLocked() {
	if h.sampleDue {
		return
	}
	h.sampleDue = true
	sampling := &h.m.lagSampling
	sampling.mu.Lock()
	defer sampling.mu.Unlock()
	sampling.hosts = append(sampling.hosts, h)
}

// sampleLags is called at each tick.
func (m *Manager) sampleLags() {
	m.lagSampling.mu.Lock()
	hosts := m.lagSampling.hosts
	m.lagSampling.hosts = nil
	m.lagSampling.mu.Unlock()
	status, effects := m.standing.status.Load(), takeEffects()
	for _, h := range hosts {
		h.mu.Lock()
		h.replica.Age(m.now(), admission.ConfirmationLimit(status))
		effects.submit(h, h.replica.SampleLag(h.mayStayLocked(status)))
		h.publishLocked()
		h.sampleDue = false
		if h.replica.NeedsLagSamples() && !h.stopped {
			h.sampleLagSoonLocked()
		}
		h.mu.Unlock()
	}
	effects.run()
}

// mayStayLocked reports whether a leader may ask to be kept. One that is cut off from its followers has to be replaced.
func (h *hosted) mayStayLocked(status *health.Status) bool {
	m := h.m
	confirms := func(id cluster.BrokerID) bool {
		clogged := slices.Contains(status.Clogged, id) // its fetch on a new connection shows no progress
		return id != m.config.Self && !clogged && m.activity.unconfirmedFor(id, m.now()) < 2*tickInterval
	}
	undisputed := status.Standing == cluster.Trusted && !status.Contested
	return undisputed || status.Unopposed || slices.ContainsFunc(h.replica.ISR(), confirms)
}

// drain answers cluster.DrainTimestamp.
func (h *hosted) drain(id cluster.DrainID) error {
	if id.Predates(h.m.control.newestController()) { // it can hold no election, and would not call the drain off
		return kerr.StaleControllerEpoch
	}
	h.role.Lock() // no append is in progress below
	defer h.role.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	until := h.m.now().Add(cluster.DrainLease)
	if h.m.leaving.Load() { // a controller that fails may have held the election
		id, until = cluster.FinalDrain, math.MaxInt64
	}
	if !h.replica.IsLeader() {
		return nil
	}
	if copied := h.replica.Drain(id, until); !copied || h.replica.AwaitsUnrepeatable(h.minISR) {
		return kerr.OffsetNotAvailable
	}
	return nil
}

// CatchingUp reports whether a drain would wait for a follower that has not been silent for a time.
func (m *Manager) CatchingUp(silence time.Duration) bool {
	fetches := func(id cluster.BrokerID) bool { return !m.activity.silent(id, m.now(), silence) }
	return slices.ContainsFunc(m.partitions.all(), func(h *hosted) bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.usableLocked() == nil && h.replica.IsLeader() && slices.ContainsFunc(h.replica.Undrained(), fetches)
	})
}

// callOff answers cluster.CallOffTimestamp. The producers that the drain holds retry at this leader.
func (h *hosted) callOff(id cluster.DrainID) {
	effects := takeEffects()
	h.mu.Lock()
	h.callOffLocked(id, effects)
	h.mu.Unlock()
	effects.run()
}

// endEarlierDrain follows a request in which a controller names this broker as the leader. That controller has read
// the partition's state after it has fenced the earlier ones, so none of their elections can still come.
func (h *hosted) endEarlierDrain(controller cluster.ControllerEpoch, effects *effects) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if id := h.replica.LastDrain(); id.Predates(controller) {
		h.callOffLocked(id, effects)
	}
}

func (h *hosted) callOffLocked(id cluster.DrainID, effects *effects) {
	h.replica.CallOff(id)
	if !h.replica.Draining(h.m.now()) {
		effects.released = h.replica.TakeRefused(effects.released)
	}
}
