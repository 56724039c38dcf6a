package group

import (
	"math/rand/v2"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// TestCommitsAreDecodedLate replays random logs with plain and transactional commits, tombstones
// and ends of transactions. The offsets must be the same as when each record is decoded at once.
func TestCommitsAreDecodedLate(t *testing.T) {
	tps := []cluster.TopicPartition{{Topic: "a"}, {Topic: "a", Partition: 1}, {Topic: "b"}}
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		late, atOnce := newImage(nil, nil), newImage(nil, nil)
		for n := range int64(30) {
			producer := random.Int64N(2)
			if random.IntN(5) == 0 {
				committed := random.IntN(2) == 0
				late.EndTransaction(producer, committed)
				atOnce.EndTransaction(producer, committed)
				continue
			}
			r := record.Record{Key: records.EncodeOffsetKey("g", tps[random.IntN(len(tps))])}
			if random.IntN(4) > 0 {
				r.Value = records.EncodeOffset(&records.Offset{Offset: n, ExpireMs: records.NoTimestamp})
			}
			options := record.DefaultOptions()
			if random.IntN(2) == 0 {
				options.ProducerID, options.ProducerEpoch, options.BaseSequence, options.Transactional = producer, 0, 0, true
			}
			builder := record.NewBuilder(options)
			builder.Append(0, r.Key, r.Value)
			batch, err := builder.Build()
			must.NoError(t, err)
			for _, i := range []*image{late, atOnce} {
				must.NoError(t, i.Replay(batch, &r))
			}
			must.NoError(t, atOnce.commits.settle())
		}
		must.NoError(t, late.Finish())
		for _, tp := range tps {
			got, found := late.group("g").offsets.Get(tp)
			want, exists := atOnce.group("g").offsets.Get(tp)
			if got != want || found != exists {
				t.Fatalf("seed %d: %s: got %+v, %v, want %+v, %v", seed, tp, got, found, want, exists)
			}
		}
	}
}
