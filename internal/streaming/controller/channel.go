package controller

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// How a channel connects again. After refusalsNeeded refused connections in a row, the broker's
// process may have ended: the kernel refuses connections to a port on which no process listens. It
// does not refuse them for a process that is paused or busy, or that has a full backlog. See
// hasEnded for what else is needed.
const (
	refusalsNeeded = 2
	redialLast     = time.Second
	// Up to hurriedAttempts, the channel dials and asks the ensemble again without a pause. The ensemble needs a
	// few round trips to commit that a connection is lost, and clients are waiting.
	hurriedAttempts = 6
	// hangUpsOfDeath is how many short connections a dying process can end: the one that it had, and
	// one that its port still accepted. After more, the channel pauses. The other end may be a proxy
	// whose broker is down.
	hangUpsOfDeath = 2
)

type channelConfig struct {
	broker      cluster.BrokerID
	brokerEpoch cluster.BrokerEpoch
	endpoint    cluster.Endpoint
	presence    func(ctx context.Context) (registry.Presence, error)
	peers       peers.Network
	runner      background.Runner
	settings    Settings
	logger      *slog.Logger
	absences    *absences
	post        func(Event)
}

// channel sends requests to one incarnation of a broker, over one connection, one at a time and in
// order. It repeats a request that gets no answer, so a broker may receive it twice. The queue has
// no limit, as in Kafka: it grows only with the changes of the cluster while a registered broker
// does not answer.
type channel struct {
	channelConfig
	ctx    context.Context
	cancel context.CancelFunc
	wake   queue.Signal
	works  atomic.Bool // there is a connection, and the broker does not deny the requests
	mu     struct {
		sync.Mutex
		queue    []kmsg.Request
		answered int                   // requests so far
		ledAt    time.Time             // when the broker last answered a LeaderAndIsr
		waiting  map[int]chan struct{} // by the value of answered at which they are closed
	}

	// Used by run alone.
	confirmed bool // the broker has answered since the last refusal
	reached   bool // there has been a connection
}

func newChannel(config channelConfig) *channel {
	ch := &channel{channelConfig: config, wake: queue.NewSignal()}
	ch.mu.waiting = map[int]chan struct{}{}
	ch.ctx, ch.cancel = context.WithCancel(context.Background())
	return ch
}

func (ch *channel) close() { ch.cancel() }

func (ch *channel) send(request kmsg.Request) {
	ch.mu.Lock()
	ch.mu.queue = append(ch.mu.queue, request)
	ch.mu.Unlock()
	ch.wake.Wake()
}

func (ch *channel) head() kmsg.Request {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if len(ch.mu.queue) == 0 {
		return nil
	}
	return ch.mu.queue[0]
}

func (ch *channel) dropHead() {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if _, ok := ch.mu.queue[0].(*kmsg.LeaderAndISRRequest); ok {
		ch.mu.ledAt = ch.runner.Now()
	}
	ch.mu.queue[0] = nil
	ch.mu.queue = ch.mu.queue[1:]
	ch.mu.answered++
	if waiting := ch.mu.waiting[ch.mu.answered]; waiting != nil {
		close(waiting)
		delete(ch.mu.waiting, ch.mu.answered)
	}
}

// awaitAnswers returns when the broker has answered everything that is queued now, the channel is
// closed, or ctx ends.
func (ch *channel) awaitAnswers(ctx context.Context) {
	ch.mu.Lock()
	if len(ch.mu.queue) == 0 {
		ch.mu.Unlock()
		return
	}
	last := ch.mu.answered + len(ch.mu.queue)
	answered := ch.mu.waiting[last]
	if answered == nil {
		answered = make(chan struct{})
		ch.mu.waiting[last] = answered
	}
	ch.mu.Unlock()
	ch.runner.Wait(ctx, time.Time{}, answered, ch.ctx.Done())
}

// Brokers usually answer within milliseconds. A JVM under load can need seconds for many partitions, and meanwhile
// answers a ping, unless it pauses to collect garbage.
const answerWaitMax = time.Second

// awaitWhileResponsive is awaitAnswers for a broker that may be dead or frozen. It also returns when the witnesses
// have reported the broker, or when the broker is late and does not answer a ping either.
func (ch *channel) awaitWhileResponsive(ctx context.Context, reported func(cluster.BrokerEpoch) bool) {
	for !reported(ch.brokerEpoch) {
		bounded, cancel := ch.runner.WithTimeout(ctx, answerWaitMax)
		ch.awaitAnswers(bounded)
		late := bounded.Err() != nil
		cancel()
		if !late || reported(ch.brokerEpoch) || ch.ping(ctx) != nil {
			return
		}
	}
}

// ping uses a connection of its own: a broker answers the requests of one connection in order.
func (ch *channel) ping(ctx context.Context) error {
	ctx, cancel := ch.runner.WithTimeout(ctx, health.JVMPause)
	defer cancel()
	client, err := ch.peers.Dial(ctx, ch.endpoint, wire.ClientOptions{Broker: new(int32(ch.broker))})
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Do(ctx, kmsg.NewPtrApiVersionsRequest())
	return err
}

// ledAt returns when the broker last confirmed which partitions it leads.
func (ch *channel) ledAt() time.Time {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.mu.ledAt
}

