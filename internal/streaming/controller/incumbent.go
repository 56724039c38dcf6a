package controller

import (
	"context"
	"errors"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// incumbent is another broker that is the controller. This broker keeps a channel to it, and sends
// nothing on it. When the controller's process dies, the channel reports it, as a controller's
// channels do for brokers. Then this broker takes over without waiting for the dead process's
// session to end. If the controller is alive after all, its writes fail because the controller
// epoch has changed. It sees that it was replaced, and resigns.
type incumbent struct {
	broker  cluster.Broker
	fence   registry.Fence
	channel *channel
}

// incumbentRefused: the controller that was elected with this fence refuses connections.
type incumbentRefused struct {
	fence registry.Fence
	died  bool // see brokerDied
}

func (incumbentRefused) event() {}

// observe follows the controller that /controller names.
func (c *Controller) observe(ctx context.Context, id cluster.BrokerID) {
	broker, fence, err := c.config.Registry.Incumbent(ctx, id)
	if err != nil {
		if !errors.Is(err, registry.ErrControllerMoved) { // if it has moved, the watch has fired
			c.logger.Debug("the controller is replaced only when its session ends", "controller", id, "error", err)
		}
		return
	}
	if c.incumbent != nil && c.incumbent.fence == fence {
		return
	}
	c.stopObserving()
	c.observed.Store(int32(fence.Epoch))
	c.logger.Info("controller known", "controller", id, "controllerEpoch", fence.Epoch)
	channel := c.openChannel(&broker, func(event Event) {
		_, died := event.(brokerDied)
		c.inbox.pushOnce(incumbentRefused{fence, died})
	})
	if channel != nil {
		c.incumbent = &incumbent{broker, fence, channel}
	}
}

// ObservedEpoch returns the epoch of the last other controller that this broker has seen in the ensemble, or 0.
func (c *Controller) ObservedEpoch() cluster.ControllerEpoch {
	return cluster.ControllerEpoch(c.observed.Load())
}

// stopObserving closes the channel to the controller.
func (c *Controller) stopObserving() {
	if c.incumbent != nil {
		c.incumbent.channel.close()
		c.incumbent = nil
	}
}

// takeoverFirst and takeoverLast are the pauses between two controllers that the same broker
// replaces. Where the ensemble does not tell whether a process runs, two live brokers that refuse
// each other's connections would otherwise replace each other all the time.
const (
	takeoverFirst = time.Second
	takeoverLast  = 5 * time.Minute
)

// depose replaces a controller whose process has died. If this fails or comes too soon after the last
// time, the channel reports the death again.
func (c *Controller) depose(event incumbentRefused) {
	if event.died && c.incumbent != nil && c.incumbent.fence == event.fence {
		c.takeoverAt = c.runner.Now() // without its ensemble, it cannot take the role back
	}
	if c.mayDepose() && c.incumbent.fence == event.fence {
		c.takeOverFrom("controller refuses connections: taking over", c.incumbent.broker.Epoch)
	}
}

func (c *Controller) mayDepose() bool {
	observes := !c.expired && c.core == nil && c.incumbent != nil
	return observes && !c.runner.Now().Before(c.takeoverAt)
}

// takeOverFrom replaces the incumbent. dead is its broker epoch if its process has ended, otherwise 0.
func (c *Controller) takeOverFrom(why string, dead cluster.BrokerEpoch) {
	old := c.incumbent
	c.logger.Info(why, "controller", old.broker.ID, "controllerEpoch", old.fence.Epoch)
	ctx := c.context()
	fence, won, current, err := c.config.Registry.DeposeController(ctx, c.config.Self, c.runner.Now().UnixMilli(), old.fence)
	if won {
		c.tookOver()
	}
	c.afterElection(ctx, fence, won, current, err, dead)
}

// tookOver begins the pause before this broker may depose the next controller.
func (c *Controller) tookOver() {
	now := c.runner.Now()
	if now.Sub(c.takeoverAt) > takeoverLast {
		c.takeovers.Succeeded()
	}
	c.takeoverAt = now.Add(c.takeovers.Next())
}

// shortenPause leaves at most takeoverFirst of the pause, if the broker with this registration is the controller.
func (c *Controller) shortenPause(epoch cluster.BrokerEpoch) {
	if soon := c.runner.Now().Add(takeoverFirst); c.incumbent != nil && c.incumbent.broker.Epoch == epoch && soon.Before(c.takeoverAt) {
		c.takeoverAt = soon
	}
}
