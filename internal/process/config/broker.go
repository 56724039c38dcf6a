package config

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/security/authentication"
	"understudy/internal/security/kerberos"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/cluster"
)

// Broker is a checked server.properties as plain values. All values are within their bounds and
// consistent with each other. If a key is not set, its field holds the default.
type Broker struct {
	// Values holds every key that was given (file and overrides), as written. It is the static
	// layer of DescribeBroker, DescribeTopic and LogConfig.
	Values map[string]string

	ID                  cluster.BrokerID // NoBroker: ask the cluster for one (broker.id.generation.enable)
	IDGeneration        bool
	ReservedBrokerMaxID int32
	Rack                string
	HideKafka4          bool // understudy.hide.kafka4

	Listeners           []cluster.Endpoint // to bind; an empty host means every interface
	AdvertisedListeners []cluster.Endpoint // to register; an empty host means this machine's name
	InterBrokerListener string
	TLS                 map[string]authentication.TLS  // by listener, for those that encrypt
	SASL                map[string]authentication.SASL // by listener, for those that use SASL
	// FailedAuthenticationDelay is how long a client waits for the answer to a wrong password.
	FailedAuthenticationDelay time.Duration
	DelegationTokens          DelegationTokens

	ACLs            bool     // whether access control lists are checked
	SuperUsers      []string // no access control list restricts them
	AllowWithoutACL bool     // all users may use a resource that has no list

	ZooKeeperConnect                 string // hosts and optional chroot, as written
	ZooKeeperSessionTimeout          time.Duration
	ZooKeeperConnectionTimeout       time.Duration
	ZooKeeperRequestMaxBytes         int               // the ensemble's jute.maxbuffer
	ZooKeeperTLS                     *keystore.TLS     // nil: the broker connects without TLS
	ZooKeeperUser, ZooKeeperPassword string            // "": it does not log in
	ZooKeeperKerberos                *kerberos.Config  // logs the user in instead of a password; nil does not
	ZooKeeperACLs                    bool              // only brokers can change the znodes that brokers create
	HTTPAddress                      string            // "": no HTTP server
	CruiseControl                    *CruiseControl    // nil: metric.reporters does not name it
	ServiceAddress                   *ServiceAddress   // nil: all addresses belong to the machine
	NewClusterID                     string            // "": random
	InitialUsers                     map[string]string // SCRAM passwords by name, from the variables of a container

	LogDirs []string
	Tiering Tiering

	NumPartitions            int32
	DefaultReplicationFactor int16
	AutoCreateTopics         bool
	DeleteTopics             bool
	UncleanLeaderElection    bool

	ControlledShutdown             bool
	ControlledShutdownMaxRetries   int
	ControlledShutdownRetryBackoff time.Duration

	AutoLeaderRebalance           bool
	LeaderImbalancePerBroker      int // percent
	LeaderImbalanceCheckInterval  time.Duration
	ControllerSocketTimeout       time.Duration
	SilenceTimeout                time.Duration // 0: silent brokers are not reported
	ElectionReplicaWait           time.Duration
	ElectionWaitsForAll           bool
	Replication                   Replication
	RackAwareReads                bool // replica.selector.class is Kafka's RackAwareReplicaSelector
	QuotaSamples                  int  // of clients
	QuotaSample                   time.Duration
	ControllerQuotaSamples        int
	ControllerQuotaSample         time.Duration
	MessageMaxBytes               int32
	FetchMaxBytes                 int32
	MaxFetchSessions              int
	SocketRequestMaxBytes         int32
	LoginRequestMaxBytes          int32
	ConnectionsMaxIdle            time.Duration
	MaxConnections                int
	MaxConnectionsPerIP           int
	MaxConnectionRate             int
	ListenerConnectionRates       map[string]int // of listeners with a limit of their own
	QueuedMaxRequestBytes         int64          // not positive: the broker's default
	RequestTimeout                time.Duration
	NumRecoveryThreadsPerDataDir  int
	LogPeriods                    LogPeriods
	LogScrubBytesPerSecond        int64
	LogCleaner                    bool
	GroupMinSessionTimeout        time.Duration
	GroupMaxSessionTimeout        time.Duration
	GroupInitialRebalanceDelay    time.Duration
	GroupMaxSize                  int
	ConsumerProtocol              bool // group.coordinator.rebalance.protocols names it
	ConsumerAssignors             []string
	ConsumerHeartbeatInterval     time.Duration
	ConsumerSessionTimeout        time.Duration
	ConsumerMaxSize               int
	OffsetMetadataMaxBytes        int
	Transactions                  Transactions
	OffsetsTopicPartitions        int32
	OffsetsTopicReplicationFactor int16
	OffsetsTopicSegmentBytes      int32
	OffsetsTopicCompressionCodec  int
	OffsetsLoadBufferBytes        int
	OffsetsRetention              time.Duration
	OffsetsRetentionCheckInterval time.Duration
	OffsetsCommitTimeout          time.Duration
	OffsetsCommitRequiredAcks     int16
	InterBrokerProtocol           kafkaversion.Version // 0 if the file has none
	MessageFormat                 kafkaversion.Version // likewise
	DefaultQuotas                 map[string]string    // of client ids, by the quota's key
}

