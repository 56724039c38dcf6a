package kafka4

import (
	"maps"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

func TestASimpleGroupIsForgottenWithItsLastOffset(t *testing.T) {
	var l Loader
	value := records.EncodeOffset(&records.Offset{})
	write := func(group string, partition int32, value []byte, producer int64) {
		options := record.DefaultOptions()
		options.ProducerID, options.Transactional = producer, producer != noTransaction
		builder := record.NewBuilder(options)
		builder.Append(0, records.EncodeOffsetKey(group, cluster.TopicPartition{Topic: "t", Partition: partition}), value)
		batch, err := builder.Build()
		must.NoError(t, err)
		must.NoError(t, l.Batch(batch))
	}
	for _, group := range []string{"expired", "partly expired", "returned", "aborted later"} {
		write(group, 0, value, noTransaction)
	}
	write("partly expired", 1, value, noTransaction)
	for _, group := range []string{"expired", "partly expired", "returned"} {
		write(group, 0, nil, noTransaction)
	}
	write("returned", 0, value, noTransaction)
	write("aborted", 0, value, 7)
	write("aborted later", 0, value, 7)
	write("committed", 0, value, 8)
	must.NoError(t, l.Batch(record.BuildMarker(record.Marker{Type: record.Abort}, 7, 0, 0, 0)))
	must.NoError(t, l.Batch(record.BuildMarker(record.Marker{Type: record.Commit}, 8, 0, 0, 0)))
	l.Prune()
	got, want := slices.Sorted(maps.Keys(l.simple.groups)), []string{"aborted later", "committed", "partly expired", "returned"}
	if !slices.Equal(got, want) || len(l.classic)+len(l.simple.open)+len(l.simple.emptied) > 0 {
		t.Errorf("it keeps %v, want %v: %+v", got, want, l)
	}
}
