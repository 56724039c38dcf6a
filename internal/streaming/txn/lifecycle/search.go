package lifecycle

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// Open is a transaction that is open in a partition. Brokers exchange it in JSON.
type Open struct {
	ProducerID    int64  `json:"producer_id"`
	ProducerEpoch int16  `json:"producer_epoch"`
	Topic         string `json:"topic"`
	Partition     int32  `json:"partition"`
	First         Place  `json:"first"`
	// NotBeforeMs is a time before which it has not ended, or 0.
	NotBeforeMs int64 `json:"not_before_ms"`
}

// Producer returns the producer of its last batch.
func (o *Open) Producer() Producer { return Producer{ID: o.ProducerID, Epoch: o.ProducerEpoch} }

// TopicPartition returns where it is open.
func (o *Open) TopicPartition() cluster.TopicPartition {
	return cluster.TopicPartition{Topic: o.Topic, Partition: o.Partition}
}

// Outcome is what a coordinator's log shows of an Open transaction that no id claims. Of the outcomes in several logs,
// the largest counts. Brokers exchange the numbers.
type Outcome int

const (
	// Unrecorded: the log has no commit of it, and lacks no record that could be one.
	Unrecorded Outcome = iota
	// Unknown: it may have been committed.
	Unknown
	// Aborted: the partition has lost an abort marker.
	Aborted
	// Committed: the partition has lost a commit marker.
	Committed
)

// Search finds the Outcome of a transaction in the records of a coordinator's log, from the oldest on. The first marker that
// followed the transaction's first batch has ended it.
type Search struct {
	Open
	outcome Outcome // final unless it is Unrecorded
	// doubt: since the last record that is known to precede the transaction's end, its commit may have been missed.
	doubt bool
	// compacted: records are missing after the producer's last one. They can be its own only if a later one has replaced them.
	compacted bool
	before    *Metadata // the producer's last record; nil if that is not known
}

// Compacted takes a gap in the offsets, whose records were written up to a time.
func (s *Search) Compacted(untilMs int64) {
	s.before = nil
	s.compacted = s.compacted || untilMs >= s.NotBeforeMs
}

// Unreadable takes damaged records that were written up to a time.
func (s *Search) Unreadable(untilMs int64) {
	s.before = nil
	s.doubt = s.doubt || untilMs >= s.NotBeforeMs
}

// Take takes a record whose ProducerID or PreviousID is the producer's. It keeps m.
func (s *Search) Take(m *Metadata, receipts Receipts) {
	if s.outcome != Unrecorded {
		return
	}
	s.doubt, s.compacted = s.doubt || s.compacted, false
	marker, marked := receipts.find(s.First.Stream)
	switch ends := marked && marker.follows(s.First); {
	case ends && m.Status == CompleteCommit: // also in doubt: in the partition, this marker would have committed whatever was open
		s.outcome = Committed
	case ends && s.doubt:
		s.outcome = Unknown
	case ends:
		s.outcome = Aborted
	case marked, s.precedesEpoch(m):
		s.doubt = false
	case m.Status == CompleteCommit:
		s.takeCommitWithoutReceipt(m)
	}
	s.before = m
}

// precedesEpoch reports whether a record was written before the producer could use the transaction's epoch.
func (s *Search) precedesEpoch(m *Metadata) bool {
	grants := m.ProducerEpoch == s.ProducerEpoch && (m.Status == Empty || m.Renewed)
	return m.ProducerID == s.ProducerID && (m.ProducerEpoch < s.ProducerEpoch || grants)
}

// takeCommitWithoutReceipt judges by the Prepare record, which has the partitions. Only an epoch that is renewed identifies
// a transaction.
func (s *Search) takeCommitWithoutReceipt(m *Metadata) {
	switch prepared := s.before; {
	case prepared == nil, prepared.Producer() == s.Producer() && slices.Contains(prepared.Partitions, s.TopicPartition()):
		s.doubt = s.doubt || m.UpdateMs >= s.NotBeforeMs
	case prepared.Renewed && prepared.Producer() == Producer{ID: s.ProducerID, Epoch: s.ProducerEpoch + 1}:
		if slices.Contains(prepared.Partitions, s.TopicPartition()) {
			s.outcome = Committed
		}
	}
}

// Outcome is called after the last record. current reports that an id of this log still has the producer id. Otherwise
// the id may have expired, and compaction may have removed all its records.
func (s *Search) Outcome(current bool) Outcome {
	missed := s.doubt || (s.compacted && !current)
	if s.outcome == Unrecorded && missed {
		return Unknown
	}
	return s.outcome
}