// LogPeriods has the fields of commitlog.Periods, which explains them.
type LogPeriods = struct {
	RetentionCheck, Checkpoint, HighWatermark, ProducerExpiration, ProducerExpirationCheck, InitialDelay time.Duration
}

// Cleaner has the fields of commitlog.CleanerConfig.
type Cleaner = struct {
	Threads        int
	KeyMapBytes    int64
	BytesPerSecond float64
	Backoff        time.Duration
}

// Replication has the fields of replication.Settings, which explains them.
type Replication struct {
	ReplicaLagTimeMax     time.Duration
	NumFetchers           int
	FetchMaxWait          time.Duration
	FetchMinBytes         int32
	FetchMaxBytes         int32
	FetchResponseMaxBytes int32
	SocketTimeout         time.Duration
	ThrottleSamples       int
	ThrottleSample        time.Duration
}

// DefaultBroker returns the settings of an empty server.properties. The packages have no defaults
// for keys, so tests take them from here. The caller must not change the result.
var DefaultBroker = sync.OnceValue(func() *Broker {
	b, _, _ := ParseBroker(nil, false) // the error is about keys without a default
	return b
})

// LoadBroker reads a server.properties, applies the overrides ("key=value") and checks the result.
// An empty path means that there is no file. If settings are invalid, the error is a Problems with
// all of them. Warnings name keys without effect and unknown keys; if strict is set, unknown keys
// are problems.
func LoadBroker(path string, overrides []string, strict bool) (*Broker, []Warning, error) {
	values, err := load(path, overrides)
	if err != nil {
		return nil, nil, err
	}
	AddBrokerOptions(values, os.Getenv)
	return ParseBroker(values, strict)
}

// ParseBroker checks the keys of a server.properties.
func ParseBroker(values map[string]string, strict bool) (*Broker, []Warning, error) {
	s := newSettings(brokerKeys, values, strict, "Kafka", func(s *settings, name, value string) bool {
		if isPluginKey(values, name) {
			s.values[name] = value // see readPlugin
			return true
		}
		return otherBrokerKey(s, name, value)
	})
	b := &Broker{Values: s.values}
	s.identity(b)
	s.kafka2(b)
	s.listeners(b)
	s.serviceAddress(b)
	s.zookeeper(b)
	s.topics(b)
	s.replication(b)
	s.network(b)
	s.logs(b)
	s.tiering(b, strict)
	s.groups(b)
	s.transactions(b)
	s.reporters(b)
	s.consistency(b)
	return b, s.warnings, s.err()
}

// CheckBrokerKeys returns an error that names the keys which no broker knows. It does not check values.
func CheckBrokerKeys(values map[string]string) error {
	_, warnings, _ := ParseBroker(values, false)
	var unknown []error
	for _, warning := range warnings {
		if warning.Unknown {
			unknown = append(unknown, errors.New(warning.String()))
		}
	}
	return errors.Join(unknown...)
}

