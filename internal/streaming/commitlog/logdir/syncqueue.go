package logdir

import (
	"slices"
	"sync"
)

// SyncQueue lets the logs of a directory fsync in turns instead of all at the same time. An fsync
// costs about the same whatever it covers, so fewer and larger ones are better: while a log waits
// for its turn, it gets more appends that its fsync will cover. Small fsyncs in parallel, however,
// share the commits of the file system's journal, and waiting would only delay them.
//
// So a small fsync begins immediately, as long as all fsyncs in progress cover no more than
// parallelBytesMax bytes. Any other waits until all of them have ended. Then half of the waiting logs,
// those that came first, are the next turn. Slower were: one log at a time, two or three turns at
// once, all that wait at once, the largest log first, and sync_file_range before the fsync.
type SyncQueue struct {
	mu struct {
		sync.Mutex
		running int             // logs
		bytes   int64           // covered by them; full during a turn of logs that had waited
		waiting []chan struct{} // in the order in which they came; closed when it is their turn
	}
}

// ParallelSyncsMax bounds the logs in one turn. Each fsync takes a thread, and Go ends a process with 10,000 of them.
const ParallelSyncsMax = 64

const (
	parallelBytesMax = 32 << 10
	exclusive        = parallelBytesMax + 1
)

// Begin waits until a log may fsync about that many bytes. The caller passes the result to End.
func (t *SyncQueue) Begin(bytes int64) int64 {
	t.mu.Lock()
	if len(t.mu.waiting) == 0 && t.mu.running < ParallelSyncsMax && (t.mu.running == 0 || t.mu.bytes+bytes <= parallelBytesMax) {
		t.mu.running++
		t.mu.bytes += bytes
		t.mu.Unlock()
		return bytes
	}
	turn := make(chan struct{})
	t.mu.waiting = append(t.mu.waiting, turn)
	t.mu.Unlock()
	<-turn
	return exclusive
}

// End notes that a log's fsync has ended. The last one in progress starts the next turn.
func (t *SyncQueue) End(bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.running--
	t.mu.bytes -= bytes
	if t.mu.running > 0 {
		return
	}
	next := min((len(t.mu.waiting)+1)/2, ParallelSyncsMax)
	for _, turn := range t.mu.waiting[:next] {
		close(turn)
	}
	t.mu.waiting = slices.Delete(t.mu.waiting, 0, next)
	t.mu.running, t.mu.bytes = next, int64(next)*exclusive
}
