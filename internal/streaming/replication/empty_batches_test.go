package replication

import (
	"slices"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
)

// Compaction has left only a batch without records. A consumer waits for records after it. When its
// time is over, it is led to the end of the log.
func TestConsumerWaitsAfterEmptyBatches(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, ids(1))
	log := c.brokers[1].logs.Get(t0)
	if _, err := log.AppendFollower(record.Placeholder(0, 1)); err != nil {
		t.Fatal(err)
	}
	c.elect(t0, 1, ids(1))
	fetch := func(maxWait time.Duration) <-chan FetchResult {
		answer := make(chan FetchResult, 1)
		c.brokers[1].manager.Fetch(FetchRequest{
			Caller: Client, MaxWait: maxWait, MinBytes: 1, MaxBytes: 1 << 20,
			Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1 << 20}},
		}, func(results []FetchResult) { answer <- results[0] })
		return answer
	}
	result := <-fetch(time.Millisecond)
	if result.Err != nil || result.Slice == nil || !result.Slice.IsBridge() || result.Slice.NextOffset() != 1 || result.HighWatermark != 1 {
		t.Fatalf("got %+v, want to be led to offset 1", result)
	}
	_ = result.Slice.Close()

	answer := fetch(time.Hour)
	if len(answer) > 0 {
		t.Fatal("there are no records, and the fetch does not wait")
	}
	c.mustProduce(1, t0, "a")
	result = <-answer
	data, err := result.Slice.ReadAll()
	must.NoError(t, err)
	_ = result.Slice.Close()
	if got := valuesOf(t, data); !slices.Equal(got, []string{"a"}) || record.Batch(data).BaseOffset() != 1 {
		t.Errorf("got %v from offset %d", got, record.Batch(data).BaseOffset())
	}
}
