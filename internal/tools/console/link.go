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
	dialBound  = 2 * time.Second
	retryBound = time.Second
	retryPause = 50 * time.Millisecond
	// idleAfter is how long connections stay open after the last request for a page.
	idleAfter = time.Minute
)

// route says how a user reaches the brokers.
type route func(ctx context.Context) (admin.Connection, []kgo.Opt, error)

func (r route) connect(ctx context.Context, more ...kgo.Opt) (*admin.Client, error) {
	to, options, err := r(ctx)
	if err != nil {
		return nil, err
	}
	options = append(options, kgo.ClientID("understudy-console"), kgo.DialTimeout(dialBound), kgo.RetryTimeout(retryBound),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }), kgo.MetadataMinAge(retryPause), kgo.DisableClientMetrics())
	return to.Connect(io.Discard, append(options, more...)...)
}

// link is a connection to the brokers that is open while it is in use.
type link struct {
	route route
	alive context.Context // its end also interrupts an attempt to connect

	mu struct {
		sync.Mutex
		client *admin.Client
		seeds  []string
		idle   *time.Timer
	}
}

// client returns the connection, and opens it if there is none. running has the brokers that run, if that is known.
// They replace the addresses of the route, which the client would continue to ask even if a broker hangs there.
func (l *link) client(ctx context.Context, running *admin.ClusterState) (*admin.Client, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := cmp.Or(l.alive.Err(), ctx.Err()); err != nil {
		return nil, err
	}
	if l.mu.client == nil {
		client, err := l.route.connect(ctx, kgo.WithContext(l.alive))
		if err != nil {
			return nil, err
		}
		l.mu.client, l.mu.seeds, l.mu.idle = client, nil, time.AfterFunc(idleAfter, l.disconnect)
	}
	l.mu.idle.Reset(idleAfter)
	if running == nil || len(running.Brokers) == 0 || slices.Equal(running.Addresses(), l.mu.seeds) {
		return l.mu.client, nil
	}
	l.mu.seeds = running.Addresses()
	return l.mu.client, l.mu.client.Requests.UpdateSeedBrokers(l.mu.seeds...)
}

func (l *link) disconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.client != nil {
		l.mu.idle.Stop()
		l.mu.client.Close()
		l.mu.client = nil
	}
}
