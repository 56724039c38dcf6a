package fetcher

import (
	"sync/atomic"

	"understudy/internal/streaming/cluster"
)

// A leader can answer pings and yet send no records: the network drops large packets, or its disk
// hangs when it is read. Its followers notice that no byte of a response arrives, and tell their broker's witness.

// stallAfter is how many checks, one in each Config.CheckEvery, must find no new byte. Checks are counted, not the time,
// so that a pause of this process is not held against the leader.
const stallAfter = 3

// stall watches the requests of one fetcher. Only the fetcher's loop uses it.
type stall struct {
	received int64
	quiet    int // checks in a row
	stalled  bool
	count    *atomic.Int32 // of the stalled fetchers of the same leader
}

// check is called while a response is awaited, with the bytes that the connection has received. One that has had none
// may queue with the clients of a healthy leader. held is for how many checks a leader may hold a fetch.
func (s *stall) check(received int64, held int) {
	if s.quiet++; received != s.received || received == 0 {
		s.received, s.quiet = received, 0
	}
	if !s.stalled && s.quiet >= stallAfter+held {
		s.stalled = true
		s.count.Add(1)
	}
}

// end is called after a response, and when there is nothing to fetch.
func (s *stall) end() {
	if s.stalled {
		s.count.Add(-1)
	}
	s.quiet, s.stalled = 0, false
}

func (s *Set) stallsOf(leader cluster.BrokerID) *atomic.Int32 {
	count, found := s.stalls.Load(leader)
	if !found {
		count, _ = s.stalls.LoadOrStore(leader, new(atomic.Int32))
	}
	return count.(*atomic.Int32)
}

// Stalled reports whether the set fetches partitions of a leader from which no records arrive. It takes no
// lock that a write to a disk may hold.
func (s *Set) Stalled(leader cluster.BrokerID) bool { return s.stallsOf(leader).Load() > 0 }
