package replication

import (
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// A consumer waits for fetch.min.bytes in many partitions that have too few records for it. An
// append counts the bytes of all these partitions on the producer's goroutine, so it must not read
// files.
func TestWaitingForMinBytesReadsNoFiles(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.kill(1)
	var reads atomic.Int32
	c.fs = vfs.WithFaults(vfs.OS(), func(op vfs.Operation, _ string) error {
		if op == vfs.OpRead {
			reads.Add(1)
		}
		return nil
	})
	c.restart(1)
	const partitions, appends = 20, 10
	size := int32(len(batchOf("a")))
	request := FetchRequest{Caller: Client, MaxWait: time.Hour, MinBytes: (partitions + appends) * size, MaxBytes: 1 << 20}
	for number := range int32(partitions) {
		tp := cluster.TopicPartition{Topic: "t", Partition: number}
		c.elect(tp, 1, ids(1))
		c.mustProduce(1, tp, "a")
		request.Parts = append(request.Parts, FetchPart{TP: tp, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1 << 20})
	}
	answered := make(chan []FetchResult, 1)
	c.brokers[1].manager.Fetch(request, func(results []FetchResult) { answered <- results })
	c.eventually("the fetch waits", func() bool { return waitersOf(c.brokers[1].manager) == partitions })
	reads.Store(0)
	for i := range appends {
		if len(answered) > 0 || reads.Load() > 0 {
			t.Fatalf("after %d appends: answered %v, %d reads", i, len(answered) > 0, reads.Load())
		}
		c.mustProduce(1, t0, "a")
	}
	select {
	case results := <-answered:
		for _, result := range results {
			_ = result.Slice.Close()
		}
	case <-time.After(time.Minute):
		t.Fatal("there are as many bytes as were asked for, and the fetch still waits")
	}
}
