package lifecycle

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// Claim is what a coordinator says of a transaction that is open in a partition. Of several claims, the largest counts.
// Brokers exchange the numbers.
type Claim uint8

const (
	// Disclaimed: it gets no marker from this id, and its producer cannot commit it.
	Disclaimed Claim = iota
	// Committed: it was committed, and the partition has lost the marker. That had the next producer epoch.
	Committed
	// Claimed: it gets a marker, or its producer may still continue it.
	Claimed
)

// EndedIn is called after Restore with the partitions in the record before the last one.
func (t *Transaction) EndedIn(partitions []cluster.TopicPartition) { t.endedIn = partitions }

// Claim answers for a transaction of a producer that is open in a partition.
//
// A power failure can take the record that has added the partition, and the producer does not know that. So it gets the
// time that its transaction would have had.
//
// Only an epoch that is renewed identifies a transaction. Otherwise the one that is open may be the last one, whose marker
// is lost, or the next one, whose beginning is lost here and which was never committed.
func (t *Transaction) Claim(now time.Time, p Producer, tp cluster.TopicPartition) Claim {
	switch {
	case p.ID == t.ProducerID && !t.Status.ended() && t.has(tp):
		return Claimed
	case p == t.Producer() && now.Before(t.loadedAt.Add(max(t.Timeout, takeoverGrace))):
		return Claimed
	case p.ID == t.ProducerID && t.Status == CompleteCommit && t.renewed(p) && slices.Contains(t.endedIn, tp):
		return Committed
	}
	return Disclaimed
}
