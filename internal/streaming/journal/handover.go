package journal

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// truncationLead is how much earlier than its election a truncation may be dated. The two are on different clocks.
const truncationLead = time.Second

// HandedOver reports whether the waves prove that the records which a replica has truncated at a time were never
// acknowledged: since the replica last led or was in sync, every leader has drained before it was replaced.
func HandedOver(waves []Wave, tp cluster.TopicPartition, replica cluster.BrokerID, at time.Time) bool {
	for i := range slices.Backward(waves) {
		wave := &waves[i]
		if wave.At.After(at.Add(truncationLead)) {
			continue
		}
		nextMissing := i+1 < len(waves) && waves[i+1].Sequence != wave.Sequence+1
		if nextMissing || wave.Omitted > 0 {
			return false
		}
		agreed := false
		for _, change := range wave.Changes {
			named := change.Partitions[tp.Topic].Contains(tp.Partition)
			if !change.Drained && (named || change.lacksNames()) {
				return false
			}
			// After the truncation, the replica can be in sync again before the next election.
			followed := slices.Contains(change.Replicas, Replica{replica, Ready}) && !wave.At.After(at)
			agreed = agreed || (named && (change.From == replica || followed))
		}
		if agreed {
			return true
		}
	}
	return false
}

// lacksNames reports whether some of the change's partitions did not fit into the journal.
func (c *Change) lacksNames() bool {
	named := 0
	for _, spans := range c.Partitions { // any order: a sum
		for _, span := range spans {
			named += int(span.Last-span.First) + 1
		}
	}
	return named < c.Count
}
