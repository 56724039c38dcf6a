package broker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/queue"
	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/registry"
)

// sessionKeeper owns the broker's ZooKeeper session. It connects, saves the session on disk for the
// next process, and begins a new session when one has expired.
//
// The registration ends with the session, and the controller elects other leaders. So after an
// expiry this broker must not act as a leader until a new LeaderAndIsr arrives. A lost connection
// alone changes nothing: a leader continues to serve.
type sessionKeeper struct {
	b        *Broker
	registry *registry.Registry
	endpoint *keystore.Endpoint // nil: connections to the ensemble have no TLS
	kerberos *kerberos.Service  // logs in to the ensemble; nil does not
	expired  queue.Signal
	runner   background.Runner

	mu struct {
		sync.Mutex
		client Client
		old    []jute.SessionID // earlier sessions whose registration may still exist
	}
	followers atomic.Pointer[followers] // nil until the broker has started
}

// followers receive the events of the session.
type followers struct {
	controller *controller.Controller
	// others get watch events, and an event without a path when a new session has no watches.
	others func(zkclient.Event)
}

func newSessionKeeper(b *Broker) *sessionKeeper {
	return &sessionKeeper{b: b, expired: queue.NewSignal(), runner: b.outside.NewRunner()}
}

func (k *sessionKeeper) clientConfig() zkclient.Config {
	config := zkclient.Config{
		Servers:         k.b.config.ZooKeeperConnect,
		SessionTimeout:  k.b.config.ZooKeeperSessionTimeout,
		FastExpiryGrace: k.b.config.fastExpiryGrace(),
		SilenceTimeout:  k.b.config.SilenceTimeout,
		Dial:            k.b.config.DialZooKeeper,
		User:            k.b.config.ZooKeeperUser,
		Password:        k.b.config.ZooKeeperPassword,
		Kerberos:        k.kerberos,
		Logger:          k.b.logger,
	}
	if k.endpoint != nil {
		config.Dial, config.Secure = nil, k.endpoint.Secure
	}
	if k.b.config.ZooKeeperACLs {
		config.ACL = registry.ProtectedACL
	}
	return config
}

// connect begins the first session.
func (k *sessionKeeper) connect(ctx context.Context) error {
	timeout := k.b.config.ZooKeeperConnectionTimeout
	if timeout <= 0 {
		timeout = k.b.config.ZooKeeperSessionTimeout
	}
	ctx, cancel := k.runner.WithTimeout(ctx, timeout)
	defer cancel()
	if config := k.b.config.ZooKeeperTLS; config != nil {
		var err error
		if k.endpoint, err = keystore.NewEndpoint(*config, k.b.logger); err != nil {
			return fmt.Errorf("TLS to ZooKeeper: %w", err)
		}
	}
	if config := k.b.config.ZooKeeperKerberos; config != nil {
		var err error
		if k.kerberos, err = kerberos.New(*config); err != nil {
			return fmt.Errorf("login to ZooKeeper: %w", err)
		}
	}
	if err := registry.EnsureChroot(ctx, k.clientConfig()); err != nil {
		return k.connectError(err)
	}
	client, err := k.begin(ctx)
	if err != nil {
		return k.connectError(err)
	}
	k.registry = registry.New(client, k.b.logger)
	k.registry.Runner = k.runner
	k.registry.RequestBytesMax = k.b.config.ZooKeeperRequestMaxBytes
	return nil
}

func (k *sessionKeeper) connectError(err error) error {
	return fmt.Errorf("zookeeper.connect=%s: %w; is the ensemble running?", k.b.config.ZooKeeperConnect, err)
}

// begin connects a client, and passes its events on to the followers.
func (k *sessionKeeper) begin(ctx context.Context) (Client, error) {
	cfg := k.clientConfig()
	var self Client
	ready := make(chan struct{})
	defer close(ready)
	cfg.OnEvent = func(event zkclient.Event) {
		if f := k.followers.Load(); f != nil {
			f.controller.OnZkEvent(event)
			f.others(event)
		}
	}
	var absences atomic.Int64
	cfg.OnState = func(state zkclient.State) {
		if state != zkclient.Expired && state != zkclient.Connected {
			return
		}
		k.runner.Go(func(ctx context.Context) { // the callback may run before Connect has returned
			if !k.runner.Wait(ctx, time.Time{}, ready) || self == nil {
				return
			}
			if state == zkclient.Expired {
				k.onExpired(self)
			} else if now := self.Absences(); absences.Swap(now) != now && k.followers.Load() != nil {
				k.recheck(ctx, self)
			}
		})
	}
	client, err := k.b.outside.Connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	self = client
	k.mu.Lock()
	k.mu.client = client
	k.mu.Unlock()
	return client, nil
}

