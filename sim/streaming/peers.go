package streaming

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// peersOf is how the loops of a broker reach the others: peers.Network over the simulated network.
type peersOf struct{ *broker }

// AskController asks the broker that this one takes for the controller.
func (b peersOf) AskController(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	controller := b.meta.Image().ControllerID()
	if controller < 1 {
		return nil, errRefused
	}
	if request.Key() == kmsg.ControlledShutdown.Int16() {
		return b.askUntilReplaced(ctx, controller, request)
	}
	return b.ask(ctx, b.linkTo(b.alter, controller), 300*time.Millisecond, request)
}

// askUntilReplaced waits for the answer of a controller for as long as peers.Pool does.
func (b peersOf) askUntilReplaced(ctx context.Context, controller cluster.BrokerID, request kmsg.Request) (kmsg.Response, error) {
	runner := background.NewStepped(b.clock, b.loops)
	ctx, cancel := runner.WithTimeout(ctx, stopMax)
	defer cancel()
	runner.Do(func() {
		b.meta.Await(ctx, runner, func(image *metadata.Image) bool { return image.ControllerID() != controller })
		cancel()
	})
	c, err := b.Dial(ctx, cluster.Endpoint{Host: hostOf(controller)}, wire.ClientOptions{})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Do(ctx, request)
}

// Ask sends markers, and questions about transactions.
func (b peersOf) Ask(ctx context.Context, id cluster.BrokerID, request kmsg.Request) (kmsg.Response, error) {
	if id == cluster.NoBroker {
		return nil, errRefused
	}
	if _, question := request.(*kmsg.AddPartitionsToTxnRequest); question && b.w.Now() < b.w.unverified && b.w.OneIn(2) {
		return nil, errTimeout
	}
	return b.ask(ctx, b.linkTo(b.shared, id), 500*time.Millisecond, request)
}

func (b peersOf) ping(ctx context.Context, id cluster.BrokerID) error {
	_, err := b.ask(ctx, b.linkTo(b.pings, id), 300*time.Millisecond, kmsg.NewPtrApiVersionsRequest())
	return err
}

func (b peersOf) ask(ctx context.Context, l *link, timeout time.Duration, request kmsg.Request) (kmsg.Response, error) {
	to, carried := b.w.processOf(l.to), requestOnWire(request)
	response, err := responseOf[kmsg.Response](b.await(ctx, func(done func(any, error)) {
		l.call(timeout, func(reply func(any)) {
			to.serveOn(l.serving, carried, clientIDOf(l.from), func(response kmsg.Response, err error) { reply(served{response, err}) })
		}, done)
	}))
	if err != nil {
		l.reset()
	}
	return response, err
}

// await has a loop wait for the outcome of a call.
func (b *broker) await(ctx context.Context, call func(done func(answer any, err error))) (answer any, err error) {
	if err := ctx.Err(); err != nil || !b.up {
		return nil, cmp.Or(err, errReset)
	}
	over := make(chan struct{})
	call(func(got any, failed error) {
		answer, err = got, failed
		close(over)
	})
	if !b.loops.Wait(ctx, time.Time{}, over) {
		return nil, ctx.Err()
	}
	return answer, err
}

func hostOf(id cluster.BrokerID) string { return fmt.Sprintf("b%d", id) }

func (b peersOf) Endpoint(id cluster.BrokerID) (cluster.Endpoint, error) {
	endpoint, found := b.meta.Image().Endpoint(id, "PLAINTEXT")
	if !found {
		return endpoint, fmt.Errorf("broker %d is not alive", id)
	}
	return endpoint, nil
}

// connection is one from a broker to another. A broken connection is noticed soon, unless nothing
// passes between the two brokers.
type connection struct {
	*conn
	from, to  *broker
	dialledIn int    // the incarnation of from
	clientID  string // by which a broker knows the pings of its witnesses
	closed    chan struct{}
	err       error
	pending   []*exchange
}

type exchange struct{ done func(kmsg.Response, error) }

var errReset = errors.New("connection reset by peer")

// Dial connects to a broker. As TCP does, it repeats an attempt that gets no answer after a second, and doubles that.
func (b peersOf) Dial(ctx context.Context, endpoint cluster.Endpoint, options wire.ClientOptions) (peers.Connection, error) {
	return b.dial(ctx, b.w, node(b.id), endpoint, options)
}

// dial connects to a broker of a cluster, in whose network this broker is the node me.
func (b *broker) dial(ctx context.Context, w *world, me node, endpoint cluster.Endpoint, options wire.ClientOptions) (peers.Connection, error) {
	n := w.network
	at := slices.IndexFunc(w.brokers, func(other *broker) bool { return hostOf(other.id) == endpoint.Host })
	if at < 0 {
		return nil, fmt.Errorf("no such host: %s", endpoint.Host)
	}
	to, incarnation := w.brokers[at], b.incarnation
	ctx, cancel := background.NewStepped(b.clock, b.loops).WithTimeout(ctx, time.Hour)
	defer cancel()
	answer, err := b.await(ctx, func(done func(any, error)) {
		var attempt func(pause time.Duration)
		attempt = func(pause time.Duration) {
			switch {
			case ctx.Err() != nil || b.incarnation != incarnation:
			case !w.config.rejects && n.blocks(me, node(to.id)):
				b.dialling[endpoint.Host] = append(b.dialling[endpoint.Host], cancel)
				w.After(pause, func() { attempt(2 * pause) })
			case n.loses(me, node(to.id), smallBytes) || n.loses(node(to.id), me, smallBytes):
				w.After(pause, func() { attempt(2 * pause) })
			default:
				answer, err := to.accept(b, me, cmp.Or(options.ClientID, clientIDOf(me)))
				w.inProcess(b, n.delay()+2*n.distance(me, node(to.id)), func() { done(answer, err) })
			}
		}
		w.After(n.delay(), func() { attempt(time.Second) })
	})
	if err != nil {
		return nil, &net.OpError{Op: "dial", Err: err}
	}
	return answer.(*connection), nil
}

