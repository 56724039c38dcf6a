package feed

import (
	"errors"
	"maps"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/catalog"
)

var hosted, foreign = catalog.Partition{TopicID: cluster.TopicID{1}}, catalog.Partition{TopicID: cluster.TopicID{2}}

// largeFeed returns a feed with one shard, and a function that answers its next fetch. Both partitions have copies in all states.
func largeFeed(t *testing.T) (f *Feed, fetch func()) {
	builder := record.NewBuilder(record.DefaultOptions())
	for i := range cluster.Offset(unprunedMax) {
		for _, p := range []catalog.Partition{hosted, foreign} {
			for _, event := range catalog.Expired(p, catalog.SegmentID{byte(i), byte(i >> 8)}, i+1)[:1+i%4] {
				event.Segment.Time = int64(event.State) + 1
				builder.Append(0, nil, event.Encode())
			}
		}
	}
	batch, err := builder.Build()
	must.NoError(t, err)
	f = &Feed{
		Config:   Config{Runner: background.New(), OnLoaded: func() {}, Hosts: func(id cluster.TopicID, _ int32) bool { return id == hosted.TopicID }},
		interest: interest{asked: map[key]time.Time{}, missed: map[*shard]bool{}},
		shards:   []*shard{newShard(0)}, changed: make(chan struct{}),
	}
	return f, func() {
		reader, part := sink{feed: f, shard: f.shards[0]}, kmsg.NewFetchResponseTopicPartition()
		if part.HighWatermark = int64(batch.NextOffset()); reader.next == 0 {
			part.RecordBatches = batch
		}
		_, err := reader.Take(fetcher.Fetched{FetchResponseTopicPartition: &part, From: reader.Position(), Asked: time.Now()})
		must.NoError(t, err)
	}
}

func TestOtherBrokersCopiesAreReadOnlyOnDemand(t *testing.T) {
	f, fetch := largeFeed(t)
	finished := func(p catalog.Partition) (count int) {
		if errors.Is(f.View(p, func(c *catalog.Copies) { count = len(c.Finished()) }), ErrLoading) {
			return -1
		}
		return count
	}
	for i, want := range []int{-1, -1, unprunedMax / 4, unprunedMax / 4} {
		if fetch(); finished(hosted) != unprunedMax/4 || finished(foreign) != want {
			t.Errorf("after fetch %d: %d own copies, and %d others", i, finished(hosted), finished(foreign))
		}
	}
}

func TestOnlyAWholeSnapshotOfTheSameTopicCounts(t *testing.T) {
	f, fetch := largeFeed(t)
	fetch()
	s, id := f.shards[0], cluster.TopicID{9}
	data := s.snapshot(id)
	if got := decodeSnapshot(id, data); got.next != s.next || !reflect.DeepEqual(got.copies, s.copies) || !maps.Equal(got.dropped, s.dropped) {
		t.Error("the snapshot differs from its shard")
	}
	if decodeSnapshot(cluster.TopicID{8}, data).next != 0 {
		t.Error("the snapshot of another topic counts")
	}
	for end := 64; end < len(data); end += 1 + (len(data)-end)/100 {
		if !MayBeSnapshot(data[:end], int64(len(data))) {
			t.Fatalf("reading would stop after %d of %d bytes", end, len(data))
		}
	}
	if MayBeSnapshot(append(data[:len(data):len(data)], make([]byte, 100)...), 1<<30) {
		t.Error("reading would continue in zeros")
	}
	if data[len(data)/2] ^= 1; decodeSnapshot(id, data).next != 0 {
		t.Error("a damaged snapshot counts")
	}
}
