package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port"
	"understudy/internal/platform/vfs"
	"understudy/internal/security/authentication"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/api"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/broker/upgrade"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/loggers"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/producerid"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/serviceaddress"
	"understudy/internal/streaming/standby"
	"understudy/internal/streaming/statemachine/host"
	"understudy/internal/streaming/tiering"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/leaders"
	"understudy/internal/streaming/wire"
	"understudy/internal/streaming/witness"
)

// Broker is one broker. Make it with New, then call Start, and Shutdown in the end.
//
// Start sets the fields, and they do not change after that. So they are read without a lock.
// State that changes is atomic, or has its own lock.
type Broker struct {
	id      cluster.BrokerID
	config  Config
	outside Surroundings
	logger  *slog.Logger
	loggers *loggers.Levels
	runner  background.Runner // the clock, and tasks that end with running
	running context.Context   // ends when the broker stops

	metadata    *metadata.Cache
	logs        *commitlog.Manager
	devices     map[string]vfs.Device // by log directory
	session     *registration.Keeper
	registry    *registry.Registry
	server      *wire.Server
	replicas    *replication.Manager
	tier        *tiering.Tier // nil without tiered storage
	standby     *standby.Standby
	controller  *controller.Controller
	witness     *witness.Witness
	failedDials *witness.FailedDials
	addresses   *serviceaddress.Keeper // nil without a service address

	zk           *zkmode.Broker
	clock        zkmode.Clock
	changes      []*registry.Changes // of configurations, ACLs and tokens
	dynamic      *zkmode.DynamicConfig
	storedQuotas *zkmode.Quotas
	senders      *zkmode.SenderCheck
	sizes        zkmode.TopicSizes
	users        *zkmode.Users
	tokens       *zkmode.Tokens
	authorizer   *zkmode.Authorizer // nil: all clients may do everything

	topicLog     host.Log // of the coordinators
	groups       *group.Coordinator
	transactions *txn.Coordinator
	markers      *txn.MarkerWriter
	txnLeaders   *leaders.Markers
	verifier     *leaders.Verifier
	orphans      *leaders.Orphans
	producerIDs  *producerid.Manager
	// newProducerID is awaitProducerID, or the simulator's.
	newProducerID func(done func(int64, error))

	listeners  []net.Listener
	advertised advertisement
	fetches    *replication.FetchSessions
	handlers   *api.Handlers
	traffic    api.Traffic
	shedding   shedding
	quotas     *api.Quotas
	peers      *peers.Pool
	report     *clusterReport
	kafka4     upgrade.Notes
	oldReaders upgrade.OldReaders
	// authenticator is nil if all listeners are PLAINTEXT.
	authenticator *authentication.Authenticator

	fatal  chan error // capacity 1: why the broker cannot continue
	failed failedDirs
	cordon cordon

	background background.Runner // of loops that teardown waits for
	stop       context.CancelFunc
	stopping   atomic.Bool
}

// New returns a broker that has not done anything yet.
func New(cfg Config) *Broker { return newBroker(cfg, (*Broker).serverSurroundings) }

func newBroker(cfg Config, surroundings func(*Broker) Surroundings) *Broker {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Authorizer == nil {
		cfg.Authorizer = access.Everybody{}
	}
	var levels *loggers.Levels
	levels, cfg.Logger = loggers.New(cfg.Logger)
	b := &Broker{
		id: cfg.ID, config: cfg, metadata: metadata.New(), logger: loggerOf(cfg.Logger, cfg.ID), quotas: api.NewQuotas(cfg.Broker),
		fetches: replication.NewFetchSessions(cfg.MaxFetchSessions), fatal: make(chan error, 1), loggers: levels,
	}
	b.outside = surroundings(b)
	b.runner, b.background = b.outside.NewRunner(), b.outside.NewRunner()
	b.running, b.stop = context.WithCancel(context.Background())
	b.session = registration.New(b.sessionConfig())
	return b
}

// loggerOf adds the broker's id to every line as "node". The key "broker" is for the broker that a
// line is about.
func loggerOf(logger *slog.Logger, id cluster.BrokerID) *slog.Logger {
	return logger.With("node", int32(id))
}

