package group

import (
	"fmt"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// BenchmarkReplay reads commits of 100 groups, each for 100 partitions.
func BenchmarkReplay(b *testing.B) {
	var batches []record.Batch
	for group := range 100 {
		builder := record.NewBuilder(record.DefaultOptions())
		for partition := range int32(100) {
			offset := records.Offset{Offset: 1000, LeaderEpoch: 3, CommitMs: 1_700_000_000_000, ExpireMs: records.NoTimestamp}
			builder.Append(1, records.EncodeOffsetKey(fmt.Sprintf("group-%d", group),
				cluster.TopicPartition{Topic: "orders", Partition: partition}), records.EncodeOffset(&offset))
		}
		batch, err := builder.Build()
		must.NoError(b, err)
		batches = append(batches, batch)
	}
	i, commits := newImage(nil, nil), 0
	b.ReportAllocs()
	for b.Loop() {
		for _, batch := range batches {
			for r, err := range batch.Records(1 << 20) {
				if err == nil {
					err = i.Replay(batch, &r)
				}
				must.NoError(b, err)
				commits++
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(commits), "ns/commit")
}
