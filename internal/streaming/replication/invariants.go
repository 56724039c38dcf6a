package replication

import "understudy/internal/streaming/cluster"

// broken is the partition.Broken of a replica.
func (h *hosted) broken(invariant string, left, right any) {
	h.m.violations.Report(h.m.logger, invariant, left, right, "topic", h.tp.Topic, "partition", h.tp.Partition)
}

// assertWithinLocked compares the replica's high watermark with the offsets of its log, which the replica does not have.
func (h *hosted) assertWithinLocked(logStart, logEnd cluster.Offset) {
	if h.held.Load() { // a restore may be replacing the log; continueAtEnd then tells the replica
		return
	}
	highWatermark := h.replica.HighWatermark()
	if highWatermark > logEnd {
		h.broken("high watermark <= log end", highWatermark, logEnd)
	}
	// A follower's can be below the start: it has deleted the records below 90, and a new leader that has not learned
	// of the last commits says 80. So can a standby's, within SkipTo.
	leadsOwnRecords := h.replica.IsLeader() && !h.m.closed.Load()
	if leadsOwnRecords && logStart > highWatermark {
		h.broken("log start <= leader's high watermark", logStart, highWatermark)
	}
}
