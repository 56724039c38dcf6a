package streaming

import (
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// A broker that is killed may have lost the ends of its logs. Few runs get as far as a loss if it hides
// that, so the checker looks at what it tells the controller.

// killed makes a broker suspect in the partitions that count it in sync.
func (c *checker) killed(b *broker) {
	for _, p := range c.parts {
		if state := p.state(); state != nil && slices.Contains(state.ISR, b.id) {
			p.suspects = append(p.suspects, b.id)
		}
	}
}

// clearSuspects keeps those that a new state still relies on without an election.
func (p *partitionTruth) clearSuspects(state *cluster.PartitionState) {
	p.suspects = slices.DeleteFunc(p.suspects, func(id cluster.BrokerID) bool {
		return state.Leader >= 0 || !slices.Contains(state.ISR, id)
	})
}

// registered checks that a suspect does not report a clean stop.
func (c *checker) registered(b *broker) {
	at := slices.IndexFunc(c.parts, func(p *partitionTruth) bool { return !p.doomed && slices.Contains(p.suspects, b.id) })
	if at < 0 || !b.ownsRegistration() {
		return
	}
	data, _ := c.nodeAt(registry.BrokerPath(b.id))
	if told, err := registry.DecodeBroker(b.id, data); err != nil || told.Stop != cluster.StopUnclean {
		c.w.Fail("suspect-forgotten", "broker %d was killed, and %v has had no election since; it registers as %s", b.id, c.parts[at], data)
	}
}

// lostDataSince reports whether a state counts on the broker's last process, which has lost data. The leader
// may still go by that one's fetches.
func (b *broker) lostDataSince(state *cluster.PartitionState) bool {
	return !b.w.config.durable && b.powerLost > 0 && b.powerLost == b.formerEpoch && (b.epoch < 0 || b.epoch > state.AsOf)
}
