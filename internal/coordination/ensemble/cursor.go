package ensemble

import (
	"slices"
	"time"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
)

// cursor tracks how far this member's pending requests have been passed on, and to which leader:
// into raft's log if this member leads, otherwise over the stream to the leader. Whenever some of
// them could have been lost, it returns to the oldest request that is not applied here.
type cursor struct {
	*consensus
	pending      *forwarder
	proposer     *proposer
	writer       *logWriter
	carrier      carrier
	stalledAfter time.Duration
	ready        func() // starts the sync of proposed requests

	next   uint64    // the sequence to pass on next
	resume time.Time // no request is passed on before; zero: no wait
	route  route

	inFlight []uint64 // the last sequence of each batch that was sent to another leader, if not applied
	oldest   uint64   // the oldest pending request when progress was last seen
	progress time.Time
}

// route is where requests are passed on to. Some can be lost whenever it changes.
type route struct {
	leader znode.MemberID
	term   uint64
	stream uint64 // our stream to the leader; 0: there is none, or this member leads
}

const (
	// proposalsUnsynced is how many rounds of the log writer may be in progress when a leader
	// proposes its own requests: one is being synced, one waits. More would only make the entries
	// smaller, because requests that come in the meantime share the next one.
	proposalsUnsynced = 2
	// forwardsUnapplied bounds the batches in flight to another leader, for the same reason.
	forwardsUnapplied = 4
)

// advance passes pending requests on.
func (c *cursor) advance() {
	c.follow()
	if !c.resume.IsZero() {
		if c.now.Before(c.resume) {
			return
		}
		c.resume = time.Time{}
	}
	switch {
	case c.leads():
		c.propose()
	case c.route.stream != 0:
		c.forward()
	}
}

func (c *cursor) propose() {
	for c.writer.waiting.Load() < proposalsUnsynced {
		batch, ok := c.pending.batch(c.next)
		if !ok {
			return
		}
		last := batch.FirstSequence + uint64(len(batch.Requests)) - 1
		if !c.proposer.propose(batch.Append(nil), batch.Requests) {
			c.pause()
			return
		}
		c.next = last + 1
		c.ready()
	}
}

func (c *cursor) forward() {
	for c.windowOpen() {
		batch, ok := c.pending.batch(c.next)
		if !ok {
			return
		}
		frame := appendForward(nil, c.term, batch.Append(nil))
		if !c.carrier.Send(c.leader, transport.EncodedFrame(frame)) {
			c.pause()
			return
		}
		last := batch.FirstSequence + uint64(len(batch.Requests)) - 1
		if len(c.inFlight) == 0 {
			c.progress = c.now
		}
		c.next = last + 1
		c.inFlight = append(c.inFlight, last)
	}
}

func (c *cursor) windowOpen() bool {
	oldest, _ := c.pending.oldest()
	n := 0
	for n < len(c.inFlight) && c.inFlight[n] < oldest {
		n++
	}
	c.inFlight = slices.Delete(c.inFlight, 0, n)
	return len(c.inFlight) < forwardsUnapplied
}

// follow goes back if the route has changed.
func (c *cursor) follow() {
	now := route{leader: c.leader, term: c.term}
	if c.members.connected(c.leader) {
		now.stream = c.members.links[c.leader].stream
	}
	if now != c.route {
		c.route = now
		c.back()
	}
}

// back returns to the oldest pending request.
func (c *cursor) back() {
	c.next, _ = c.pending.oldest()
	c.oldest, c.progress = c.next, c.now
	c.inFlight = c.inFlight[:0]
	c.resume = time.Time{}
}

// pause waits before the next attempt, after the leader or its stream took no more.
func (c *cursor) pause() { c.resume = c.now.Add(10 * time.Millisecond) }

// refused goes back after a leader has refused a batch.
func (c *cursor) refused(by znode.MemberID, term uint64) {
	if by == c.leader && term == c.term {
		c.back()
		c.pause()
	}
}

// tick goes back if requests were sent and none has been applied for stalledAfter. The reason is
// not known. The leader proposes none twice.
func (c *cursor) tick() {
	oldest, pending := c.pending.oldest()
	if oldest != c.oldest || pending == 0 || c.next <= oldest || c.route.stream == 0 {
		c.oldest, c.progress = oldest, c.now
		return
	}
	if c.now.Sub(c.progress) > c.stalledAfter {
		c.back()
	}
}
