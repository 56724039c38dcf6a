package replication

import (
	"container/list"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/partition"
)

// FetchSession is a fetch session (KIP-227). It has the partitions that a client fetches. A request
// names only the partitions that have changed, and a response only those with news.
//
// A partition is busy if the next fetch checks it. When a fetch finds no news, the partition
// becomes quiet: it enters the hosted partition's list of waiters, and costs nothing until an event
// wakes it. Then the waiting fetch checks it, or otherwise the next one. So the cost of a fetch
// depends on its busy partitions, and not on the size of the session.
//
// A follower whose partition is quiet is still at the end of the leader's log. The leader only
// needs to know that before the next append (confirmCaughtUp), because only then can the follower
// lag. The lag time counts from that moment.
type FetchSession struct {
	sessions  *FetchSessions
	id        int32
	byID      bool // the client names topics by id
	follower  bool
	lastFetch atomic.Int64 // partition.Instant of the last request

	place    *list.Element // in the order of use; guarded by sessions.mu, like lastUsed
	lastUsed time.Time

	// mu guards the fields below. It comes before hosted.mu in the order of locks.
	mu          sync.Mutex
	epoch       int32 // that the next request must have
	brokerEpoch int64 // the follower's, in its last request
	parts       map[partKey]*SessionPart
	all         []*SessionPart // the same, in no order
	busy        *list.List     // of *SessionPart; those that had records last are at the end
	reviewed    time.Time
	reviewAt    int // index in all
	counted     int // partitions in the number of sessions.partitions
	ended       bool

	wakes struct {
		sync.Mutex                // comes after hosted.mu
		op         *fetchOp       // the fetch that waits, if there is one
		woken      []*SessionPart // no fetch has looked at them yet
		seen       []*SessionPart // woken parts that the waiting fetch has looked at
	}
}

const (
	// Every reviewEvery, a session fetches reviewCount quiet partitions. They may have a change
	// that wakes no waiter, such as a log start that retention has moved.
	reviewEvery = 500 * time.Millisecond
	reviewCount = 16
)

// SessionPart is one partition as a client fetches it. Requests without a session have such parts,
// too.
type SessionPart struct {
	// Part is the client's last request. TP.Topic is "" if the client names topics by id.
	Part    FetchPart
	session *FetchSession // nil without one

	// The high watermark and the log start that the client knows. NoOffset means that the next
	// response must include the partition.
	sentHighWatermark, sentLogStart cluster.Offset

	index int           // in session.all; -1 after the partition was removed
	place *list.Element // in session.busy, which the next request updates; nil if not there

	// waiter is in the hosted partition's list while the part is quiet. Its host is nil unless the
	// part is quiet or woken.
	waiter  waiter
	replica cluster.BrokerID
	quiet   FetchPart // the last fetch before the part fell quiet
}

type partKey struct {
	topic     string          // up to version 12
	id        cluster.TopicID // from version 13 on
	partition int32
}

func newSessionPart(topic *kmsg.FetchRequestTopic, asked *kmsg.FetchRequestTopicPartition) *SessionPart {
	p := &SessionPart{sentHighWatermark: cluster.NoOffset, sentLogStart: cluster.NoOffset}
	p.Part.TP = cluster.TopicPartition{Topic: topic.Topic, Partition: asked.Partition}
	p.Part.TopicID = topic.TopicID
	p.set(asked)
	return p
}

// set adopts a request's values.
func (p *SessionPart) set(asked *kmsg.FetchRequestTopicPartition) {
	// All negative epochs mean none (FetchRequest.optionalEpoch).
	epoch := max(cluster.LeaderEpoch(asked.CurrentLeaderEpoch), cluster.NoLeaderEpoch)
	if before := p.Part.CurrentLeaderEpoch; before != cluster.NoLeaderEpoch && epoch > before {
		p.sentHighWatermark = cluster.NoOffset // a follower drops what arrives for an earlier epoch
	}
	p.Part.CurrentLeaderEpoch = epoch
	p.Part.FetchOffset = cluster.Offset(asked.FetchOffset)
	p.Part.LastFetchedEpoch = max(cluster.LeaderEpoch(asked.LastFetchedEpoch), cluster.NoLeaderEpoch)
	p.Part.LogStartOffset = cluster.Offset(asked.LogStartOffset)
	p.Part.MaxBytes = asked.PartitionMaxBytes
}

func (p *SessionPart) key() partKey {
	if !p.Part.TopicID.IsZero() {
		return partKey{id: p.Part.TopicID, partition: p.Part.TP.Partition}
	}
	return partKey{topic: p.Part.TP.Topic, partition: p.Part.TP.Partition}
}