// ID returns broker.id. It does not change after Start.
func (b *Broker) ID() cluster.BrokerID { return b.id }

// ClusterID returns the cluster's id, which is known after Start.
func (b *Broker) ClusterID() string { return b.session.ClusterID() }

// Epoch returns the broker epoch: the czxid of the current registration.
func (b *Broker) Epoch() cluster.BrokerEpoch { return b.session.Epoch() }

// ZooKeeper says how the broker connects to its ensemble.
func (b *Broker) ZooKeeper() zkclient.Config { return b.session.ClientConfig() }

// Fatal delivers the error after which the broker must be shut down: its last log directory has
// failed, or another broker has taken its id.
func (b *Broker) Fatal() <-chan error { return b.fatal }

func (b *Broker) fail(cause error) {
	select {
	case b.fatal <- cause:
	default: // it has failed before
	}
}

// Start starts the broker, and returns when it serves requests. If it fails, it stops everything
// that it had started.
func (b *Broker) Start(ctx context.Context) error {
	started := time.Now()
	if err := b.start(ctx, b); err != nil {
		_ = b.teardown(context.Background()) // the failure to start is what matters
		return err
	}
	b.awaitMetadata(ctx)
	b.logger.Info("broker started", "clusterId", b.ClusterID(), "brokerEpoch", int64(b.Epoch()), "took", time.Since(started).Round(time.Millisecond))
	return nil
}

// machine has the steps of a start that use disks and sockets. A server's are the Broker's own methods.
type machine interface {
	openLogs(tiered func(topic string) bool) error
	bind() error
	startReplication()
}

// start is the start sequence, of a server and in the simulator. A step that can refuse belongs in Rehearse, too.
func (b *Broker) start(ctx context.Context, m machine) error {
	if err := b.checkPorts(); err != nil {
		return err
	}
	if err := b.startAuthenticator(ctx); err != nil {
		return err
	}
	if err := b.openArchive(); err != nil {
		return err
	}
	tiered, err := b.session.CheckBeforeLogs(ctx, b.sessionConfig(), b.config.FS)
	if err != nil {
		return err
	}
	if err := m.openLogs(tiered); err != nil {
		return err
	}
	if err := b.joinEnsemble(ctx); err != nil {
		return err
	}
	if err := b.zk.StoreInitialUsers(ctx); err != nil {
		return err
	}
	b.zk.FollowSecurityMigration(ctx)
	b.senders = zkmode.NewSenderCheck(b.zk)
	if err := b.loadSettings(ctx); err != nil {
		return err
	}
	if err := b.startKeystores(); err != nil {
		return err
	}
	if err := b.reencryptPasswords(ctx); err != nil {
		return err
	}
	if err := b.startAuthorizer(ctx); err != nil {
		return err
	}
	if err := b.startTokens(ctx); err != nil {
		return err
	}
	b.newServer()
	if err := b.takeServiceAddress(ctx); err != nil {
		return err
	}
	if err := m.bind(); err != nil {
		return err
	}
	m.startReplication()
	b.attachTier()
	if err := b.loadStandby(ctx); err != nil {
		return err
	}
	b.startCoordinators()
	for i, listener := range b.listeners {
		b.server.Serve(listener, b.config.Listeners[i].Listener)
	}
	if err := b.register(ctx); err != nil {
		return err
	}
	if err := b.startController(); err != nil {
		return err
	}
	b.startHandlers()
	b.server.Enable()
	b.startSweeps()
	b.background.Loop(b.checkAdvertised)
	b.background.Loop(b.forgetServiceAddress)
	b.background.Go(b.followStatesWhileUntold)
	b.background.Go(func(ctx context.Context) { b.clock.Run(ctx, b.zk) })
	b.orphans = b.newOrphans()
	b.background.Go(b.orphans.Run)
	b.background.Go(b.handlers.ForgetDeparted)
	b.startBalancing()
	return nil
}

// firstMetadataWait bounds how long Start waits for the controller's first UpdateMetadata.
const firstMetadataWait = 3 * time.Second

