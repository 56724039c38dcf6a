package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/wire"
)

// Brokers are also clients of their own cluster. Their user needs no right but ClusterAction for that, and the
// quotas of clients do not count. A request is a broker's if it claims so, and its sender has that right.

func (n *node) isBroker(request *wire.Request) bool {
	return n.may(request, access.ClusterAction, access.Cluster) == nil
}

// callerOfFetch decides by a replica id. A replica without the right is no client: fetch.Admit refuses it.
func (n *node) callerOfFetch(request *wire.Request, replica cluster.BrokerID) replication.Caller {
	switch {
	case replica >= 0:
		return replication.Follower
	case replica == cluster.FutureReplica:
		return replication.FutureLog
	}
	return n.callerOf(request, replica == cluster.DebugReplica)
}

// callerOfProduce decides by the topics, because the request names no sender.
func (n *node) callerOfProduce(request *wire.Request, topics []kmsg.ProduceRequestTopic) replication.Caller {
	for i := range topics {
		if cluster.RulesOf(topics[i].Topic).Writer != cluster.ByBrokers {
			return replication.Client
		}
	}
	return n.callerOf(request, len(topics) > 0)
}

// callerOf returns Broker or Client, and exempts a broker's request from quotas.
func (n *node) callerOf(request *wire.Request, claimsBroker bool) replication.Caller {
	if !claimsBroker || !n.isBroker(request) {
		return replication.Client
	}
	request.Exempt = true
	return replication.Broker
}
