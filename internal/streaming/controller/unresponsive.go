package controller

import (
	"log/slog"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// Witnesses find the brokers that stop working without closing a socket (package witness). The controller
// treats them like those that are shutting down, for as long as the verdict names them. A broker whose disk is full
// stays live, and only its replicas on that disk give way to others.

type (
	// verdictChanged has the brokers that are unresponsive now.
	verdictChanged struct{ verdict *journal.Verdict }
	// controllerUnresponsive: the broker with this registration must not be the controller. Only the shell handles it.
	controllerUnresponsive struct {
		epoch   cluster.BrokerEpoch
		useless bool
	}
)

func (verdictChanged) event()         {}
func (controllerUnresponsive) event() {}

// SetVerdict says which brokers are unresponsive. It does not block.
func (c *Controller) SetVerdict(verdict journal.Verdict) {
	c.verdict.Store(&verdict)
	c.inbox.push(item{event: verdictChanged{&verdict}})
}

// reported reports whether the broker with a registration is unresponsive.
func (c *Controller) reported(epoch cluster.BrokerEpoch) bool {
	verdict := c.verdict.Load()
	return verdict != nil && verdict.Of(epoch) != nil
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

// onVerdict uses the brokers again that have recovered, and moves the leaders away from the others.
func (m *membership) onVerdict(verdict journal.Verdict) {
	before := m.verdict
	m.verdict = verdict
	var lost, recovered, full []cluster.BrokerID
	for _, id := range m.brokerIDs() {
		b := m.brokers[id]
		was := b.live()
		b.unresponsive = verdict.Of(b.Epoch)
		replicas := verdict.Full(b.Epoch)
		if b.full = replicas.Set(); (replicas == "") != (before.Full(b.Epoch) == "") {
			m.log(slog.LevelInfo, "room on a broker's disk changed", "broker", id, "handsOver", replicas != "")
		}
		if replicas != "" { // also if it was before: another broker may have room again
			full = append(full, id)
		}
		switch {
		case was && !b.live():
			lost = append(lost, id)
			m.logLost(b, string(b.unresponsive.Cause()))
		case !was && b.live():
			recovered = append(recovered, id)
			m.log(slog.LevelInfo, "broker responds again", "broker", id, "brokerEpoch", b.Epoch)
		}
	}
	rest := func() { m.startup(recovered) }
	if len(full) > 0 {
		rest = func() {
			parts := m.partitionsOn(full...)
			m.elections.adjust(filterPartitions(parts, m.needsAdjusting), "disk is full", func(map[cluster.BrokerID]int) {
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
