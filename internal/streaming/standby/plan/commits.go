package plan

import (
	"maps"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/txn/lifecycle"
)

// A source acknowledges a commit before it writes the markers, and a marker can wait for any time. So a standby can have all
// records from before a time, and still lack the marker of an earlier commit. A failover aborts that transaction, and has to
// name a time before its commit.
//
// Such a commit has its record in the copy of __transaction_state. If the source has completed it, the missing marker is from
// after the standby's time, and the commit is earlier by at most its duration. Otherwise the record's offset shows its age.

// Commit is one whose marker the standby may lack.
type Commit struct {
	Partition int32          `json:"partition"` // of __transaction_state
	Pending   cluster.Offset `json:"pending"`   // of its last record; NoOffset: the source has written all markers
	TookMs    int64          `json:"took_ms"`   // from the decision to its last record, at most
}

// Commits finds those of some producers in a partition of __transaction_state.
type Commits struct {
	partition int32
	producers map[int64]bool
	latest    map[string]*decision // by transactional id, while its last record is Ongoing or PrepareCommit
	completed []decision
	lastMs    int64 // the timestamp of the last record
}

// decision has times of the source's clock.
type decision struct {
	pending    cluster.Offset // NoOffset before the decision, and after the markers
	fromMs     int64
	recordedMs int64
}

// NewCommits returns those of an empty log.
func NewCommits(partition int32, producers []int64) *Commits {
	c := &Commits{partition: partition, producers: map[int64]bool{}, latest: map[string]*decision{}}
	for _, id := range producers {
		c.producers[id] = true
	}
	return c
}

// Record takes the next state of a transactional id. The record's timestamp counts, because Kafka sets UpdateMs of a
// CompleteCommit before it sends the markers.
func (c *Commits) Record(offset cluster.Offset, timestampMs int64, id string, state *lifecycle.Metadata) {
	c.lastMs = timestampMs
	before := c.latest[id]
	delete(c.latest, id)
	if !c.producers[state.ProducerID] && !c.producers[state.PreviousID] {
		return
	}
	d := decision{pending: cluster.NoOffset, fromMs: timestampMs, recordedMs: timestampMs}
	switch {
	case before != nil && before.pending != cluster.NoOffset:
		d.fromMs = before.fromMs
	case state.StartMs >= 0 && (before == nil || state.Status == lifecycle.CompleteCommit): // compaction has removed the decision
		d.fromMs = state.StartMs
	}
	switch state.Status {
	case lifecycle.Ongoing:
		c.latest[id] = &d
	case lifecycle.PrepareCommit:
		d.pending = offset
		c.latest[id] = &d
	case lifecycle.CompleteCommit:
		c.completed = append(c.completed, d)
	}
}

// Within returns the pending commits, and the slowest one that may have been completed within a time.
func (c *Commits) Within(withinMs int64) (found []Commit) {
	for _, id := range slices.Sorted(maps.Keys(c.latest)) {
		if d := c.latest[id]; d.pending != cluster.NoOffset {
			found = append(found, Commit{c.partition, d.pending, max(d.recordedMs-d.fromMs, 0)})
		}
	}
	slowestMs := int64(-1)
	for _, d := range c.completed {
		if c.lastMs-d.recordedMs <= withinMs {
			slowestMs = max(slowestMs, d.recordedMs-d.fromMs, 0)
		}
	}
	if slowestMs >= 0 {
		found = append(found, Commit{c.partition, cluster.NoOffset, slowestMs})
	}
	return found
}

// Timeline has proofs of __transaction_state. A record at or after the end of one is later than its time.
type Timeline []Proof

// With adds the latest proof. It spaces the earlier ones by a share of their age, so that a long time needs few.
func (t Timeline) With(latest Proof) Timeline {
	const share = 8
	if latest.CompleteMs == 0 || len(t) > 0 && latest.CompleteMs <= t[len(t)-1].CompleteMs {
		return t
	}
	var kept Timeline
	for i, p := range t {
		next := latest
		if i+1 < len(t) {
			next = t[i+1]
		}
		crowded := len(kept) > 0 && next.CompleteMs-kept[len(kept)-1].CompleteMs < (latest.CompleteMs-next.CompleteMs)/share
		if !crowded && !slices.Equal(p.Ends, next.Ends) {
			kept = append(kept, p)
		}
	}
	return append(kept, latest)
}

// Before returns a time, up to completeMs, that is earlier than all commits. It returns 0 if it knows none.
func (t Timeline) Before(commits []Commit, completeMs int64) int64 {
	const skewMs = 1000 // between two coordinators of the source
	result := completeMs
	for _, c := range commits {
		beforeMs := completeMs
		if c.Pending != cluster.NoOffset {
			beforeMs = t.beforeRecord(c.Partition, c.Pending)
		}
		result = min(result, beforeMs-c.TookMs-skewMs)
	}
	return max(result, 0)
}

func (t Timeline) beforeRecord(partition int32, offset cluster.Offset) (timeMs int64) {
	for _, p := range t {
		if partition >= 0 && int(partition) < len(p.Ends) && p.Ends[partition] <= offset {
			timeMs = max(timeMs, p.CompleteMs)
		}
	}
	return timeMs
}
