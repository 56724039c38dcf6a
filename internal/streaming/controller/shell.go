package controller

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/registry"
)

const (
	// rebalanceAfter is when a new controller first looks for leaders that are not the preferred
	// replicas.
	rebalanceAfter = 5 * time.Second
	// retryPause is the first pause after an operation failed unexpectedly.
	retryPause = 100 * time.Millisecond
)

// Controller is one broker's candidate for the role of the controller. At most one broker is
// active.
type Controller struct {
	config   Config
	logger   *slog.Logger
	active   atomic.Bool
	won      atomic.Pointer[registry.Fence] // in the last election; before the first, one that no election gives
	observed atomic.Int32                   // see ObservedEpoch
	// unclean is the current value of Settings.UncleanLeaderElection.
	unclean atomic.Bool
	floor   atomic.Int32                   // see SetStandbyFloor
	health  atomic.Pointer[health.Summary] // for the next term
	inbox   *inbox
	runner  background.Runner
	done    chan struct{} // closed when run has returned

	session struct { // for the znode operations in flight
		sync.Mutex
		ctx     context.Context
		cancel  context.CancelFunc
		stopped bool
	}

	absences absences
	metrics  metrics

	// Used by run alone.
	core      *Core // nil unless active
	fence     registry.Fence
	channels  map[cluster.BrokerID]*channel
	incumbent *incumbent // follows the controller; nil if this broker is it, or if it is unknown
	recorder  *recorder  // of this term; nil unless active
	later     timers
	drains    uint32 // how many it has started
	expired   bool   // between SessionExpired and the registration after SessionRenewed

	retry      background.Retry // see retryLater
	takeovers  background.Retry
	takeoverAt time.Time // this broker deposes no controller before
}

// Events that only the shell handles.
type (
	started         struct{}
	sessionExpired  struct{}
	sessionRenewed  struct{}
	controllerMoved struct{} // /controller has changed, or a failed election is to be tried again

	answersAwaited struct { // from AwaitAnswers and AwaitAnnouncements
		ctx      context.Context
		stopping bool
		done     chan struct{}
	}
)

func (started) event()         {}
func (sessionExpired) event()  {}
func (sessionRenewed) event()  {}
func (controllerMoved) event() {}
func (*answersAwaited) event() {}

func newController(config Config) *Controller {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	if config.Settings.SocketTimeout <= 0 {
		config.Settings.SocketTimeout = 30 * time.Second
	}
	if config.Settings.RequestTimeout <= 0 {
		config.Settings.RequestTimeout = 30 * time.Second
	}
	if config.Settings.LeaderImbalanceInterval <= 0 {
		config.Settings.LeaderImbalanceInterval = 300 * time.Second
	}
	c := &Controller{
		config: config, logger: config.Logger, inbox: newInbox(), runner: config.Runner, done: make(chan struct{}),
		channels: map[cluster.BrokerID]*channel{}, takeovers: background.Retry{First: takeoverFirst, Last: takeoverLast},
		retry: background.Retry{First: retryPause, Last: 10 * retryPause},
	}
	if c.runner == nil {
		c.runner = background.New()
	}
	c.won.Store(new(registry.Fence))
	c.health.Store(new(health.Summary))
	c.absences.byID = map[cluster.BrokerID]*absence{}
	c.unclean.Store(config.Settings.UncleanLeaderElection)
	c.session.ctx, c.session.cancel = context.WithCancel(context.Background())
	return c
}

func (c *Controller) start() {
	c.inbox.push(item{event: started{}})
	c.runner.Go(c.run)
}

