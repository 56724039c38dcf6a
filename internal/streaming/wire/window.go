package wire

import "time"

// A producer without idempotence repeats its unanswered requests after a failure, and those that are in a log are then
// doubled. Apache's broker handles one request at a time. Ours reads ahead only as far as answers have been prompt.

const promptAnswer = 25 * time.Millisecond

// Unrepeatable notes that a repetition of the request would take effect again. A handler calls it before the answer.
func (r *Request) Unrepeatable() {
	if c := r.conn; c != nil {
		c.doubles.Store(true)
		c.mu.Lock()
		defer c.mu.Unlock()
		r.unrepeatable = true
		c.mu.unrepeatable++
	}
}

// FollowsUnrepeatable reports whether the connection has had such a request.
func (r *Request) FollowsUnrepeatable() bool { return r.conn != nil && r.conn.doubles.Load() }

// adaptWindowLocked takes an answer. The window doubles in each round trip, and a late answer closes it.
func (c *conn) adaptWindowLocked(r *Request) {
	if !r.unrepeatable {
		return
	}
	c.mu.unrepeatable--
	c.mu.unrepeatableAt = r.timing.began.Add(r.timing.answered)
	if c.mu.window = min(c.mu.window+1, c.server.options.MaxInFlight); r.timing.answered >= promptAnswer {
		c.mu.window = 0
	}
}

// outsideWindowLocked reports whether the reader has to wait for an answer.
func (c *conn) outsideWindowLocked() bool {
	inFlight := c.mu.queue[c.mu.head:]
	return c.mu.unrepeatable > 0 && len(inFlight) > 0 && (len(inFlight) > c.mu.window || time.Since(inFlight[0].timing.began) >= promptAnswer)
}

// outsideWindow is for a reader that has waited for a request.
func (c *conn) outsideWindow() bool {
	if !c.doubles.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.outsideWindowLocked()
}
