package api

import (
	"sync"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// After AddOffsetsToTxn, librdkafka 2.16 sends the offsets to the group's coordinator that it remembers. If that broker has
// left the metadata, it waits until any of its connections changes (its issue 5511), and then looks again if a second
// has passed. So the connection is closed if nothing follows for stuckProducerWait. Other clients are left alone.
const stuckProducerWait = 1500 * time.Millisecond

// librdkafka doubles its delay before each new connection, up to 10 s (reconnect.backoff.max.ms). So a producer that is
// only slow loses at most maxQuickCloses connections in one leader epoch, and more only after slowProducerWait.
const (
	maxQuickCloses   = 3
	slowProducerWait = 10 * time.Second
)

// maxFreedProducers limits the memory of stuckProducers. A producer that is forgotten connects once more.
const maxFreedProducers = 10_000

// stuckProducers remembers whose connections were closed, so that a producer that is only slow does not lose its
// connection in every transaction.
type stuckProducers struct {
	mu    sync.Mutex
	freed map[offsetsSender]closesInEpoch
	open  map[int64]*addedOffsets // by producer id, from AddOffsetsToTxn to EndTxn
}

// addedOffsets is a group's partition in an open transaction.
type addedOffsets struct {
	offsetsSender
	epoch cluster.LeaderEpoch // when it was added
	state func() (metadata.Partition, bool)
	aged  bool // guarded by stuckProducers.mu
}

// idleCloser is a wire.Request.
type idleCloser interface {
	DisconnectIfLast(after time.Duration, condition func() bool)
	FromLibrdkafka() bool
}

type offsetsSender struct {
	producerID int64
	partition  int32
}

type closesInEpoch struct {
	epoch cluster.LeaderEpoch
	count int
}

// begin notes that a producer is about to send offsets to the leader of a partition.
func (s *stuckProducers) begin(producerID int64, partition int32, state func() (metadata.Partition, bool)) {
	now, _ := state()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil || len(s.open) >= maxFreedProducers {
		s.open = map[int64]*addedOffsets{}
	}
	s.open[producerID] = &addedOffsets{offsetsSender: offsetsSender{producerID, partition}, epoch: now.LeaderEpoch, state: state}
}

// end notes the end of a transaction. A producer that commits has found the group's coordinator, so it needs no more
// quick closes in that leader epoch.
func (s *stuckProducers) end(producerID int64, commit bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	added := s.open[producerID]
	delete(s.open, producerID)
	if added == nil || !commit {
		return
	}
	if closes, found := s.freed[added.offsetsSender]; found && closes.epoch == added.epoch {
		s.freed[added.offsetsSender] = closesInEpoch{added.epoch, maxQuickCloses}
	}
}

// age forgets the transactions that were already open the last time. They have ended without an EndTxn here.
func (s *stuckProducers) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, added := range s.open {
		if added.aged {
			delete(s.open, id)
		}
		added.aged = true
	}
}

// watch closes a request's connection if the producer has offsets to send, and seems stuck after the request.
func (s *stuckProducers) watch(request idleCloser, producerID int64) {
	if added := s.added(producerID); added != nil && request.FromLibrdkafka() {
		s.checkLater(request, added, stuckProducerWait)
	}
}

func (s *stuckProducers) added(producerID int64) *addedOffsets {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open[producerID]
}

// checkLater repeats its check until the transaction or the connection ends, because the failover for which the producer
// waits may come after the first.
func (s *stuckProducers) checkLater(request idleCloser, added *addedOffsets, silence time.Duration) {
	s.mu.Lock() // the timer must not replace that of a later transaction
	defer s.mu.Unlock()
	if s.open[added.producerID] != added {
		return
	}
	request.DisconnectIfLast(stuckProducerWait, func() bool {
		state, found := added.state()
		if !found || s.added(added.producerID) != added {
			return false
		}
		if silence >= s.wait(added.producerID, added.partition, state.LeaderEpoch) && s.suspect(added.producerID, added.partition, state) {
			return true
		}
		s.checkLater(request, added, silence+stuckProducerWait)
		return false
	})
}

// wait returns how long a producer may be silent, given the leader epoch of its group's partition.
func (s *stuckProducers) wait(producerID int64, partition int32, epoch cluster.LeaderEpoch) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if closes := s.freed[offsetsSender{producerID, partition}]; closes.epoch == epoch && closes.count >= maxQuickCloses {
		return slowProducerWait
	}
	return stuckProducerWait
}

// suspect reports whether to close the connection of a silent producer, given the state of its group's partition:
// always during a failover, and once after each, because the producer may have been idle until the leader was back.
func (s *stuckProducers) suspect(producerID int64, partition int32, state metadata.Partition) bool {
	failover := len(state.Replicas) > 0 && (state.Leader != state.Replicas[0] || len(state.ISR) < len(state.Replicas))
	s.mu.Lock()
	defer s.mu.Unlock()
	sender := offsetsSender{producerID, partition}
	closes := s.freed[sender]
	if closes.epoch != state.LeaderEpoch {
		closes = closesInEpoch{epoch: state.LeaderEpoch}
	} else if !failover {
		return false
	}
	if s.freed == nil || len(s.freed) >= maxFreedProducers {
		s.freed = map[offsetsSender]closesInEpoch{}
	}
	closes.count++
	s.freed[sender] = closes
	return true
}
