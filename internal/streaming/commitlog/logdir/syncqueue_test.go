package logdir

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// Logs fsync at the same time while their fsyncs cover little. After that, all logs wait for the
// fsyncs in progress. Each turn is for half of the waiting logs, in the order in which they came.
func TestTurns(t *testing.T) {
	const kib = 1 << 10
	sizes := []int64{10 * kib, 22 * kib, 1, 1, 40 * kib, 1, 1, 1, 1}
	synctest.Test(t, func(t *testing.T) {
		var turns SyncQueue
		begun := make(chan int, len(sizes))
		done := make([]chan struct{}, len(sizes))
		for i, size := range sizes {
			done[i] = make(chan struct{})
			go func() {
				turn := turns.Begin(size)
				begun <- i
				<-done[i]
				turns.End(turn)
			}()
			synctest.Wait()
		}
		for _, step := range []struct {
			done int // -1: none yet
			want string
		}{
			{-1, "0 1"},
			{0, ""},
			{1, "2 3 4 5"}, // half of seven
			{5, ""},
			{2, ""},
			{3, ""},
			{4, "6 7"}, // half of three
			{7, ""},
			{6, "8"},
			{8, ""},
		} {
			if step.done >= 0 {
				close(done[step.done])
				synctest.Wait()
			}
			now := map[int]bool{}
			for len(begun) > 0 {
				now[<-begun] = true
			}
			var got []string
			for i := range done {
				if now[i] {
					got = append(got, fmt.Sprint(i))
				}
			}
			if got := strings.Join(got, " "); got != step.want {
				t.Fatalf("after log %d: %q begin, want %q", step.done, got, step.want)
			}
		}
		if turns.mu.running != 0 || turns.mu.bytes != 0 || len(turns.mu.waiting) != 0 {
			t.Errorf("left: %d logs under way with %d bytes, %d waiting", turns.mu.running, turns.mu.bytes, len(turns.mu.waiting))
		}
	})
}

func TestTurnsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns SyncQueue
		const logs = 5 * ParallelSyncsMax
		begun := make(chan int64, logs)
		for range logs {
			go func() { begun <- turns.Begin(1) }()
		}
		most := 0
		for range logs {
			synctest.Wait()
			most = max(most, len(begun))
			turns.End(<-begun)
		}
		if most != ParallelSyncsMax {
			t.Errorf("%d fsyncs at the same time", most)
		}
	})
}