// awaitMetadata waits until the controller has listed this broker as alive, and has announced all
// topics. So the broker can serve clients when Start returns. If there is no controller, the broker
// starts anyway after firstMetadataWait.
func (b *Broker) awaitMetadata(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstMetadataWait)
	defer cancel()
	if _, err := b.metadata.WaitFor(ctx, func(image *metadata.Image) bool { return image.Alive(b.id) && image.Complete() }); err != nil {
		b.logger.Warn("started before the controller listed this broker as alive and announced all topics; clients have to wait", "waited", firstMetadataWait)
	}
}

// AwaitBrokers waits until this broker's metadata names all of the given brokers as alive.
func (b *Broker) AwaitBrokers(ctx context.Context, ids []cluster.BrokerID) error {
	_, err := b.metadata.WaitFor(ctx, func(image *metadata.Image) bool {
		return !slices.ContainsFunc(ids, func(id cluster.BrokerID) bool { return !image.Alive(id) })
	})
	return err
}

// openLogs locks and recovers the log directories. An earlier process may still own them. So this
// happens before any step that could depose it.
func (b *Broker) openLogs(tiered func(topic string) bool) error {
	logs, err := commitlog.Open(commitlog.Config{
		Dirs:                b.config.LogDirs,
		FS:                  b.config.FS,
		BrokerID:            b.config.ID,
		RecoveryThreads:     b.config.NumRecoveryThreadsPerDataDir,
		Periods:             b.config.LogPeriods,
		ScrubBytesPerSecond: b.config.LogScrubBytesPerSecond,
		Compact:             b.config.LogCleaner,
		Tiered:              tiered,
		OnDirFailure:        b.logDirFailed,
		Clocks:              b.clock.Span,
		OnRoom:              b.logDirHasRoom,
		Logger:              b.logger,
	})
	if err != nil {
		return err
	}
	b.logs = logs
	b.findDevices()
	b.checkDescriptors(len(logs.All()))
	return b.checkRemoteRecords()
}

func (b *Broker) sessionConfig() registration.Config {
	return registration.Config{
		Broker: b.config.Broker, Surroundings: b.outside.Surroundings, Runner: b.outside.NewRunner(),
		SessionFiles: b.config.sessionFiles(), FastExpiry: !b.config.noFastExpiry, DialZooKeeper: b.config.DialZooKeeper,
		LoggerOf: func(id cluster.BrokerID) *slog.Logger { return loggerOf(b.config.Logger, id) },
		OnExpired: func() {
			if b.replicas != nil {
				b.replicas.SuspendLeadership("session expired")
			}
		},
	}
}

// joinEnsemble begins the ZooKeeper session. After that the broker has an id.
func (b *Broker) joinEnsemble(ctx context.Context) error {
	if err := b.session.Join(ctx, b.logs); err != nil {
		return err
	}
	if b.id == cluster.NoBroker {
		b.id, b.logger = b.session.ID(), loggerOf(b.config.Logger, b.session.ID())
	}
	b.registry = b.session.Registry()
	b.zk = &zkmode.Broker{
		ID: b.id, Config: b.config.Broker, Registry: b.registry, Metadata: b.metadata, Logger: b.logger,
		Runner: b.runner, Running: b.running,
	}
	b.dynamic, b.users, b.tokens = zkmode.NewDynamicConfig(b.zk), zkmode.NewUsers(b.zk), zkmode.NewTokens(b.zk)
	return nil
}

// register creates the broker's znode. The controller calls it again after an expired session.
func (b *Broker) register(ctx context.Context) error {
	if err := b.announceCordon(ctx, true); err != nil { // first, or the broker could get replicas in between
		return err
	}
	err := b.session.Register(ctx, b.Endpoints(), b.senders.BrokerRegistered)
	if errors.Is(err, registry.ErrNodeExists) {
		b.fail(err)
	}
	return err
}

