package witness

import (
	"context"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// A new controller needs a new connection to each broker, and each broker one to it. Without them a leader does not learn
// that it was replaced, and no ISR changes. A transaction needs them, too. Pings on an older connection would hide that.
//
// So a witness that lacks such a connection ends the one for its pings. If it cannot make another, the broker is silent
// like any other. But it first proves that it can connect to a third broker, and no third may report it. Otherwise the
// cause may be one that all share, like a password, and the open connections are all that works. Then only the controller
// reports, and only a broken link: no leader moves, but a broker that does better takes the role.

const (
	// unconnectedAfter is for how many ticks the connection may be missing before the pings need a new one.
	unconnectedAfter = 3 * ticksPerTimeout
	// uncontrolledAfter is the same before the controller reports a peer that still answers. It waits for
	// unwatchedAfter if it cannot tell whether the broker has finished its start.
	uncontrolledAfter = 2 * unconnectedAfter
	unwatchedAfter    = 6 * unconnectedAfter
)

// checkControl lets a tick pass for the brokers that seem well, and to which the connection is missing.
func (w *Witness) checkControl(ctx context.Context) {
	before := w.unconnectedFor
	w.unconnectedFor = nil
	for i := range w.seen.brokers {
		b := &w.seen.brokers[i]
		if w.config.Timeout == 0 || b.ID == w.config.Self || !w.needs(b) || w.seen.verdict.Of(b.Epoch) != nil {
			continue
		}
		p := w.peer(b.ID)
		if p != nil && !w.hears(p) {
			continue
		}
		if w.unconnectedFor == nil {
			w.unconnectedFor = map[cluster.BrokerEpoch]int{}
		}
		if w.unconnectedFor[b.Epoch] = before[b.Epoch] + 1; p != nil && w.unconnectedFor[b.Epoch]%unconnectedAfter == 0 && !w.isReported(b.ID) {
			w.renewPings(ctx, p)
		}
	}
}

func (w *Witness) needs(b *cluster.Broker) bool {
	return w.config.Unconnected(b.Epoch) || w.config.Lacks(b.ID)
}

// hasItsConnections reports whether the reports show all that this broker knows of its links. Otherwise it is no better
// as a controller than another, and as the controller it would move leaders that it cannot tell.
func (w *Witness) hasItsConnections() bool { return len(w.unconnectedFor) == 0 }

func (w *Witness) hears(p *peer) bool {
	return p.hasAnswered() && !slices.Contains(w.silent, p.broker.ID)
}

// renewPings ends the connection to a peer as soon as a new one to another peer has worked.
func (w *Witness) renewPings(ctx context.Context, to *peer) {
	for _, other := range w.peers {
		if other == to || !w.hears(other) {
			continue
		}
		w.config.Runner.Do(func() {
			ctx, cancel := w.config.Runner.WithTimeout(ctx, unconnectedAfter*w.interval)
			defer cancel()
			if w.connectOnce(ctx, other.endpoint, other.broker.ID) == nil && w.needs(&to.broker) {
				to.disconnect()
			}
		})
	}
}

// cannotControl reports whether this broker is the controller, and another one might reach b.
func (w *Witness) cannotControl(b *cluster.Broker) bool {
	ticks := w.unconnectedFor[b.Epoch]
	return (ticks >= unwatchedAfter || ticks >= uncontrolledAfter && w.peer(b.ID) != nil) && w.config.Controls() &&
		w.config.Unconnected(b.Epoch)
}

// cannotBeCalledBy reports whether this broker is the controller, b has not heard it for a while, and a third broker has no
// broken link. b can then neither change ISRs nor get producer ids. Its word deposes no controller, so this one gives way
// by confirming the link.
func (w *Witness) cannotBeCalledBy(b *cluster.Broker) bool {
	if w.brokenFor < 2*brokenAfter || !w.config.Controls() || !w.hasItsConnections() || slices.Contains(w.silent, b.ID) {
		return false
	}
	links := w.seen.brokenLinks()
	unhindered := func(other cluster.Broker) bool {
		return other.Ours && w.seen.verdict.Of(other.Epoch) == nil &&
			!slices.ContainsFunc(links, func(link journal.Silence) bool { return link.Witness == other.ID || link.Broker == other.ID })
	}
	return slices.ContainsFunc(links, func(link journal.Silence) bool { return link.Witness == b.ID && link.Broker == w.config.Self }) &&
		slices.ContainsFunc(w.seen.brokers, unhindered)
}
