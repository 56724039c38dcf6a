// Package session decides which sessions the raft leader expires: those that were silent past
// their timeout, and those that lost their connection and did not reconnect in time. It changes no
// other state. The leader proposes each expiry to the log, which applies it only if the session's
// generation is unchanged.
//
// Ordinary expiry works as in ZooKeeper (ExpiryQueue). Deadlines are rounded up to buckets, so that
// a heartbeat costs one map operation, and expiry examines one bucket at a time. A session expires
// between its timeout and its timeout plus one bucket after the last heartbeat.
//
// Fast expiry is for sessions that asked for it (Grace > 0). ZooKeeper has none. A lost connection
// starts a clock of Grace. The death of the member that held the connection starts one of
// MemberGrace, or of Grace if that is longer. A heartbeat that is newer than the member's death
// proves that the session is still served, and stops that clock. Both clocks are suspended while a
// re-attach is pending and while there is no quorum, and then start again in full.
//
// A caller that was paused (SIGSTOP, a slow machine) has received no heartbeats during the pause,
// so the silence proves nothing. Expired notices that it was called late, and moves all deadlines
// by the delay. After a long pause the clients have left, as after the loss of a leader, so all
// deadlines start again in full.
//
// The package is deterministic. It receives the time as a duration since a fixed moment of a
// monotonic clock. A Clock is not safe for concurrent use.
package session

