// Package peers connects a broker to the other brokers of its cluster. No other package dials a
// broker: which listener brokers use among themselves, and how such a connection is made, is
// decided in Pool.open alone. A broker reaches itself in memory.
//
// # Shared connections
//
// Ask and AskController keep a connection to each broker. They dial when a connection is first
// needed, and again when it has ended or the broker has another address.
//
// A broker answers the requests of a connection in their order, so one that takes long delays those
// after it. That is why requests to the controller have a connection of their own. The leader of a
// partition answers WriteTxnMarkers when the markers are replicated, and that may need a change of
// the in-sync replicas, which only the controller can make. If both brokers are the same, the
// change must not wait for the markers.
//
// # Connections with one user
//
// Dial makes a connection that belongs to the caller, who closes it. These need one:
//
//   - A fetcher. Its requests wait at the leader for new records, and it interrupts one by replacing
//     the connection.
//   - A repair of damaged batches. Its responses are large.
//   - The controller's channel to a broker. The broker must execute the requests in the order in
//     which they were decided, and the end of the connection is the first sign that the broker's
//     process has died.
//   - A witness. Nothing may delay its pings.
//
// # Whether a process is alive
//
// Answers keeps a third connection to each broker, on which nothing waits. An answer proves that the
// process is alive. If the connection has ended, the next one is refused or not.
package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/socket"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
)

// Network is how the loops of a broker reach other brokers. A Pool is one; the simulator has another.
type Network interface {
	Ask(ctx context.Context, id cluster.BrokerID, request kmsg.Request) (kmsg.Response, error)
	AskController(ctx context.Context, request kmsg.Request) (kmsg.Response, error)
	Endpoint(id cluster.BrokerID) (cluster.Endpoint, error)
	Dial(ctx context.Context, endpoint cluster.Endpoint, options wire.ClientOptions) (Connection, error)
}

// Connection belongs to the caller of Dial. See [wire.Client] for its methods.
type Connection interface {
	Do(ctx context.Context, request kmsg.Request) (kmsg.Response, error)
	Start(request kmsg.Request, done func(kmsg.Response, error))
	Versions(ctx context.Context) (map[int16]wire.VersionRange, error)
	Received() int64
	Closed() <-chan struct{}
	Err() error
	Close()
}

// Ensemble replaces the metadata cache of a broker that cannot take the controller's requests.
type Ensemble interface {
	Needed() bool
	Brokers() []cluster.Broker
	Controller(ctx context.Context) (cluster.BrokerID, error)
}

// Config of a Pool.
type Config struct {
	Self     cluster.BrokerID
	Listener string          // the name of the listener that brokers use among themselves
	Metadata *metadata.Cache // knows the brokers' addresses, and the controller
	Ensemble Ensemble        // knows them while Metadata is outdated; may be nil
	// Dial opens a connection; nil: TCP. It resolves the address each time.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// ConnectOwn opens a connection to this broker that does not use the network; nil: it is dialled like the others.
	ConnectOwn func(listener string) (net.Conn, error)
	// Login authenticates this broker on a new connection to a host; nil: it need not.
	Login func(ctx context.Context, host string, connection *wire.Client) error
	// DeadAfter ends a connection whose packets are not confirmed for that long; 0: TCP's many minutes.
	DeadAfter time.Duration
	// OnFailure is called when a new connection fails, or has reached another broker. It must not wait, and may be nil.
	OnFailure func(cluster.Endpoint)
}

// Pool is a broker's connections to other brokers. All methods may be called concurrently.
type Pool struct {
	config   Config
	attempts attempts
	mu       struct {
		sync.Mutex
		closed      bool
		connections map[sharedBy]*connection
	}
}

// sharedBy identifies a shared connection by its broker and purpose.
type sharedBy struct {
	broker cluster.BrokerID
	purpose
}

type purpose uint8

const (
	ordinary     purpose = iota
	asController         // for requests that only the controller answers
	liveness             // for Answers
)

// connection is a shared connection. While it is being made, ready is open.
type connection struct {
	endpoint cluster.Endpoint
	ready    chan struct{}
	client   *wire.Client // this and err are set before ready is closed
	err      error
}

