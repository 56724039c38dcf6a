package lifecycle

import (
	"time"

	"understudy/internal/streaming/cluster"
)

// Claims reports whether a transaction that is open in a partition gets a marker from this id, or may still be continued
// by its producer.
//
// A power failure can take the record that has added the partition, and the producer does not know that. So it gets the
// time that its transaction would have had.
func (t *Transaction) Claims(now time.Time, p Producer, tp cluster.TopicPartition) bool {
	getsMarker := p.ID == t.ProducerID && !t.Status.ended() && t.has(tp)
	mayContinue := p == t.Producer() && now.Before(t.loadedAt.Add(max(t.Timeout, takeoverGrace)))
	return getsMarker || mayContinue
}