// withUnderscore repairs the names of two listeners, whose underscore the images turn into a dot.
var withUnderscore = strings.NewReplacer("listener.name.sasl.ssl.", "listener.name.sasl_ssl.", "listener.name.sasl.plaintext.", "listener.name.sasl_plaintext.")

const connectionRate = "max.connection.creation.rate"

// otherBrokerKey handles the keys of a single listener, listener.name.NAME.KEY, and those of plugins.
func otherBrokerKey(s *settings, name, value string) bool {
	if name == aclEnsemble || kafka2Keys[name] != "" {
		s.values[name] = value // see authorization and kafka2
		return true
	}
	rest, found := strings.CutPrefix(name, "listener.name.")
	if !found {
		return s.cruiseControlKey(name, value)
	}
	_, suffix, _ := strings.Cut(rest, ".")
	if suffix == connectionRate {
		if reason, remedy := s.table.byName[connectionRate].examine(value); reason != "" {
			s.problems.add(name, value, reason, remedy)
		}
		s.values[name] = value
		return true
	}
	if meant := withUnderscore.Replace(name); meant != name {
		s.problems.add(name, "[hidden]", "has a dot in the listener's name, so that Kafka ignores it",
			"write "+meant+"; in a variable, two underscores stand for one")
		return true
	}
	if suffix == "sasl.mechanism" {
		s.warn(name, "", "no effect here, nor in Kafka: it is a key of clients; brokers have sasl.enabled.mechanisms")
		return true
	}
	if strings.Contains(suffix, "ssl.") || strings.Contains(suffix, "sasl.") || strings.HasSuffix(suffix, "principal.builder.class") {
		s.refuseSecurity(name, "[hidden]", "encrypts or authenticates the connections of a listener")
		return true
	}
	s.warn(name, "", "no effect here: it tunes a single listener")
	return true
}

func (s *settings) identity(b *Broker) {
	if roles := s.str("process.roles"); roles != "" {
		s.problems.add("process.roles", roles, "this is a KRaft configuration, and understudy runs in ZooKeeper mode",
			"remove process.roles and set zookeeper.connect")
	}
	s.require(!s.bool("zookeeper.metadata.migration.enable"), "zookeeper.metadata.migration.enable",
		"only Apache's brokers take part in a migration to KRaft, whose controller would wait for this one",
		"run Apache's broker on these directories, or remove the key")
	brokerID, brokerGiven := s.values["broker.id"]
	nodeID, nodeGiven := s.values["node.id"]
	b.ID = cluster.BrokerID(s.int32("broker.id"))
	if nodeGiven && !brokerGiven {
		b.ID = cluster.BrokerID(s.int32("node.id"))
	}
	if brokerGiven && nodeGiven {
		s.require(brokerID == nodeID, "node.id", "differs from broker.id="+brokerID, "remove node.id")
	}
	b.IDGeneration = s.bool("broker.id.generation.enable")
	b.ReservedBrokerMaxID = s.int32("reserved.broker.max.id")
	b.Rack = s.str("broker.rack")
	switch {
	case b.ID < 0 && !b.IDGeneration:
		s.problems.add("broker.id", s.str("broker.id"), "is not set and broker.id.generation.enable is false", "set broker.id to this broker's number, 0 or more")
	case b.ID < -1:
		s.problems.add("broker.id", s.str("broker.id"), "must be 0 or more, or -1 to ask the cluster for one", "set broker.id to this broker's number")
	case b.IDGeneration && int32(b.ID) > b.ReservedBrokerMaxID:
		s.problems.add("broker.id", s.str("broker.id"), "is above reserved.broker.max.id, where generated numbers begin",
			"give at most "+s.str("reserved.broker.max.id")+", or raise reserved.broker.max.id, or set broker.id.generation.enable=false")
	}
	b.InterBrokerProtocol = kafkaversion.Parse(s.values[kafkaversion.ProtocolKey])
	b.MessageFormat = kafkaversion.Parse(s.values[kafkaversion.BrokerFormatKey])
	if b.InterBrokerProtocol.Before(kafkaversion.OldestPeer) {
		s.warn(kafkaversion.ProtocolKey, s.values[kafkaversion.ProtocolKey],
			"is before 2.8, so understudy starts only when all of Apache's brokers with it have stopped, and it must be raised before one of them returns")
	}
	b.HideKafka4 = s.bool("understudy.hide.kafka4")
}