// loadSettings reads the broker's dynamic configuration. The other configurations are read later.
func (b *Broker) loadSettings(ctx context.Context) error {
	configs := b.registry.ConfigChanges(func(kind, entity string) {
		b.configChanged(kind, entity)
		if kind == "brokers" || kind == "" {
			_ = b.announceCordon(b.running, false) // it fails when the session has ended, and the next one announces it
		}
	})
	b.changes = append(b.changes, configs)
	if err := configs.Skip(ctx); err != nil {
		return err
	}
	return b.dynamic.Load(ctx)
}

// startAuthorizer reads the access control lists.
func (b *Broker) startAuthorizer(ctx context.Context) (err error) {
	if !b.config.ACLs {
		return nil
	}
	if b.authorizer, err = zkmode.NewAuthorizer(ctx, b.zk); err != nil {
		return err
	}
	b.config.Authorizer = b.authorizer
	b.changes = append(b.changes, b.authorizer.Changes...)
	return nil
}

// startTokens reads the delegation tokens.
func (b *Broker) startTokens(ctx context.Context) error {
	if b.config.DelegationTokens.SecretKey == "" {
		return nil
	}
	if err := b.registry.EnsureTokenPaths(ctx); err != nil {
		return err
	}
	b.changes = append(b.changes, b.tokens.Changes)
	return b.tokens.Changes.CatchUp(ctx)
}

// startSweeps lets this broker delete old notifications and expired tokens while it is the controller.
func (b *Broker) startSweeps() {
	b.background.Go(func(ctx context.Context) {
		b.zk.DeleteOldNotifications(ctx, b.controller.Active, b.controller.Registry)
	})
	if b.config.DelegationTokens.SecretKey != "" {
		b.background.Loop(func(ctx context.Context) {
			b.tokens.Expire(ctx, b.controller.Active, b.controller.Registry, &b.clock)
		})
	}
}

// startHandlers connects the handlers of requests with the other parts.
func (b *Broker) startHandlers() {
	orphaned := &zkmode.OrphanedLogs{Broker: b.zk, Network: b.outside.Network, Brokers: func() []cluster.Broker { return b.witness.Brokers() }}
	placer := b.newPlacer()
	creator := zkmode.NewAutoCreator(b.zk, b.sizes, orphaned, b.witness.Unresponsive, placer.Improve)
	b.startTier(creator)
	mode := api.Mode{
		Store:           func() api.Store { return zkmode.Store{Registry: b.registry.Synced()} },
		ControllerStore: func() api.Store { return zkmode.Store{Registry: b.controller.Registry().Synced()} },
		StoreTimeout:    b.outside.StoreTimeout,
		Tokens:          b.tokens, Senders: b.senders, Sizes: b.sizes, Layers: b.dynamic.Layers,
		Mixed:      zkmode.NewMixedCluster(b.zk),
		AutoCreate: creator.Create, Advertises: b.wouldAdvertise,
		NewTopicID: orphaned.NewTopicID, ImprovePlacement: placer.Improve,
		ListTopics: (&zkmode.TopicListing{Broker: b.zk, Groups: b.groups}).Begin,
	}
	if b.authorizer != nil {
		mode.ACLs = b.authorizer
	}
	b.kafka4.Begin(b.runner.Now().UnixMilli())
	b.handlers = api.Serve(b.server, &api.Parts{
		ID: b.id, ClusterID: b.ClusterID(), Config: b.config.Broker, Logger: b.logger, Runner: b.runner, Running: b.running,
		Metadata: b.metadata, Logs: b.logs, DirFailed: b.failed.has, Replicas: b.replicas, Fetches: b.fetches, Controller: b.controller, Controls: b.speaksForCluster,
		Witness: b.witness, Network: b.outside.Network, Ping: b.outside.Ping, Groups: b.groups, Transactions: b.transactions, Markers: b.txnLeaders,
		Verifier: b.verifier, NewProducerID: b.newProducerID, Authenticator: b.authenticator, Authorizer: b.config.Authorizer,
		Quotas: b.quotas, Kafka4: &b.kafka4, Faults: b.config.Faults, Mode: mode, TierStatus: b.tier.Status, TierTask: b.tier.Perform,
		Clock: &b.clock, Traffic: &b.traffic, WayBack: b.wayBack, Standby: b.standby, Loggers: b.loggers, Audit: loggerOf(b.loggers.Unchanged(), b.id),
	})
}

