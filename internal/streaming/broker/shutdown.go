package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
)

// ensembleAbsenceMax is how long a broker that is stopping waits for an ensemble that does not
// answer. A new raft leader is elected sooner. If the whole cluster is being stopped, no member
// will answer, and no controller can move leaders.
const ensembleAbsenceMax = 2 * time.Second

var errEnsembleGone = fmt.Errorf("no zookeeper server has answered for %v", ensembleAbsenceMax)

// replacedCheckInterval is how often an excluded broker that is stopping reads the cluster's state.
const replacedCheckInterval = time.Second

var errReplaced = errors.New("other brokers have taken over")

// handOver is the part of a stop in which the broker still serves.
func (b *Broker) handOver(ctx context.Context) {
	draining, endDrain := b.runner.WithTimeout(ctx, cmp.Or(b.config.stopDrainMax, controller.DefaultStopDrainMax))
	defer endDrain()
	asking, cancel := b.whileEnsembleAnswers(ctx)
	b.controlledShutdown(asking)
	b.linger(asking)
	cancel()
	b.drainRest(draining)
}

// drainRest is for the partitions that no controller has moved, as when the ensemble is down. One of their followers will
// lead later, so those that still fetch get the time to catch up.
func (b *Broker) drainRest(ctx context.Context) {
	b.replicas.SetEnding(true)
	for retry := (background.Retry{First: time.Millisecond, Last: 50 * time.Millisecond}); b.replicas.CatchingUp(lastAnswersMax); {
		if !background.Sleep(ctx, b.runner, retry.Next()) {
			b.logger.Warn("followers have not caught up in time: the handover can lose records with acks=1")
			return
		}
	}
}

// lastAnswersMax bounds the wait for followers that may have stopped, too.
const lastAnswersMax = time.Second

// finishAppends is for the partitions that no other broker has taken. It refuses new records, and waits for the answers to
// those that a producer would otherwise store again after the restart.
func (b *Broker) finishAppends(ctx context.Context) {
	b.replicas.SetEnding(true)
	ctx, cancel := context.WithTimeout(ctx, lastAnswersMax)
	defer cancel()
	b.server.AwaitUnrepeatable(ctx)
}

// controlledShutdown asks the controller to move leaders away from this broker, as often as
// configured. It stops early if ctx ends, or if no other broker can lead. The controller then
// learns from the closed connections that this broker has stopped.
func (b *Broker) controlledShutdown(ctx context.Context) {
	b.replicas.Leave()
	ctx, stop := b.untilReplaced(ctx)
	defer stop()
	b.awaitSuccessors(ctx)
	for attempt := 1; ; attempt++ {
		image := b.metadata.Image()
		remaining, err := b.requestShutdown(ctx)
		if err == nil && len(remaining) == 0 || errors.Is(context.Cause(ctx), errReplaced) {
			b.logger.Info("controlled shutdown succeeded")
			return
		}
		// A new controller is asked even if it is this broker: it removes the dead ones from the ISRs first.
		newController := func(now *metadata.Image) bool { return err != nil && now.ControllerEpoch() != image.ControllerEpoch() }
		hopeless := func(now *metadata.Image) bool {
			return (b.alone(now) && !newController(now)) || (err == nil && b.noOtherLeader(now, remaining))
		}
		last := attempt >= b.config.ControlledShutdownMaxRetries || hopeless(b.metadata.Image()) || ctx.Err() != nil
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		level := slog.LevelWarn
		if hopeless(b.metadata.Image()) { // as when the whole cluster stops
			level = slog.LevelInfo
		}
		b.logger.Log(ctx, level, "controlled shutdown incomplete", "attempt", attempt, "remaining", len(remaining), "last", last, "error", err)
		if last {
			return
		}
		waiting, cancel := b.runner.WithTimeout(ctx, b.config.ControlledShutdownRetryBackoff)
		b.metadata.Await(waiting, b.runner, func(now *metadata.Image) bool { return newController(now) || hopeless(now) })
		cancel()
		if ctx.Err() != nil || hopeless(b.metadata.Image()) {
			return
		}
	}
}

// successorWaitMax is enough for a follower that has just restarted.
const successorWaitMax = 2 * time.Second

