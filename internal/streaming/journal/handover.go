package journal

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// truncationLead is how much earlier than its election a truncation may be dated. The two are on different clocks.
const truncationLead = time.Second

// HandedOver reports whether the waves prove that the records which a replica has truncated at a time were never
// acknowledged: since the replica last led or was in sync, every change of the leader was orderly.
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
		later := func(tp cluster.TopicPartition) Decision { return nextDecision(tp, waves[i+1:]) }
		for _, change := range wave.Changes {
			named := change.Partitions[tp.Topic].Contains(tp.Partition)
			if (named || change.lacksNames()) && !change.orderly(tp, later) {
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

// orderly reports whether a partition's next leader is proven to have all that the old one has acknowledged, also with acks=1.
// A time without a leader is judged at its beginning, by the election in the later waves that ends it.
func (c *Change) orderly(tp cluster.TopicPartition, later sequel) bool {
	switch {
	case c.From < 0:
		return len(c.Preserved) > 0
	case c.To >= 0:
		return c.Drained || slices.Contains(c.Preserved, c.From)
	}
	preserved := later(tp).Preserved
	if c.Cause == Unrecorded && len(preserved) > 1 { // another member may have led in between
		return false
	}
	return slices.Contains(preserved, c.From)
}

// allOrderly reports whether the change is orderly for all its partitions.
func (c *Change) allOrderly(later sequel) bool {
	for topic, spans := range c.Partitions { // any order: all must be
		for _, span := range spans {
			for number := span.First; number <= span.Last; number++ {
				if !c.orderly(cluster.TopicPartition{Topic: topic, Partition: number}, later) {
					return false
				}
			}
		}
	}
	return c.Drained || (len(c.Partitions) > 0 && !c.lacksNames())
}

// nextDecision returns the first decision that names a partition, or the zero value.
func nextDecision(tp cluster.TopicPartition, waves []Wave) Decision {
	for i := range waves {
		for _, change := range waves[i].Changes {
			if change.Partitions[tp.Topic].Contains(tp.Partition) {
				return change.Decision
			}
		}
	}
	return Decision{}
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
