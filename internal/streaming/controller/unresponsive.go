package controller

import (
	"log/slog"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// Witnesses find the brokers that stop working without closing a socket (package witness). The controller
// treats them like those that are shutting down, for as long as the verdict names them.

type (
	// verdictChanged has the brokers that are unresponsive now.
	verdictChanged struct{ verdict *journal.Verdict }
	// incumbentUnfit: the broker with this registration must not be the controller. Only the shell handles it.
	incumbentUnfit struct{ epoch cluster.BrokerEpoch }
)

func (verdictChanged) event() {}
func (incumbentUnfit) event() {}

// SetVerdict says which brokers are unresponsive. It does not block.
func (c *Controller) SetVerdict(verdict journal.Verdict) {
	c.verdict.Store(&verdict)
	c.inbox.push(item{event: verdictChanged{&verdict}})
}

// Replace makes this broker the controller if the broker with this registration is it. It does not block.
func (c *Controller) Replace(epoch cluster.BrokerEpoch) { c.inbox.pushOnce(incumbentUnfit{epoch}) }

func (c *Controller) replace(event incumbentUnfit) {
	if c.mayDepose() && c.incumbent.broker.Epoch == event.epoch {
		c.takeOverFrom("controller does not answer: taking over", 0)
	}
}

// onVerdict uses the brokers again that have recovered, and moves the leaders away from the others.
func (m *membership) onVerdict(verdict journal.Verdict) {
	m.verdict = verdict
	var lost, recovered []cluster.BrokerID
	for _, id := range m.brokerIDs() {
		b := m.brokers[id]
		was := b.live()
		b.unresponsive = verdict.Of(b.Epoch)
		switch {
		case was && !b.live():
			lost = append(lost, id)
			m.logLost(b, string(b.unresponsive.Cause()))
		case !was && b.live():
			recovered = append(recovered, id)
			m.log(slog.LevelInfo, "broker responds again", "broker", id, "brokerEpoch", b.Epoch)
		}
	}
	if len(lost) == 0 {
		m.startup(recovered)
		return
	}
	m.electAway(lost, lost, "broker is unresponsive", func() { m.startup(recovered) })
}
