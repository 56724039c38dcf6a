package api

import (
	"context"
	"time"

	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/quota"
)

// storeTimeout is the default of Mode.StoreTimeout.
const storeTimeout = 10 * time.Second

// storeContext returns the context for one step of a request in the store.
func (n *node) storeContext() (context.Context, context.CancelFunc) {
	return n.runner.WithTimeout(context.Background(), n.storeTimeout)
}

// Mode has everything that depends on where the cluster keeps its metadata. Package zkmode implements it,
// and documents the methods. Those with a context wait for the store. Errors that clients may read are refusals.
type Mode struct {
	// Store returns the store for one request, which sees all changes that were acknowledged before.
	Store func() Store
	// ControllerStore is Store for the controller. After its present term, writes fail with NOT_CONTROLLER.
	ControllerStore func() Store
	StoreTimeout    time.Duration // of each step of a request in the store; 0: 10 s

	Tokens  Tokens
	ACLs    ACLs // nil: the broker has no authorizer
	Senders Senders
	Mixed   MixedCluster
	Sizes   TopicSizes
	// Layers returns the sources that the broker's settings have now.
	Layers func() config.BrokerLayers
	// Advertises returns the broker's addresses with other settings, or why it cannot have them.
	Advertises func(config.BrokerLayers) ([]cluster.Endpoint, error)
	// AutoCreate creates topics with the broker's defaults. It calls answer once, with those that cannot be created.
	// Before, it calls created, unless that is nil, for each topic that this call has written.
	AutoCreate func(topics []string, created func(topic string), answer func(errs map[string]error))
	// NewTopicID returns the id for a topic that is about to be created.
	NewTopicID func(ctx context.Context, topic string, partitions int32) (cluster.TopicID, error)
	// ImprovePlacement is a topics.Improver.
	ImprovePlacement func(among []cluster.BrokerID, existing, lists [][]cluster.BrokerID)
	// ListTopics begins to find out which topics exist, if the controller does not say it.
	ListTopics func()
}

// Store has the cluster's topics, configurations, access control lists and delegation tokens, and the offsets of
// consumers from before Kafka 0.9. A function that edits something runs again if another writer was faster.
type Store interface {
	SyncOnce(ctx context.Context) error // before ACLs.CatchUp and Tokens.Find; the other reads do it themselves

	LiveBrokers(ctx context.Context, known []cluster.Broker) ([]cluster.Broker, error)
	Cordoned(ctx context.Context) ([]cluster.BrokerID, error)

	TopicNamesLike(ctx context.Context, names []string, count int, diskIgnoresCase func() bool) (all, marked []string, err error)
	TopicAssignment(ctx context.Context, topic string) (cluster.TopicAssignment, error)
	AlterTopicAssignment(ctx context.Context, topic string, edit func(*cluster.TopicAssignment) error) error
	CheckTopicSize(topic *cluster.NewTopic) error
	CreateTopics(ctx context.Context, topics []cluster.NewTopic) []error
	MarkTopicsDeleted(ctx context.Context, topics []string) []error
	TopicsMarkedDeleted(ctx context.Context) ([]string, error)

	TopicConfigs(ctx context.Context, topics []string) ReadConfig
	AlterTopicConfig(ctx context.Context, topic string, validateOnly bool, edit ConfigEdit) error
	AlterBrokerConfig(ctx context.Context, id cluster.BrokerID, validateOnly bool, edit ConfigEdit) error
	ClientConfig(ctx context.Context, entity quota.Names) (map[string]string, error)
	AlterClientConfig(ctx context.Context, entity quota.Names, validateOnly bool, edit ConfigEdit) error
	EachClientConfig(ctx context.Context, visit func(entity quota.Names, config map[string]string)) error
	EachClientConfigOf(ctx context.Context, entity quota.Names, withClients bool, visit func(quota.Names, map[string]string)) error
	Users(ctx context.Context) ([]string, error)

	ChangeACL(ctx context.Context, pattern acl.Pattern, edit func([]acl.Entry) []acl.Entry) error
	VoidPendingACLs(ctx context.Context) error

	Tokens(ctx context.Context) ([]access.Token, error)
	CreateToken(ctx context.Context, token *access.Token) error
	AlterToken(ctx context.Context, id string, edit func(*access.Token) (keep bool, err error)) error

	ConsumerOffset(ctx context.Context, group string, tp cluster.TopicPartition) (int64, error)
	SetConsumerOffset(ctx context.Context, group string, tp cluster.TopicPartition, offset int64) error
}

// ReadConfig returns the configuration of a topic.
type ReadConfig = func(topic string) (map[string]string, error)

// ConfigEdit returns the configuration that is to replace the current one, which it may change.
type ConfigEdit = func(current map[string]string) (map[string]string, error)

// Tokens knows the passwords of delegation tokens.
type Tokens interface {
	Password(id string) []byte
	Find(ctx context.Context, password []byte) (id string, err error)
}

// ACLs are the access control lists that this broker uses.
type ACLs interface {
	CatchUp(ctx context.Context) error
	Matching(filter *acl.Filter) []acl.Binding
}

// Senders checks the epochs in the requests of brokers and controllers. IsBroker and HasBeenController may wait.
type Senders interface {
	Knows(id cluster.BrokerID, epoch cluster.BrokerEpoch) bool
	IsBroker(id cluster.BrokerID, epoch cluster.BrokerEpoch) error
	HasBeenController(epoch cluster.ControllerEpoch) error
	Learn(joined []cluster.BrokerID)
}

// MixedCluster reports whether some brokers are Apache's, which lack the protocols of Kafka 4.
type MixedCluster interface {
	Check() error
	Features() (epoch int64, ours bool)
}

// TopicSizes are the numbers of partitions of the coordinators' topics.
type TopicSizes interface {
	Refresh()
	Known() bool
	Await()
}