// New returns a pool without connections.
func New(config Config) *Pool {
	if config.OnFailure == nil {
		config.OnFailure = func(cluster.Endpoint) {}
	}
	p := &Pool{config: config}
	p.mu.connections = map[sharedBy]*connection{}
	return p
}

// Ask sends a request to a broker and returns the response. It lowers the request's version to the
// highest one that the broker serves. If the broker has not answered when the deadline of ctx
// passes, the connection is closed: it may have been cut without notice.
func (p *Pool) Ask(ctx context.Context, id cluster.BrokerID, request kmsg.Request) (kmsg.Response, error) {
	return p.ask(ctx, sharedBy{broker: id, purpose: ordinary}, request)
}

// errControllerReplaced ends the wait for a controller that will not answer.
var errControllerReplaced = errors.New("another broker has become the controller")

// AskController is Ask for the broker that is the controller according to the metadata cache. It
// fails when the cache learns of another controller: the old one may be paused.
func (p *Pool) AskController(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	if e := p.config.Ensemble; e != nil && e.Needed() {
		id, err := e.Controller(ctx)
		if err != nil {
			return nil, err
		}
		return p.ask(ctx, sharedBy{id, asController}, request)
	}
	id := p.config.Metadata.Image().ControllerID()
	if id == cluster.NoBroker {
		return nil, errors.New("no controller is known")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		if _, err := p.config.Metadata.WaitFor(ctx, func(image *metadata.Image) bool { return image.ControllerID() != id }); err == nil {
			cancel(errControllerReplaced)
		}
	}()
	return p.ask(ctx, sharedBy{id, asController}, request)
}

// Answers returns nil when the broker has answered a request that was sent after this call.
func (p *Pool) Answers(ctx context.Context, id cluster.BrokerID) error {
	client, err := p.shared(ctx, sharedBy{id, liveness})
	if err != nil {
		return err
	}
	_, err = client.Do(ctx, kmsg.NewPtrApiVersionsRequest())
	if errors.Is(err, context.DeadlineExceeded) {
		client.Close()
	}
	return err
}

func (p *Pool) ask(ctx context.Context, by sharedBy, request kmsg.Request) (kmsg.Response, error) {
	client, err := p.shared(ctx, by)
	if err != nil {
		return nil, err
	}
	version, err := client.NegotiateMax(ctx, request.Key(), request.GetVersion())
	if err != nil {
		return nil, err
	}
	if _, batched := request.(*kmsg.AddPartitionsToTxnRequest); batched && version < request.GetVersion() {
		return nil, wire.ErrNotServed // the versions before those of brokers have other fields
	}
	request.SetVersion(version)
	response, err := client.Do(ctx, request)
	if errors.Is(err, context.DeadlineExceeded) {
		client.Close()
	}
	return response, err
}