// awaitSuccessors gives running followers time to join the ISRs that have only this broker. After the first
// ControlledShutdown, a controller refuses every ISR with this broker in it.
func (b *Broker) awaitSuccessors(ctx context.Context) {
	ctx, cancel := b.runner.WithTimeout(ctx, min(successorWaitMax, b.config.ControlledShutdownRetryBackoff))
	defer cancel()
	b.metadata.Await(ctx, b.runner, func(image *metadata.Image) bool { return b.noOtherLeader(image, b.ledAlone(image)) })
}

// ledAlone returns the partitions that this broker leads as the only member of the ISR.
func (b *Broker) ledAlone(image *metadata.Image) (alone []cluster.TopicPartition) {
	for topic := range image.Topics() {
		for number, p := range topic.Partitions {
			if p != nil && p.Leader == b.id && len(p.ISR) == 1 {
				alone = append(alone, cluster.TopicPartition{Topic: topic.Name, Partition: int32(number)})
			}
		}
	}
	return alone
}

// untilReplaced returns a context that ends when this broker is excluded and has nothing to hand
// over. The controller's answer may never reach such a broker.
func (b *Broker) untilReplaced(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	b.runner.Do(func() {
		for b.replicas.Standing() != cluster.Excluded || !b.replaced(ctx) {
			if !background.Sleep(ctx, b.runner, replacedCheckInterval) {
				return
			}
		}
		cancel(errReplaced)
	})
	return ctx, func() { cancel(nil) }
}

// replaced reports whether this broker has left the ISRs of all partitions with other replicas. It
// asks the ensemble, because the metadata of an excluded broker can be stale.
func (b *Broker) replaced(ctx context.Context) bool {
	overview, err := b.registry.Overview(ctx)
	return err == nil && !slices.ContainsFunc(overview.States, func(state journal.State) bool {
		return len(state.Replicas) > 1 && slices.Contains(state.ISR, b.id)
	})
}

// whileEnsembleAnswers returns a context that ends when no ZooKeeper server has been connected for
// ensembleAbsenceMax. The second half of that time is for the appends in progress.
func (b *Broker) whileEnsembleAnswers(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if b.session.Client() == nil {
		return ctx, func() { cancel(nil) }
	}
	b.runner.Do(func() {
		ending := false
		for seen := b.runner.Now(); background.Sleep(ctx, b.runner, ensembleAbsenceMax/20); {
			now := b.runner.Now()
			if b.hasEnsemble() {
				seen = now
			} else if now.Sub(seen) >= ensembleAbsenceMax {
				cancel(errEnsembleGone)
				return
			}
			if absent := now.Sub(seen) >= ensembleAbsenceMax/2; absent != ending {
				ending = absent
				b.replicas.SetEnding(ending)
			}
		}
	})
	return ctx, func() { cancel(nil) }
}

// noOtherLeader reports whether no other broker can take over any of the partitions. Those with a
// replica have died, or are shutting down too: then the controller lists their replicas as offline.
func (b *Broker) noOtherLeader(image *metadata.Image, partitions []cluster.TopicPartition) bool {
	for _, tp := range partitions {
		state, found := image.Partition(tp)
		if found && slices.ContainsFunc(state.Replicas, func(id cluster.BrokerID) bool {
			return id != b.id && image.Alive(id) && !slices.Contains(state.Offline, id)
		}) {
			return false
		}
	}
	return true
}

// alone reports whether no other broker is alive.
func (b *Broker) alone(image *metadata.Image) bool {
	return len(image.Brokers()) == 1 && image.Alive(b.id)
}

// requestShutdown sends one ControlledShutdown, and returns the partitions that this broker still
// leads.
func (b *Broker) requestShutdown(ctx context.Context) (remaining []cluster.TopicPartition, err error) {
	ctx, cancel := b.runner.WithTimeout(ctx, b.config.ControllerSocketTimeout)
	defer cancel()
	request := &kmsg.ControlledShutdownRequest{Version: 3, BrokerID: int32(b.id), BrokerEpoch: int64(b.Epoch())}
	response, err := b.outside.Network.AskController(ctx, request)
	if err != nil {
		return nil, err
	}
	answer := response.(*kmsg.ControlledShutdownResponse)
	for _, partition := range answer.PartitionsRemaining {
		remaining = append(remaining, cluster.TopicPartition{Topic: partition.Topic, Partition: partition.Partition})
	}
	return remaining, kerr.ErrorForCode(answer.ErrorCode)
}
