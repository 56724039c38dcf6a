package peers

import (
	"context"
	"slices"
	"sync"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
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

// abort ends the attempts to connect to an address, and returns the open connections.
func (a *attempts) abort(address string) (open []*wire.Client) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, one := range a.all {
		if one.address != address {
			continue
		}
		if one.abort(); one.client != nil {
			open = append(open, one.client)
		}
	}
	return open
}

// Reconnect ends all connections to a broker, and the attempts to make one, so that their owners make new
// ones. After a cut in the network, TCP waits for up to two minutes before it sends again. The connections stay
// if no new one can be made, because they may be all that works.
func (p *Pool) Reconnect(ctx context.Context, endpoint cluster.Endpoint) {
	open := p.attempts.abort(endpoint.Address())
	if len(open) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, health.FirstAnswer)
	defer cancel()
	trial, err := p.greet(ctx, endpoint, wire.ClientOptions{})
	if err != nil {
		return
	}
	var closing sync.WaitGroup
	for _, client := range append(open, trial) {
		closing.Go(client.Close) // with TLS it writes
	}
	closing.Wait()
}
