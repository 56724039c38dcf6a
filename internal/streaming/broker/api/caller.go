package api

import (
	"strings"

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

// callerOfProduce decides by the topics and the client's names, because the request has no replica id. The right alone
// proves nothing: with allow.everyone.if.no.acl.found, every client can have it. An ACL that denies the write holds for brokers, too.
func (n *node) callerOfProduce(request *wire.Request, topics []kmsg.ProduceRequestTopic) replication.Caller {
	for i := range topics {
		name := topics[i].Topic
		if cluster.RulesOf(name).Writer != cluster.ByBrokers || n.authorizer.Denies(request.Origin, access.Write, access.Topic(name)) {
			return replication.Client
		}
	}
	return n.callerOf(request, len(topics) > 0 && request.FromUnderstudy() && strings.HasPrefix(request.ClientID, "broker-"))
}

// callerOf returns Broker or Client, and exempts a broker's request from quotas.
func (n *node) callerOf(request *wire.Request, claimsBroker bool) replication.Caller {
	if !claimsBroker || !n.isBroker(request) {
		return replication.Client
	}
	request.Exempt = true
	return replication.Broker
}
