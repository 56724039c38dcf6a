package fetcher

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/logdir"
)

// The log start in a fetch acknowledges a DeleteRecords, so a follower names only one that it has saved.
// The leader's retention moves the start in the same way, of many partitions in a row. So the fetcher
// does not wait for the disk: it goes on with the older start.

// acknowledgeStartLocked returns the log start for a request, and has a newer one saved.
func (f *fetcher) acknowledgeStartLocked(state *fetchState) cluster.Offset {
	switch {
	case state.replica == nil || !state.replica.Log().StartUnsaved():
		state.savedStart = state.next.LogStart
	case !state.unsaved:
		state.unsaved = true
		f.unsaved = append(f.unsaved, state)
		if !f.saving {
			f.saving = true
			f.Runner.Do(f.saveStarts)
		}
	}
	state.sentStart = state.savedStart
	return min(state.savedStart, state.next.LogStart) // a truncation can lower the start
}

// saveStarts saves log starts until none waits. Those that move during a write share the next one.
func (f *fetcher) saveStarts() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.unsaved) > 0 {
		states := f.unsaved
		f.unsaved = nil
		logs, starts := make([]*commitlog.Log, len(states)), make([]cluster.Offset, len(states))
		for i, state := range states {
			logs[i], starts[i], state.unsaved = state.replica.Log(), state.next.LogStart, false
		}
		f.mu.Unlock()
		errs := commitlog.SaveStarts(logs...)
		f.mu.Lock()
		for i, state := range states {
			if errs[i] == nil { // otherwise the log has failed, which ends its fetching
				state.savedStart = starts[i]
				f.listLocked(state)
			}
		}
	}
	f.saving = false
}

// syncFollowed fsyncs the durable logs that have grown since the last fetch, many at the same time.
// The next request waits for it.
func (f *fetcher) syncFollowed() {
	f.mu.Lock()
	states := f.unsynced
	f.unsynced = nil
	f.mu.Unlock()
	if len(states) == 0 {
		return
	}
	errs := make([]error, len(states))
	f.Runner.Each(len(states), logdir.ParallelSyncsMax, func(i int) { errs[i] = states[i].replica.Sync() })
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, state := range states {
		if errs[i] != nil && !state.removed {
			f.partFailedLocked(state, errs[i]) // delayed; afterwards it is in unsynced again
		}
	}
}

// buildSynced builds the next request when all logs are fsynced. Partitions may be added during an
// fsync, and then need one, too.
func (f *fetcher) buildSynced() *kmsg.FetchRequest {
	for {
		f.syncFollowed()
		if request := f.buildIfSynced(); request != nil {
			return request
		}
	}
}

// buildIfSynced returns nil if a log needs an fsync first.
func (f *fetcher) buildIfSynced() *kmsg.FetchRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.unsynced) > 0 {
		return nil
	}
	return f.buildLocked()
}

// noteUnsyncedLocked has a partition's log fsynced before the next request, if necessary.
func (f *fetcher) noteUnsyncedLocked(state *fetchState) {
	if state.replica != nil && state.replica.Durable() && state.replica.Log().SyncedOffset() < state.next.Offset {
		f.unsynced = append(f.unsynced, state)
	}
}

const (
	// diskPauseMin spares small writers a sleep, which would last much longer.
	diskPauseMin = 100 * time.Microsecond
	// diskPauseMax is far below the time after which a leader takes a follower for silent.
	diskPauseMax = 200 * time.Millisecond
)

// PauseForDisk waits for a sum of commitlog.Log.Backpressure. A leader's appends use the same bounds.
func PauseForDisk(ctx context.Context, runner background.Runner, pause time.Duration) {
	if pause >= diskPauseMin {
		background.Sleep(ctx, runner, min(pause, diskPauseMax))
	}
}

// slowPartition leaves a partition out of the fetches for its pause, so that acks=all of the others does not wait.
// It returns what the whole fetcher has to pause: a time that is too short for a fetch's wait, or too long.
func (f *fetcher) slowPartition(state *fetchState, pause time.Duration) (rest time.Duration) {
	if pause < time.Millisecond {
		return pause
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !state.removed && state.retryAt.IsZero() {
		f.delayLocked(state, min(pause, diskPauseMax))
	}
	return max(pause-diskPauseMax, 0)
}
