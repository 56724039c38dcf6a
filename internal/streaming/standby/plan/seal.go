package plan

import (
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// After a failover, the logs lack the source's last records. Each leader seals its log before a client writes:
//
//   - It aborts the open transactions, and the transactional ids are forgotten. Otherwise a producer could commit a
//     transaction whose records are gone.
//   - It leaves out more offsets than the source can have used. Consumers and other systems may hold any of those. If new
//     records got them, a consumer that knows no leader epochs would skip these records.
//
// What is missing follows from the log alone, so the next leader can finish it.

const gapOffsets = record.GapOffsets

// Tail is the end of a log that is to be sealed.
type Tail struct {
	End       cluster.Offset
	Last      []byte // its last batch, if it has one
	Producers []producers.State
	Keys      [][]byte // that need a tombstone: the transactional ids
	Internal  bool     // no consumer holds its offsets
}

// Seal returns the batches that a log lacks, or nil if it is sealed.
func Seal(tail *Tail, state *State, nowMs int64) (batches []byte, err error) {
	next := tail.End
	add := func(batch record.Batch) {
		batch.SetBaseOffset(next)
		batches, next = append(batches, batch...), batch.NextOffset()
	}
	abort := func(producer int64, epoch int16, coordinator int32) {
		add(record.BuildMarker(record.Marker{Type: record.Abort, CoordinatorEpoch: max(coordinator, 0)}, producer, epoch, 0, nowMs))
	}
	for _, p := range tail.Producers {
		if p.TxnFirstOffset != cluster.NoOffset {
			abort(p.ProducerID, p.Epoch, p.CoordinatorEpoch)
		}
	}
	const keysEach = 100
	for keys := range slices.Chunk(tail.Keys, keysEach) {
		builder := record.NewBuilder(record.DefaultOptions())
		for _, key := range keys {
			builder.Append(nowMs, key, nil)
		}
		batch, err := builder.Build()
		if err != nil {
			return nil, err
		}
		add(batch)
	}
	last := record.Batch(tail.Last)
	hasGap := len(last) > 0 && last.ProducerID() == record.GapProducerID && last.LeaderEpoch() >= state.Floor
	if !tail.Internal && !hasGap {
		next = (next+cluster.Offset(state.Loss.Behind)+2*gapOffsets-1)/gapOffsets*gapOffsets - 1
		abort(record.GapProducerID, 0, 0) // for Apache's brokers, whose clients could hang at an empty batch
	}
	return batches, nil
}
