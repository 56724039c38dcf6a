package producers

import (
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func TestBatchesInFlightToAFormerLeaderStayKnown(t *testing.T) {
	batch := func(epoch int16, sequence int32, leaderEpoch cluster.LeaderEpoch) record.Batch {
		options := record.DefaultOptions()
		options.ProducerID, options.ProducerEpoch, options.BaseSequence = 9, epoch, sequence
		builder := record.NewBuilder(options)
		builder.Append(5, nil, nil)
		built, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		built.SetBaseOffset(cluster.Offset(sequence))
		built.SetLeaderEpoch(leaderEpoch)
		return built
	}
	var table Table
	for sequence := range int32(50) { // ten batches under each leader
		table.Update(batch(0, sequence, cluster.LeaderEpoch(sequence/10)), nil, 0)
	}
	for sequence := range int32(51) {
		original, known := table.Duplicate(batch(0, sequence, 4))
		if want := sequence >= 10 && sequence%10 >= WindowSize; known != want || known && original.LastOffset != cluster.Offset(sequence) {
			t.Errorf("sequence %d: known %v, at offset %d", sequence, known, original.LastOffset)
		}
	}
	table.Update(batch(0, 25+carriedSpan, 4), nil, 0)
	if _, known := table.Duplicate(batch(0, 25, 4)); known {
		t.Error("a batch is known although its sequence may recur")
	}
	table.Update(batch(1, 0, 5), nil, 0)
	if _, known := table.Duplicate(batch(1, 39, 5)); known {
		t.Error("a batch of an earlier producer epoch is known")
	}
}
