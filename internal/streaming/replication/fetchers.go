package replication

import (
	"sync"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
)

// fetchers has the fetchers for all leaders that this broker follows. It assigns each followed
// partition to one of them.
type fetchers struct {
	m *Manager

	mu        sync.Mutex
	byKey     map[fetcherKey]*fetcher
	perLeader int // the current Config.NumFetchers
	closed    bool
}

func (s *fetchers) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// follow gives partitions to their fetchers, and starts those that are missing.
func (s *fetchers) follow(orders []followOrder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, order := range orders {
		s.followLocked(order)
	}
}

func (s *fetchers) followLocked(order followOrder) {
	if s.closed || order.host.log.Failed() != nil { // LogDirFailed may have run already
		return
	}
	key := fetcherKey{order.leader, fetcherNumber(order.host.tp, s.perLeader)}
	f := s.byKey[key]
	if f == nil {
		f = &fetcher{
			m: s.m, key: key, wake: queue.NewSignal(),
			parts: map[cluster.TopicPartition]*fetchState{}, byID: map[partitionID]*fetchState{},
			logger: s.m.logger.With("leader", key.leader, "fetcher", key.number),
			retry:  background.Retry{First: s.m.config.FetchBackoff, Last: linkBackoffMax},
		}
		s.byKey[key] = f
		s.m.background.Go(f.run)
	}
	order.host.fetcher = f
	f.add(order)
}

// SetNumFetchers changes Config.NumFetchers, and moves partitions to their new fetchers.
func (m *Manager) SetNumFetchers(perLeader int) {
	if !m.fetchers.setPerLeader(perLeader) {
		return
	}
	for _, h := range m.partitions.all() {
		m.fetchers.reassign(h)
	}
}

func (s *fetchers) setPerLeader(perLeader int) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed = s.perLeader != perLeader
	s.perLeader = perLeader
	return changed
}

// reassign moves a partition to another fetcher if its number has changed.
func (s *fetchers) reassign(h *hosted) {
	defer h.beginWrite().Add(-1)
	h.role.Lock() // no response is being appended
	defer h.role.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := h.fetcher; f != nil && f.key.number != fetcherNumber(h.tp, s.perLeader) {
		if order, fetching := f.handOver(h); fetching {
			s.followLocked(order)
		}
	}
}

// stop removes a partition from its fetcher, if it has one. A response that is being processed may
// still be appended, unless the caller changes the role.
func (s *fetchers) stop(h *hosted) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.fetcher != nil {
		h.fetcher.remove(h.tp)
		h.fetcher = nil
	}
}

// rename changes the topic id by which a partition is fetched; zero fetches it by name.
func (s *fetchers) rename(h *hosted, id cluster.TopicID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.fetcher != nil {
		h.fetcher.rename(h.tp, id)
	}
}

// retire removes a fetcher without partitions. It reports false if the fetcher has got one since it
// was idle.
func (s *fetchers) retire(f *fetcher) bool {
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
