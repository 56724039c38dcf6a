// Package fetcher keeps copies of partitions up to date, like Kafka's AbstractFetcherThread. It owns the connections to
// the leaders, the fetch sessions, and the retries. A Source says where the records come from, and a Sink takes those
// of one partition.
//
// The order of locks is exchange.mu, Set.mu, fetcher.mu.
package fetcher

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// Config configures a Set.
type Config struct {
	Source
	Runner background.Runner
	Logger *slog.Logger

	PerLeader                                  int // fetchers
	MinBytes, PartitionMaxBytes, TotalMaxBytes int32
	MaxWait                                    time.Duration // for which a leader may hold a fetch
	Timeout                                    time.Duration // of connecting, and of a request beyond MaxWait
	Backoff                                    time.Duration // the first delay after a failure; it doubles
	CheckEvery                                 time.Duration // while a response is overdue: see Set.Stalled
	// Sessionless gives a sink every response. With a session, it gets only those with news for it.
	Sessionless bool
	// Prompt promises that no sink's Take waits, as with a Replica. The connection's reader then calls it.
	Prompt bool
	// OnDenied is called when a leader denies the user a fetch. It must not wait, and may be nil.
	OnDenied func(leader cluster.BrokerID)
}

// Source is a cluster, and who this broker is to it.
type Source struct {
	Network interface {
		Endpoint(cluster.BrokerID) (cluster.Endpoint, error)
		Dial(context.Context, cluster.Endpoint, wire.ClientOptions) (peers.Connection, error)
	}
	Options     func(fetcher int) wire.ClientOptions
	ReplicaID   cluster.BrokerID
	BrokerEpoch func() cluster.BrokerEpoch // nil: none
}

// Order is an order to fetch a partition from a leader in one epoch.
type Order struct {
	Handle   *Handle
	Sink     Sink
	TP       cluster.TopicPartition
	TopicID  cluster.TopicID // zero: it is fetched by name
	Leader   cluster.BrokerID
	Epoch    cluster.LeaderEpoch
	Endpoint cluster.Endpoint // the leader's, for as long as the Source lacks it; may be zero
}

// Handle identifies one copy of a partition across its orders. The zero value is not being fetched.
type Handle struct {
	fetcher *fetcher // both are guarded by Set.mu
	tp      cluster.TopicPartition
}

// Position is where a fetch begins.
type Position struct {
	Offset    cluster.Offset
	LastEpoch cluster.LeaderEpoch // of the record before Offset
	LogStart  cluster.Offset
}

// Fetched is a leader's answer for one partition: records, a diverging epoch, or an error code. If the Source reuses
// buffers, the records are only valid during the call.
type Fetched struct {
	*kmsg.FetchResponseTopicPartition
	From  Position
	Asked time.Time
	// Breaks counts the fetcher's failed or replaced connections. After one, the leader may be another process, with another log.
	Breaks int
}

// Sink takes the records of one partition. Its methods return the position of the next fetch. After an error, the
// fetcher repeats the last fetch with a delay. One call may come after the order has ended.
type Sink interface {
	// Position is called under the set's locks when an order begins.
	Position() Position
	// Take handles every answer but OFFSET_OUT_OF_RANGE.
	Take(Fetched) (Position, error)
	OutOfRange(ctx context.Context, from Position, leader peers.Partition) (Position, error)
}

// Replica is a Sink whose fetches acknowledge its log's end and start, so the fetcher follows its disk (disk.go).
// Only Sync may wait.
type Replica interface {
	Sink
	Log() *commitlog.Log
	// Durable reports whether records need a Sync before they are acknowledged.
	Durable() bool
	Sync() error
	// Throttle returns for how long it must not be fetched if it lags.
	Throttle() time.Duration
	// Ends reports whether an error ends the order.
	Ends(error) bool
}
