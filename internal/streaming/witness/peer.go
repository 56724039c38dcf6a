package witness

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// ClientID marks the pings, which no quota and no provoked fault may delay.
const ClientID = "understudy-witness"

// Pong completes the answer to a ping. A broker that reaches no other can neither follow nor lead transactions, and its
// own word does not count. So it asks the witnesses that still reach it to report it. Silence would do that, too. But then
// brokers that are all isolated would never hear each other again. It also says if its disk hangs, see resignsUntold.
func (w *Witness) Pong(response *kmsg.ApiVersionsResponse) *kmsg.ApiVersionsResponse {
	w.pinged.Store(true)
	if w.isolated.Load() {
		response.ErrorCode = kerr.BrokerNotAvailable.Code
	} else if w.diskHung.Load() {
		response.ErrorCode = kerr.KafkaStorageError.Code
	}
	return response
}

const (
	redialPause = time.Second      // the least time between two connections to a broker that is silent
	patienceMax = 30 * time.Second // how much longer than the last one a handshake may take
)

// peer is one registration of a broker that this one watches, with one connection and one ping at a time.
type peer struct {
	w        *Witness
	broker   cluster.Broker
	endpoint cluster.Endpoint

	// Used by the witness's watch alone.
	reported    bool // by this witness, at the last tick
	withheldFor int  // see failover.go

	mu struct {
		sync.Mutex
		detector
		connection peers.Connection // nil: there is none
		busy       bool             // dialling, or waiting for an answer
		began      time.Time        // when busy was set
		unlisted   bool             // the broker's list of brokers lacks this one
		listedAt   time.Time        // when it was last asked for that list, and was not unlisted
		isolated   bool             // the broker has said so in its last answer
		diskHung   bool             // the same
		wasSilent  bool             // at the last tick
		closed     bool
		patience   time.Duration // added to the timeout of the next attempt to connect
		trying     bool          // a second connection, see failover.go
		nextTrial  time.Time     // the earliest
	}
}

// observation is what a witness knows of a peer.
type observation struct {
	silentSince time.Time // zero: it answers
	heard       bool      // it has answered at some time
	returned    bool      // it answers, and did not at the tick before
	suspect     bool      // it is nearly silent
	listedAt    time.Time
	unlisted    bool
	isolated    bool
	diskHung    bool
}

func (p *peer) setReportedByOther(reportedByOther bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.reportedByOther = reportedByOther
}

// tick sends the next ping if the previous one is answered. With askList, the ping asks for the list of brokers.
func (p *peer) tick(ctx context.Context, now time.Time, late, askList bool) (seen observation) {
	p.mu.Lock()
	p.mu.tick(p.w.interval, late)
	if p.mu.silent {
		seen.silentSince = p.mu.since
	}
	seen.returned, p.mu.wasSilent = p.mu.wasSilent && !p.mu.silent, p.mu.silent
	seen.suspect = p.mu.heard && !p.mu.silent && p.mu.suspect(p.w.interval)
	p.mu.unlisted = p.mu.unlisted && askList
	seen.heard, seen.listedAt, seen.unlisted, seen.isolated = p.mu.heard, p.mu.listedAt, p.mu.unlisted, p.mu.isolated
	seen.diskHung = p.mu.diskHung
	connection, maxWait, waited := p.mu.connection, outageAfter*p.mu.limit(), now.Sub(p.mu.began)
	if connection == nil || p.mu.connecting {
		maxWait += p.mu.handshake
	}
	overdue := p.mu.busy && connection != nil && p.mu.silent && p.withheldFor == 0 && !late && waited > maxWait
	due := !p.mu.busy && (connection != nil || p.mu.heard && !p.mu.silent || waited >= redialPause)
	if due {
		p.mu.busy, p.mu.began = true, now
		if p.mu.asked(now); connection == nil {
			p.mu.dialled()
		}
	}
	p.mu.Unlock()
	switch {
	case overdue: // after a cut, TCP may wait for minutes before it sends again
		connection.Close()
	case due && connection != nil:
		p.ping(connection, askList)
	case due:
		p.w.config.Runner.Do(func() { p.dial(ctx, maxWait+redialPause) })
	}
	return seen
}

func (p *peer) dial(ctx context.Context, timeout time.Duration) {
	p.mu.Lock()
	timeout += p.mu.patience
	p.mu.Unlock()
	ctx, cancel := p.w.config.Runner.WithTimeout(ctx, timeout)
	defer cancel()
	connection, err := p.w.config.Network.Dial(ctx, p.endpoint, wire.ClientOptions{ClientID: ClientID, Broker: new(int32(p.broker.ID)), Needed: true})
	p.mu.Lock()
	closed := p.mu.closed
	if p.mu.patience = 0; err != nil && ctx.Err() != nil && !inDial(err) { // its handshakes may have become slow
		p.mu.patience = min(2*timeout, patienceMax)
	}
	if p.mu.connection = connection; err != nil {
		p.failedLocked(err)
	}
	p.mu.Unlock()
	switch {
	case err != nil:
	case closed:
		connection.Close()
	default:
		p.ping(connection, false)
	}
}

// failedLocked ends an attempt. This broker closes all its connections to one that returns (Config.Reconnect).
func (p *peer) failedLocked(err error) {
	p.mu.connection, p.mu.busy = nil, false
	if p.mu.failed(); errors.Is(err, wire.ErrClientClosed) || errors.Is(err, context.Canceled) {
		p.mu.excuse()
	}
}

// ping sends requests that every broker answers, Apache's too, without a permission and without its disk.
func (p *peer) ping(connection peers.Connection, askList bool) {
	var request kmsg.Request = kmsg.NewPtrApiVersionsRequest()
	if askList {
		request = &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{}}
	}
	connection.Start(request, func(response kmsg.Response, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if err != nil {
			p.failedLocked(err)
			p.w.config.Runner.Do(connection.Close)
			return
		}
		p.mu.busy = false
		p.mu.answered(p.mu.began, p.w.config.Runner.Now())
		pong, _ := response.(*kmsg.ApiVersionsResponse)
		p.mu.isolated = pong != nil && pong.ErrorCode == kerr.BrokerNotAvailable.Code
		p.mu.diskHung = pong != nil && pong.ErrorCode == kerr.KafkaStorageError.Code
		if list, ok := response.(*kmsg.MetadataResponse); ok { // a broker that has just started lists none
			if p.mu.unlisted = lists(list, p.broker.ID) && !lists(list, p.w.config.Self); !p.mu.unlisted {
				p.mu.listedAt = p.mu.began
			}
		}
	})
}

func lists(response *kmsg.MetadataResponse, id cluster.BrokerID) bool {
	return slices.ContainsFunc(response.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == int32(id) })
}

func (p *peer) hasAnswered() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.heard
}

func (p *peer) close() {
	p.mu.Lock()
	p.mu.closed = true
	p.mu.Unlock()
	p.disconnect()
}

// disconnect lets the next ping fail, and the one after it dial.
func (p *peer) disconnect() {
	p.mu.Lock()
	connection := p.mu.connection
	p.mu.Unlock()
	if connection != nil {
		connection.Close()
	}
}
