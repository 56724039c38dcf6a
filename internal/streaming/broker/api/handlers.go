package api

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"understudy/internal/process/config"
	"understudy/internal/process/faults"
	"understudy/internal/security/authentication"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/upgrade"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/loggers"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/leaders"
	"understudy/internal/streaming/wire"
	"understudy/internal/streaming/witness"
)

// Clock is a zkmode.Clock.
type Clock interface {
	Offsets(now time.Time) (own, ensemble time.Duration)
	Waits() bool
}

// Parts are the parts of a started broker that its requests need.
type Parts struct {
	ID        cluster.BrokerID
	ClusterID string
	Config    *config.Broker
	Logger    *slog.Logger
	Loggers   *loggers.Levels // of Logger
	Audit     *slog.Logger    // which Loggers cannot turn off
	Runner    background.Runner
	Running   context.Context // ends when the broker stops

	Metadata   *metadata.Cache
	Logs       *commitlog.Manager
	DirFailed  func(dir string) bool
	Replicas   *replication.Manager
	TierStatus func(*commitlog.Log) *cluster.TierStatus
	Clock      Clock
	TierTask   func(cluster.TierTask) cluster.TierResult
	Fetches    *replication.FetchSessions
	Controller *controller.Controller
	Witness    *witness.Witness
	Network    peers.Network
	// Controls reports whether this broker is the controller, and not cut off. One that is would keep a client waiting
	// for the ensemble.
	Controls func() bool
	// Ping returns nil if another broker answers.
	Ping         func(context.Context, cluster.BrokerID) error
	Groups       *group.Coordinator
	Transactions *txn.Coordinator
	Markers      *leaders.Markers
	Verifier     *leaders.Verifier
	// NewProducerID calls done with an id that no producer has.
	NewProducerID func(done func(int64, error))

	Authenticator *authentication.Authenticator // nil if all listeners are PLAINTEXT
	Authorizer    access.Authorizer
	Quotas        *Quotas
	Kafka4        *upgrade.Notes
	Standby       Standby
	Traffic       *Traffic                    // nil: the handlers have their own
	WayBack       func() *interbroker.WayBack // it may wait
	Faults        *faults.Broker              // nil: none

	Mode
}

// node has the parts that handlers of all kinds use.
type node struct {
	id       cluster.BrokerID
	config   *config.Broker
	metadata *metadata.Cache
	logger   *slog.Logger
	auditLog *slog.Logger
	runner   background.Runner // the clock, and tasks that end with running
	running  context.Context
	traffic  *Traffic
	quotas   *Quotas
	kafka4   *upgrade.Notes
	standby  Standby
	wayBack  func() *interbroker.WayBack

	authorizer access.Authorizer
	layers     func() config.BrokerLayers
	autoCreate func(topics []string, created func(topic string), answer func(errs map[string]error))
	senders    Senders
	mixed      MixedCluster
	sizes      TopicSizes

	newStore, newControllerStore func() Store // see api.administer
	storeTimeout                 time.Duration
}

// The handlers of requests are methods of these types. Each has the parts of the broker that its
// requests need.
type (
	// partitionHandlers serve the partitions that this broker hosts.
	partitionHandlers struct {
		*node
		logs       *commitlog.Manager
		replicas   *replication.Manager
		dirFailed  func(dir string) bool
		clock      Clock
		tierStatus func(*commitlog.Log) *cluster.TierStatus
		fetches    *replication.FetchSessions
		verifier   *leaders.Verifier
		volumes    volumes
	}

	// clusterHandlers tell clients where brokers, leaders and coordinators are.
	clusterHandlers struct {
		*node
		tierTask     func(cluster.TierTask) cluster.TierResult
		clusterID    string
		leaders      *leaderCheck
		witness      *witness.Witness
		standing     func() cluster.Standing
		network      peers.Network
		groups       *group.Coordinator
		transactions *txn.Coordinator
		logs         *commitlog.Manager
		served       []api
		complaint    logLimiter // about internal topics that cannot be created
	}

	// configHandlers read and write the configurations of topics and brokers.
	configHandlers struct {
		*node
		loggers       *loggers.Levels
		advertises    func(config.BrokerLayers) ([]cluster.Endpoint, error)
		outdated      func() bool                   // the metadata
		authenticator *authentication.Authenticator // nil if all listeners are PLAINTEXT
	}

	// groupHandlers serve the groups that this broker coordinates.
	groupHandlers struct {
		*node
		groups *group.Coordinator
		logs   *commitlog.Manager
	}

	// transactionHandlers serve the transactional ids that this broker coordinates, and producers
	// that need an id.
	transactionHandlers struct {
		*node
		transactions  *txn.Coordinator
		markers       *leaders.Markers
		verifier      *leaders.Verifier
		groups        *group.Coordinator
		logs          *commitlog.Manager
		newProducerID func(done func(int64, error))
		stuck         stuckProducers
		connections   producerConnections
	}

	// controlHandlers serve the controller's requests to brokers, and those that the controller
	// answers.
	controlHandlers struct {
		*node
		order      controlOrder
		replicas   *replication.Manager
		groups     *group.Coordinator
		controller *controller.Controller
		listTopics func()
	}
)

