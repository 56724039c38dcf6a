package controller

import (
	"log/slog"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// Witnesses find the brokers that stop working without closing a socket (package witness). The controller
// treats them like those that are shutting down, for as long as the verdict names them. A broker whose disk is full
// stays live, and only its replicas on that disk give way to others.

type (
	healthChanged struct{ *health.Summary }
	// controllerUnresponsive: the broker with this registration must not be the controller. Only the shell handles it.
	controllerUnresponsive struct {
		epoch   cluster.BrokerEpoch
		useless bool
	}
)

func (healthChanged) event()          {}
func (controllerUnresponsive) event() {}

// SetHealth says which brokers are unresponsive, and which links are broken. It does not block.
func (c *Controller) SetHealth(summary health.Summary) {
	c.health.Store(&summary)
	c.inbox.push(item{event: healthChanged{&summary}})
}

// reported reports whether the broker with a registration is unresponsive.
func (c *Controller) reported(epoch cluster.BrokerEpoch) bool {
	return c.health.Load().Verdict.Of(epoch) != nil
}

// Replace makes this broker the controller if the broker with this registration is it. It does not block.
// A useless one cannot take the role back, so what is left of the pause between takeovers lasts at most takeoverFirst.
func (c *Controller) Replace(epoch cluster.BrokerEpoch, useless bool) {
	c.inbox.pushOnce(controllerUnresponsive{epoch, useless})
}

func (c *Controller) replace(event controllerUnresponsive) {
	if event.useless {
		c.shortenPause(event.epoch)
	}
	if c.mayDepose() && c.incumbent.broker.Epoch == event.epoch {
		c.takeOverFrom("controller does not answer: taking over", 0)
	}
}

// onHealth uses the brokers again that have recovered, and moves the leaders away from the others.
func (m *membership) onHealth(summary health.Summary) {
	before := m.health.Verdict
	verdict := summary.Verdict
	m.health = summary
	var lost, recovered, hindered []cluster.BrokerID
	for _, id := range m.brokerIDs() {
		b := m.brokers[id]
		was := b.live()
		b.unresponsive = verdict.Of(b.Epoch)
		replicas := verdict.Full(b.Epoch)
		b.full = replicas.Set()
		if (replicas == "") != (before.Full(b.Epoch) == "") {
			m.log(slog.LevelInfo, "room on a broker's disk changed", "broker", id, "handsOver", replicas != "")
		}
		outlasted := len(summary.Order.After(id)) > 0
		if replicas != "" || summary.Links.Count(id) > 0 || outlasted { // also if it was before: another broker may have recovered
			hindered = append(hindered, id)
		}
		switch {
		case was && !b.live():
			lost = append(lost, id)
			b.failedAt = m.now
			m.logLost(b, string(b.unresponsive.Cause()))
		case !was && b.live():
			recovered = append(recovered, id)
			b.recoveredAt = m.now
			m.log(slog.LevelInfo, "broker responds again", "broker", id, "brokerEpoch", b.Epoch)
		}
	}
	m.reviewReprieves()
	rest := func() { m.startup(recovered) }
	if len(hindered) > 0 {
		rest = func() {
			parts := m.partitionsOn(hindered...)
			if moving := filterPartitions(parts, m.hasBetterLinkedMember); len(moving) > 0 {
				m.log(slog.LevelWarn, "moving leaders away from broken links", "brokers", hindered, "partitions", len(moving))
			}
			m.elections.settle(parts, "full disk or broken link", func() {
				if len(summary.Order) > 0 { // a partition may have lost its leader
					m.inquiries.ask()
				}
				m.reassignments.complete(parts, func() { m.startup(recovered) })
			})
		}
	}
	if len(lost) == 0 {
		rest()
		return
	}
	m.electAway(lost, lost, "broker is unresponsive", rest)
}

// missesABroker reports whether the controller cannot tell a broker that counts as responsive.
func (c *Controller) missesABroker() bool {
	for _, ch := range c.channels {
		if !ch.works.Load() && !c.reported(ch.brokerEpoch) {
			return true
		}
	}
	return false
}
