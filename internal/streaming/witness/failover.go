package witness

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// If no new connections can be made, as after a change of the password, a failover uses up spare connections,
// although the broker may only have been paused. Without spares it cannot return before the repair. So a witness first
// proves that it can connect to a peer. It begins shortly before a report is due.

const (
	// proofLasts is for how many ticks a new connection counts as a proof.
	proofLasts = 3 * ticksPerTimeout
	// withheldMax is for how many ticks a report waits for a proof. Then the open connections may have ended, too.
	withheldMax = growthMax * ticksPerTimeout
)

// mayReport reports whether there is a proof, or no peer left to try. Another witness's report counts as a proof.
func (w *Witness) mayReport(ctx context.Context, b *cluster.Broker) bool {
	return slices.ContainsFunc(w.seen.reports, func(r journal.Silence) bool { return r.BrokerEpoch == b.Epoch && r.Witness != b.ID && !r.Follower }) ||
		w.connects(ctx) || !slices.ContainsFunc(w.peers, w.hears)
}

// connects reports whether a new connection has just worked. Otherwise it starts attempts.
func (w *Witness) connects(ctx context.Context) bool {
	runner := w.config.Runner
	if at := w.connectedAt.Load(); at != nil && runner.Now().Sub(*at) < proofLasts*w.interval {
		return true
	}
	for _, p := range w.peers {
		if w.hears(p) && p.beginTrial(runner.Now()) {
			runner.Do(func() { w.prove(ctx, p) })
		}
	}
	return false
}

func (w *Witness) prove(ctx context.Context, p *peer) {
	ctx, cancel := w.config.Runner.WithTimeout(ctx, DeadAfter(w.config.Timeout))
	defer cancel()
	err := w.connectOnce(ctx, p.endpoint, p.broker.ID)
	now := w.config.Runner.Now()
	if err != nil {
		p.endTrial(now.Add(redialPause))
		return
	}
	w.connectedAt.Store(&now)
	p.endTrial(now)
}

// noteWithheld warns once of a silence that has lasted for a while, and is not reported.
func (w *Witness) noteWithheld(p *peer, withheld bool) {
	if !withheld {
		p.withheldFor = 0
	} else if p.withheldFor++; p.withheldFor == proofLasts {
		w.log(slog.LevelWarn, "the report of a silent broker waits, because this one cannot connect to any other: run understudy doctor",
			"broker", p.broker.ID)
	}
}

// beginTrial reports whether the caller shall try a new connection, and then call endTrial.
func (p *peer) beginTrial(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.trying || now.Before(p.mu.nextTrial) || p.mu.suspect(p.w.interval) {
		return false
	}
	p.mu.trying = true
	return true
}

func (p *peer) endTrial(next time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.trying, p.mu.nextTrial = false, next
}
