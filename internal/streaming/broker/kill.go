package broker

import "context"

// Kill ends the broker as kill -9 does, as seen from outside. Its connections close, its session
// and the session file remain, and its logs are not closed cleanly.
func (b *Broker) Kill() {
	if !b.stopping.CompareAndSwap(false, true) {
		return
	}
	b.stop()
	b.witness.Stop()
	b.session.stop()
	b.session.current().Abandon()
	for _, listener := range b.listeners {
		_ = listener.Close()
	}
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = b.server.Close(now)
	_ = b.controller.Stop(now)
	b.stopCoordinators()
	b.replicas.Close()
	_ = b.logs.Close(false)
	b.background.Wait()
}
