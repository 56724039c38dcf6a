package broker

import (
	"context"
	"errors"
	"time"
)

// Kill ends the broker as kill -9 does, as seen from outside. Its connections close, its session
// and the session file remain, and its logs are not closed cleanly.
func (b *Broker) Kill() {
	if !b.stopping.CompareAndSwap(false, true) {
		return
	}
	b.stop()
	b.background.Stop()
	b.witness.Stop()
	b.addresses.Stop()
	b.session.Stop()
	b.session.Client().Abandon()
	for _, listener := range b.listeners {
		_ = listener.Close()
	}
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = b.server.Close(now)
	_ = b.controller.Stop(now)
	b.standby.Close()
	b.tier.Close()
	b.stopCoordinators()
	b.replicas.Close()
	_ = b.logs.Close(false)
	b.background.Join()
}

// abandon stops the broker without asking the controller to move its partitions: that would choose
// among replicas by what the ensemble has forgotten.
func (b *Broker) abandon(cause error) {
	b.logger.Error("ZooKeeper returned with older data; stopping", "error", cause)
	b.replicas.SuspendLeadership("the ensemble has forgotten changes")
	if !b.stopping.CompareAndSwap(false, true) {
		return
	}
	go func() { // it waits for the caller
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		b.fail(errors.Join(cause, b.teardown(ctx)))
	}()
}
