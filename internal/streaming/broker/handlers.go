package broker

import (
	"context"
	"log/slog"

	"understudy/internal/streaming/authentication"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/witness"
)

// node has the parts of a broker that all other parts use. It does not change after Start.
type node struct {
	id       cluster.BrokerID
	config   Config
	metadata *metadata.Cache
	logger   *slog.Logger
	traffic  *traffic
	quotas   *clientQuotas
	// incarnations is nil in a Stepped broker.
	incarnations *incarnations
	runner       background.Runner     // the clock, and tasks that end with running
	running      context.Context       // ends when the broker stops
	sizes        map[string]*topicSize // of the coordinators' topics
	kafka4       kafka4Notes
}

// The handlers of requests are methods of these types. Each has the parts of the broker that its
// requests need.
type (
	// partitionHandlers serve the partitions that this broker hosts.
	partitionHandlers struct {
		*node
		logs     *commitlog.Manager
		replicas *replication.Manager
		failed   *failedDirs
		early    earlyBatches
		fetches  *replication.FetchSessions
		verifier *transactionVerifier
		mixture  *mixture
	}

	// clusterHandlers tell clients where brokers, leaders and coordinators are.
	clusterHandlers struct {
		*node
		clusterID    string
		leaders      *leaderCheck
		witness      *witness.Witness // a Stepped broker may have none
		created      *autoCreator
		groups       *group.Coordinator
		transactions *txn.Coordinator
		mixture      *mixture
		logs         *commitlog.Manager
		served       []api
		complaint    complaint // about internal topics that cannot be created
	}

	// configHandlers read and write the configurations of topics and brokers.
	configHandlers struct {
		*node
		registry *registry.Registry
		dynamic  *dynamicConfig

		authenticator *authentication.Authenticator // nil if all listeners are PLAINTEXT
	}

	// groupHandlers serve the groups that this broker coordinates.
	groupHandlers struct {
		*node
		groups   *group.Coordinator
		replicas *replication.Manager
		logs     *commitlog.Manager
		mixture  *mixture
		registry *registry.Registry // has the offsets of old consumers
	}

	// transactionHandlers serve the transactional ids that this broker coordinates, and producers
	// that need an id.
	transactionHandlers struct {
		*node
		transactions  *txn.Coordinator
		leaders       *txnLeaders
		verifier      *transactionVerifier
		groups        *group.Coordinator
		created       *autoCreator
		logs          *commitlog.Manager
		newProducerID func(done func(int64, error))
	}

	// controlHandlers serve the controller's requests to brokers, and those that the controller
	// answers.
	controlHandlers struct {
		*node
		order      controlOrder
		replicas   *replication.Manager
		groups     *group.Coordinator
		controller *controller.Controller
		survey     *topicSurvey
	}
)

// handlers has the handlers of all requests.
type handlers struct {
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

// newHandlers connects them with the parts of a broker that has started.
func (b *Broker) newHandlers() *handlers {
	mixture := newMixture(b.node, b.registry)
	survey := &topicSurvey{node: b.node, registry: b.registry, groups: b.groups}
	topics := &topicAdmin{node: b.node, registry: b.registry, dynamic: b.dynamic, controller: b.controller, newID: b.idForNewTopic, placing: make(chan struct{}, placingMax)}
	created := newAutoCreator(topics)
	return &handlers{
		partitions: &partitionHandlers{node: b.node, logs: b.logs, replicas: b.replicas, failed: &b.failed, fetches: b.fetches, verifier: b.verifier, mixture: mixture},
		groups:     &groupHandlers{node: b.node, groups: b.groups, replicas: b.replicas, logs: b.logs, mixture: mixture, registry: b.registry},
		sasl:       &saslHandlers{node: b.node, authenticator: b.authenticator},
		users:      &userHandlers{node: b.node, registry: b.registry, active: b.controller.Active},
		tokens:     &tokenHandlers{node: b.node, registry: b.registry},
		acls:       &aclHandlers{node: b.node, authorizer: b.authorizer},
		configs:    &configHandlers{node: b.node, registry: b.registry, dynamic: b.dynamic, authenticator: b.authenticator},
		quotas:     &quotaHandlers{node: b.node, registry: b.registry},
		control:    &controlHandlers{node: b.node, replicas: b.replicas, groups: b.groups, controller: b.controller, survey: survey},
		topics:     topics,
		transactions: &transactionHandlers{
			node: b.node, transactions: b.transactions, leaders: b.txnLeaders, verifier: b.verifier,
			groups: b.groups, created: created, logs: b.logs, newProducerID: b.newProducerID,
		},
		cluster: &clusterHandlers{
			node: b.node, clusterID: b.clusterID, leaders: newLeaderCheck(b.node, b.peers), witness: b.witness, created: created,
			groups: b.groups, transactions: b.transactions, mixture: mixture, logs: b.logs,
		},
	}
}
