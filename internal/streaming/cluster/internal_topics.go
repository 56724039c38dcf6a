package cluster

// The topics in which brokers keep their own state.
const (
	OffsetsTopic        = "__consumer_offsets"
	TransactionsTopic   = "__transaction_state"
	RemoteMetadataTopic = "__remote_log_metadata"
)

// Writer is who writes the records of a topic.
type Writer int8

const (
	// ByClients is the writer of ordinary topics.
	ByClients Writer = iota
	// ByCoordinators means the coordinator on each partition's leader. Kafka's protocol calls only these topics
	// internal. Clients can neither write nor delete their records. A Metadata request creates them.
	ByCoordinators
	// ByBrokers means any broker, with Produce requests. For clients the topic is an ordinary one, as in Kafka.
	ByBrokers
)

// TopicRules say how an internal topic differs from an ordinary one, whatever its settings are.
type TopicRules struct {
	Name    string
	Writer  Writer
	Content string // for messages
	// Settings are those of a new topic. The broker adds those that have keys, such as the number of partitions.
	Settings map[string]string
	// KeyedBy is what brokers find by the number of partitions. Unless it is empty, the topic must not grow.
	KeyedBy string

	Fsync        bool // as with flush.messages=1
	UsesReserve  bool // a full disk does not stop its writers
	NeverTiered  bool // remote.storage.enable is ignored, as in Kafka (UnifiedLog.isRemoteLogEnabled)
	OwnRetention bool // the brokers' default retention does not apply, even if the topic was created by hand
	ReachesAll   bool // its leaders need links with all brokers
	ListsCopies  bool // it exists only in clusters that have used tiered storage
}

// InternalTopics has the rules of each internal topic. It must not be changed.
var InternalTopics = [...]TopicRules{
	{
		Name: OffsetsTopic, Writer: ByCoordinators, Content: "the state of all groups",
		KeyedBy: "groups and their committed offsets", UsesReserve: true, NeverTiered: true,
		// As GroupCoordinator.offsetsTopicConfigs.
		Settings: map[string]string{"cleanup.policy": "compact", "compression.type": "producer"},
	},
	{
		Name: TransactionsTopic, Writer: ByCoordinators, Content: "the state of all transactions",
		KeyedBy: "open transactions", UsesReserve: true, NeverTiered: true, ReachesAll: true,
		// As TransactionStateManager.transactionTopicConfigs.
		Settings: map[string]string{
			"cleanup.policy": "compact", "compression.type": "uncompressed", "unclean.leader.election.enable": "false",
		},
	},
	{
		// Its records let local segments go, and without them no broker finds the copies.
		Name: RemoteMetadataTopic, Writer: ByBrokers, Content: "the list of all segments in tiered storage",
		KeyedBy: "remote segments", UsesReserve: true, NeverTiered: true, Fsync: true, OwnRetention: true, ListsCopies: true,
		Settings: map[string]string{
			"cleanup.policy": "delete", "remote.storage.enable": "false", "retention.bytes": "-1",
			"flush.messages": "1", "unclean.leader.election.enable": "false",
		},
	},
}

var ordinaryTopic TopicRules

// RulesOf returns the rules of any topic. Those of an ordinary one are zero.
func RulesOf(topic string) *TopicRules {
	for i := range InternalTopics {
		if InternalTopics[i].Name == topic {
			return &InternalTopics[i]
		}
	}
	return &ordinaryTopic
}

// Internal reports whether the topic belongs to the brokers.
func (r *TopicRules) Internal() bool { return r.Writer != ByClients }

// Copied reports whether a standby gets the topic from its source. The brokers' own topics describe one cluster.
func (r *TopicRules) Copied() bool { return r.Writer != ByBrokers }

// Coordinated reports whether the writer is ByCoordinators.
func (r *TopicRules) Coordinated() bool { return r.Writer == ByCoordinators }
