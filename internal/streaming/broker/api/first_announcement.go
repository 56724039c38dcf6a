package api

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
)

// announcementMaxWait bounds how long a client waits for a broker that has just started. After
// that, the broker closes the connection, and the client tries another one.
const announcementMaxWait = 10 * time.Second

// knowsTopics waits until a controller has announced all topics. Before that, a handler would take
// topics that the broker does not know yet for deleted ones. It returns false if that takes too
// long. The connection's later requests wait, too: they may have a producer's next records.
func (n *node) knowsTopics() bool {
	return n.awaitMetadata(announcementMaxWait, (*metadata.Image).Complete)
}

// awaitMetadata reports whether the metadata satisfies a condition within a time.
func (n *node) awaitMetadata(maxWait time.Duration, condition func(*metadata.Image) bool) bool {
	ctx, cancel := n.runner.WithTimeout(n.running, maxWait)
	defer cancel()
	return n.metadata.Await(ctx, n.runner, condition)
}

// fromBroker reports whether a broker or the controller has sent a request that clients send, too.
// The controller needs some of these answers before it can announce all topics.
func fromBroker(request *wire.Request) bool {
	sender := cluster.NoBroker // what consumers say
	switch body := request.Body.(type) {
	case *kmsg.FetchRequest:
		sender = cluster.BrokerID(max(body.ReplicaID, body.ReplicaState.ID))
	case *kmsg.ListOffsetsRequest:
		sender = cluster.BrokerID(body.ReplicaID)
	case *kmsg.OffsetForLeaderEpochRequest:
		sender = cluster.BrokerID(max(body.ReplicaID, int32(cluster.NoBroker)))
	case *kmsg.AllocateProducerIDsRequest:
		return true
	}
	return sender != cluster.NoBroker
}
