package api

import "understudy/internal/streaming/wire"

// Envelope (key 58), version 0: brokers forward requests to a KRaft controller in it. Like Kafka's broker in ZooKeeper
// mode, this one lists the API, and closes the connection that uses it.

func (h *controlHandlers) envelopeAPI() api {
	return api{key: 58, handle: func(request *wire.Request) {
		request.Warn("closing a connection that forwards a request as to a KRaft controller")
		request.CloseConnection()
	}}
}
