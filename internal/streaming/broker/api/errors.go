package api

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/wire"
)

// code is refusal.Code. It logs errors that the protocol does not know.
func (n *node) code(err error) int16 {
	code := refusal.Code(err)
	if code == kerr.UnknownServerError.Code {
		n.logger.Error("unexpected error while answering a request", "error", err)
	}
	return code
}

// hinted reports whether a client gets the leader's address with an error (KIP-951).
func hinted(err error, also *kerr.Error) bool {
	return errors.Is(err, kerr.NotLeaderForPartition) || also != nil && errors.Is(err, also)
}

// leaderEndpoints collects the addresses of the leaders that a response names with its errors.
type leaderEndpoints struct {
	metadata *metadata.Cache
	listener string
	brokers  []leaderEndpoint
}

type leaderEndpoint struct {
	id   cluster.BrokerID
	host string
	port int32
	rack string
}

// add adds a leader's address once, if the leader is alive and has the listener.
func (l *leaderEndpoints) add(hint replication.LeaderHint) {
	for i := range l.brokers {
		if l.brokers[i].id == hint.Leader {
			return
		}
	}
	broker, found := l.metadata.Image().Broker(hint.Leader)
	if !found {
		return
	}
	if endpoint, found := broker.Endpoint(l.listener); found {
		l.brokers = append(l.brokers, leaderEndpoint{id: hint.Leader, host: endpoint.Host, port: endpoint.Port, rack: broker.Rack})
	}
}

// rackOrNil returns a rack as responses have it.
func rackOrNil(rack string) *string {
	if rack == "" {
		return nil
	}
	return &rack
}

// respond returns an empty response to a request.
func respond[T any](request *wire.Request) T { return request.Body.ResponseKind().(T) }