import (
	"cmp"
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// Reason is why a session is expired, as the log shows it.
type Reason string

// The reasons.
const (
	ReasonTimeout        Reason = "timeout"
	ReasonConnectionLost Reason = "connection-lost"
)

// Expiry is a decision: expire the session if it still has this generation.
type Expiry struct {
	Session    jute.SessionID
	Generation uint64
	Reason     Reason
}

// Session is the part of a session that the clock needs.
type Session struct {
	ID         jute.SessionID
	Generation uint64
	Timeout    time.Duration
	Grace      time.Duration // 0: ordinary expiry only
	Owner      znode.MemberID
	Lost       bool // its connection is lost
}

// Config has the units of the clock.
type Config struct {
	Bucket      time.Duration // granularity of ordinary expiry
	MemberGrace time.Duration // for sessions whose member died
	// Lateness is how late Expired may be called before that counts as a pause.
	Lateness time.Duration
	// LongPause is the pause after which all deadlines start again; 0: none does that.
	LongPause time.Duration
	// Retry is when an expiry that did not end the session is decided again.
	Retry time.Duration
}

// entry is one session's state. Deadlines are in the clock's own time, see clockTime.
type entry struct {
	Session
	put      time.Duration // when it was put in, in real time
	seen     time.Duration // last heartbeat
	bucket   int64         // the bucket of its deadline
	fast     time.Duration // length of the running fast clock; 0: none
	fastEnd  time.Duration // its deadline
	died     time.Duration // when its member was found dead, in real time; not used if Lost
	pending  int           // re-attaches in progress
	proposed Reason        // decided; "" if not
}

// Clock holds the sessions' deadlines.
type Clock struct {
	config   Config
	sessions map[jute.SessionID]*entry
	buckets  map[int64]map[jute.SessionID]*entry
	next     int64                     // the next bucket to examine
	fast     map[jute.SessionID]*entry // those with a fast clock
	quorum   bool
	brokers  brokers

	// The clock's own time is real time minus all pauses: shift is their sum, pauseFrom and
	// pauseTo bound the last one.
	lastRun            time.Duration
	shift              time.Duration
	pauseFrom, pauseTo time.Duration
	shiftBefore        time.Duration
}

// New makes an empty clock that starts now and has a quorum.
func New(config Config, now time.Duration) *Clock {
	return &Clock{
		config:   config,
		next:     int64(now / config.Bucket),
		lastRun:  now,
		sessions: make(map[jute.SessionID]*entry),
		buckets:  make(map[int64]map[jute.SessionID]*entry),
		fast:     make(map[jute.SessionID]*entry),
		quorum:   true,
	}
}

// clockTime converts a real time into the clock's own. A time during the last pause counts as the
// beginning of the pause.
func (c *Clock) clockTime(t time.Duration) time.Duration {
	switch {
	case t >= c.pauseTo:
		return t - c.shift
	case t > c.pauseFrom:
		return c.pauseFrom - c.shiftBefore
	}
	return t - c.shiftBefore
}

// Len is the number of sessions.
func (c *Clock) Len() int { return len(c.sessions) }

// Put adds a session that is new or was re-attached, or that a new leader found. The session gets
// its full timeout, and if its connection is lost, its full grace.
func (c *Clock) Put(s Session, now time.Duration) {
	c.Remove(s.ID)
	e := &entry{Session: s, put: now, seen: c.clockTime(now)}
	c.sessions[s.ID] = e
	c.brokers.add(e)
	c.schedule(e)
	if s.Lost {
		c.startFast(e, s.Grace, now)
	}
}

// Remove removes a session that has ended.
func (c *Clock) Remove(id jute.SessionID) {
	e, ok := c.sessions[id]
	if !ok {
		return
	}
	c.unschedule(e)
	delete(c.fast, id)
	delete(c.sessions, id)
	c.brokers.remove(e)
}

// Touch records a heartbeat at the time seen, which may be in the past. It does not save a session
// whose expiry was decided (in ZooKeeper: that is closing), or whose connection is lost.
func (c *Clock) Touch(id jute.SessionID, seen time.Duration) {
	e, ok := c.sessions[id]
	if !ok || e.proposed != "" {
		return
	}
	if e.fast > 0 && !e.Lost && seen > e.died {
		e.fast = 0
		delete(c.fast, id)
	}
	if t := c.clockTime(seen); t > e.seen {
		e.seen = t
		c.brokers.hear(e)
		c.schedule(e)
	}
}

// ConnectionLost starts the grace of a session with fast expiry, if it still has this generation.
// For a session whose member is dead it starts the present clock again: this is what followed from
// MemberLost.
func (c *Clock) ConnectionLost(id jute.SessionID, generation uint64, now time.Duration) {
	if e, ok := c.sessions[id]; ok && e.Generation == generation && !e.Lost {
		if e.fast > 0 {
			c.startFast(e, e.fast, now)
			return
		}
		e.Lost = true
		c.startFast(e, e.Grace, now)
	}
}

// MemberLost reports that a member was found dead at the time died. The sessions with fast expiry
// that were connected there by then have MemberGrace, or their own grace if that is longer, to
// re-attach to another member. Sessions that were added later are connected to the member's next
// process. MemberLost returns the sessions whose clock it has started, ordered by id.
func (c *Clock) MemberLost(member znode.MemberID, died, now time.Duration) []Session {
	var lost []Session
	for _, e := range c.sessions { // any order: sorted below
		if e.Owner == member && e.fast == 0 && e.Grace > 0 && e.put <= died {
			e.died = died
			c.startFast(e, max(c.config.MemberGrace, e.Grace), now)
			lost = append(lost, e.Session)
		}
	}
	slices.SortFunc(lost, func(a, b Session) int { return cmp.Compare(a.ID, b.ID) })
	return lost
}

// MemberSilent reports that the leader no longer hears from a member. The last heartbeats of its sessions
// may be lost with it, and their clients need time to notice. So these sessions get their full timeout.
func (c *Clock) MemberSilent(member znode.MemberID, now time.Duration) {
	for _, e := range c.sessions { // any order: each is independent
		if e.Owner == member && e.fast == 0 {
			c.Touch(e.ID, now)
		}
	}
}

// startFast starts a fast clock, if the session asked for fast expiry.
func (c *Clock) startFast(e *entry, length time.Duration, now time.Duration) {
	if e.Grace <= 0 {
		return
	}
	e.fast = length
	e.fastEnd = c.clockTime(now) + length
	c.fast[e.ID] = e
}

// ReattachBegins suspends the fast clock of a session. A Put follows if the re-attach succeeds, and
// ReattachEnds if it fails.
func (c *Clock) ReattachBegins(id jute.SessionID) {
	if e, ok := c.sessions[id]; ok {
		e.pending++
	}
}

// ReattachEnds starts the fast clock of a session again, after a re-attach that failed.
func (c *Clock) ReattachEnds(id jute.SessionID, now time.Duration) {
	if e, ok := c.sessions[id]; ok && e.pending > 0 {
		e.pending--
		if e.pending == 0 && e.fast > 0 {
			e.fastEnd = c.clockTime(now) + e.fast
		}
	}
}

// SetQuorum reports whether the leader hears from a quorum. Without one no client could re-attach,
// so the fast clocks are suspended, and start again with the next quorum.
func (c *Clock) SetQuorum(has bool, now time.Duration) {
	if has && !c.quorum {
		for _, e := range c.fast { // any order: each is independent
			e.fastEnd = c.clockTime(now) + e.fast
		}
	}
	c.quorum = has
}

// Expired returns the sessions to expire, ordered by id. It returns each session once, and again if
// it still exists after Retry.
func (c *Clock) Expired(now time.Duration) []Expiry {
	c.noticePause(now)
	t := c.clockTime(now)
	c.brokers.noticeSilence(t)
	var out []Expiry
	decide := func(e *entry, reason Reason) {
		e.proposed = reason
		out = append(out, Expiry{e.ID, e.Generation, reason})
		e.seen = t + c.config.Retry - e.Timeout // its deadline is the next attempt
		c.schedule(e)
	}
	for _, e := range c.fast { // any order: sorted below
		if c.quorum && e.pending == 0 && e.proposed == "" && e.fastEnd <= t {
			decide(e, ReasonConnectionLost)
		}
	}
	for ; c.next*int64(c.config.Bucket) <= int64(t); c.next++ {
		for _, e := range c.buckets[c.next] { // any order: sorted below
			if extra := c.brokers.extra(e); extra > 0 && e.seen+e.Timeout+extra > t {
				c.schedule(e)
			} else {
				decide(e, cmp.Or(e.proposed, ReasonTimeout))
			}
		}
	}
	slices.SortFunc(out, func(a, b Expiry) int {
		if a.Session < b.Session {
			return -1
		}
		return 1
	})
	return out
}

// noticePause moves the clock if the call comes much later than the time that Next returned.
func (c *Clock) noticePause(now time.Duration) {
	if late := now - c.lastRun - c.config.Bucket; late > c.config.Lateness {
		c.pauseFrom, c.pauseTo = c.lastRun, now
		c.shiftBefore = c.shift
		c.shift += late
		if c.config.LongPause > 0 && late >= c.config.LongPause {
			c.restart(c.clockTime(now))
		}
	}
	c.lastRun = now
}

// Unserved reports that clients may find no member that serves. Their timeouts begin again.
func (c *Clock) Unserved(now time.Duration) { c.restart(c.clockTime(now)) }

// restart gives each session its full timeout and grace from t on, unless its expiry is decided.
func (c *Clock) restart(t time.Duration) {
	for _, e := range c.sessions { // any order: each is independent
		if e.proposed == "" {
			e.seen, e.fastEnd = t, t+e.fast
			c.schedule(e)
		}
	}
}

// Next is how long after now Expired should be called again: never later than one bucket.
func (c *Clock) Next(now time.Duration) time.Duration {
	t := c.clockTime(now)
	wait := time.Duration(c.next*int64(c.config.Bucket)) - t
	if c.quorum {
		for _, e := range c.fast { // any order: the minimum counts
			if e.pending == 0 && e.proposed == "" {
				wait = min(wait, e.fastEnd-t)
			}
		}
	}
	return min(max(wait, 0), c.config.Bucket)
}

// Proposed is why the expiry of a session was decided, "" if it was not.
func (c *Clock) Proposed(id jute.SessionID) Reason {
	if e, ok := c.sessions[id]; ok {
		return e.proposed
	}
	return ""
}

// schedule puts an entry into the bucket of its deadline: ((seen + timeout + extra) / bucket + 1).
func (c *Clock) schedule(e *entry) {
	bucket := int64(e.seen+e.Timeout+c.brokers.extra(e))/int64(c.config.Bucket) + 1
	if bucket < c.next {
		bucket = c.next
	}
	if bucket == e.bucket {
		return
	}
	c.unschedule(e)
	e.bucket = bucket
	members := c.buckets[bucket]
	if members == nil {
		members = make(map[jute.SessionID]*entry)
		c.buckets[bucket] = members
	}
	members[e.ID] = e
}

func (c *Clock) unschedule(e *entry) {
	members := c.buckets[e.bucket]
	delete(members, e.ID)
	if len(members) == 0 {
		delete(c.buckets, e.bucket)
	}
}
