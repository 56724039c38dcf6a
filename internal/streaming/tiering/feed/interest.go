package feed

import (
	"maps"
	"sync"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/catalog"
)

// A broker's memory must depend on its own partitions. So a large shard drops the others, and skips their events from then on. If
// one of them is asked for after all, as for a new replica, the shard reads its part of the topic again.

const (
	unprunedMax  = 1000 // events; a smaller shard keeps everything
	interestLife = 10 * time.Minute
	sweepPause   = time.Minute
)

// interest has the partitions that were asked for, with the last time. Its lock comes after Feed.mu.
type interest struct {
	sync.Mutex
	asked   map[key]time.Time
	missed  map[*shard]bool // they have dropped such a partition
	sweptAt time.Time
}

func (s *shard) knows(k key) bool { return s != nil && !s.currentAt.IsZero() && !s.dropped[k] }

func (s *shard) restart(from cluster.Offset, earlier *shard) {
	*s = *newShard(from)
	s.earlier = earlier
}

// answeringLocked returns the shard that knows a partition, or else the one that will, or nil.
func (f *Feed) answeringLocked(p catalog.Partition) *shard {
	s, k := f.shardLocked(p), keyOf(p)
	f.interest.Lock()
	defer f.interest.Unlock()
	if f.interest.asked[k] = f.Runner.Now(); s == nil {
		return nil
	}
	if s.dropped[k] {
		f.interest.missed[s] = true
	}
	if s.earlier.knows(k) {
		return s.earlier
	}
	return s
}

// fitLocked makes a shard keep the partitions that this broker needs.
func (f *Feed) fitLocked(s *shard) {
	f.interest.Lock()
	defer f.interest.Unlock()
	if f.interest.missed[s] && !s.currentAt.IsZero() {
		delete(f.interest.missed, s)
		s.restart(0, new(*s))
	}
	if now := f.Runner.Now(); now.Sub(f.interest.sweptAt).Abs() >= sweepPause {
		f.interest.sweptAt = now
		maps.DeleteFunc(f.interest.asked, func(_ key, at time.Time) bool { return now.Sub(at) > interestLife })
	}
	if s.unpruned < unprunedMax {
		return
	}
	s.unpruned = 0
	for k := range s.copies {
		if _, asked := f.interest.asked[k]; !asked && !f.Hosts(k.topic, k.partition) {
			delete(s.copies, k)
			s.dropped[k] = true
		}
	}
}