// checkPorts finds ports in use before the broker touches anything. It does not keep them: until
// the broker is registered, its address must refuse connections as a dead broker's does, or other
// brokers would wait for responses from it.
func (b *Broker) checkPorts() error {
	for _, endpoint := range b.config.Listeners {
		if err := b.checkPort(endpoint); err != nil {
			return err
		}
	}
	return b.checkSharedPorts()
}

// checkSharedPorts finds two addresses of this broker that exclude each other, such as 127.0.0.1:9092 and :9092.
func (b *Broker) checkSharedPorts() error {
	for i, one := range b.config.Listeners {
		shared := func(setting, address string) error {
			return fmt.Errorf("%s: %s and the listener %s at %s share a port; give each a port of its own", setting, address, one.Listener, one.Address())
		}
		for _, other := range b.config.Listeners[i+1:] {
			if port.Collide(one.Address(), other.Address()) {
				return shared("listeners", other.Address())
			}
		}
		if port.Collide(one.Address(), b.config.HTTPAddress) {
			return shared("understudy.http.address", b.config.HTTPAddress)
		}
	}
	return nil
}

func (b *Broker) checkPort(endpoint cluster.Endpoint) error {
	if b.hasServiceAddress(endpoint) {
		return nil // the machine does not have that address yet
	}
	return port.Check("listeners", endpoint.Address())
}

// startAuthenticator prepares the listeners that encrypt connections or ask for passwords.
func (b *Broker) startAuthenticator(ctx context.Context) (err error) {
	if b.config.Authenticator != nil || len(b.config.TLS)+len(b.config.SASL) == 0 {
		return nil
	}
	if b.authenticator, err = authentication.New(b.config.TLS, b.config.SASL, b.logger); err != nil {
		if renewed := b.renewedTLS(ctx); renewed != nil {
			b.authenticator, err = authentication.New(renewed, b.config.SASL, b.logger)
		}
	}
	if err != nil {
		return err
	}
	b.authenticator.Keys = func(user, mechanism string) (authentication.SCRAMKeys, error) {
		return b.users.Login(user, mechanism)
	}
	b.authenticator.DelegationToken = func(id, mechanism string) (authentication.DelegationToken, error) {
		return b.tokens.Login(id, mechanism)
	}
	b.config.Authenticator = b.authenticator
	return nil
}

// peersConfig says how this broker connects and logs in to others. It follows startAuthenticator.
func (b *Broker) peersConfig() peers.Config {
	config := peers.Config{Self: b.id, Listener: b.config.InterBrokerListener, Metadata: b.metadata}
	if b.config.SilenceTimeout > 0 { // a cut that the session outlasts must not cost connections: there may be no new ones
		config.DeadAfter = min(max(b.config.ZooKeeperSessionTimeout, 20*b.config.SilenceTimeout, 4*time.Second), time.Hour)
	}
	if b.authenticator != nil {
		config.Dial = b.authenticator.Dial(config.Listener)
		config.Login = func(ctx context.Context, host string, connection *wire.Client) error {
			return b.authenticator.Login(ctx, config.Listener, host, connection)
		}
	}
	if b.config.Faults != nil {
		config.Dial = b.config.Faults.Dial(config.Dial)
	}
	return config
}

func (b *Broker) startPeers() {
	b.failedDials = witness.NewFailedDials()
	config := b.peersConfig()
	config.ConnectOwn, config.Ensemble, config.OnFailure = b.server.ConnectOwn, ensembleForPeers{b}, b.failedDials.Add
	b.peers = peers.New(config)
	b.outside.Network, b.outside.Ping = b.peers, b.peers.Answers
	b.outside.Reconnect = func(endpoint cluster.Endpoint) {
		b.background.Go(func(ctx context.Context) { b.peers.Reconnect(ctx, endpoint) })
	}
	b.report = &clusterReport{Broker: b}
}