// shared returns the shared connection. It connects first if there is no usable one.
func (p *Pool) shared(ctx context.Context, by sharedBy) (*wire.Client, error) {
	endpoint, err := p.Endpoint(by.broker)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	if p.mu.closed {
		p.mu.Unlock()
		return nil, wire.ErrClientClosed
	}
	known := p.mu.connections[by]
	if known != nil && known.usable(endpoint) {
		p.mu.Unlock()
		select {
		case <-known.ready:
			return known.client, known.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	next := &connection{endpoint: endpoint, ready: make(chan struct{})}
	p.mu.connections[by] = next
	p.mu.Unlock()
	if known != nil {
		known.close()
	}
	next.client, next.err = p.greet(ctx, endpoint, wire.ClientOptions{Broker: new(int32(by.broker))})
	close(next.ready)
	return next.client, next.err
}

// greet connects to a broker and learns which versions it serves.
func (p *Pool) greet(ctx context.Context, endpoint cluster.Endpoint, options wire.ClientOptions) (*wire.Client, error) {
	client, err := p.open(ctx, endpoint, options)
	if err != nil {
		return nil, err
	}
	if _, err := client.Versions(ctx); err != nil {
		client.Close()
		return nil, err
	}
	return client.Client, nil
}

// usable reports whether the connection is alive or being made.
func (c *connection) usable(endpoint cluster.Endpoint) bool {
	if c.endpoint != endpoint {
		return false
	}
	select {
	case <-c.ready:
		return c.err == nil && c.client.Err() == nil
	default:
		return true
	}
}

func (c *connection) close() {
	<-c.ready
	if c.client != nil {
		c.client.Close()
	}
}

// Endpoint returns where other brokers reach a broker.
func (p *Pool) Endpoint(id cluster.BrokerID) (cluster.Endpoint, error) {
	endpoint, found := p.config.Metadata.Image().Endpoint(id, p.config.Listener)
	if e := p.config.Ensemble; e != nil && e.Needed() {
		for _, broker := range e.Brokers() {
			if broker.ID == id {
				endpoint, found = broker.Endpoint(p.config.Listener)
			}
		}
	}
	if !found {
		return endpoint, fmt.Errorf("broker %d is not alive, or has no listener %s", id, p.config.Listener)
	}
	return endpoint, nil
}

// Dial makes a connection that the caller owns. The package comment lists when that is
// necessary. ctx limits only the dialling. The options' DialContext is ignored. An endpoint from
// LeaderAndIsr has no listener name and no protocol: it belongs to the pool's listener.
//
// If the options name the broker, and that runs an older Apache Kafka, a response can have a lower version than its
// request. So a request must have the fields of all versions since kafkaversion.OldestPeer.
func (p *Pool) Dial(ctx context.Context, endpoint cluster.Endpoint, options wire.ClientOptions) (Connection, error) {
	client, err := p.open(ctx, endpoint, options)
	if err != nil {
		return nil, err // not a Connection that holds nil
	}
	return client, nil
}

func (p *Pool) open(ctx context.Context, endpoint cluster.Endpoint, options wire.ClientOptions) (*adapted, error) {
	options.ClientID = cmp.Or(options.ClientID, p.clientID())
	if p.config.ConnectOwn != nil && options.Broker != nil && *options.Broker == int32(p.config.Self) {
		conn, err := p.config.ConnectOwn(p.config.Listener)
		if err != nil {
			return nil, err
		}
		return unadapted(wire.NewClient(conn, options)), nil
	}
	failed := func() { p.config.OnFailure(endpoint) }
	client, err := p.connect(ctx, endpoint, options)
	switch {
	case err != nil:
		failed()
		return nil, err
	case options.Broker == nil:
		return unadapted(client), nil
	}
	connection := &adapted{Client: client}
	client.Expect(*options.Broker, failed, connection.greet)
	return connection, nil
}

func (p *Pool) clientID() string { return strconv.Itoa(int(p.config.Self)) }

func (p *Pool) connect(ctx context.Context, endpoint cluster.Endpoint, options wire.ClientOptions) (*wire.Client, error) {
	options.DialContext = p.dial
	return p.attempts.track(ctx, endpoint.Address(), func(ctx context.Context) (*wire.Client, error) {
		client, err := wire.Dial(ctx, endpoint.Address(), options)
		if err != nil {
			return nil, err
		}
		if p.config.Login != nil {
			login := func(ctx context.Context) error { return p.config.Login(ctx, endpoint.Host, client) }
			if err := client.LogIn(ctx, login); err != nil {
				client.Close()
				return nil, err
			}
		}
		return client, nil
	})
}

// dial lets the kernel watch the connection. A firewall can forget a single one, and the witnesses only notice their own.
func (p *Pool) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dial := p.config.Dial
	if dial == nil {
		dial = socket.Dial
	}
	conn, err := dial(ctx, network, address)
	if err == nil && p.config.DeadAfter > 0 {
		socket.EndIfDead(conn, p.config.DeadAfter)
	}
	return conn, err
}

// Close ends the shared connections. Requests that wait for an answer, and later ones, fail.
func (p *Pool) Close() {
	p.mu.Lock()
	p.mu.closed = true
	connections := p.mu.connections
	p.mu.connections = nil
	p.mu.Unlock()
	for _, known := range connections {
		known.close()
	}
}
