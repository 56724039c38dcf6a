package registration

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/kafkaversion"
	"understudy/internal/platform/queue"
	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/replication"
)

// Keeper owns the broker's ZooKeeper session. It connects, saves the session on disk for the
// next process, and begins a new session when one has expired.
//
// The registration ends with the session, and the controller elects other leaders. So after an
// expiry this broker must not act as a leader until a new LeaderAndIsr arrives. A lost connection
// alone changes nothing: a leader continues to serve.
type Keeper struct {
	config    Config
	id        cluster.BrokerID
	clusterID string
	logs      *commitlog.Manager
	logger    *slog.Logger
	epoch     atomic.Int64 // cluster.BrokerEpoch of the present registration
	// These are for the registration; see cluster.Broker. Only Register uses firstEpoch.
	firstEpoch     cluster.BrokerEpoch
	epochFloor     cluster.LeaderEpoch
	orphanedTopics []cluster.TopicID
	lacksRecords   bool
	unassignedLogs []cluster.UnassignedLog

	// The start sets these.
	apacheDirs   bool // Apache's broker has made a log directory
	peersChecked bool
	peerRelease  kafkaversion.Version // the oldest among Apache's running brokers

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
	followers atomic.Pointer[Followers] // nil until the broker has started
}

// Followers receive the events of the session.
type Followers struct {
	Replicas   *replication.Manager
	Controller *controller.Controller
	// Others get watch events, and an event without a path when a new session has no watches.
	Others func(zkclient.Event)
}

// ClientConfig says how the broker connects to its ensemble.
func (k *Keeper) ClientConfig() zkclient.Config {
	config := zkclient.Config{
		Servers:        k.config.ZooKeeperConnect,
		SessionTimeout: k.config.ZooKeeperSessionTimeout,
		FastExpiry:     k.config.FastExpiry,
		SilenceTimeout: k.config.SilenceTimeout,
		Dial:           k.config.DialZooKeeper,
		User:           k.config.ZooKeeperUser,
		Password:       k.config.ZooKeeperPassword,
		Kerberos:       k.kerberos,
		Logger:         k.logger,
	}
	if k.endpoint != nil {
		config.Dial, config.Secure = nil, k.endpoint.Secure
	}
	if k.config.ZooKeeperACLs {
		config.ACL = registry.ProtectedACL
	}
	return config
}

// connect begins the first session. Each connection has the whole timeout, and the lookups before them do not count.
func (k *Keeper) connect(ctx context.Context, createChroot bool) error {
	if config := k.config.ZooKeeperTLS; config != nil {
		var err error
		if k.endpoint, err = keystore.NewEndpoint(*config, k.logger); err != nil {
			return fmt.Errorf("TLS to ZooKeeper: %w", err)
		}
	}
	if config := k.config.ZooKeeperKerberos; config != nil {
		var err error
		if k.kerberos, err = kerberos.New(*config); err != nil {
			return fmt.Errorf("login to ZooKeeper: %w", err)
		}
	}
	var unresolved error // a name may still appear while the broker tries to connect
	if k.config.AwaitNames != nil {
		unresolved = k.config.AwaitNames(ctx, k.ClientConfig())
	}
	timeout := cmp.Or(max(k.config.ZooKeeperConnectionTimeout, 0), k.config.ZooKeeperSessionTimeout)
	if createChroot {
		creating, cancel := k.runner.WithTimeout(ctx, timeout)
		defer cancel()
		if err := registry.EnsureChroot(creating, k.ClientConfig()); err != nil {
			return k.connectError(err, unresolved)
		}
	}
	connecting, cancel := k.runner.WithTimeout(ctx, timeout)
	defer cancel()
	client, err := k.begin(connecting)
	if err != nil {
		return k.connectError(err, unresolved)
	}
	k.registry = registry.New(client, k.logger)
	k.registry.Runner = k.runner
	k.registry.RequestBytesMax = k.config.ZooKeeperRequestMaxBytes
	return nil
}

func (k *Keeper) connectError(err, unresolved error) error {
	if unresolved != nil {
		return fmt.Errorf("zookeeper.connect=%s: no server has an address: %w; check the names and the name servers", k.config.ZooKeeperConnect, unresolved)
	}
	return fmt.Errorf("zookeeper.connect=%s: %w; is the ensemble running?", k.config.ZooKeeperConnect, err)
}