func (b *Broker) newServer() {
	b.server = wire.NewServer(wire.ServerOptions{
		MaxRequestBytes: b.config.SocketRequestMaxBytes,
		MaxLoginBytes:   b.config.LoginRequestMaxBytes,
		MaxIdle:         b.config.ConnectionsMaxIdle,
		MaxMemoryBytes:  b.config.QueuedMaxRequestBytes,
		Authenticator:   b.config.Authenticator,
		QuotaSamples:    b.config.QuotaSamples,
		QuotaSample:     b.config.QuotaSample,
		Quotas:          b.quotas,
		Logger:          b.logger,
	})
	b.limitConnections(b.dynamic.Layers().Running())
}

// bind opens the ports; connections wait until Enable.
func (b *Broker) bind() error {
	for _, endpoint := range b.config.Listeners {
		address := endpoint.Address()
		listener, err := port.ListenWith(b.listenConfig(endpoint), "listeners", address)
		if err != nil {
			return err
		}
		if b.config.Faults != nil {
			listener = b.config.Faults.Listen(listener)
		}
		b.listeners = append(b.listeners, listener)
	}
	advertised, err := advertise(b.config.Listeners, b.config.AdvertisedListeners, b.listeners)
	if err != nil {
		return err
	}
	b.advertised.begin(advertised)
	b.chooseEndpoints()
	return nil
}

// startReplication creates the manager of the hosted partitions. There are none until the
// controller sends LeaderAndIsr.
func (b *Broker) startReplication() {
	b.startPeers()
	repairWait := b.config.ElectionReplicaWait
	if b.config.ElectionWaitsForAll {
		repairWait = 0
	}
	tenPings := max(time.Second, 10*health.Interval(b.config.SilenceTimeout))
	b.replicas = replication.New(replication.Config{
		Self:           b.id,
		Epoch:          b.Epoch,
		Logs:           b.logs,
		Metadata:       b.metadata,
		TopicConfig:    b.dynamic.TopicLog,
		SyncEnsemble:   b.zk.Sync,
		Peers:          b.peers,
		OnDenied:       b.tryConnection,
		ConfirmSession: b.session.Confirm,
		Settings:       replication.Settings(b.config.Replication),
		Logger:         b.logger,

		FollowerSilenceMax:  tenPings,
		ConfirmationWaitMax: tenPings,
		StallCheckEvery:     tenPings,
		WaitForSilent:       b.config.SilenceTimeout == 0,
		RepairWait:          repairWait,
	})
	b.failed.beginHosting()
	b.producerIDs = producerid.New(b.allocateProducerIDs, b.logger)
	b.newProducerID, b.topicLog = b.awaitProducerID, internalTopicLog{b.replicas}
}

func (b *Broker) controllerConfig() controller.Config {
	return controller.Config{
		Self:     b.id,
		TopicID:  b.knownTopicID,
		Hint:     func() controller.Hint { return b.metadata.Image() },
		Registry: b.registry,
		Register: b.register,
		Listener: b.config.InterBrokerListener,
		Peers:    b.outside.Network,
		Runner:   b.outside.NewRunner(),
		Settings: controller.Settings{
			AutoLeaderRebalance:     b.config.AutoLeaderRebalance,
			LeaderImbalancePercent:  b.config.LeaderImbalancePerBroker,
			LeaderImbalanceInterval: b.config.LeaderImbalanceCheckInterval,
			UncleanLeaderElection:   b.config.UncleanLeaderElection,
			DeleteTopics:            b.config.DeleteTopics,
			MinISR:                  func() int { return int(b.dynamic.TopicDefaults().MinInsyncReplicas) },
			Chunk:                   b.config.electionChunk,
			StopDrainMax:            b.config.stopDrainMax,
			ReplicaWait:             b.config.ElectionReplicaWait,
			WaitForAll:              b.config.ElectionWaitsForAll,
			SocketTimeout:           b.config.ControllerSocketTimeout,
			RequestTimeout:          b.config.RequestTimeout,
			SessionTimeout:          b.config.ZooKeeperSessionTimeout,
		},
		Logger:   b.logger,
		OnChange: func(_ bool, epoch cluster.ControllerEpoch) { b.senders.ControllerElected(epoch) },
	}
}

