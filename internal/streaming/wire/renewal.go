package wire

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker can limit how long a login holds (KIP-368). After that it answers a request by closing the
// connection. So a Client logs in again before the first request that comes late in its session, as
// Java's does. That request and the following ones are held, because none may interrupt a login.

const (
	renewalPercent  = 85          // of the session
	renewalInterval = time.Second // brokers refuse to repeat a login sooner
	renewalTimeout  = 30 * time.Second
)

// renewal is the state of a Client's login. The client's mutex guards it.
type renewal struct {
	login   func(context.Context) error
	due     time.Time // zero: the login holds for ever
	running bool
	out     []byte    // the frames that are held
	pending []pending // and their requests
}

// LogIn calls login, which uses this client, and calls it again before each session ends. If a later call
// fails, the connection ends.
func (c *Client) LogIn(ctx context.Context, login func(context.Context) error) error {
	c.mu.Lock()
	c.mu.renewal.login = login
	c.mu.Unlock()
	return login(ctx)
}

// noteSession learns from the response to a login when the next one is due.
func (c *Client) noteSession(response kmsg.Response) {
	login, ok := response.(*kmsg.SASLAuthenticateResponse)
	if !ok || login.SessionLifetimeMillis <= 0 {
		return
	}
	lifetime := time.Duration(min(login.SessionLifetimeMillis, int64(math.MaxInt64/time.Millisecond))) * time.Millisecond
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.renewal.due = time.Now().Add(max(lifetime/100*renewalPercent, renewalInterval))
}

// holdLocked begins a login if one is due, and reports whether the request has to wait for one.
func (c *Client) holdLocked(request kmsg.Request, entry pending) bool {
	r, key := &c.mu.renewal, kmsg.Key(request.Key())
	if r.login == nil || entry.response == nil || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate {
		return false
	}
	// ApiVersions needs no session. Pings use it, and a slow KDC must not make a broker seem silent.
	if !r.running && !r.due.IsZero() && key != kmsg.ApiVersions && !time.Now().Before(r.due) {
		r.running, r.due = true, time.Time{}
		go c.renew(r.login)
	}
	if r.running {
		r.out, r.pending = appendRequest(r.out, request, entry.correlationID, c.mu.clientID), append(r.pending, entry)
	}
	return r.running
}

func (c *Client) renew(login func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), renewalTimeout)
	defer cancel()
	if err := login(ctx); err != nil {
		c.fail(fmt.Errorf("renewing the login: %w", err))
		return
	}
	c.mu.Lock()
	c.releaseLocked()
	c.mu.Unlock()
	c.wake.Wake()
}

// releaseLocked queues the held requests like all others: to be sent, or to fail with the connection.
func (c *Client) releaseLocked() {
	r := &c.mu.renewal
	c.mu.out, c.mu.pending = append(c.mu.out, r.out...), append(c.mu.pending, r.pending...)
	r.running, r.out, r.pending = false, nil, nil
}