// Handlers has the handlers of all requests.
type Handlers struct {
	*node
	faults *faults.Broker

	partitions   *partitionHandlers
	groups       *groupHandlers
	sasl         *saslHandlers
	users        *userHandlers
	tokens       *tokenHandlers
	acls         *aclHandlers
	configs      *configHandlers
	quotas       *quotaHandlers
	control      *controlHandlers
	topics       *topicAdmin
	transactions *transactionHandlers
	cluster      *clusterHandlers
}

// Serve registers the handlers of all requests with a server.
func Serve(server *wire.Server, p *Parts) *Handlers {
	n := &node{
		id: p.ID, config: p.Config, metadata: p.Metadata, logger: p.Logger, runner: p.Runner, running: p.Running,
		quotas: p.Quotas, kafka4: p.Kafka4, standby: p.Standby, wayBack: p.WayBack, traffic: cmp.Or(p.Traffic, new(Traffic)), authorizer: p.Authorizer, auditLog: p.Audit,
		newStore: p.Store, newControllerStore: p.ControllerStore, storeTimeout: cmp.Or(p.StoreTimeout, storeTimeout),
		layers: p.Layers, autoCreate: p.AutoCreate, senders: p.Senders, mixed: p.Mixed, sizes: p.Sizes,
	}
	h := &Handlers{
		node:   n,
		faults: p.Faults,
		partitions: &partitionHandlers{
			node: n, logs: p.Logs, replicas: p.Replicas, dirFailed: p.DirFailed, tierStatus: p.TierStatus, verifier: p.Verifier, fetches: p.Fetches,
			clock: p.Clock,
		},
		groups:  &groupHandlers{node: n, groups: p.Groups, logs: p.Logs},
		sasl:    &saslHandlers{node: n, authenticator: p.Authenticator},
		users:   &userHandlers{node: n, active: p.Controller.Active},
		tokens:  &tokenHandlers{node: n, tokens: p.Tokens},
		acls:    &aclHandlers{node: n, acls: p.ACLs},
		configs: &configHandlers{node: n, loggers: p.Loggers, outdated: p.Witness.DiskHangs, authenticator: p.Authenticator, advertises: p.Advertises},
		quotas:  &quotaHandlers{node: n},
		control: &controlHandlers{node: n, replicas: p.Replicas, groups: p.Groups, controller: p.Controller, listTopics: p.ListTopics},
		topics: &topicAdmin{
			node: n, controller: p.Controller, unresponsive: p.Witness.Unresponsive, newID: p.NewTopicID, improve: p.ImprovePlacement,
			placing: make(chan struct{}, placingMax), controls: p.Controls,
		},
		transactions: &transactionHandlers{
			node: n, transactions: p.Transactions, markers: p.Markers, verifier: p.Verifier,
			groups: p.Groups, logs: p.Logs, newProducerID: p.NewProducerID,
		},
		cluster: &clusterHandlers{
			node: n, clusterID: p.ClusterID, leaders: newLeaderCheck(n, p.Ping), witness: p.Witness, network: p.Network,
			groups: p.Groups, transactions: p.Transactions, logs: p.Logs, standing: p.Replicas.Standing, tierTask: p.TierTask,
		},
	}
	h.cluster.served = h.apis()
	h.serve(server, h.cluster.served)
	return h
}
