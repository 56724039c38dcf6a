package peers

import (
	"context"
	"slices"
	"sync"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// attempt is a connection that is being made, or open.
type attempt struct {
	address string
	abort   context.CancelFunc
	client  *wire.Client // nil while it is being made
}

// attempts are all connections of a pool, whoever owns them.
type attempts struct {
	mu  sync.Mutex
	all []*attempt
}

// track runs connect, and remembers the connection.
func (a *attempts) track(ctx context.Context, address string, connect func(context.Context) (*wire.Client, error)) (*wire.Client, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	mine := &attempt{address: address, abort: cancel}
	a.mu.Lock()
	a.all = append(a.all, mine)
	a.mu.Unlock()
	client, err := connect(ctx)
	a.mu.Lock()
	defer a.mu.Unlock()
	mine.client = client
	a.all = slices.DeleteFunc(a.all, func(other *attempt) bool {
		return other == mine && err != nil || other.client != nil && other.client.Err() != nil
	})
	return client, err
}

// Reconnect ends all connections to a broker, and the attempts to make one, so that their owners make new
// ones. After a cut in the network, TCP waits for up to two minutes before it sends again. It does not wait.
func (p *Pool) Reconnect(endpoint cluster.Endpoint) {
	p.attempts.mu.Lock()
	defer p.attempts.mu.Unlock()
	for _, a := range p.attempts.all {
		if a.address != address(endpoint) {
			continue
		}
		if a.abort(); a.client != nil {
			go a.client.Close() // with TLS it writes
		}
	}
}