func (s *settings) zookeeper(b *Broker) {
	b.ZooKeeperConnect = s.str("zookeeper.connect")
	if reason := connectString(b.ZooKeeperConnect); reason != "" {
		s.problems.add("zookeeper.connect", b.ZooKeeperConnect, reason, "write host:port, or host:port,host:port/chroot")
	}
	b.ZooKeeperSessionTimeout = s.ms("zookeeper.session.timeout.ms")
	s.require(b.ZooKeeperSessionTimeout > 0, "zookeeper.session.timeout.ms", "must be positive", "give milliseconds, for example 18000")
	b.ZooKeeperRequestMaxBytes = s.int("understudy.zookeeper.request.max.bytes")
	s.zookeeperSecurity(b)
	s.authorization(b)
	b.FailedAuthenticationDelay = s.ms("connection.failed.authentication.delay.ms")
	s.delegationTokens(b)
	b.HTTPAddress = s.str("understudy.http.address")
	b.NewClusterID = s.str("understudy.cluster.id")
	b.ZooKeeperConnectionTimeout = s.ms("zookeeper.connection.timeout.ms")
	if _, given := s.text("zookeeper.connection.timeout.ms"); !given {
		b.ZooKeeperConnectionTimeout = max(b.ZooKeeperSessionTimeout, startPatience)
	}
}

// startPatience is how long Apache's broker outlasts a late ensemble: 18 s, after the start of its JVM.
const startPatience = 30 * time.Second

// connectString returns what is wrong with a zookeeper.connect, or "".
func connectString(text string) string {
	if text == "" {
		return "is not set: a broker needs its ensemble"
	}
	if strings.Contains(text, "://") {
		return "has a protocol, and needs only hosts"
	}
	hosts, chroot, hasChroot := strings.Cut(text, "/")
	if first, next, more := strings.Cut(chroot, ","); more && strings.ContainsAny(next, ":/") {
		return "has the path /" + first + " before the last host; only the last host may have a path, which then counts for all"
	}
	if hasChroot && (strings.HasSuffix(chroot, "/") || strings.Contains(chroot, "//")) {
		return "has an invalid chroot /" + chroot
	}
	if strings.TrimSpace(hosts) == "" {
		return "names no host"
	}
	for _, host := range list(hosts) {
		name, port, reason := splitHostPort(host, 2181)
		if reason != "" {
			return strconv.Quote(host) + " " + reason
		}
		if name == "" || port == 0 {
			return strconv.Quote(host) + " is no address"
		}
	}
	return ""
}

// splitHostPort reads host, host:port or [v6]:port.
func splitHostPort(text string, defaultPort int) (host string, port int, reason string) {
	host, port = text, defaultPort
	endsWithIPv6 := strings.HasSuffix(text, "]") || !strings.HasPrefix(text, "[") && strings.Count(text, ":") > 1
	if separator := strings.LastIndexByte(text, ':'); separator >= 0 && !endsWithIPv6 {
		parsed, err := strconv.ParseUint(text[separator+1:], 10, 16)
		if err != nil {
			return "", 0, "has no port from 0 to 65535"
		}
		host, port = text[:separator], int(parsed)
	}
	if strings.HasPrefix(host, "[") != strings.HasSuffix(host, "]") || strings.ContainsAny(host, " /;") {
		return "", 0, "has no valid host"
	}
	return strings.Trim(host, "[]"), port, ""
}