// next applies an incremental request, and returns the partitions that it fetches. The result has
// no session if no partition is left in it.
func (s *FetchSession) next(body *kmsg.FetchRequest, byID bool, now time.Time) (*sessionFetch, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.epoch != body.SessionEpoch:
		return nil, kerr.InvalidFetchSessionEpoch
	case s.byID != byID:
		return nil, kerr.FetchSessionTopicIDError
	}
	s.gatherLocked(now)
	s.updateLocked(body)
	if len(s.all) == 0 {
		return &sessionFetch{}, nil
	}
	s.countLocked()
	if s.sessions.partitions.Load() > s.sessions.PartitionsMax {
		return nil, kerr.FetchSessionIDNotFound // the client sends a full request, and gets no session
	}
	s.epoch++
	if s.epoch <= 0 {
		s.epoch = 1
	}
	if epoch := body.ReplicaState.Epoch; epoch != s.brokerEpoch { // every partition's leader needs it
		s.brokerEpoch = epoch
		for _, p := range s.all {
			s.markBusyLocked(p)
		}
	}
	fetch := &sessionFetch{session: s, byID: byID, incremental: true, Parts: make([]*SessionPart, 0, s.busy.Len())}
	for element := s.busy.Front(); element != nil; element = element.Next() {
		fetch.Parts = append(fetch.Parts, element.Value.(*SessionPart))
	}
	return fetch, nil
}

// gatherLocked updates busy: quiet parts leave, woken ones enter, and so do a few quiet ones in
// turn.
func (s *FetchSession) gatherLocked(now time.Time) {
	woken := s.takeWokenLocked()
	for element := s.busy.Front(); element != nil; {
		next := element.Next()
		if p := element.Value.(*SessionPart); p.waiter.host != nil {
			s.markQuietLocked(p)
		}
		element = next
	}
	for _, p := range woken {
		s.markBusyLocked(p)
	}
	if now.Sub(s.reviewed) < reviewEvery {
		return
	}
	s.reviewed = now
	for range min(reviewCount, len(s.all)) {
		s.reviewAt = (s.reviewAt + 1) % len(s.all)
		s.markBusyLocked(s.all[s.reviewAt])
	}
}

func (s *FetchSession) takeWokenLocked() []*SessionPart {
	s.wakes.Lock()
	defer s.wakes.Unlock()
	woken := slices.Concat(s.wakes.seen, s.wakes.woken)
	s.wakes.seen, s.wakes.woken = nil, nil
	for _, p := range woken {
		p.waiter.host = nil
	}
	return woken
}

// markBusyLocked makes a partition busy.
func (s *FetchSession) markBusyLocked(p *SessionPart) {
	if p.place == nil && p.index >= 0 {
		p.place = s.busy.PushBack(p)
	}
}

func (s *FetchSession) markQuietLocked(p *SessionPart) {
	if p.place != nil {
		s.busy.Remove(p.place)
		p.place = nil
	}
}

// updateLocked adds, changes and removes the partitions that a request names.
func (s *FetchSession) updateLocked(body *kmsg.FetchRequest) {
	for i := range body.Topics {
		topic := &body.Topics[i]
		for j := range topic.Partitions {
			asked := &topic.Partitions[j]
			key := partKey{topic: topic.Topic, id: topic.TopicID, partition: asked.Partition}
			if known := s.parts[key]; known != nil {
				known.set(asked)
				s.markBusyLocked(known)
			} else {
				s.addLocked(newSessionPart(topic, asked))
			}
		}
	}
	for i := range body.ForgottenTopics {
		topic := &body.ForgottenTopics[i]
		for _, number := range topic.Partitions {
			key := partKey{topic: topic.Topic, id: topic.TopicID, partition: number}
			if known := s.parts[key]; known != nil {
				s.removeLocked(key, known)
			}
		}
	}
}

// addLocked adds a partition. It replaces an earlier one with the same key.
func (s *FetchSession) addLocked(p *SessionPart) {
	key := p.key()
	if old := s.parts[key]; old != nil {
		s.removeLocked(key, old)
	}
	p.session = s
	p.index = len(s.all)
	s.all = append(s.all, p)
	s.parts[key] = p
	s.markBusyLocked(p)
}

func (s *FetchSession) removeLocked(key partKey, p *SessionPart) {
	delete(s.parts, key)
	last := len(s.all) - 1
	s.all[p.index] = s.all[last]
	s.all[p.index].index = p.index
	s.all[last] = nil
	s.all = s.all[:last]
	s.markQuietLocked(p)
	p.index = -1
	p.unlinkLocked()
}

// countLocked updates the number of partitions in all sessions.
func (s *FetchSession) countLocked() {
	held := len(s.all)
	if s.ended {
		held = 0
	}
	s.sessions.partitions.Add(int64(held - s.counted))
	s.counted = held
}

// end removes the partitions of a session from the lists of waiters. s may be nil.
func (s *FetchSession) end() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.takeWokenLocked() // all together: unlinkLocked would search the lists for each
	for _, p := range s.all {
		p.unlinkLocked()
	}
	s.ended = true
	s.countLocked()
}

// begin registers a fetch. The parts that it names are no longer quiet or woken, otherwise the
// fetch would get them twice.
func (s *FetchSession) begin(request *FetchRequest, now partition.Instant) {
	s.lastFetch.Store(int64(now))
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range request.Parts {
		request.Parts[i].Session.unlinkLocked()
	}
}

