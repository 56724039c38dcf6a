package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// A new controller of a large cluster reads for seconds. So it first reads the partitions of failed brokers, and
// elects for them. These are the early partitions. Then it reads the rest in chunks. Between two chunks it pauses
// (pause.go): an ISR that is held (shrink.go) shrinks only then.
//
// An election needs only the brokers, the partition and its topic's settings, so the usual code decides. While the model
// is partial:
//
//  1. Only early partitions are changed or announced (partitionsOn, Postpones). They have been read from the ensemble.
//     The hint only chooses them, so a wrong one can only delay an election.
//  2. No broker is told that it knows all topics (flushMetadata).
//  3. No inquiry begins, no move ends, and nothing is created or deleted (ask, mayEnd, Postpones).
//  4. The events about brokers keep their order. Otherwise the end of a verdict could overtake the end of the session
//     that has caused it, and a dead broker would count as live.
//  5. The one fact that other partitions can add is taken for true: an absent broker lingers (leavesEarly).
//
// The takeover then settles and announces all partitions, as if none had been early.
//
// Apache's broker that has just started takes a controller's first requests for complete. So with such brokers, the
// controller reads everything first.

// Hint is what this broker has heard from the last controller. It may be outdated or incomplete.
type Hint interface {
	Brokers() []cluster.Broker
	// TopicsInSyncOn returns the sorted names of the topics that have one of the brokers in an ISR.
	TopicsInSyncOn(ids []cluster.BrokerID) []string
}

// TakingOver reports whether the core has paused its takeover.
func (c *Core) TakingOver() bool { return c.Paused() && c.partial }

func (c *Core) namesOnlyEarly(request *kmsg.AlterPartitionRequest) bool {
	for _, asked := range request.Topics {
		t := c.byTopicID[asked.TopicID]
		if t == nil {
			return false
		}
		for _, part := range asked.Partitions {
			if p := t.partition(part.Partition); p == nil || !p.early {
				return false
			}
		}
	}
	return true
}

// pause lets other events in. Before the takeover continues, it elects for the brokers that have failed in that time.
func (t *takeover) pause(next func()) {
	if t.registrations().mixed {
		next()
		return
	}
	t.Core.pause(func() { t.electEarly(next) })
}

// electEarly reads the partitions of the brokers that have newly failed, and elects for them.
func (t *takeover) electEarly(next func()) {
	failed := t.newlyFailed()
	if len(failed) == 0 {
		next()
		return
	}
	names := t.hint.TopicsInSyncOn(failed)
	t.readTopics(names, func() {
		parts := t.mayBeEarly(names, failed)
		t.readStates(parts, func() {
			parts = filterPartitions(parts, (*partition).exists)
			for _, p := range parts {
				p.early = true
			}
			t.elect(parts, next)
		})
	})
}

// newlyFailed returns each broker at most once in a takeover.
func (t *takeover) newlyFailed() (failed []cluster.BrokerID) {
	if t.hint == nil || t.registrations().mixed {
		return nil
	}
	for _, b := range t.hint.Brokers() {
		if !t.served[b.ID] && (!t.live(b.ID) || t.health.Links.Count(b.ID) > 0) {
			t.served[b.ID] = true
			failed = append(failed, b.ID)
		}
	}
	return failed
}

// mayBeEarly returns the partitions of some topics that are on failed brokers, and not early yet. It leaves out the
// topics that have to get an id first, or are to be deleted.
func (t *takeover) mayBeEarly(names []string, failed []cluster.BrokerID) (parts []*partition) {
	for _, name := range names {
		found := t.topics[name]
		_, marked := slices.BinarySearch(t.deleted, name)
		if found == nil || found.id.IsZero() || marked {
			continue
		}
		for _, p := range found.partitions {
			if !p.early && slices.ContainsFunc(failed, p.has) {
				parts = append(parts, p)
			}
		}
	}
	return parts
}
