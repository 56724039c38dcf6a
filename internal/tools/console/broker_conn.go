package console

import (
	"cmp"
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/admin"
)

// A page is for somebody who waits, so it gives up sooner than a command.
const (
	dialTimeout  = 2 * time.Second
	retryTimeout = time.Second
	retryBackoff = 50 * time.Millisecond
	// idleTimeout is how long connections stay open after the last request for a page.
	idleTimeout = time.Minute
)

// dialer says how a user reaches the brokers.
type dialer func(ctx context.Context) (admin.Connection, []kgo.Opt, error)

func (d dialer) connect(ctx context.Context, more ...kgo.Opt) (*admin.Client, error) {
	to, options, err := d(ctx)
	if err != nil {
		return nil, err
	}
	options = append(options, kgo.ClientID("understudy-console"), kgo.DialTimeout(dialTimeout), kgo.RetryTimeout(retryTimeout),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryBackoff }), kgo.MetadataMinAge(retryBackoff), kgo.DisableClientMetrics())
	return to.Connect(io.Discard, append(options, more...)...)
}

// brokerConn is a connection to the brokers that is open while it is in use.
type brokerConn struct {
	dialer dialer
	alive  context.Context // its end also interrupts an attempt to connect

	mu struct {
		sync.Mutex
		client *admin.Client
		seeds  []string
		idle   *time.Timer
	}
}

// client returns the connection, and opens it if there is none. running has the brokers that run, if that is known.
// They replace the addresses of the dialer, which the client would continue to ask even if a broker hangs there.
func (c *brokerConn) client(ctx context.Context, running *admin.ClusterState) (*admin.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := cmp.Or(c.alive.Err(), ctx.Err()); err != nil {
		return nil, err
	}
	if c.mu.client == nil {
		client, err := c.dialer.connect(ctx, kgo.WithContext(c.alive))
		if err != nil {
			return nil, err
		}
		c.mu.client, c.mu.seeds, c.mu.idle = client, nil, time.AfterFunc(idleTimeout, c.disconnect)
	}
	c.mu.idle.Reset(idleTimeout)
	if running == nil || len(running.Brokers) == 0 || slices.Equal(running.Addresses(), c.mu.seeds) {
		return c.mu.client, nil
	}
	c.mu.seeds = running.Addresses()
	return c.mu.client, c.mu.client.Requests.UpdateSeedBrokers(c.mu.seeds...)
}

func (c *brokerConn) disconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.client != nil {
		c.mu.idle.Stop()
		c.mu.client.Close()
		c.mu.client = nil
	}
}
