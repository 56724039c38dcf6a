package replication_test

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/api"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/standby"
	"understudy/internal/streaming/wire"
)

func init() { replication.RealHandlers = realHandlers }

// realHandlers returns a server with enough of a broker's parts for Fetch and ListOffsets of the topic "t".
func realHandlers(
	ctx context.Context, m *replication.Manager, c replication.Config, sessions *replication.FetchSessions, id cluster.TopicID,
) *wire.Server {
	names := metadata.New() // the tests decide what the manager's own cache knows
	names.ApplyUpdateMetadata(&kmsg.UpdateMetadataRequest{Version: 8, TopicStates: []kmsg.UpdateMetadataRequestTopicState{
		{Topic: "t", TopicID: id, PartitionStates: make([]kmsg.UpdateMetadataRequestTopicPartition, 1)},
	}})
	names.Complete(names.Image(), map[string]int{"t": 1})
	server, keys := wire.NewServer(wire.ServerOptions{}), config.DefaultBroker()
	api.Serve(server, &api.Parts{
		ID: c.Self, Config: keys, Logger: c.Logger, Runner: background.New(), Running: ctx,
		Metadata: names, Logs: c.Logs, Replicas: m, Fetches: sessions, Standby: (*standby.Standby)(nil),
		Authorizer: access.Everybody{}, Quotas: api.NewQuotas(keys), Mode: api.Mode{Senders: registered{}},
	})
	return server
}

// registered replaces the ensemble, and confirms every broker's epoch.
type registered struct{ api.Senders }

func (registered) Knows(cluster.BrokerID, cluster.BrokerEpoch) bool { return true }