func (k *sessionKeeper) current() Client {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.client
}

// follow sets the receivers of the session's events, and starts the goroutine that replaces expired
// sessions.
func (k *sessionKeeper) follow(f followers) {
	k.followers.Store(&f)
	k.runner.Go(k.run)
}

// onExpired suspends this broker's leadership, and makes run begin a new session.
func (k *sessionKeeper) onExpired(client Client) {
	if client != k.current() {
		return
	}
	k.b.logger.Warn("zookeeper session expired", "session", fmt.Sprintf("0x%x", uint64(client.Session().ID)))
	if k.b.replicas != nil {
		k.b.replicas.SuspendLeadership("session expired")
	}
	if f := k.followers.Load(); f != nil {
		f.controller.OnSession(controller.SessionExpired)
	}
	k.expired.Wake()
}

// ensembleRetry returns the pauses between attempts at something that needs the ensemble.
func ensembleRetry() background.Retry {
	return background.Retry{First: 10 * time.Millisecond, Last: time.Second}
}

// run begins a new session after each expiry. It retries until that succeeds.
func (k *sessionKeeper) run(ctx context.Context) {
	for k.runner.Wait(ctx, time.Time{}, k.expired.Ready()) {
		k.remember(k.current().Session().ID)
		retry := ensembleRetry()
		for err := k.renew(ctx); err != nil && ctx.Err() == nil; err = k.renew(ctx) {
			k.b.logger.Warn("cannot open a new zookeeper session; retrying", "error", err)
			background.Sleep(ctx, k.runner, retry.Next())
		}
	}
}

func (k *sessionKeeper) renew(ctx context.Context) error {
	client, err := k.begin(ctx)
	if err != nil {
		return err
	}
	k.b.outside.Sessions.Save(client.Session())
	k.registry.Attach(client)
	k.b.logger.Info("new zookeeper session", "session", fmt.Sprintf("0x%x", uint64(client.Session().ID)))
	if k.recheck(ctx, client) {
		f := k.followers.Load()
		f.controller.OnSession(controller.SessionRenewed)
		f.others(zkclient.Event{})
	}
	return nil
}

// confirm returns nil if the ensemble still has this broker's registration.
func (k *sessionKeeper) confirm(ctx context.Context) error {
	path := registry.BrokerPath(k.b.id)
	client := k.current()
	if result := client.Do(ctx, zkclient.Sync(path)); result.Err != nil {
		return result.Err
	}
	result := client.Do(ctx, zkclient.Exists(path, false))
	if result.Err != nil {
		return result.Err
	}
	if epoch := cluster.BrokerEpoch(result.Stat.Czxid); epoch != k.b.Epoch() {
		return fmt.Errorf("%s has broker epoch %d, ours is %d", path, epoch, k.b.Epoch())
	}
	return nil
}

// stop ends the keeper's work, but not the session. That work writes to the log directories, so it must
// end before they are unlocked.
func (k *sessionKeeper) stop() {
	k.runner.Stop()
	k.runner.Join()
}

// reconnectWait bounds how long close waits for a server that can end the session.
const reconnectWait = 500 * time.Millisecond

// close ends the session and with it the registration, and deletes the session file. It follows stop.
func (k *sessionKeeper) close() {
	client := k.current()
	if client == nil {
		return
	}
	// An ensemble that does not answer may be stopping, too.
	waiting, cancel := k.runner.WithTimeout(context.Background(), reconnectWait)
	defer cancel()
	if client.WaitConnected(waiting) != nil {
		client.Abandon()
		k.b.logger.Warn("cannot close the zookeeper session, because no server answers; it will expire", "session", fmt.Sprintf("0x%x", uint64(client.Session().ID)))
		return // keep the file: the next start closes the session
	}
	if err := client.Close(); err != nil {
		k.b.logger.Warn("cannot close the zookeeper session", "error", err)
		return // keep the file: the next start tries again
	}
	k.b.outside.Sessions.Remove()
}