func (s *settings) topics(b *Broker) {
	b.NumPartitions = s.int32("num.partitions")
	b.DefaultReplicationFactor = s.int16("default.replication.factor")
	s.require(b.DefaultReplicationFactor > 0 && s.whole("default.replication.factor") <= 32767, "default.replication.factor", "must be from 1 to 32767", "give the number of replicas")
	b.AutoCreateTopics = s.bool("auto.create.topics.enable")
	b.DeleteTopics = s.bool("delete.topic.enable")
	b.UncleanLeaderElection = s.bool("unclean.leader.election.enable")
	b.ControlledShutdown = s.bool("controlled.shutdown.enable")
	b.ControlledShutdownMaxRetries = s.int("controlled.shutdown.max.retries")
	b.ControlledShutdownRetryBackoff = s.ms("controlled.shutdown.retry.backoff.ms")
	b.AutoLeaderRebalance = s.bool("auto.leader.rebalance.enable")
	b.LeaderImbalancePerBroker = s.int("leader.imbalance.per.broker.percentage")
	b.LeaderImbalanceCheckInterval = duration(s.whole("leader.imbalance.check.interval.seconds"), time.Second)
}

func (s *settings) replication(b *Broker) {
	b.ControllerSocketTimeout = s.ms("controller.socket.timeout.ms")
	b.SilenceTimeout = s.ms("understudy.silence.timeout.ms")
	b.ElectionWaitsForAll = s.bool("understudy.election.wait.for.all")
	b.ElectionReplicaWait = s.ms("understudy.election.replica.wait.ms")
	b.Replication.ReplicaLagTimeMax = s.ms("replica.lag.time.max.ms")
	b.Replication.FetchMaxBytes = s.int32("replica.fetch.max.bytes")
	b.Replication.FetchResponseMaxBytes = s.int32("replica.fetch.response.max.bytes")
	b.Replication.FetchMinBytes = s.int32("replica.fetch.min.bytes")
	b.Replication.FetchMaxWait = s.ms("replica.fetch.wait.max.ms")
	b.Replication.SocketTimeout = s.ms("replica.socket.timeout.ms")
	s.replicaSelector(b)
	b.LogPeriods.HighWatermark = s.ms("replica.high.watermark.checkpoint.interval.ms")
	b.Replication.NumFetchers = s.int("num.replica.fetchers")
	b.Replication.ThrottleSamples = s.int("replication.quota.window.num")
	b.Replication.ThrottleSample = duration(s.whole("replication.quota.window.size.seconds"), time.Second)
	b.QuotaSamples = s.int("quota.window.num")
	b.QuotaSample = duration(s.whole("quota.window.size.seconds"), time.Second)
	b.ControllerQuotaSamples = s.int("controller.quota.window.num")
	b.ControllerQuotaSample = duration(s.whole("controller.quota.window.size.seconds"), time.Second)
	for _, name := range []string{"controller.socket.timeout.ms", "replica.lag.time.max.ms", "replica.fetch.wait.max.ms", "replica.socket.timeout.ms",
		"replica.high.watermark.checkpoint.interval.ms", "num.replica.fetchers", "replica.fetch.min.bytes"} {
		s.require(s.whole(name) > 0, name, "must be positive", "give 1 or more")
	}
}

// replicaSelector supports Kafka's own two classes. Any other class is a Java plugin, which gives a
// warning: the broker can serve without it.
func (s *settings) replicaSelector(b *Broker) {
	const replica = "org.apache.kafka.common.replica."
	switch class := s.str("replica.selector.class"); class {
	case replica + "RackAwareReplicaSelector":
		b.RackAwareReads = true
	case "", replica + "LeaderSelector":
	default:
		s.warn("replica.selector.class", class,
			"names a Java class that is not here: consumers read from the leader; "+replica+"RackAwareReplicaSelector is there")
	}
}

