package zkmode

import (
	"context"
	"errors"
	"sync"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// TopicListing reads from ZooKeeper which topics exist. The broker needs that while one of Apache's
// brokers is the controller: it does not say when it has announced everything, and leaves out
// partitions without a live replica (package metadata).
type TopicListing struct {
	*Broker
	Groups  *group.Coordinator
	listing sync.Mutex // held while it reads
}

// Begin starts to read in the background, unless a read is in progress.
func (s *TopicListing) Begin() {
	if !s.listing.TryLock() {
		return
	}
	s.Runner.Do(func() {
		defer s.listing.Unlock()
		if s.Metadata.Image().Current() {
			return
		}
		for retry := registry.Retry(); s.Running.Err() == nil; background.Sleep(s.Running, s.Runner, retry.Next()) {
			if s.compare(); s.Metadata.Image().Current() {
				return
			}
		}
	})
}

// compare compares the metadata with the topics in ZooKeeper. It has to be repeated if topics have
// changed in the meantime.
func (s *TopicListing) compare() {
	ctx, cancel := s.Runner.WithTimeout(s.Running, readTimeout)
	defer cancel()
	since := s.Metadata.Image()
	partitions, err := s.count(ctx, since)
	if err != nil {
		if ctx.Err() == nil {
			s.Logger.Warn("cannot read which topics exist; trying again", "error", err)
		}
		return
	}
	if change, complete := s.Metadata.Complete(since, partitions); complete {
		s.Groups.TopicsChanged(change.Image, change.Removed)
	}
}

// count returns the number of partitions of every topic, -1 for a topic whose znode is unreadable.
// It leaves out a topic that is being deleted and that the image lacks, because no announcement of it may follow.
func (s *TopicListing) count(ctx context.Context, image *metadata.Image) (map[string]int, error) {
	if err := s.Registry.Sync(ctx); err != nil { // or a topic that was just announced would count as deleted
		return nil, err
	}
	marked, err := s.Registry.TopicsMarkedDeleted(ctx) // first, because a mark outlasts its topic
	if err != nil && !errors.Is(err, registry.ErrNoNode) {
		return nil, err
	}
	names, err := s.Registry.Topics(ctx, false)
	if err != nil {
		return nil, err
	}
	assignments, err := s.Registry.TopicAssignments(ctx, names, false)
	partitions := make(map[string]int, len(names))
	for _, name := range names {
		partitions[name] = -1
		if assignment, readable := assignments[name]; readable {
			partitions[name] = len(assignment.Partitions)
		}
	}
	for _, name := range marked {
		if s.Config.DeleteTopics && image.Topic(name) == nil {
			delete(partitions, name)
		}
	}
	return partitions, err
}
