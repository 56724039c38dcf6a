package witness

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// ClientID marks the pings, which no quota and no provoked fault may delay.
const ClientID = "understudy-witness"

// Pong completes the answer to a ping.
func (w *Witness) Pong(response *kmsg.ApiVersionsResponse) *kmsg.ApiVersionsResponse {
	w.pinged.Store(true)
	response.ErrorCode = int16(w.pong.Load())
	return response
}

func codeOf(answer health.Answer) int16 {
	switch {
	case answer.Isolated:
		return kerr.BrokerNotAvailable.Code
	case answer.DiskHung:
		return kerr.KafkaStorageError.Code
	}
	return 0
}

func (w *Witness) dial(ctx context.Context, d health.Dial) {
	ctx, cancel := w.config.Runner.WithTimeout(ctx, d.Timeout)
	defer cancel()
	connection, err := w.connect(ctx, d.Address, d.ID)
	w.mu.Lock()
	keep := false
	if connection == nil {
		slowHandshake := ctx.Err() != nil && !inDial(err)
		w.mu.monitor.DialFailed(d, slowHandshake, closedHere(err))
	} else {
		keep = w.mu.monitor.Dialled(w.config.Runner.Now(), d.Peer, err == nil)
	}
	unneeded := connection
	if keep {
		unneeded = w.mu.connections[d.Peer]
		w.mu.connections[d.Peer] = connection
	}
	w.mu.Unlock()
	if keep {
		w.ping(d.Peer, false)
	}
	if unneeded != nil {
		unneeded.Close()
	}
}

// closedHere reports whether this broker has ended a connection, as it does with all to a broker that returns.
func closedHere(err error) bool {
	return errors.Is(err, wire.ErrClientClosed) || errors.Is(err, context.Canceled)
}

// ping sends requests that every broker answers, Apache's too, without a permission and without its disk.
func (w *Witness) ping(p *health.Peer, askList bool) {
	var request kmsg.Request = kmsg.NewPtrApiVersionsRequest()
	if askList {
		request = &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{}}
	}
	w.mu.Lock()
	connection := w.mu.connections[p]
	w.mu.Unlock()
	if connection == nil {
		return
	}
	connection.Start(request, func(response kmsg.Response, err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case w.mu.connections[p] != connection:
		case err != nil:
			p.Failed(closedHere(err))
			w.dropLocked(w.mu.connections, p)
		default:
			p.Answered(w.config.Runner.Now(), w.answerOf(p.ID, response))
		}
	})
}

func (w *Witness) answerOf(peer cluster.BrokerID, response kmsg.Response) health.Answer {
	if pong, ok := response.(*kmsg.ApiVersionsResponse); ok {
		return health.Answer{Isolated: pong.ErrorCode == kerr.BrokerNotAvailable.Code, DiskHung: pong.ErrorCode == kerr.KafkaStorageError.Code}
	}
	lists := func(id cluster.BrokerID) bool {
		return slices.ContainsFunc(response.(*kmsg.MetadataResponse).Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == int32(id) })
	}
	unlisted := lists(peer) && !lists(w.config.Self) // a broker that has just started lists none
	return health.Answer{Listed: !unlisted, Unlisted: unlisted}
}

// dropLocked leaves the closing to a task, because that calls back the ping in flight.
func (w *Witness) dropLocked(from map[*health.Peer]peers.Connection, p *health.Peer) {
	if connection := from[p]; connection != nil {
		delete(from, p)
		w.config.Runner.Do(connection.Close)
	}
}
