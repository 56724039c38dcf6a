package zkclient

import "time"

// A client that gives up too late lengthens a failover. One that gives up too early never settles at a slow
// server. timeout has every such time, and history has what they depend on. Neither uses a clock or the network.

// wait is what the client waits for.
type wait int

const (
	// forSignOfLife ends when a server has taken a connection. That needs neither disks nor a quorum.
	forSignOfLife wait = iota
	// forHandshake ends when the ensemble has stored the new connection of the session.
	forHandshake
	// forHandshakeOfLiving is the same at a server whose process has just answered, and so is not frozen.
	forHandshakeOfLiving
	// forPing ends when the session's server has answered a ping. Otherwise the session moves.
	forPing
)

const (
	// handshakeExtraMax is the most time that a handshake gets beyond the connect timeout.
	handshakeExtraMax = 7 * time.Second
	// silenceForgottenAfter is how long one silence counts against the next, so that separate failures do not add up.
	silenceForgottenAfter = 5 * time.Second
	// handshakeRemembered is for how many times its own length a handshake shows that the ensemble is slow.
	handshakeRemembered = 10
)

// limits are Config.ConnectTimeout and Config.SilenceTimeout.
type limits struct{ connect, silence time.Duration }

// history is what a client has seen of its servers. The zero value is that of a new client.
type history struct {
	// Of the present or last connection:
	session       Session
	alternatives  bool          // the client knows other servers than this one
	distance      time.Duration // how long it took to connect: one round trip, or a few with TLS
	handshakeTook time.Duration
	attachedAt    time.Time

	// Of the rounds of attempts since then:
	lifelessRounds int // some server gave no sign of life in time
	slowRounds     int // most servers did not answer the handshake in time

	silences  int // how many silent servers the client had left lately, as of silenceAt
	silenceAt time.Time
}

// timeout returns how long the client waits. For a ping, 0 means that no silence makes the session move.
func timeout(what wait, set limits, h history, now time.Time) time.Duration {
	switch {
	case what == forHandshake || what == forHandshakeOfLiving:
		first := set.connect
		if what == forHandshakeOfLiving {
			first = max(first, h.session.Timeout/3)
		}
		// It goes to the server, on to its leader, and on to the other members.
		return doubled(first, h.slowRounds, set.connect+handshakeExtraMax) + 3*h.distance
	case what == forSignOfLife && h.watchesSilence(set):
		// Other servers may have fallen silent with the last one, as in a zone. A sign of life needs three round trips.
		return doubled(set.silence/2+6*h.distance, h.lifelessRounds, set.connect)
	case what == forSignOfLife:
		return set.connect
	case !h.watchesSilence(set):
		return 0
	case !h.session.FastExpiry: // Apache's server answers a ping only after the writes before it
		return max(set.silence, h.session.Timeout/3)
	}
	// Servers that are only slow must not drive the client from one to the next. So each silence doubles the
	// next limit, and the client waits at least as long as a move would take.
	limit := doubled(set.silence, h.recentSilences(now), h.session.Timeout)
	if now.Sub(h.attachedAt) < handshakeRemembered*h.handshakeTook {
		limit = max(limit, h.handshakeTook)
	}
	distance := h.distance.Truncate(set.silence / 30) // none in a LAN, so that the pings keep the process's beat
	return min(limit+2*distance, h.session.Timeout/2)
}

func doubled(d time.Duration, times int, most time.Duration) time.Duration {
	return min(d<<min(times, 10), most)
}

// watchesSilence reports whether the client leaves a silent server early.
func (h *history) watchesSilence(set limits) bool { return set.silence > 0 && h.alternatives }

func (h *history) recentSilences(now time.Time) int {
	return max(h.silences-int(now.Sub(h.silenceAt)/silenceForgottenAfter), 0)
}

// noteSilence counts a server that the client has left because it answered no ping.
func (h *history) noteSilence(now time.Time) {
	h.silences = h.recentSilences(now) + 1
	h.silenceAt = now
}

// round counts how the servers have failed, after one attempt at each.
type round struct {
	servers    int
	lifeless   int // gave no sign of life in time
	unanswered int // did not answer the handshake in time
	turnedAway int // closed the connection
}

func (h *history) noteRound(r round) {
	if r.lifeless > 0 {
		h.lifelessRounds++
	}
	// A handshake waits for the ensemble's disks, so on slow ones it needs more time. But an ensemble that turns
	// clients away has no quorum, and its silent servers must not hold the client when that returns.
	if r.turnedAway == 0 && r.unanswered > r.servers/2 {
		h.slowRounds++
	} else {
		h.slowRounds = 0
	}
}

func (h *history) noteAttached(session Session, alternatives bool, began, now time.Time) {
	h.session = session
	h.alternatives = alternatives
	h.handshakeTook = now.Sub(began)
	h.attachedAt = now
	h.lifelessRounds = 0
	h.slowRounds = 0
}