func (ch *channel) run() {
	hangUps := 0
	redial := newRedial()
	for ch.ctx.Err() == nil {
		client := ch.connect()
		if client == nil {
			return
		}
		ch.works.Store(hangUps <= hangUpsOfDeath || ch.answers(client))
		ch.absences.end(ch.broker)
		since := ch.runner.Now()
		err := ch.serve(client)
		client.Close()
		if ch.ctx.Err() != nil {
			return
		}
		ch.absences.begin(ch.broker, ch.runner.Now())
		ch.logger.Debug("connection to broker lost", "broker", ch.broker, "error", err)
		hangUps++
		if ch.confirmed || ch.runner.Now().Sub(since) >= redialLast {
			hangUps = 0
			redial = newRedial()
		}
		if hangUps > hangUpsOfDeath {
			background.Sleep(ch.ctx, ch.runner, redial.Next())
		}
	}
}

// answers closes a connection that is of no use. With TLS 1.3, a broker refuses a certificate only after the handshake.
func (ch *channel) answers(client peers.Connection) bool {
	ctx, cancel := ch.runner.WithTimeout(ch.ctx, ch.settings.RequestTimeout)
	defer cancel()
	_, err := client.Do(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		client.Close()
	}
	return err == nil
}

func newRedial() background.Retry { return background.Retry{First: health.Redial, Last: redialLast} }

// connect dials until it succeeds or the channel is closed. Each time it finds that the broker's
// process has ended, it reports that.
func (ch *channel) connect() peers.Connection {
	ch.works.Store(false)
	refusals := 0
	redial := newRedial()
	var absence registry.Absence
	for attempts := 1; ch.ctx.Err() == nil; attempts++ {
		ctx, cancel := ch.runner.WithTimeout(ch.ctx, ch.settings.SocketTimeout)
		client, err := ch.peers.Dial(ctx, ch.endpoint, wire.ClientOptions{Broker: new(int32(ch.broker))})
		cancel()
		if err == nil {
			ch.reached = true
			return client
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			refusals++
		} else {
			refusals = 0
		}
		presence := registry.Present
		if refusals >= refusalsNeeded {
			presence = ch.askEnsemble()
		}
		ended := refusals >= refusalsNeeded && ch.hasEnded(presence)
		if ended {
			ch.confirmed = false
			ch.post(brokerRefused{ch.broker, ch.brokerEpoch})
		}
		if absence.Observe(presence, ch.runner.Now()) >= registry.DeathGrace {
			ch.post(brokerDied{ch.broker, ch.brokerEpoch})
		}
		if ended || !ch.reached || attempts > hurriedAttempts {
			background.Sleep(ch.ctx, ch.runner, redial.Next())
		}
	}
	return nil
}

// hasEnded reports whether a broker that refuses connections has died. That this broker is refused
// is no proof: a firewall refuses connections, too, and an advertised address can be wrong. The
// process's session with the ensemble is the same for all observers, and the kernel closes its
// connection when the process dies.
//
// Apache's ensembles and brokers do not tell. Then refusals count if this channel has reached
// the broker before. Apache's broker registers before it opens its port.
func (ch *channel) hasEnded(presence registry.Presence) bool {
	return presence == registry.Absent || (presence == registry.PresenceUntold && ch.reached)
}

// askEnsemble takes the broker for present if there is no answer.
func (ch *channel) askEnsemble() registry.Presence {
	presence, err := ch.presence(ch.ctx)
	if err != nil {
		ch.logger.Debug("cannot tell whether a broker runs", "broker", ch.broker, "error", err)
		return registry.Present
	}
	return presence
}

// serve sends queued requests until the connection ends.
func (ch *channel) serve(client peers.Connection) error {
	for denied := newRedial(); ; {
		request := ch.head()
		if request == nil {
			ch.runner.Wait(ch.ctx, time.Time{}, ch.wake.Ready(), client.Closed())
			if err := cmp.Or(ch.ctx.Err(), client.Err()); err != nil {
				return err
			}
			continue
		}
		ctx, cancel := ch.runner.WithTimeout(ch.ctx, ch.settings.RequestTimeout)
		response, err := client.Do(ctx, request)
		cancel()
		if err != nil {
			return err
		}
		if controlError(response) == kerr.ClusterAuthorizationFailed.Code {
			ch.awaitRight(client, request, &denied)
			continue
		}
		ch.works.Store(true)
		denied.Succeeded()
		ch.dropHead()
		ch.answered(request, response)
	}
}

// awaitRight pauses before a request is repeated for which the brokers' user lacks the right. Kafka drops the request, and
// the broker then stays without its roles after the right is back. Until then the connection is as good as none.
func (ch *channel) awaitRight(client peers.Connection, request kmsg.Request, denied *background.Retry) {
	if !denied.Failing() {
		ch.logger.Warn("broker refused a control request", "broker", ch.broker, "brokerEpoch", ch.brokerEpoch,
			"request", kmsg.NameForKey(request.Key()), "error", kerr.ClusterAuthorizationFailed)
	}
	ch.works.Store(false)
	ch.confirm()
	ch.runner.Wait(ch.ctx, ch.runner.Now().Add(denied.Next()), client.Closed())
}

// answered posts the events that follow from a response. A later incarnation answers
// STALE_BROKER_EPOCH. Any other response proves that this incarnation is alive.
func (ch *channel) answered(request kmsg.Request, response kmsg.Response) {
	code := controlError(response)
	if event := answerEvent(ch.broker, ch.brokerEpoch, request, response); event != nil {
		ch.post(event)
	}
	if code != 0 {
		ch.logger.Warn("broker refused a control request", "broker", ch.broker, "brokerEpoch", ch.brokerEpoch,
			"request", kmsg.NameForKey(request.Key()), "error", kerr.ErrorForCode(code))
	}
	if code != kerr.StaleBrokerEpoch.Code {
		ch.confirm()
	}
}

func (ch *channel) confirm() {
	if !ch.confirmed {
		ch.confirmed = true
		ch.post(brokerAnswered{ch.broker, ch.brokerEpoch})
	}
}