// unlinkLocked ends the quiet or woken state of a part. The caller holds the session's mu.
func (p *SessionPart) unlinkLocked() {
	h := p.waiter.host
	if h == nil {
		return
	}
	h.mu.Lock()
	woken := !p.waiter.queued
	p.waiter.unlinkLocked()
	h.mu.Unlock()
	p.waiter.host = nil
	if woken {
		wakes := &p.session.wakes
		wakes.Lock()
		defer wakes.Unlock()
		wakes.woken = slices.DeleteFunc(wakes.woken, func(other *SessionPart) bool { return other == p })
		wakes.seen = slices.DeleteFunc(wakes.seen, func(other *SessionPart) bool { return other == p })
	}
}

// wake is called with the hosted partition's mu. The part has just left the list of waiters.
func (p *SessionPart) wake(effects *effects) {
	wakes := &p.session.wakes
	wakes.Lock()
	defer wakes.Unlock()
	wakes.woken = append(wakes.woken, p)
	if wakes.op != nil {
		effects.fetches = append(effects.fetches, wakes.op)
	}
}

// leaveQuiet removes the parts without news from the op, after its first look.
func (op *fetchOp) leaveQuiet(views []view) []view {
	s := op.request.Session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return views
	}
	kept := 0
	for i := range views {
		part := &op.request.Parts[i]
		if part.Session.fallQuietLocked(op, part, &views[i]) {
			continue
		}
		op.request.Parts[kept], views[kept] = *part, views[i]
		kept++
	}
	clear(op.request.Parts[kept:])
	op.request.Parts = op.request.Parts[:kept]
	return views[:kept]
}

// fallQuietLocked makes the part quiet if the client has all records, the high watermark and the
// log start. For a follower, its fetches must not change the leader's state either. A consumer that
// may be sent to a nearer replica stays busy, because no event shows that such a replica has
// started.
func (p *SessionPart) fallQuietLocked(op *fetchOp, part *FetchPart, v *view) bool {
	h := v.host
	if p.index < 0 || v.err != nil || v.diverging != nil || op.request.NearRack != "" || v.limit > part.FetchOffset ||
		v.highWatermark != p.sentHighWatermark || v.logStart != p.sentLogStart {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.usableLocked() != nil || h.replica.CheckEpoch(part.CurrentLeaderEpoch) != nil ||
		h.replica.Readable() != v.highWatermark || h.log.StartOffset() != v.logStart {
		return false
	}
	if op.isFollower() && (h.log.EndOffset() != part.FetchOffset || !h.replica.CaughtUpInSync(op.request.Replica)) {
		return false
	}
	p.replica, p.quiet = op.request.Replica, *part
	p.waiter = waiter{quiet: p, host: h, offset: part.FetchOffset, bound: op.bound()}
	p.waiter.linkLocked()
	return true
}

// attach makes woken parts wake the op. It returns false if a part was woken before.
func (s *FetchSession) attach(op *fetchOp) bool {
	s.wakes.Lock()
	defer s.wakes.Unlock()
	if len(s.wakes.woken) > 0 {
		return false
	}
	s.wakes.op = op
	return true
}

func (s *FetchSession) detach(op *fetchOp) {
	s.wakes.Lock()
	defer s.wakes.Unlock()
	if s.wakes.op == op {
		s.wakes.op = nil
	}
}

// addWoken adds the session's woken parts to the op that waits, and returns all of its parts. It
// links the new ones before their first look, so that they miss no event.
func (op *fetchOp) addWoken() []FetchPart {
	op.mu.Lock()
	defer op.mu.Unlock()
	s := op.request.Session
	if s == nil || op.cancelled || op.answered.Load() {
		return op.request.Parts
	}
	first := len(op.request.Parts)
	s.wakes.Lock()
	for _, p := range s.wakes.woken {
		op.request.Parts = append(op.request.Parts, p.quiet)
	}
	s.wakes.seen = append(s.wakes.seen, s.wakes.woken...)
	s.wakes.woken = nil
	s.wakes.Unlock()
	parts := op.request.Parts
	for i := range parts[first:] {
		part := &parts[first+i]
		h := op.m.partitions.get(part.TP)
		if h == nil {
			continue // the next look returns an error
		}
		w := &waiter{op: op, host: h, offset: part.FetchOffset, bound: op.bound()}
		h.mu.Lock()
		w.linkLocked()
		h.mu.Unlock()
		op.added = append(op.added, w)
	}
	return parts
}

// confirmCaughtUp is called before a leader's log grows. For each follower with a quiet part, it
// sets until when the follower was at the log's end.
func (l *waitList) confirmCaughtUp(replica *partition.Replica) {
	for w := l.head; w != nil; w = w.next {
		if p := w.quiet; p != nil && w.bound == untilLogEnd {
			replica.ConfirmCaughtUp(p.replica, partition.Instant(p.session.lastFetch.Load()))
		}
	}
}

// wakeSessions wakes all quiet parts, after a change that no offset shows.
func (l *waitList) wakeSessions(effects *effects) {
	l.wakeIf(effects, func(w *waiter) bool { return w.quiet != nil })
}