func (s *settings) network(b *Broker) {
	b.MessageMaxBytes = s.int32("message.max.bytes")
	b.FetchMaxBytes = s.int32("fetch.max.bytes")
	b.MaxFetchSessions = s.int("max.incremental.fetch.session.cache.slots")
	b.SocketRequestMaxBytes = s.int32("socket.request.max.bytes")
	b.LoginRequestMaxBytes = s.int32("sasl.server.max.receive.size")
	b.ConnectionsMaxIdle = s.ms("connections.max.idle.ms")
	if b.ConnectionsMaxIdle == 0 {
		s.warn("connections.max.idle.ms", "0", "would close every connection: it is taken as -1, no limit")
	}
	if b.ConnectionsMaxIdle <= 0 {
		b.ConnectionsMaxIdle = forever
	}
	b.MaxConnections = s.int("max.connections")
	b.MaxConnectionsPerIP = s.int("max.connections.per.ip")
	b.MaxConnectionRate = s.int(connectionRate)
	b.ListenerConnectionRates = map[string]int{}
	for _, endpoint := range b.Listeners {
		if value, given := s.values["listener.name."+strings.ToLower(endpoint.Listener)+"."+connectionRate]; given {
			b.ListenerConnectionRates[endpoint.Listener], _ = strconv.Atoi(value) // otherBrokerKey has checked it
		}
	}
	b.QueuedMaxRequestBytes = s.whole("queued.max.request.bytes")
	b.RequestTimeout = s.ms("request.timeout.ms")
	s.require(b.RequestTimeout > 0, "request.timeout.ms", "must be positive", "give milliseconds, for example 30000")
}

func (s *settings) logs(b *Broker) {
	key, dirs := s.logDirs()
	b.LogDirs = dirs
	if _, unknown := s.cordonedLogDirs(); unknown != "" {
		s.problems.add(cordonedLogDirs, s.str(cordonedLogDirs), strconv.Quote(unknown)+" is not in "+key, "name entries of "+key+", or only *")
	}
	seen := map[string]bool{}
	for _, dir := range b.LogDirs {
		clean := filepath.Clean(dir)
		if seen[clean] {
			s.problems.add(key, s.str(key), "names "+strconv.Quote(dir)+" twice", "name each directory once")
		}
		seen[clean] = true
	}
	s.require(len(b.LogDirs) > 0, key, "names no directory", "give the directory for the data")
	b.NumRecoveryThreadsPerDataDir = s.int("num.recovery.threads.per.data.dir")
	b.LogPeriods.RetentionCheck = s.ms("log.retention.check.interval.ms")
	b.LogPeriods.InitialDelay = s.ms("log.initial.task.delay.ms")
	b.LogPeriods.Checkpoint = max(s.ms("log.flush.offset.checkpoint.interval.ms"), time.Millisecond)
	b.LogPeriods.ProducerExpiration = s.ms("producer.id.expiration.ms")
	b.LogPeriods.ProducerExpirationCheck = s.ms("producer.id.expiration.check.interval.ms")
	b.LogScrubBytesPerSecond = s.whole("understudy.log.scrub.bytes.per.second")
	b.LogCleaner = s.bool("log.cleaner.enable")
	for _, name := range []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"} {
		if _, given := s.text(name); given {
			s.require(s.whole(name) != 0, name, "must not be 0", "give how long records are kept, or -1 for no limit")
		}
	}
	for _, name := range []string{"log.roll.ms"} {
		if _, given := s.text(name); given {
			s.require(s.whole(name) > 0, name, "must be positive", "give the age at which a segment is closed")
		}
	}
}

func (s *settings) groups(b *Broker) {
	b.GroupMinSessionTimeout = s.ms("group.min.session.timeout.ms")
	b.GroupMaxSessionTimeout = s.ms("group.max.session.timeout.ms")
	b.GroupInitialRebalanceDelay = s.ms("group.initial.rebalance.delay.ms")
	s.require(b.GroupInitialRebalanceDelay >= 0, "group.initial.rebalance.delay.ms", "must not be negative", "give 0 for no delay")
	b.GroupMaxSize = s.int("group.max.size")
	s.consumerGroups(b)
	b.OffsetMetadataMaxBytes = s.int("offset.metadata.max.bytes")
	b.OffsetsTopicPartitions = s.int32("offsets.topic.num.partitions")
	b.OffsetsTopicReplicationFactor = s.int16("offsets.topic.replication.factor")
	b.OffsetsTopicSegmentBytes = s.int32("offsets.topic.segment.bytes")
	b.OffsetsTopicCompressionCodec = s.int("offsets.topic.compression.codec")
	s.require(b.OffsetsTopicCompressionCodec >= 0 && b.OffsetsTopicCompressionCodec <= 4, "offsets.topic.compression.codec", "is no codec",
		"give 0 (none), 1 (gzip), 2 (snappy), 3 (lz4) or 4 (zstd)")
	b.OffsetsLoadBufferBytes = s.int("offsets.load.buffer.size")
	b.OffsetsRetention = duration(s.whole("offsets.retention.minutes"), time.Minute)
	b.OffsetsRetentionCheckInterval = s.ms("offsets.retention.check.interval.ms")
	b.OffsetsCommitTimeout = s.ms("offsets.commit.timeout.ms")
	b.OffsetsCommitRequiredAcks = s.int16("offsets.commit.required.acks")
	s.require(b.OffsetsCommitRequiredAcks >= -1 && b.OffsetsCommitRequiredAcks <= b.OffsetsTopicReplicationFactor, "offsets.commit.required.acks",
		"must be from -1 to offsets.topic.replication.factor", "leave it at -1")
}

