package compaction

import (
	"math"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// inflatedMax limits the size of a batch's records after decompression.
const inflatedMax = 1 << 30

// Filter decides which records of each batch remain. It gets all batches in order, from the log's
// start.
type Filter struct {
	// Keys has the newest offset of each key below End.
	Keys *KeyMap
	// End is the offset up to which Keys is complete. Later records are kept.
	End cluster.Offset
	// NowMs is the time of the cleaning. Tombstones and markers that this cleaning meets for the
	// first time may be removed after HorizonMs.
	NowMs, HorizonMs int64
	// LastBatches has the newest batch of each active producer. It is never removed, because it
	// holds the sequence number that the next batch must follow.
	LastBatches map[int64]LastBatch

	transactions *transactions
}

// LastBatch identifies a producer's newest batch.
type LastBatch struct {
	// Offset is the last offset of the newest batch with records; negative: the producer has
	// written only markers since the log's start.
	Offset cluster.Offset
	Epoch  int16
}

// FollowTransactions sets the log's aborted transactions. Call it before the first batch.
func (f *Filter) FollowTransactions(aborted []AbortedTransaction) {
	f.transactions = newTransactions(aborted)
}

// Clone returns a filter that continues from the same batch.
func (f *Filter) Clone() *Filter {
	clone := *f
	clone.transactions = &transactions{aborted: f.transactions.aborted, open: map[int64]*openTransaction{}}
	for producer, of := range f.transactions.open { // any order: into a map
		clone.transactions.open[producer] = new(*of)
	}
	return &clone
}

// KeepTombstones is called when records stay in the log that the filter has removed. From then on, tombstones
// and markers neither expire nor begin to age: those records may need them.
func (f *Filter) KeepTombstones() { f.NowMs, f.HorizonMs = math.MinInt64, record.NoHorizon }

// Apply returns the next batch with its remaining records, or nil if the batch can be removed.
func (f *Filter) Apply(batch record.Batch) (record.Batch, error) {
	if !batch.Control() {
		if f.transactions.data(batch) {
			return f.clean(batch, func(record.Record) bool { return false })
		}
		return f.clean(batch, f.keep(batch))
	}
	superfluous, err := f.transactions.marker(batch)
	if err != nil || !superfluous {
		return batch, err
	}
	horizonMs, met := batch.DeleteHorizon()
	return f.clean(batch, func(record.Record) bool { return !met || f.NowMs < horizonMs })
}

func (f *Filter) clean(batch record.Batch, keep func(record.Record) bool) (record.Batch, error) {
	kept, err := batch.Clean(inflatedMax, keep, f.HorizonMs)
	if err != nil || kept.Count() > 0 || f.isLast(batch) {
		return kept, err
	}
	return nil, nil
}

// keep returns the rule for the records of a batch. The newest record of a key remains. If it is a
// tombstone, it remains until its horizon has passed. Records without a key are removed.
func (f *Filter) keep(batch record.Batch) func(record.Record) bool {
	horizonMs, met := batch.DeleteHorizon()
	expired := met && horizonMs <= f.NowMs
	return func(r record.Record) bool {
		if r.Offset >= f.End {
			return true
		}
		if r.Key == nil || r.Value == nil && expired {
			return false
		}
		newest, known := f.Keys.Newest(r.Key)
		return !known || r.Offset >= newest
	}
}

func (f *Filter) isLast(batch record.Batch) bool {
	last, active := f.LastBatches[batch.ProducerID()]
	switch {
	case !active || batch.ProducerID() == record.NoProducerID:
		return false
	case last.Offset < 0:
		return batch.Control() && batch.ProducerEpoch() == last.Epoch
	default:
		return batch.LastOffset() == last.Offset
	}
}
