// Package session decides which sessions the raft leader expires: those that were silent past
// their timeout. It changes no other state. The leader proposes each expiry to the log, which applies
// it only if the session's generation is unchanged.
//
// Expiry works as in ZooKeeper (ExpiryQueue). Deadlines are rounded up to buckets, so that
// a heartbeat costs one map operation, and expiry examines one bucket at a time. A session expires
// between its timeout and its timeout plus one bucket after the last heartbeat.
//
// A lost connection shortens no timeout, because a proxy that restarts closes connections, too.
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

// Expiry is a decision: expire the session if it still has this generation.
type Expiry struct {
	Session    jute.SessionID
	Generation uint64
}

// Session is the part of a session that the clock needs.
type Session struct {
	ID         jute.SessionID
	Generation uint64
	Timeout    time.Duration
	FastExpiry bool // others are told when its connection is lost
	Owner      znode.MemberID
	Lost       bool // its connection is lost
}

// Config has the units of the clock.
type Config struct {
	Bucket time.Duration // granularity of expiry
	// Lateness is how late Expired may be called before that counts as a pause.
	Lateness time.Duration
	// LongPause is the pause after which all deadlines start again; 0: none does that.
	LongPause time.Duration
	// Retry is when an expiry that did not end the session is decided again.
	Retry time.Duration
}

// entry is one session's state.
type entry struct {
	Session
	put      time.Duration // when it was put in
	seen     time.Duration // last heartbeat, plus the pauses since then
	bucket   int64         // the bucket of its deadline
	proposed bool          // its expiry is decided
}

// Clock holds the sessions' deadlines.
type Clock struct {
	config   Config
	sessions map[jute.SessionID]*entry
	buckets  map[int64]map[jute.SessionID]*entry
	next     int64 // the next bucket to examine
	lastRun  time.Duration
}

// New makes an empty clock that starts now.
func New(config Config, now time.Duration) *Clock {
	return &Clock{
		config:   config,
		next:     int64(now / config.Bucket),
		lastRun:  now,
		sessions: make(map[jute.SessionID]*entry),
		buckets:  make(map[int64]map[jute.SessionID]*entry),
	}
}

// Len is the number of sessions.
func (c *Clock) Len() int { return len(c.sessions) }

// Put adds a session that is new or was re-attached, or that a new leader found. The session gets
// its full timeout.
func (c *Clock) Put(s Session, now time.Duration) {
	c.Remove(s.ID)
	e := &entry{Session: s, put: now, seen: now}
	c.sessions[s.ID] = e
	c.schedule(e)
}

// Remove removes a session that has ended.
func (c *Clock) Remove(id jute.SessionID) {
	e, ok := c.sessions[id]
	if !ok {
		return
	}
	c.unschedule(e)
	delete(c.sessions, id)
}

// Touch records a heartbeat at the time seen, which may be in the past. It does not save a session
// whose expiry was decided (in ZooKeeper: that is closing).
func (c *Clock) Touch(id jute.SessionID, seen time.Duration) {
	if e, ok := c.sessions[id]; ok && !e.proposed && seen > e.seen {
		e.seen = seen
		c.schedule(e)
	}
}

// ConnectionLost notes that a session has no connection, until the next Put.
func (c *Clock) ConnectionLost(id jute.SessionID) {
	if e, ok := c.sessions[id]; ok {
		e.Lost = true
	}
}

// Lost reports whether a session is known to have no connection.
func (c *Clock) Lost(id jute.SessionID) bool {
	e, ok := c.sessions[id]
	return ok && e.Lost
}

// HeldBy returns the sessions with fast expiry that a member's process held when it was found dead, at the
// time died. They are ordered by id. Sessions that were added later are connected to the member's next process.
func (c *Clock) HeldBy(member znode.MemberID, died time.Duration) []Session {
	var lost []Session
	for _, e := range c.sessions { // any order: sorted below
		if e.Owner == member && e.FastExpiry && !e.Lost && e.put <= died {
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
		if e.Owner == member && !e.Lost {
			c.Touch(e.ID, now)
		}
	}
}

// Expired returns the sessions to expire, ordered by id. It returns each session once, and again if
// it still exists after Retry.
func (c *Clock) Expired(now time.Duration) []Expiry {
	c.noticePause(now)
	var out []Expiry
	for ; c.next*int64(c.config.Bucket) <= int64(now); c.next++ {
		for _, e := range c.buckets[c.next] { // any order: sorted below
			out = append(out, Expiry{e.ID, e.Generation})
			e.proposed, e.seen = true, now+c.config.Retry-e.Timeout // its deadline is the next attempt
			c.schedule(e)
		}
	}
	slices.SortFunc(out, func(a, b Expiry) int { return cmp.Compare(a.Session, b.Session) })
	return out
}

// noticePause moves the deadlines if the call comes much later than the time that Next returned.
func (c *Clock) noticePause(now time.Duration) {
	if late := now - c.lastRun - c.config.Bucket; c.config.LongPause > 0 && late >= c.config.LongPause {
		c.Unserved(now)
	} else if late > c.config.Lateness {
		for id, e := range c.sessions { // any order: each is independent
			c.Touch(id, min(e.seen+late, now))
		}
	}
	c.lastRun = now
}

// Unserved reports that clients may find no member that serves. Their timeouts begin again.
func (c *Clock) Unserved(now time.Duration) {
	for id := range c.sessions { // any order: each is independent
		c.Touch(id, now)
	}
}

// Next is how long after now Expired should be called again: never later than one bucket.
func (c *Clock) Next(now time.Duration) time.Duration {
	wait := time.Duration(c.next*int64(c.config.Bucket)) - now
	return min(max(wait, 0), c.config.Bucket)
}

// schedule puts an entry into the bucket of its deadline: ((seen + timeout) / bucket + 1).
func (c *Clock) schedule(e *entry) {
	bucket := int64(e.seen+e.Timeout)/int64(c.config.Bucket) + 1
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
