package replication

import (
	"container/list"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	initialSessionEpoch = 0  // a full fetch that asks for a session
	finalSessionEpoch   = -1 // a full fetch that ends a session, or wants none
	// sessionEvictAfter is the idle time after which a session makes room for a new one.
	sessionEvictAfter = 2 * time.Minute
	// sessionPartitionsMax bounds the partitions of all sessions together. Each takes about 400
	// bytes. A client that names more is served without a session.
	sessionPartitionsMax = 1_000_000
)

// FetchSessions are a broker's fetch sessions, up to max.incremental.fetch.session.cache.slots.
type FetchSessions struct {
	PartitionsMax int64 // of all sessions; set it before the first request
	partitions    atomic.Int64
	slots         int

	mu   sync.Mutex // comes before the sessions' locks
	byID map[int32]*FetchSession
	used *list.List // of *FetchSession, the least recently used first
}

// NewFetchSessions returns a table without sessions.
func NewFetchSessions(slots int) *FetchSessions {
	return &FetchSessions{slots: slots, PartitionsMax: sessionPartitionsMax, byID: map[int32]*FetchSession{}, used: list.New()}
}

// sessionFetch has the partitions that one request fetches: those that it names, or the busy ones
// of its session.
type sessionFetch struct {
	session     *FetchSession // nil: none
	byID        bool          // the request names topics by id
	incremental bool          // the response leaves out partitions without news
	follower    bool
	Parts       []*SessionPart
}

// SessionID returns the session id for the response; 0 without a session.
func (f *sessionFetch) SessionID() int32 {
	if f.session == nil {
		return 0
	}
	return f.session.id
}

// open returns the partitions that a request fetches (FetchManager.newContext). The request must
// not name a partition twice. An error is for the whole request.
func (t *FetchSessions) open(version int16, body *kmsg.FetchRequest, follower bool, now time.Time) (*sessionFetch, error) {
	byID := version >= 13
	if version < 7 || body.SessionEpoch == finalSessionEpoch || body.SessionEpoch == initialSessionEpoch {
		return t.openFull(version, body, follower, byID, now), nil
	}
	session := t.find(body.SessionID, now)
	if session == nil {
		return nil, kerr.FetchSessionIDNotFound
	}
	fetch, err := session.next(body, byID, now)
	if errors.Is(err, kerr.FetchSessionIDNotFound) || (err == nil && fetch.session == nil) {
		t.remove(session.id)
	}
	if err == nil {
		fetch.follower = follower
	}
	return fetch, err
}

func (t *FetchSessions) openFull(version int16, body *kmsg.FetchRequest, follower, byID bool, now time.Time) *sessionFetch {
	if version >= 7 && body.SessionID != 0 {
		t.remove(body.SessionID)
	}
	fetch := &sessionFetch{byID: byID}
	for i := range body.Topics {
		for j := range body.Topics[i].Partitions {
			fetch.Parts = append(fetch.Parts, newSessionPart(&body.Topics[i], &body.Topics[i].Partitions[j]))
		}
	}
	if version >= 7 && body.SessionEpoch == initialSessionEpoch {
		fetch.session = t.add(follower, byID, len(fetch.Parts), now)
	}
	if s := fetch.session; s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.brokerEpoch = body.ReplicaState.Epoch
		for _, p := range fetch.Parts {
			s.addLocked(p)
		}
		s.countLocked()
	}
	return fetch
}

// find returns a session and marks it as used.
func (t *FetchSessions) find(id int32, now time.Time) *FetchSession {
	t.mu.Lock()
	defer t.mu.Unlock()
	session := t.byID[id]
	if session != nil {
		session.lastUsed = now
		t.used.MoveToBack(session.place)
	}
	return session
}

func (t *FetchSessions) remove(id int32) {
	t.mu.Lock()
	session := t.byID[id]
	if session != nil {
		t.removeLocked(session)
	}
	t.mu.Unlock()
	session.end()
}

// EndIdle ends the sessions that were last used before a time. Their partitions may refer to deleted logs.
func (t *FetchSessions) EndIdle(before time.Time) {
	var idle []int32
	t.mu.Lock()
	for e := t.used.Front(); e != nil && e.Value.(*FetchSession).lastUsed.Before(before); e = e.Next() {
		idle = append(idle, e.Value.(*FetchSession).id)
	}
	t.mu.Unlock()
	for _, id := range idle {
		t.remove(id)
	}
}

func (t *FetchSessions) removeLocked(session *FetchSession) {
	delete(t.byID, session.id)
	t.used.Remove(session.place)
}

// add makes a session for a number of partitions. It returns nil if there is no room; then the
// client continues without a session.
func (t *FetchSessions) add(follower, byID bool, partitions int, now time.Time) *FetchSession {
	var evicted *FetchSession
	defer func() { evicted.end() }() // after the lock
	t.mu.Lock()
	defer t.mu.Unlock()
	tooMany := t.partitions.Load()+int64(partitions) > t.PartitionsMax
	if len(t.byID) >= t.slots || tooMany {
		if evicted = t.evictLocked(follower, now); evicted == nil || tooMany {
			return nil // an evicted session makes room for a later request
		}
	}
	session := &FetchSession{
		sessions: t, byID: byID, follower: follower, lastUsed: now, epoch: 1,
		parts: map[partKey]*SessionPart{}, busy: list.New(), reviewed: now,
	}
	for session.id == 0 || t.byID[session.id] != nil {
		session.id = rand.Int32()
	}
	session.place = t.used.PushBack(session)
	t.byID[session.id] = session
	return session
}

// evictLocked removes the session that was idle for longest, if that is long enough. A follower may
// also replace any consumer's session. It returns the removed session, or nil.
func (t *FetchSessions) evictLocked(forFollower bool, now time.Time) *FetchSession {
	oldest := t.used.Front()
	if oldest == nil {
		return nil
	}
	if session := oldest.Value.(*FetchSession); now.Sub(session.lastUsed) > sessionEvictAfter {
		t.removeLocked(session)
		return session
	}
	for element := oldest; forFollower && element != nil; element = element.Next() {
		if session := element.Value.(*FetchSession); !session.follower {
			t.removeLocked(session)
			return session
		}
	}
	return nil
}
