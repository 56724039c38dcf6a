package replication

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// This file has the clock of partition/ahead.go, which protects records with acks=1 that followers lack.

// weighed has the partitions whose followers lag, or have recently. The ticker visits only those.
type weighed struct {
	mu    sync.Mutex
	hosts []*hosted
}

func (h *hosted) weighLocked() {
	if w := &h.m.weighed; !h.weighed {
		h.weighed = true
		w.mu.Lock()
		defer w.mu.Unlock()
		w.hosts = append(w.hosts, h)
	}
}

// weighLeads is called at each tick.
func (m *Manager) weighLeads() {
	m.weighed.mu.Lock()
	hosts := m.weighed.hosts
	m.weighed.hosts = nil
	m.weighed.mu.Unlock()
	status, effects := m.standing.status.Load(), takeEffects()
	for _, h := range hosts {
		h.mu.Lock()
		h.replica.Age(m.now(), confirmationLimit(status))
		effects.submit(h, h.replica.Weigh(h.mayStayLocked(status)))
		h.ahead.Store(h.replica.Ahead())
		if h.weighed = false; h.replica.Weighing() && !h.stopped {
			h.weighLocked()
		}
		h.mu.Unlock()
	}
	effects.run()
}

// mayStayLocked reports whether a leader may ask to be kept. One that is cut off from its followers has to be replaced.
func (h *hosted) mayStayLocked(status *health.Status) bool {
	m := h.m
	confirms := func(id cluster.BrokerID) bool {
		return id != m.config.Self && m.activity.unconfirmedFor(id, m.now()) < 2*tickInterval
	}
	return status.Standing == cluster.Trusted && !status.Contested || status.Unopposed || slices.ContainsFunc(h.replica.ISR(), confirms)
}

// pace answers cluster.PaceTimestamp.
func (h *hosted) pace() error {
	h.mu.Lock()
	copied := h.replica.Copied()
	h.mu.Unlock()
	backlog := h.log.BytesFrom(copied)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.replica.IsLeader() && !h.replica.Pace(h.m.now(), backlog) {
		return kerr.OffsetNotAvailable
	}
	return nil
}

// holdLocked adds the pace to the gate's hold. The pace takes only half of a request's time, because a producer repeats
// its records after a timeout.
func (op *appendOp) holdLocked(h *hosted, d doubt) time.Duration {
	hold := h.holdLocked(d)
	if hold == 0 && op.request.Timeout > op.reserve && h.replica.Paced(op.m.now()) {
		return min(unconfirmedMax, op.reserve)
	}
	return hold
}

// drain answers cluster.DrainTimestamp.
func (h *hosted) drain() error {
	h.role.Lock() // no append is in progress below
	defer h.role.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.replica.IsLeader() && !h.replica.Drain(h.m.now().Add(cluster.DrainLease)) {
		return kerr.OffsetNotAvailable
	}
	return nil
}

// refusalDelay lets a few retries outlast a long drain. It also delays the later responses on the producer's connection.
const refusalDelay = 2 * time.Second

// refuseLaterLocked refuses a part during a drain. The answer waits for the next leader, because some producers give a
// record up after three retries within 0.3 s.
func (op *appendOp) refuseLaterLocked(part int, h *hosted) {
	op.refuse(part, errNotLeader)
	op.open.Add(1)
	op.tokens[part], op.hold = appendToken{op: op, part: part, refused: true}, max(op.hold, min(refusalDelay, op.request.Timeout/2))
	h.replica.Await(math.MaxInt64, &op.tokens[part])
}