// startController joins the election of the controller, and follows the changes of configurations, ACLs and tokens.
func (b *Broker) startController() error {
	b.controller = controller.New(b.controllerConfig())
	b.applyRunning()
	b.storedQuotas = &zkmode.Quotas{Broker: b.zk, Meters: b.quotas.Meters, Server: b.server}
	if err := b.loadClients(); err != nil {
		return err
	}
	b.witness = b.newWitness()
	b.session.Follow(registration.Followers{Replicas: b.replicas, Controller: b.controller, Others: func(event zkclient.Event) {
		b.witness.OnZkEvent(event)
		b.addresses.OnZkEvent(event)
		for _, changes := range b.changes {
			changes.OnEvent(event)
		}
		b.standby.OnEvent(event)
	}})
	for _, changes := range b.changes {
		b.background.Go(changes.Run)
	}
	b.standby.Start()
	b.controller.Start()
	b.witness.Start()
	return nil
}

// Shutdown hands leadership over (unless controlled.shutdown.enable is false), answers the requests
// in progress, and closes everything, the ZooKeeper session last. When ctx ends, it does not wait
// any longer.
func (b *Broker) Shutdown(ctx context.Context) error {
	if !b.stopping.CompareAndSwap(false, true) {
		return nil
	}
	started := time.Now()
	if b.config.ControlledShutdown && b.server != nil {
		b.handOver(ctx)
	}
	if b.server != nil && b.replicas != nil {
		b.finishAppends(ctx)
	}
	err := b.teardown(ctx)
	b.logger.Info("broker stopped", "took", time.Since(started).Round(time.Millisecond))
	return err
}

// announceMaxWait bounds how long a controller that stops waits until the brokers have confirmed
// their new leaders. Only a broker that is slow, but responds, uses much of it. A process has 30 s
// for its stop.
const announceMaxWait = 10 * time.Second

// lingerTime is how long a broker continues to answer after it has handed over. Requests in flight
// then get NOT_LEADER_OR_FOLLOWER with the new leader's address. After a closed connection their
// clients would have to search for it.
const lingerTime = 30 * time.Millisecond

func (b *Broker) linger(ctx context.Context) {
	if b.alone(b.metadata.Image()) || b.controller == nil {
		return
	}
	announcing, cancel := b.runner.WithTimeout(ctx, announceMaxWait)
	b.controller.AwaitAnswers(announcing)
	cancel()
	background.Sleep(ctx, b.runner, lingerTime)
}

// teardown stops everything that Start had started, in the reverse of the order that peers expect.
func (b *Broker) teardown(ctx context.Context) error {
	b.stopping.Store(true)
	b.stop()
	b.background.Stop()
	b.background.Join()
	if b.witness != nil {
		b.witness.Stop()
	}
	if b.server != nil {
		b.server.StopAccepting()
	}
	for _, listener := range b.listeners {
		_ = listener.Close()
	}
	b.standby.Close()
	b.tier.Close()
	b.stopCoordinators()
	if b.replicas != nil {
		b.replicas.Close() // answers the waiting requests
	}
	if b.peers != nil {
		b.peers.Close()
	}
	if b.server != nil {
		closing, cancel := context.WithTimeout(ctx, time.Second)
		b.server.Finish(closing)
		cancel()
	}
	b.addresses.Stop()
	b.session.Stop()
	var err error
	if b.logs != nil {
		err = b.logs.Close(true)
	}
	if b.controller != nil {
		_ = b.controller.Stop(ctx)
	}
	b.session.Close()
	if b.server != nil {
		_ = b.server.Close(ctx) // last, so that no election waits for a client
	}
	return err
}

// knownTopicID returns the id of a topic according to the controller's last message or, before that, to
// this broker's logs. It is zero if there is none.
func (b *Broker) knownTopicID(name string) cluster.TopicID {
	if id := b.metadata.Image().TopicID(name); !id.IsZero() {
		return id
	}
	return b.session.TopicIDOnDisk(name)
}