// consumerGroups reads the settings of the protocol of KIP-848.
func (s *settings) consumerGroups(b *Broker) {
	protocols := s.list("group.coordinator.rebalance.protocols")
	b.ConsumerProtocol = slices.Contains(protocols, "consumer")
	s.require(slices.Contains(protocols, "classic"), "group.coordinator.rebalance.protocols", "lacks classic, which cannot be turned off", "add it")
	for _, name := range s.list("group.consumer.assignors") {
		name = strings.TrimSuffix(name[strings.LastIndexByte(name, '.')+1:], "Assignor") // of Kafka's class
		b.ConsumerAssignors = append(b.ConsumerAssignors, strings.ToLower(name))
	}
	s.require(len(b.ConsumerAssignors) > 0, "group.consumer.assignors", "is empty", "give uniform, range or both")
	b.ConsumerHeartbeatInterval = s.ms("group.consumer.heartbeat.interval.ms")
	b.ConsumerSessionTimeout = s.ms("group.consumer.session.timeout.ms")
	s.require(b.ConsumerHeartbeatInterval < b.ConsumerSessionTimeout, "group.consumer.heartbeat.interval.ms", "is not below group.consumer.session.timeout.ms",
		"give less than "+s.str("group.consumer.session.timeout.ms"))
	b.ConsumerMaxSize = s.int("group.consumer.max.size")
}

// consistency checks keys that constrain each other.
func (s *settings) consistency(b *Broker) {
	if s.str(jaasSuffix) != "" && len(b.SASL) == 0 {
		s.problems.add(jaasSuffix, "[hidden]", "Kafka ignores it without the prefix listener.name.LISTENER.MECHANISM, and no listener asks for a login",
			"give a listener a protocol with SASL, or remove the key")
	}
	s.require(b.Replication.FetchMaxWait <= b.Replication.ReplicaLagTimeMax, "replica.fetch.wait.max.ms", "is above replica.lag.time.max.ms, so that idle followers would leave the ISR",
		"give at most "+s.str("replica.lag.time.max.ms"))
	s.require(b.Replication.FetchMaxWait <= b.Replication.SocketTimeout, "replica.fetch.wait.max.ms", "is above replica.socket.timeout.ms, so that a fetch would time out while it waits",
		"give at most "+s.str("replica.socket.timeout.ms"))
	s.require(b.GroupMinSessionTimeout <= b.GroupMaxSessionTimeout, "group.min.session.timeout.ms", "is above group.max.session.timeout.ms",
		"give at most "+s.str("group.max.session.timeout.ms"))
	if b.QueuedMaxRequestBytes > 0 {
		s.require(b.QueuedMaxRequestBytes >= int64(b.SocketRequestMaxBytes), "queued.max.request.bytes", "is below socket.request.max.bytes, so that one request might never fit",
			"give -1, or at least "+s.str("socket.request.max.bytes"))
	}
	if len(s.problems) == 0 {
		s.problems = append(s.problems, topicProblems(Effective(BrokerLayers{Static: s.values}, nil), nil)...)
	}
}
