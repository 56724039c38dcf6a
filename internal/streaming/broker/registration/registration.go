// Package registration makes a broker a member of its cluster. It keeps the broker's ZooKeeper session and its
// znode under /brokers/ids, and compares the broker's logs with what the ensemble knows of them.
package registration

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/queue"
	"understudy/internal/process/config"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/registry"
)

// Config has the settings of a Keeper, and what it needs of its broker.
type Config struct {
	*config.Broker
	Surroundings
	SessionFiles  []string                                                 // for a server's Sessions; the preferred one first
	FastExpiry    bool                                                     // see zkclient.Config
	DialZooKeeper func(ctx context.Context, addr string) (net.Conn, error) // to an ensemble in this process; nil: TCP
	Runner        background.Runner                                        // the Keeper stops it
	LoggerOf      func(cluster.BrokerID) *slog.Logger
	// OnExpired is called when a session has expired, before a new one begins.
	OnExpired func()
}

// Surroundings are how a Keeper reaches what is outside the process.
type Surroundings struct {
	// AwaitNames is zkclient.Config.AwaitNames; nil if there are no name servers.
	AwaitNames func(context.Context, zkclient.Config) error
	// Connect begins a session with the ensemble. CloseSession ends that of another process.
	Connect      func(context.Context, zkclient.Config) (Client, error)
	CloseSession func(context.Context, zkclient.Config, zkclient.Session) error
	Sessions     SavedSessions // nil: Config.SessionFiles
	// Runs is registry.Registration.Runs.
	Runs func(context.Context, *cluster.Broker) bool
	// Describe is peers.Pool.Describe; nil if there are no brokers of Apache Kafka.
	Describe func(context.Context, []cluster.Broker) ([]interbroker.Peer, []error)
	// Abandon ends the process, because the ensemble has forgotten changes. It does not wait.
	Abandon func(cause error)
}

// Client is a session with the ensemble. See [zkclient.Client] for its methods.
type Client interface {
	registry.Store
	State() zkclient.State
	Absences() int64
	WaitConnected(ctx context.Context) error
	Close() error
	Abandon()
}

// New returns a Keeper without a session.
func New(cfg Config) *Keeper {
	k := &Keeper{config: cfg, id: cfg.ID, logger: cfg.LoggerOf(cfg.ID), runner: cfg.Runner, expired: queue.NewSignal()}
	if cfg.Sessions == nil {
		k.config.Sessions = &sessionFiles{k: k}
	}
	k.epoch.Store(int64(cluster.UnknownBrokerEpoch))
	return k
}

// ID returns the broker's id, which Join may have generated.
func (k *Keeper) ID() cluster.BrokerID { return k.id }

// ClusterID returns the cluster's id, after Join.
func (k *Keeper) ClusterID() string { return k.clusterID }

// Registry returns the registry that uses the present session, after Join.
func (k *Keeper) Registry() *registry.Registry { return k.registry }

// Epoch returns the broker epoch: the czxid of the current registration.
func (k *Keeper) Epoch() cluster.BrokerEpoch { return cluster.BrokerEpoch(k.epoch.Load()) }

var errNoID = errors.New("broker.id is not set and broker.id.generation.enable is false: set broker.id")

// Join connects to ZooKeeper, determines the broker's id, ends the session that an
// earlier process left, and compares the logs with the ensemble.
func (k *Keeper) Join(ctx context.Context, logs *commitlog.Manager) error {
	k.logs = logs
	if err := k.connect(ctx, true); err != nil {
		return err
	}
	if err := checkServable(ctx, k.registry, Newcomer{HasTier: k.config.Tiering.Enabled}); err != nil {
		return err
	}
	if err := k.checkPeers(ctx, k.registry); err != nil {
		return err
	}
	if err := k.registry.EnsurePaths(ctx); err != nil {
		return err
	}
	var err error
	if k.clusterID, err = k.registry.ClusterID(ctx, k.config.NewClusterID); err != nil {
		return err
	}
	if k.id == cluster.NoBroker {
		k.id = k.logs.Directories().BrokerID()
	}
	if k.id == cluster.NoBroker {
		if !k.config.IDGeneration {
			return errNoID
		}
		if k.id, err = k.registry.GenerateBrokerID(ctx, k.config.ReservedBrokerMaxID); err != nil {
			return err
		}
	}
	if k.config.ID == cluster.NoBroker {
		k.logger = k.config.LoggerOf(k.id)
	}
	unbound, newDisk := k.logs.Directories().ClusterID() == "", k.logs.Directories().AnyUnbound()
	if err := k.logs.Directories().BindCluster(k.clusterID, k.id); err != nil {
		return err
	}
	k.closePrevious(ctx)
	if err := k.registry.MarkOurs(ctx, k.id); err != nil {
		return err
	}
	if k.peerRelease != 0 {
		if err := k.registry.SetOrigin(ctx, k.peerRelease); err != nil {
			return err
		}
	}
	return k.compareWithEnsemble(ctx, unbound, newDisk)
}

// Self returns the next registration, without its endpoints.
func (k *Keeper) Self() cluster.Broker {
	return cluster.Broker{
		ID: k.id, Rack: k.config.Rack, Ours: true, FirstEpoch: k.firstEpoch, EpochFloor: k.epochFloor, OrphanedTopics: k.orphanedTopics,
		UnassignedLogs: k.unassignedLogs, LacksRecords: k.lacksRecords,
	}
}

// Register creates the broker's znode under /brokers/ids. The znode's czxid is the broker epoch
// from then on. It is called again after an expired session. note gets the epoch before Epoch returns it.
func (k *Keeper) Register(ctx context.Context, endpoints []cluster.Endpoint, note func(cluster.BrokerID, cluster.BrokerEpoch)) error {
	self := k.Self()
	self.Endpoints = endpoints
	registration := registry.Registration{
		Broker:        self,
		NowMs:         k.runner.Now().UnixMilli(),
		Previous:      k.previous(),
		WaitForExpiry: waitForExpiry(k.config.ZooKeeperSessionTimeout),
		Runs:          k.config.Runs,
	}
	if k.firstEpoch == 0 {
		registration.WhileAbsent = k.awaitAbsenceNoticed
	}
	epoch, err := k.registry.RegisterBroker(ctx, registration)
	if err != nil {
		return err
	}
	if k.firstEpoch == 0 {
		k.firstEpoch = epoch
	}
	note(k.id, epoch)
	k.epoch.Store(int64(epoch))
	k.logger.Info("registered", "brokerEpoch", int64(epoch), "endpoints", fmt.Sprint(endpoints))
	return nil
}

// waitForExpiry returns how long the registration of a killed broker may last. That broker may have been Apache's.
func waitForExpiry(sessionTimeout time.Duration) time.Duration {
	return max(2*sessionTimeout, health.ApacheSession) + 10*time.Second
}
