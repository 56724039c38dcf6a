package replication

import (
	"math"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// offsetsBefore answers ListOffsets 0, which is older than the timestamps of records.
func (m *Manager) offsetsBefore(replica cluster.BrokerID, part *ListOffsetsPart, ticket *commitlog.Ticket, mayWait bool) ([]cluster.Offset, error) {
	end := ListOffsetsPart{TP: part.TP, CurrentLeaderEpoch: part.CurrentLeaderEpoch, Timestamp: timestampLatest}
	if part.Timestamp == timestampEarliest {
		end.Timestamp = timestampEarliest
	}
	limit := m.listOffset(replica, ReadUncommitted, &end, ticket, mayWait, time.Time{})
	if limit.Err != nil || part.MaxOffsets <= 0 {
		return nil, limit.Err
	}
	h, err := m.usable(part.TP)
	if err != nil || part.Timestamp == timestampEarliest {
		return []cluster.Offset{limit.Offset}, err
	}
	before := part.Timestamp
	if before == timestampLatest || before >= m.background.Now().UnixMilli() {
		before = math.MaxInt64
	}
	offsets, err := commitlog.Reader{Log: h.log, MayWait: mayWait, Ticket: ticket}.BoundsBefore(before)
	for i := range offsets {
		offsets[i] = min(offsets[i], limit.Offset)
	}
	offsets = slices.Compact(offsets)
	slices.Reverse(offsets)
	return offsets[:min(len(offsets), part.MaxOffsets)], err
}
