package controller

import (
	"context"
	"errors"
	"slices"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// rejoin registers the broker under its new session, and takes part in elections again.
func (c *Controller) rejoin() {
	c.later.cancel(sessionRenewed{})
	c.resign("new session") // the session may be renewed without SessionExpired
	ctx := c.context()
	if c.config.Register != nil {
		if err := c.config.Register(ctx); err != nil {
			c.logger.Error("cannot register the broker under its new session", "error", err)
			c.retryLater(ctx, sessionRenewed{})
			return
		}
	}
	c.expired = false
	c.elect()
}

// retryLater queues an event again after a pause, unless the session has ended.
func (c *Controller) retryLater(ctx context.Context, event Event) {
	if ctx.Err() == nil {
		c.remind(event, c.retry.Next())
	}
}

// elect reads /controller, which sets a watch on it. If there is no controller, this broker tries
// to become it.
func (c *Controller) elect() {
	if c.expired {
		return
	}
	ctx := c.context()
	current, err := c.config.Registry.Controller(ctx, true)
	if err != nil {
		c.electionFailed(ctx, err)
		return
	}
	if c.core != nil {
		if current == c.config.Self {
			return
		}
		c.resign("another controller, or none, is registered")
	}
	if current == c.config.Self {
		if err := c.config.Registry.ReleaseController(ctx, c.config.Self); err != nil {
			c.electionFailed(ctx, err)
		}
		return
	}
	if current != cluster.NoBroker {
		c.retry.Succeeded()
		c.observe(ctx, current)
		return
	}
	fence, won, current, err := c.config.Registry.ElectController(ctx, c.config.Self, c.runner.Now().UnixMilli())
	c.afterElection(ctx, fence, won, current, err, 0)
}

// afterElection handles the outcome of an election. deposed is the broker epoch of the dead
// controller that this broker tried to replace, 0 if there was none.
func (c *Controller) afterElection(ctx context.Context, fence registry.Fence, won bool, current cluster.BrokerID, err error, deposed cluster.BrokerEpoch) {
	switch {
	case err != nil:
		c.electionFailed(ctx, err)
	case won:
		c.beginTerm(ctx, fence, deposed)
	case current != cluster.NoBroker:
		c.observe(ctx, current)
	}
}

func (c *Controller) electionFailed(ctx context.Context, err error) {
	if ctx.Err() != nil || errors.Is(err, zkclient.ErrSessionExpired) || errors.Is(err, zkclient.ErrClosed) {
		return // the broker reports a new session
	}
	c.logger.Warn("cannot take part in the controller election; retrying", "error", err)
	c.retryLater(ctx, controllerMoved{})
}

func (c *Controller) topicID(topic string) cluster.TopicID {
	if c.config.TopicID != nil {
		if id := c.config.TopicID(topic); !id.IsZero() {
			return id
		}
	}
	return registry.NewTopicID()
}

// beginTerm makes this broker the controller.
func (c *Controller) beginTerm(ctx context.Context, fence registry.Fence, deposed cluster.BrokerEpoch) {
	c.stopObserving()
	c.fence = fence
	settings := c.config.Settings
	settings.UncleanLeaderElection = c.unclean.Load()
	c.core = NewCore(CoreConfig{
		Self: c.config.Self, Epoch: fence.Epoch, Listener: c.config.Listener,
		Settings: settings, Health: *c.health.Load(), TopicID: c.topicID, StandbyFloor: cluster.LeaderEpoch(c.floor.Load()),
	})
	c.won.Store(&fence)
	c.active.Store(true)
	c.logger.Info("controller elected", "controller", c.config.Self, "controllerEpoch", fence.Epoch)
	if c.config.OnChange != nil {
		c.config.OnChange(true, fence.Epoch)
	}
	c.runner.Do(func() { // elections must not wait for it
		if err := c.config.Registry.Fenced(fence).SetupFeature(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, registry.ErrControllerMoved) {
			c.logger.Error("cannot create /feature", "error", err)
		}
	})
	if c.config.Settings.AutoLeaderRebalance {
		first := settings.LeaderImbalanceInterval
		silent := func(b journal.UnresponsiveBroker) bool { return !b.Full }
		if !slices.ContainsFunc(c.health.Load().Verdict, silent) { // otherwise Kafka would keep its controller, and move no leader
			first = min(first, rebalanceAfter)
		}
		c.remind(rebalanceTicked{}, first)
	}
	c.recorder = newRecorder(ctx, c)
	c.runner.Do(c.recorder.run)
	event := elected{deposed: deposed}
	if c.config.Hint != nil {
		event.hint = c.config.Hint()
	}
	c.takeOver(event)
}

// takeOver takes one step of a takeover, or of other work that has paused.
func (c *Controller) takeOver(event Event) {
	c.step(item{event: event})
	if c.core != nil && !c.core.TakingOver() {
		c.retry.Succeeded()
	}
}

// triggerControllerMove ends a term after an operation has failed. If the session is still valid and no other
// controller was elected, it deletes /controller, so that any broker can be elected
// (KafkaController.triggerControllerMove).
func (c *Controller) triggerControllerMove(reason error) {
	ctx := c.context()
	fence := c.fence
	c.resign(reason.Error())
	if ctx.Err() != nil || errors.Is(reason, zkclient.ErrSessionExpired) || errors.Is(reason, zkclient.ErrClosed) {
		return
	}
	if !errors.Is(reason, registry.ErrControllerMoved) {
		if err := c.config.Registry.ResignController(ctx, fence); err != nil {
			c.logger.Warn("cannot delete /controller", "error", err)
		}
	}
	c.retryLater(ctx, controllerMoved{})
}

// resign ends the term, if there is one. It closes the channels, and drops the requests that they
// have queued.
func (c *Controller) resign(reason string) {
	if c.core == nil {
		return
	}
	c.active.Store(false)
	c.core = nil
	c.recorder.close()
	c.recorder = nil
	c.later.cancel(rebalanceTicked{}, inquiryTicked{})
	for id, channel := range c.channels {
		channel.close()
		delete(c.channels, id)
	}
	c.logger.Info("controller resigned", "controllerEpoch", c.fence.Epoch, "reason", reason)
	if c.config.OnChange != nil {
		c.config.OnChange(false, c.fence.Epoch)
	}
}
