package wire

import "time"

// A producer without idempotence repeats its unanswered requests after a failure, and those that are in a log are then
// doubled. Apache's broker handles one request at a time. Ours reads ahead only as far as answers have been prompt.

const promptAnswer = 25 * time.Millisecond

// Unrepeatable notes that a repetition of the request would take effect again. Only the goroutine that calls the
// handlers may call it, and before the answer.
func (r *Request) Unrepeatable() {
	if r.conn != nil {
		r.unrepeatable, r.conn.cautious = true, true
	}
}

// widenLocked adapts the window to an answer. It doubles in each round trip, and a late answer closes it.
func (c *conn) widenLocked(r *Request) {
	switch {
	case !r.unrepeatable:
	case r.timing.answered < promptAnswer:
		c.mu.window = min(c.mu.window+1, c.server.options.MaxInFlight)
	default:
		c.mu.window = 0
	}
}

// outsideWindowLocked reports whether the reader has to wait for an answer.
func (c *conn) outsideWindowLocked(inFlight int) bool {
	return c.cautious && inFlight > 0 && (inFlight > c.mu.window || time.Since(c.mu.queue[c.mu.head].timing.began) >= promptAnswer)
}
