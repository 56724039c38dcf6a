package plan

import (
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/statemachine"
)

// After a failover, the logs lack the source's last records. Each leader seals its log before a client writes:
//
//   - It aborts the open transactions, and the transactional ids are forgotten. Otherwise a producer could commit a
//     transaction whose records are gone.
//   - It limits the groups' offsets to the cuts, because new records get the offsets of the lost ones.
//   - It removes the members of classic groups. One that knows no leader epochs would continue, and commit, beyond the cut.
//     Now it has to join again, and to ask for its offsets.
//
// What is missing follows from the log and the cuts, so the next leader can finish it.

// Cuts has Note.Cuts by topic.
type Cuts map[string][]cluster.Offset

// Of returns 0 for a partition that the standby lacks. A cut is not known if an earlier version has begun the failover.
func (c Cuts) Of(tp cluster.TopicPartition) (cut cluster.Offset, known bool) {
	if list := c[tp.Topic]; tp.Partition >= 0 && int(tp.Partition) < len(list) {
		return list[tp.Partition], true
	}
	return 0, len(c) > 0 && cluster.RulesOf(tp.Topic).Copied()
}

// Seal returns the batches that a log lacks at its end. Without open transactions or changes, it still ends with its last record.
func Seal(next cluster.Offset, known []producers.State, changes []statemachine.Record, nowMs int64) (batches []byte, err error) {
	add := func(batch record.Batch) {
		batch.SetBaseOffset(next)
		batches, next = append(batches, batch...), batch.NextOffset()
	}
	for _, p := range known {
		if p.TxnFirstOffset != cluster.NoOffset {
			add(record.BuildMarker(record.Marker{Type: record.Abort, CoordinatorEpoch: max(p.CoordinatorEpoch, 0)}, p.ProducerID, p.Epoch, 0, nowMs))
		}
	}
	const changesEach = 100
	for some := range slices.Chunk(changes, changesEach) {
		builder := record.NewBuilder(record.DefaultOptions())
		for _, c := range some {
			builder.Append(nowMs, c.Key, c.Value, c.Headers...)
		}
		batch, err := builder.Build()
		if err != nil {
			return nil, err
		}
		add(batch)
	}
	return batches, nil
}