func (c *Controller) stop(ctx context.Context) error {
	c.runner.Stop()
	c.session.Lock()
	c.session.stopped = true
	c.session.cancel()
	c.session.Unlock()
	joined := make(chan struct{})
	go func() {
		c.runner.Join()
		close(joined)
	}()
	select {
	case <-joined:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// sessionContext cancels the operations of the old session. If renew is set, it makes a context for
// the new one.
func (c *Controller) sessionContext(renew bool) {
	c.session.Lock()
	defer c.session.Unlock()
	c.session.cancel()
	if renew && !c.session.stopped {
		c.session.ctx, c.session.cancel = context.WithCancel(context.Background())
	}
}

func (c *Controller) context() context.Context {
	c.session.Lock()
	defer c.session.Unlock()
	return c.session.ctx
}

func (c *Controller) onSession(change SessionChange) {
	switch change {
	case SessionExpired:
		c.sessionContext(false) // so that run does not wait for them
		c.inbox.push(item{event: sessionExpired{}})
	case SessionRenewed:
		c.sessionContext(true)
		c.inbox.push(item{event: sessionRenewed{}})
	}
}

func (c *Controller) onZkEvent(event zkclient.Event) {
	if event.Path == registry.PathController {
		c.inbox.pushOnce(controllerMoved{})
		return
	}
	if translated := watchEvent(event); translated != nil {
		c.inbox.pushOnce(translated)
	}
}

// SetUncleanElection changes Settings.UncleanLeaderElection. It does not block.
func (c *Controller) SetUncleanElection(enabled bool) {
	if c.unclean.Swap(enabled) != enabled {
		c.inbox.push(item{event: uncleanDefault{enabled}})
	}
}

// SetStandbyFloor has all leader epochs raised above one that clients may know from another cluster. It does not block.
func (c *Controller) SetStandbyFloor(floor cluster.LeaderEpoch) {
	if c.floor.Swap(int32(floor)) != int32(floor) {
		c.inbox.push(item{event: floorRaised{floor}})
	}
}

// TopicConfigChanged notifies the controller that a topic's configuration has changed. It does not block.
func (c *Controller) TopicConfigChanged(topic string) { c.inbox.pushOnce(topicConfigured{topic}) }

func (c *Controller) submit(event Event, reply func(kmsg.Response), refuse kmsg.Response) {
	if !c.active.Load() || !c.inbox.push(item{event: event, reply: reply, refuse: refuse}) {
		reply(refuse)
	}
}

// notControllerFor returns the response of a broker that is not, or no longer, the controller.
func notControllerFor(request kmsg.Request) kmsg.Response {
	response := request.ResponseKind()
	code := kerr.NotController.Code
	switch response := response.(type) {
	case *kmsg.AlterPartitionResponse:
		response.ErrorCode = code
	case *kmsg.ControlledShutdownResponse:
		response.ErrorCode = code
	case *kmsg.AllocateProducerIDsResponse:
		response.ErrorCode = code
	case *kmsg.ElectLeadersResponse:
		response.ErrorCode = code
	case *kmsg.AlterPartitionAssignmentsResponse:
		response.ErrorCode = code
	case *kmsg.ListPartitionReassignmentsResponse:
		response.ErrorCode = code
	}
	return response
}

// run owns the core. It handles one event at a time, including all znode operations that follow
// from it. So while a wave is being written, the core decides nothing based on states that are
// about to change. Kafka's controller thread does the same.
func (c *Controller) run(ctx context.Context) {
	for ctx.Err() == nil {
		until := c.later.deliver(c.runner.Now(), c.inbox)
		if next, ok := c.inbox.pop(c.postpones); ok {
			c.process(next)
		} else {
			c.runner.Wait(ctx, until, c.inbox.Ready())
		}
	}
	c.resign("stopping")
	c.stopObserving()
	c.inbox.close()
	close(c.done)
}

// postpones reports whether an event has to wait for the end of work that has paused. Those that can end the term do not.
func (c *Controller) postpones(event Event) bool {
	switch event.(type) {
	case controllerMoved, sessionExpired, sessionRenewed:
		return false
	}
	return c.core != nil && c.core.Postpones(event)
}

func (c *Controller) process(next item) {
	switch event := next.event.(type) {
	case started:
		c.elect()
	case controllerMoved:
		c.elect()
	case resumed:
		c.takeOver(event)
	case incumbentRefused:
		c.depose(event)
	case controllerUnresponsive:
		c.replace(event)
	case sessionExpired:
		c.expired = true
		c.later.cancel(sessionRenewed{}, controllerMoved{})
		c.resign("session expired")
	case sessionRenewed:
		c.rejoin()
	case *answersAwaited:
		c.awaitChannels(event)
	case *Drain:
		c.step(next)
		close(event.handled)
	case rebalanceTicked:
		if c.core != nil && c.missesABroker() { // it would not learn of the new leaders
			c.remind(event, rebalanceAfter)
		} else {
			c.step(next)
		}
	default:
		c.step(next)
	}
}

func (c *Controller) step(next item) {
	if c.core == nil || (next.epoch != 0 && next.epoch != c.fence.Epoch) {
		next.answer(next.refuse)
		return
	}
	began := c.runner.Now()
	c.perform(c.core.Step(next.event, began), &next)
	next.answer(next.refuse) // does nothing unless the core resigned before it replied
	c.record(began)
	if c.core != nil && c.core.Paused() { // the work continues after the events that have arrived in that time
		c.inbox.pushOnce(resumed{})
	}
}

// AwaitAnswers returns when the brokers that respond have answered all requests that this controller has sent or
// queued, and the journal is written, or when ctx ends. A controller that stops calls it after it
// has handed over its own partitions. A request may still be queued because the broker is busy with
// an earlier one. If that request were lost, the broker would have to wait for the next controller.
func (c *Controller) AwaitAnswers(ctx context.Context) { c.awaitAnswers(ctx, true) }

// AwaitAnnouncements returns when all brokers know what this controller has decided so far, or when
// ctx ends.
func (c *Controller) AwaitAnnouncements(ctx context.Context) { c.awaitAnswers(ctx, false) }

func (c *Controller) awaitAnswers(ctx context.Context, stopping bool) {
	awaited := &answersAwaited{ctx, stopping, make(chan struct{})}
	c.inbox.push(item{event: awaited})
	c.runner.Wait(ctx, time.Time{}, awaited.done, c.done)
}

func (c *Controller) awaitChannels(awaited *answersAwaited) {
	ctx := awaited.ctx
	channels := slices.Collect(maps.Values(c.channels))
	if !awaited.stopping {
		c.runner.Do(func() {
			for _, channel := range channels {
				channel.awaitAnswers(ctx)
			}
			close(awaited.done)
		})
		return
	}
	var left atomic.Int64 // the waits run side by side, so that those in vain do not add up
	left.Store(int64(len(channels) + 1))
	start := func(wait func()) {
		c.runner.Do(func() {
			wait()
			if left.Add(-1) == 0 {
				close(awaited.done)
			}
		})
	}
	for _, channel := range channels {
		start(func() { channel.awaitWhileResponsive(ctx, c.reported) })
	}
	recorded := func(context.Context) {}
	if c.recorder != nil {
		recorded = c.recorder.finish(c.core)
	}
	start(func() {
		bounded, cancel := c.runner.WithTimeout(ctx, answerWaitMax)
		defer cancel()
		recorded(bounded)
	})
}

// record passes the elections that followed from an event to the recorder.
func (c *Controller) record(began time.Time) {
	if c.core == nil {
		return
	}
	for cause, count := range c.core.ISRShrinks() {
		c.metrics.isrShrinks.Add(cause, count)
	}
	c.recorder.record(c.core, began, c.channels)
}

func (c *Controller) remind(event Event, after time.Duration) {
	c.later.set(event, c.runner.Now().Add(after))
}

// perform executes effects, and those that follow from the results of their operations.
func (c *Controller) perform(effects Effects, request *item) {
	ctx := c.context()
	for {
		for _, line := range effects.Logs {
			c.logger.Log(ctx, line.Level, line.Message, line.Args...)
		}
		for _, change := range effects.Channels {
			c.changeChannel(change)
		}
		for _, send := range effects.Sends {
			if channel := c.channels[send.To]; channel != nil {
				channel.send(send.forChannel())
			}
		}
		for _, response := range effects.Replies {
			request.answer(response)
		}
		for _, id := range effects.Dead {
			c.runner.Do(func() { c.endSession(ctx, id) })
		}
		if effects.Resign != nil {
			c.triggerControllerMove(effects.Resign)
			return
		}
		for _, off := range effects.CallOffs {
			c.runner.Do(func() { c.callOff(ctx, off) })
		}
		for _, drain := range effects.Drains {
			c.startDrain(drain, request)
		}
		if effects.WakeAfter > 0 {
			c.remind(inquiryTicked{}, effects.WakeAfter)
		}
		if len(effects.Ops) == 0 {
			break
		}
		results := c.config.Registry.Execute(ctx, &c.fence, effects.Ops)
		effects = c.core.Complete(results, c.runner.Now())
	}
	if _, ticked := request.event.(rebalanceTicked); ticked && c.core != nil {
		c.remind(rebalanceTicked{}, c.config.Settings.LeaderImbalanceInterval)
	}
}

func (c *Controller) endSession(ctx context.Context, id cluster.BrokerID) {
	if err := c.config.Registry.EndLostSession(ctx, id); err != nil { // the channel reports the death again
		c.logger.Debug("cannot end the session of a dead broker", "broker", id, "error", err)
	}
}

func (c *Controller) changeChannel(change ChannelChange) {
	id := change.Broker.ID
	if old := c.channels[id]; old != nil {
		old.close()
		delete(c.channels, id)
	}
	if change.Remove {
		return
	}
	epoch := c.fence.Epoch
	if channel := c.openChannel(&change.Broker, func(event Event) { c.inbox.push(item{event: event, epoch: epoch}) }); channel != nil {
		c.channels[id] = channel
	}
}

// openChannel starts a channel to a broker. It returns nil if the broker has no listener for it.
func (c *Controller) openChannel(broker *cluster.Broker, post func(Event)) *channel {
	endpoint, ok := broker.Endpoint(c.config.Listener)
	if !ok {
		c.logger.Error("broker has no listener for the controller", "broker", broker.ID, "listener", c.config.Listener)
		return nil
	}
	id := broker.ID
	epoch := broker.Epoch
	channel := newChannel(channelConfig{
		broker: id, brokerEpoch: epoch, endpoint: endpoint, peers: c.config.Peers, settings: c.config.Settings,
		runner: c.runner, logger: c.logger, absences: &c.absences, post: post,
		presence: func(ctx context.Context) (registry.Presence, error) {
			return c.config.Registry.Presence(ctx, id, epoch)
		},
	})
	c.runner.Do(channel.run)
	return channel
}