// reconnect is peers.Pool.Reconnect.
func (b *broker) reconnect(endpoint cluster.Endpoint) {
	for _, cancel := range b.dialling[endpoint.Host] {
		cancel()
	}
	delete(b.dialling, endpoint.Host)
	for _, to := range b.w.brokers {
		if hostOf(to.id) != endpoint.Host || !to.listening() || to.paused || b.w.network.blocks(node(b.id), node(to.id)) {
			continue
		}
		for _, c := range to.accepted {
			if c.from == b && c.dialledIn == b.incarnation {
				b.w.inProcess(b, b.w.network.delay(), c.Close)
			}
		}
	}
}

// accept makes a connection. The kernel does that for a process that is paused, too.
func (b *broker) accept(from *broker, client node, clientID string) (*connection, error) {
	n, server := b.w.network, node(b.id)
	if n.locked && from != b {
		return nil, kerr.SaslAuthenticationFailed
	}
	if !b.bound || n.blocks(client, server) {
		return nil, errRefused
	}
	c := &connection{from: from, dialledIn: from.incarnation, to: b, clientID: clientID, closed: make(chan struct{})}
	c.conn = n.connect(client, server)
	c.lost = c.reset
	b.accepted = append(slices.DeleteFunc(b.accepted, func(old *connection) bool { return old.err != nil }), c)
	return c, nil
}

func (c *connection) Start(request kmsg.Request, done func(kmsg.Response, error)) {
	if c.err != nil {
		done(nil, c.err)
		return
	}
	carried, mine := requestOnWire(request), &exchange{done}
	c.pending = append(c.pending, mine)
	c.carry(c.client, c.server, request, func() {
		if c.to.incarnation != c.born || !c.to.up {
			c.reset()
			return
		}
		c.n.w.inProcess(c.to, 0, func() {
			c.to.serveBroker(carried, c.clientID, c.id, func(response kmsg.Response, err error) {
				if c.crawls(response) {
					c.last[c.client] = max(c.last[c.client], c.n.w.Now()+crawlDelay)
				}
				if !c.to.dying {
					c.carry(c.server, c.client, response, func() { c.n.w.inProcess(c.from, 0, func() { c.answered(mine, response, err) }) })
				}
			})
		})
	})
}

func (c *connection) answered(x *exchange, response kmsg.Response, err error) {
	if err != nil {
		c.end(err)
		return
	}
	if c.from.waitsForDisk(response, func() { c.answered(x, response, nil) }) {
		return
	}
	if i := slices.Index(c.pending, x); i >= 0 {
		c.pending = slices.Delete(c.pending, i, i+1)
		x.done(response, nil)
	}
}

// Do is for loops.
func (c *connection) Do(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return c.do(ctx, request, c.Start)
}

func (c *connection) do(ctx context.Context, request kmsg.Request, start func(kmsg.Request, func(kmsg.Response, error))) (kmsg.Response, error) {
	answer, err := c.from.await(ctx, func(done func(any, error)) {
		start(request, func(response kmsg.Response, err error) { done(response, err) })
	})
	if err != nil {
		return nil, err
	}
	return answer.(kmsg.Response), nil
}

// Versions only finds out whether the broker answers.
func (c *connection) Versions(ctx context.Context) (map[int16]wire.VersionRange, error) {
	_, err := c.Do(ctx, kmsg.NewPtrApiVersionsRequest())
	return nil, err
}

// Received stands still, because responses arrive whole, except on the link of a sick machine. A fetcher that waits for its disk would not ask.
func (c *connection) Received() int64 { return 1 + c.down.passed + int64(len(c.from.blocked)) }

func (c *connection) Closed() <-chan struct{} { return c.closed }
func (c *connection) Err() error              { return c.err }
func (c *connection) Close()                  { c.end(wire.ErrClientClosed) }

// reset has the client notice that the connection has ended, once a packet can reach it.
func (c *connection) reset() {
	c.broken = true
	w := c.n.w
	w.inProcess(c.from, c.n.delay(), func() {
		if c.err == nil && !w.config.rejects && c.n.blocks(c.client, c.server) {
			if w.config.scripted {
				c.n.dropped = append(c.n.dropped, c.reset)
			} else {
				w.After(20*time.Millisecond, c.reset)
			}
			return
		}
		c.end(errReset)
	})
}

func (c *connection) end(err error) {
	if c.err != nil {
		return
	}
	c.err = err // requests that are on their way still arrive
	c.abandoned = true
	close(c.closed)
	pending := c.pending
	c.pending = nil
	for _, x := range pending {
		x.done(nil, err)
	}
}
