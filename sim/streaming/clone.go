package streaming

import (
	"context"
	"slices"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	streaming "understudy/internal/streaming/broker"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/registry"
)

// clone starts a copy of a running broker on another machine, with its id, its logs and its saved session.
// The copy reaches the ensemble without delay. It must leave the original's session and registration alone.
func (b *broker) clone() {
	w := b.w
	if !b.registered || b.paused || b.failed || b.corrupted {
		return
	}
	b.step(func() {
		b.loops.Go(func() {
			if !b.ownsRegistration() {
				return
			}
			w.Trace("clone", "a copy of broker %d starts", b.id)
			session := w.ensemble.newSession(&broker{w: w})
			if b.startCopy(store{w.ensemble, session}) == nil || !b.ownsRegistration() {
				w.Fail("session-life", "a copy of broker %d has taken the registration of the original", b.id)
			}
			w.ensemble.expire(w.ensemble.sessions[session], "the copy has ended")
		})
	})
}

func (b *broker) ownsRegistration() bool {
	return slices.Contains(b.w.ensemble.machine.Ephemerals(b.session, "/"), registry.BrokerPath(b.id))
}

// startCopy returns when the copy has registered, or asks whether the original runs.
func (b *broker) startCopy(ensemble store) error {
	logs, err := commitlog.Open(commitlog.Config{
		Dirs: b.w.config.logDirs(), FS: b.disk.Clone(), BrokerID: b.id, RecoveryThreads: 1,
		Periods: b.w.config.logPeriods(), Stepped: true, Now: b.clock, Logger: b.logger(),
	})
	if err != nil {
		b.w.Fail("recovery", "a copy of broker %d cannot open its logs: %v", b.id, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	runner := background.NewStepped(b.clock, b.loops)
	defer runner.Stop()
	config := b.steppedConfig()
	config.Replication.Logs = logs
	config.NewRunner = func() background.Runner { return runner }
	config.Sessions = sessionFile{&broker{savedOnDisk: b.savedOnDisk, boots: -1}}
	config.Connect = func(context.Context, zkclient.Config) (registration.Client, error) {
		return copyClient{store: ensemble}, nil
	}
	config.Runs = func(context.Context, *cluster.Broker) bool { cancel(); return true }
	joined := false
	config.OnBound = func() { joined = true }
	if err = streaming.NewStepped(config).Start(ctx); !joined {
		b.w.Fail("recovery", "a copy of broker %d cannot join the ensemble: %v", b.id, err)
	}
	return err
}

type copyClient struct {
	store
	noShutdown
}