// begin connects a client, and passes its events on to the followers.
func (k *Keeper) begin(ctx context.Context) (Client, error) {
	cfg := k.ClientConfig()
	var self Client
	ready := make(chan struct{})
	defer close(ready)
	cfg.OnEvent = func(event zkclient.Event) {
		if f := k.followers.Load(); f != nil {
			f.Controller.OnZkEvent(event)
			f.Others(event)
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
	client, err := k.config.Connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	self = client
	k.mu.Lock()
	k.mu.client = client
	k.mu.Unlock()
	return client, nil
}

// Client returns the present session, or nil before the first.
func (k *Keeper) Client() Client {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.client
}

// Follow sets the receivers of the session's events, and starts the goroutine that replaces expired
// sessions.
func (k *Keeper) Follow(f Followers) {
	k.followers.Store(&f)
	k.runner.Go(k.run)
}

// onExpired suspends this broker's leadership, and makes run begin a new session.
func (k *Keeper) onExpired(client Client) {
	if client != k.Client() {
		return
	}
	k.logger.Warn("zookeeper session expired", "session", fmt.Sprintf("0x%x", uint64(client.Session().ID)))
	k.config.OnExpired()
	if f := k.followers.Load(); f != nil {
		f.Controller.OnSession(controller.SessionExpired)
	}
	k.expired.Wake()
}

// run begins a new session after each expiry. It retries until that succeeds.
func (k *Keeper) run(ctx context.Context) {
	for k.runner.Wait(ctx, time.Time{}, k.expired.Ready()) {
		k.remember(k.Client().Session().ID)
		retry := registry.Retry()
		for err := k.renew(ctx); err != nil && ctx.Err() == nil; err = k.renew(ctx) {
			k.logger.Warn("cannot open a new zookeeper session; retrying", "error", err)
			background.Sleep(ctx, k.runner, retry.Next())
		}
	}
}

func (k *Keeper) renew(ctx context.Context) error {
	client, err := k.begin(ctx)
	if err != nil {
		return err
	}
	k.config.Sessions.Save(client.Session())
	k.registry.Attach(client)
	k.logger.Info("new zookeeper session", "session", fmt.Sprintf("0x%x", uint64(client.Session().ID)))
	if k.recheck(ctx, client) {
		f := k.followers.Load()
		f.Controller.OnSession(controller.SessionRenewed)
		f.Others(zkclient.Event{})
	}
	return nil
}

// Confirm returns nil if the ensemble still has this broker's registration.
func (k *Keeper) Confirm(ctx context.Context) error {
	path := registry.BrokerPath(k.id)
	client := k.Client()
	if result := client.Do(ctx, zkclient.Sync(path)); result.Err != nil {
		return result.Err
	}
	result := client.Do(ctx, zkclient.Exists(path, false))
	if result.Err != nil {
		return result.Err
	}
	if epoch := cluster.BrokerEpoch(result.Stat.Czxid); epoch != k.Epoch() {
		return fmt.Errorf("%s has broker epoch %d, ours is %d", path, epoch, k.Epoch())
	}
	return nil
}

// Stop ends the keeper's work, but not the session. That work writes to the log directories, so it must
// end before they are unlocked.
func (k *Keeper) Stop() {
	k.runner.Stop()
	k.runner.Join()
}

// reconnectWait bounds how long Close waits for a server that can end the session.
const reconnectWait = 500 * time.Millisecond

// Close ends the session and with it the registration, and deletes the session file. It follows Stop.
func (k *Keeper) Close() {
	client := k.Client()
	if client == nil {
		return
	}
	// An ensemble that does not answer may be stopping, too.
	waiting, cancel := k.runner.WithTimeout(context.Background(), reconnectWait)
	defer cancel()
	if client.WaitConnected(waiting) != nil {
		client.Abandon()
		k.logger.Warn("cannot close the zookeeper session, because no server answers; it will expire",
			"session", fmt.Sprintf("0x%x", uint64(client.Session().ID)))
		return // keep the file: the next start closes the session
	}
	if err := client.Close(); err != nil {
		k.logger.Warn("cannot close the zookeeper session", "error", err)
		return // keep the file: the next start tries again
	}
	k.config.Sessions.Remove()
}
