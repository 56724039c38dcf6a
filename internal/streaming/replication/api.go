package replication

import (
	"context"
	"log/slog"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

// Caller is who sends a request. The handler decides that once, from the replica id and the sender's permissions.
//
//	caller    reads up to                         batches without records  remote records  client quotas
//	Client    high watermark, last stable offset  no                       yes             yes
//	Broker    the same                            yes                      yes             no
//	Follower  log end                             yes                      no              no
type Caller int8

// The callers.
const (
	Client    Caller = iota // a consumer, a producer or a tool
	Broker                  // works for the cluster, and acknowledges nothing: a repair, the sweeper, tiered storage
	Follower                // a replica, whose fetches acknowledge records
	FutureLog               // reads like a follower, but is none: see cluster.FutureReplica
)

// ReadsCommitted reports whether the caller gets no records above the high watermark.
func (c Caller) ReadsCommitted() bool { return c == Client || c == Broker }

// Isolation levels of Fetch and ListOffsets.
const (
	ReadUncommitted int8 = 0
	ReadCommitted   int8 = 1
)

// Config configures a Manager. Its own durations have no key; if zero, they are as named here.
type Config struct {
	Self cluster.BrokerID
	// Epoch returns the czxid of the current registration, UnknownBrokerEpoch before it.
	Epoch    func() cluster.BrokerEpoch
	Logs     *commitlog.Manager
	Metadata *metadata.Cache
	// TopicConfig returns the effective configuration of a topic; it reads /config/topics/T.
	// Several goroutines call it when partitions are hosted, and UpdateTopicConfig does. No
	// request of a client waits for it.
	TopicConfig func(topic string) (commitlog.LogConfig, error)
	// SyncEnsemble returns when TopicConfig sees all that the controller has seen before the call. It is called once
	// for a LeaderAndIsr that brings new partitions, and may be nil.
	SyncEnsemble func() error
	Peers        peers.Network
	// OnDenied is called when a leader denies this broker's user a fetch. It must not wait, and may be nil.
	OnDenied func(leader cluster.BrokerID)
	// ConfirmSession asks the ensemble whether this broker's registration still exists. After a
	// pause of the process, it is called until it returns nil. nil turns pause detection off.
	ConfirmSession func(context.Context) error

	Settings
	// FollowerSilenceMax is the time without a fetch after which a follower leaves the ISR, if
	// others stay in it; 1 s. With WaitForSilent, it stays for as long as in Kafka.
	FollowerSilenceMax time.Duration
	WaitForSilent      bool
	// ConfirmationWaitMax is how long acks=1 waits for followers that have stopped fetching, until the leader knows
	// whether they have failed or its own network has; 1 s. It is admission.Confirming.SilenceMax.
	ConfirmationWaitMax time.Duration
	// StallCheckEvery is how often a follower checks whether bytes of an overdue response have arrived; 1 s. See Stalled.
	StallCheckEvery time.Duration
	FetchBackoff    time.Duration // first delay after a failed fetch, 10 ms; it doubles
	// PauseLimit is the shortest gap in the manager's ticker that counts as a pause of the process;
	// background.PauseLimit. Keep it well below the session timeout.
	PauseLimit time.Duration
	RepairWait time.Duration // repair.Config.ReplicaWait

	Logger *slog.Logger

	poisonBuffers bool // of the fetchers' connections, in tests
}

// Settings are the values of a Manager's keys. All must be set.
type Settings struct {
	ReplicaLagTimeMax     time.Duration // replica.lag.time.max.ms
	NumFetchers           int           // num.replica.fetchers
	FetchMaxWait          time.Duration // replica.fetch.wait.max.ms
	FetchMinBytes         int32         // replica.fetch.min.bytes
	FetchMaxBytes         int32         // replica.fetch.max.bytes (per partition)
	FetchResponseMaxBytes int32         // replica.fetch.response.max.bytes
	SocketTimeout         time.Duration // replica.socket.timeout.ms
	ThrottleSamples       int           // replication.quota.window.num
	ThrottleSample        time.Duration // replication.quota.window.size.seconds
}

// AppendPart is one partition of a produce request. The manager owns Records until Append returns,
// and changes it in place.
type AppendPart struct {
	TP      cluster.TopicPartition
	Records []byte
	Guard   producers.Guard // of a transactional batch
	// Sequenced is the first batch of Records if it is idempotent or transactional, and otherwise nil.
	Sequenced record.Batch
	InEpoch   cluster.LeaderEpoch // with commitlog.Standby, the only leader epoch in which it may be appended
}

// AppendRequest is one produce request, or a coordinator's append.
type AppendRequest struct {
	Parts   []AppendPart
	Acks    int16 // 0, 1, -1
	Timeout time.Duration
	Origin  commitlog.Origin
	// Connection is set for markers; see commitlog.AppendOptions.
	Connection uint64
}

// AppendResult is the result for the part of the same index.
type AppendResult struct {
	Err  error
	Info commitlog.AppendInfo // valid if Err is nil or NOT_ENOUGH_REPLICAS_AFTER_APPEND
	// Leader is set with NOT_LEADER_OR_FOLLOWER (KIP-951).
	Leader LeaderHint
}

// LeaderHint is a partition's leader as far as this broker knows, otherwise NoBroker and
// NoLeaderEpoch.
type LeaderHint struct {
	Leader cluster.BrokerID
	Epoch  cluster.LeaderEpoch
}

// FetchPart is one partition of a fetch.
type FetchPart struct {
	TP                 cluster.TopicPartition
	TopicID            cluster.TopicID     // zero: not checked
	CurrentLeaderEpoch cluster.LeaderEpoch // NoLeaderEpoch: not checked
	FetchOffset        cluster.Offset
	LastFetchedEpoch   cluster.LeaderEpoch // NoLeaderEpoch: no divergence check
	LogStartOffset     cluster.Offset      // followers: their log start
	MaxBytes           int32
	// Session is returned with the part's result. It is required in a fetch with a session.
	Session *SessionPart

	place     commitlog.Place // of FetchOffset, if MinBytes is more than 1
	emptyUpTo cluster.Offset  // there are no records from FetchOffset to here; 0: not known
	// epochBefore is the leader epoch of the batch before FetchOffset; nil: not read. See agreesDespiteEpochCache.
	epochBefore *cluster.LeaderEpoch
}

// FetchRequest is a fetch. Parts is kept until done has run.
type FetchRequest struct {
	Caller       Caller
	Replica      cluster.BrokerID // of a Follower
	ReplicaEpoch cluster.BrokerEpoch
	// UnverifiedSender: the epoch is not that of the follower's registration, so another program may have
	// sent the fetch. It gets STALE_BROKER_EPOCH and acknowledges nothing.
	UnverifiedSender bool
	MaxWait          time.Duration
	MinBytes         int32
	MaxBytes         int32
	Isolation        int8
	// LeaderOnly does not read from a replica that follows (Fetch up to version 10, and fetches of
	// followers).
	LeaderOnly bool
	// AsStored gives a Client the batches without records, too. A standby needs their sequence numbers.
	AsStored bool
	Takeover Takeover // for a Client
	// NearRack is the consumer's rack if it may be sent to a replica there, otherwise "". Listener
	// is the one that it uses.
	NearRack, Listener string
	Parts              []FetchPart
	// Session is the fetch's session, nil without one. With a session, there are no results for
	// parts that fall quiet, but also results for quiet parts that were woken while the fetch
	// waited. A fetch without parts waits, too.
	Session *FetchSession
}

// DivergingEpoch tells a fetcher to truncate its log. It is the leader's latest epoch that is not
// after the fetcher's last one, with its end offset.
type DivergingEpoch struct {
	Epoch     cluster.LeaderEpoch
	EndOffset cluster.Offset
}

// FetchResult is the result for one part. Without a session, it is for the part of the same index.
type FetchResult struct {
	Session *SessionPart // the part's
	Err     error
	// Awaited: a LeaderAndIsr that resolves Err is probably on its way. Err is
	// UNKNOWN_LEADER_EPOCH, or the error for a follower's fetch of a partition that is not hosted
	// yet. The fetch has waited for the LeaderAndIsr, and ended because of other partitions. An
	// incremental fetch session should leave this partition out of the response, and fetch it again
	// with the next request. A full response has Err.
	Awaited          bool
	HighWatermark    cluster.Offset // NoOffset with an error
	LastStableOffset cluster.Offset
	LogStartOffset   cluster.Offset
	Diverging        *DivergingEpoch // nil: none
	// Leader is set with NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH.
	Leader LeaderHint
	// NearReader is the replica from which the consumer should read instead; nil: none.
	NearReader *cluster.BrokerID
	// Slice holds the records; nil if there are none. The receiver closes it.
	Slice *commitlog.Slice
	// Aborted lists the aborted transactions that overlap the slice (ReadCommitted).
	Aborted []commitlog.AbortedTransaction
}

// ListOffsetsPart asks for the offset of a timestamp: -1 latest, -2 earliest, -3 the record
// with the largest timestamp, -4 earliest local, otherwise milliseconds.
type ListOffsetsPart struct {
	TP                 cluster.TopicPartition
	CurrentLeaderEpoch cluster.LeaderEpoch
	Timestamp          int64
	BySegments         bool // version 0, which asks for up to MaxOffsets in ListOffsetsResult.Before
	MaxOffsets         int
	Drain              cluster.DrainID // for cluster.DrainTimestamp and cluster.CallOffTimestamp
}

// ListOffsetsResult answers a ListOffsetsPart. Offset and Timestamp are -1 if no record matches.
type ListOffsetsResult struct {
	Err         error
	Timestamp   int64
	Offset      cluster.Offset
	LeaderEpoch cluster.LeaderEpoch
	Tail        *cluster.LogTail // for the controller; with the earliest offset, the log's history for a follower
	LogStart    cluster.Offset   // for the controller
	OwnFolder   bool             // the same
	CleanStop   bool             // the same
	Before      []cluster.Offset // the highest first
	Losses      []cluster.Loss   // for a repair
}

// EndOffsetPart asks for the end offset of an epoch in the leader's log.
type EndOffsetPart struct {
	TP                 cluster.TopicPartition
	CurrentLeaderEpoch cluster.LeaderEpoch
	LeaderEpoch        cluster.LeaderEpoch
	InHistory          bool     // see cluster.EpochHistoryTag
	Takeover           Takeover // for a consumer
}

// EndOffsetResult answers an EndOffsetPart. Epoch and EndOffset are -1 if the leader does not know.
type EndOffsetResult struct {
	Err       error
	Epoch     cluster.LeaderEpoch
	EndOffset cluster.Offset
}

// PartitionDescription is a snapshot of one hosted partition, for tools and tests.
type PartitionDescription struct {
	TP             cluster.TopicPartition
	TopicID        cluster.TopicID
	IsLeader       bool
	Leader         cluster.BrokerID
	LeaderEpoch    cluster.LeaderEpoch
	PartitionEpoch cluster.PartitionEpoch
	Replicas       []cluster.BrokerID
	Adding         []cluster.BrokerID
	ISR            []cluster.BrokerID // leaders only
	HighWatermark  cluster.Offset
	LogStart       cluster.Offset
	LogEnd         cluster.Offset
	Offline        bool
}

// RoleChange is called when this broker begins or ceases to lead a partition of an internal topic.
// The calls for one partition are in order. It must not block for long, because LeaderAndIsr waits
// for it.
type RoleChange func(partition int32, leaderEpoch cluster.LeaderEpoch, leader bool)
