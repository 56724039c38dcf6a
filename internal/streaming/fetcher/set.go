package fetcher

import (
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
)

// Set has the fetchers for all leaders of one source. It assigns each partition to one of them. They run until the
// runner stops. Its methods may be called concurrently.
type Set struct {
	config   Config
	stalls   sync.Map // see stallsOf
	received atomic.Int64

	mu        sync.Mutex
	byKey     map[fetcherKey]*fetcher
	perLeader int
}

// New returns a set that fetches nothing yet.
func New(config Config) *Set {
	return &Set{config: config, byKey: map[fetcherKey]*fetcher{}, perLeader: config.PerLeader}
}

// Received returns the bytes of records in all responses so far.
func (s *Set) Received() int64 { return s.received.Load() }

// Follow begins orders. Each replaces the last one with its handle.
func (s *Set) Follow(orders ...Order) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, order := range orders {
		s.followLocked(order)
	}
}

func (s *Set) followLocked(order Order) {
	order.Handle.stopLocked()
	if replica, ok := order.Sink.(Replica); ok && replica.Log().Failed() != nil { // the Stop for that may have come first
		return
	}
	key := fetcherKey{order.Leader, fetcherNumber(order.TP, s.perLeader)}
	f := s.byKey[key]
	if f == nil {
		f = &fetcher{
			Config: &s.config, set: s, key: key, wake: queue.NewSignal(),
			parts: map[cluster.TopicPartition]*fetchState{}, byID: map[partitionID]*fetchState{},
			logger: s.config.Logger.With("leader", key.leader, "fetcher", key.number),
			retry:  background.Retry{First: s.config.Backoff, Last: linkBackoffMax},
		}
		s.byKey[key] = f
		s.config.Runner.Go(f.run)
	}
	*order.Handle = Handle{f, order.TP}
	f.add(order, order.Sink.Position())
	f.next.abortIfStale(f.Runner.Now()) // an order shows that its leader runs
}

// SetPerLeader changes Config.PerLeader for new orders. Reassign applies it to the others.
func (s *Set) SetPerLeader(perLeader int) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed = s.perLeader != perLeader
	s.perLeader = perLeader
	return changed
}

// Reassign moves a partition to another fetcher if its number has changed. The old fetcher may still deliver a
// response, so successor replaces the sink.
func (s *Set) Reassign(h *Handle, successor func(Sink) Sink) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := h.fetcher; f != nil && f.key.number != fetcherNumber(h.tp, s.perLeader) {
		if order, _, fetching := f.orderOf(h.tp); fetching {
			order.Sink = successor(order.Sink)
			s.followLocked(order)
		}
	}
}

// Stop ends a handle's order, if it has one.
func (s *Set) Stop(h *Handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.stopLocked()
}

func (h *Handle) stopLocked() {
	if h.fetcher != nil {
		h.fetcher.remove(h.tp)
		*h = Handle{}
	}
}

// Answers has the times at which a fetcher has sent its last fetches of two kinds.
type Answers struct {
	Served    time.Time // the sinks have got the response, with any errors
	Throttled time.Time // the leader has withheld the response, because of a quota
}

// Answers returns those of a handle's fetcher.
func (s *Set) Answers(h *Handle) (at Answers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := h.fetcher; f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		at = f.answers
	}
	return at
}

// Rename changes Order.TopicID.
func (s *Set) Rename(h *Handle, id cluster.TopicID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := h.fetcher; f != nil {
		if order, next, fetching := f.orderOf(h.tp); fetching && order.TopicID != id {
			order.TopicID = id
			f.add(order, next)
		}
	}
}

// retire removes a fetcher without partitions. It reports false if the fetcher has got one since it
// was idle.
func (s *Set) retire(f *fetcher) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.parts) > 0 {
		return false
	}
	delete(s.byKey, f.key)
	return true
}
