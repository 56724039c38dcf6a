package wire

import (
	"errors"
	"math"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
)

// Limits for clients that have not logged in.
const (
	loginBound = 30 * time.Second // from the connection to the end of the login
	// Only largeLoginsMax requests above largeLoginBytes are read at the same time.
	largeLoginBytes = 16 << 10
	largeLoginsMax  = 100
)

var errLargeLogins = errors.New("too many large requests from clients that have not logged in")

// Authenticator determines the principals of clients.
type Authenticator interface {
	// Wrap returns the connection to use instead of an accepted socket. It does not wait for the
	// client.
	Wrap(socket net.Conn, listener string) net.Conn
	// Authenticate runs before the first request of a connection is read, and may wait for the
	// client. It returns the zero Principal if the client authenticates with requests; their
	// handler then calls Request.Authenticated.
	Authenticate(socket net.Conn, listener string) (access.Principal, error)
}

// Quotas decide how long clients have to pause.
type Quotas interface {
	// Throttle counts a request that is being answered, and returns for how long the client must
	// pause. The response tells the client, and the server does not read its connection until the
	// pause is over. recordBytes is the size of a Fetch response, and 0 for others.
	Throttle(request *Request, recordBytes int) time.Duration
}

// anonymous accepts all clients as access.Anonymous.
type anonymous struct{}

func (anonymous) Wrap(socket net.Conn, _ string) net.Conn { return socket }
func (anonymous) Authenticate(net.Conn, string) (access.Principal, error) {
	return access.Anonymous, nil
}

// unlimited has no quotas.
type unlimited struct{}

func (unlimited) Throttle(*Request, int) time.Duration { return 0 }

// Authenticated sets the principal for the next requests of the connection, when it has to be
// authenticated again, and whether a delegation token was used. The handler calls it when its
// request has authenticated the client.
func (r *Request) Authenticated(principal access.Principal, sessionEnd time.Time, byToken bool) {
	if r.conn != nil {
		next := *r.Origin
		next.Principal, next.SessionEnd, next.ByToken = principal, sessionEnd, byToken
		r.conn.origin, r.conn.bare = &next, false // handlers run on the goroutine that reads them
	}
}

// Warn logs a problem with the client. An address gets one line of a message in peerLogInterval.
func (r *Request) Warn(message string, args ...any) {
	if r.conn != nil { // a Carrier has no connections
		r.conn.server.peers.warn(message+r.conn.ip, message, args...)
	}
}

// State returns the place where handlers keep data for later requests of the connection, such as
// the progress of an authentication in several steps. Only the goroutine that calls the handlers
// may use it.
func (r *Request) State() *any { return &r.conn.state }

// throttle returns for how many milliseconds the client must pause. The connection is not read
// during the pause.
func (r *Request) throttle(recordBytes int) int32 {
	if r.conn == nil || r.Exempt {
		return 0
	}
	pause := r.conn.server.options.Quotas.Throttle(r, recordBytes)
	if !r.PausedUntil.IsZero() {
		pause = max(pause, time.Until(r.PausedUntil))
	}
	pause = min(pause.Round(time.Millisecond), math.MaxInt32*time.Millisecond) // as a response tells it
	if pause <= 0 {
		return 0
	}
	r.timing.throttled(pause)
	r.conn.mute(pause)
	return int32(pause.Milliseconds())
}

// throttled puts the client's pause into a response.
func (r *Request) throttled(response kmsg.Response) kmsg.Response {
	if pause := r.throttle(0); pause > 0 {
		if told, ok := response.(kmsg.SetThrottleResponse); ok {
			told.SetThrottle(pause)
		}
	}
	return response
}

// mute stops reading requests until the pause is over. Pauses at the same time overlap; they do not
// add up.
func (c *conn) mute(pause time.Duration) {
	c.muted.Add(1)
	time.AfterFunc(pause, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.muted.Add(-1)
		c.mu.room.Signal()
	})
}
