package fetcher

import (
	"context"
	"sync"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

// A fetcher dials in the background, and keeps the connection that it has until there is a new one. An open
// connection outlasts much that stops a new one: a firewall's rule, a certificate that has expired, a changed password.

// replacementTimeout limits an attempt to replace a connection. The fetcher makes one attempt at a time.
const replacementTimeout = 2 * time.Second

// staleAttempt is when TCP repeats its first packet. It doubles that pause each time.
const staleAttempt = time.Second

// nextConnection is the one attempt of a fetcher to connect.
type nextConnection struct {
	mu     sync.Mutex
	abort  context.CancelFunc // nil unless an attempt is in progress
	began  time.Time
	wanted bool             // otherwise the attempt closes its connection
	client peers.Connection // this or err is the result
	err    error
}

// take returns the result, or two nils if there is none yet.
func (n *nextConnection) take() (peers.Connection, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	client, err := n.client, n.err
	n.client, n.err = nil, nil
	return client, err
}

// discard lets a handshake finish, because brokers log those that break off.
func (n *nextConnection) discard() {
	n.mu.Lock()
	n.wanted = false
	n.mu.Unlock()
	if client, _ := n.take(); client != nil {
		client.Close()
	}
}

// abortIfStale ends an attempt that may be from a time when the leader was out of reach. TCP would not notice its return
// for many seconds.
func (n *nextConnection) abortIfStale(now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.abort != nil && now.Sub(n.began) >= staleAttempt {
		n.abort()
	}
}

// dial begins an attempt, unless one is in progress. Its end wakes the fetcher. The caller calls discard later.
func (f *fetcher) dial(ctx context.Context, timeout time.Duration) {
	n := &f.next
	n.mu.Lock()
	if n.wanted = true; n.abort != nil {
		n.mu.Unlock()
		return
	}
	ctx, cancel := f.Runner.WithTimeout(ctx, timeout)
	n.abort, n.began = cancel, f.Runner.Now()
	n.mu.Unlock()
	f.Runner.Do(func() {
		defer cancel()
		client, err := f.dialOnce(ctx)
		n.mu.Lock()
		wanted := n.wanted
		if n.abort = nil; wanted {
			n.client, n.err = client, err
		}
		n.mu.Unlock()
		if wanted {
			f.wake.Wake()
		} else if err == nil {
			client.Close()
		}
	})
}

func (f *fetcher) dialOnce(ctx context.Context) (peers.Connection, error) {
	endpoint, err := f.leaderEndpoint()
	if err != nil {
		return nil, err
	}
	options := f.Options(f.key.number)
	options.Broker = new(int32(f.key.leader))
	return f.Network.Dial(ctx, endpoint, options)
}

func (f *fetcher) leaderEndpoint() (cluster.Endpoint, error) {
	endpoint, err := f.Network.Endpoint(f.key.leader)
	if err == nil {
		return endpoint, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.endpoint.Host != "" {
		return f.endpoint, nil
	}
	return endpoint, err
}

// connect reports whether it has got a connection.
func (f *fetcher) connect(ctx context.Context) bool {
	if _, err := f.leaderEndpoint(); err != nil {
		f.fail("leader not known", err)
		return false
	}
	f.dial(ctx, f.Timeout)
	defer f.next.discard()
	for f.Runner.Wait(ctx, time.Time{}, f.wake.Ready()) && f.anyReady() {
		switch client, err := f.next.take(); {
		case err != nil:
			f.fail("leader not reached", err)
			return false
		case client != nil:
			f.client = client
			return true
		}
	}
	return false
}

// disconnect keeps the session id: the next full fetch asks the leader to close that session.
func (f *fetcher) disconnect() {
	f.breaks++
	if f.client != nil {
		f.client.Close()
		f.client = nil
	}
	f.sessionEpoch = 0
}
