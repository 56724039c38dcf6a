package fetcher

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

// rest is the work of a response that has to wait. The connection may reuse one buffer, so the leader is asked for
// other offsets only after all records are appended.
type rest struct {
	outOfRange []*fetchState
	pause      time.Duration
}

func (r rest) waits() bool { return len(r.outOfRange) > 0 || r.pause >= diskPauseMin }

// take gives a response to the sinks.
func (f *fetcher) take(response *kmsg.FetchResponse) (r rest, err error) {
	if code := response.ErrorCode; code != 0 {
		f.sessionID, f.sessionEpoch = 0, 0
		return r, kerr.ErrorForCode(code)
	}
	f.retry.Succeeded()
	switch {
	case response.SessionID == 0: // the leader has no room for a session
		f.sessionID, f.sessionEpoch = 0, 0
	case f.sessionEpoch == 1<<31-1:
		f.sessionID, f.sessionEpoch = response.SessionID, 1
	default:
		f.sessionID, f.sessionEpoch = response.SessionID, f.sessionEpoch+1
	}
	if response.ThrottleMillis > 0 && len(response.Topics) == 0 {
		f.noteThrottled(response.ThrottleMillis)
		return r, nil
	}
	f.forgone -= min(f.forgone, (f.TotalMaxBytes-f.forgone)/8)
	for i := range response.Topics {
		topic := &response.Topics[i]
		for p := range topic.Partitions {
			part := &topic.Partitions[p]
			state := f.find(response.Version, topic, part.Partition)
			switch {
			case state == nil:
			case part.ErrorCode == kerr.OffsetOutOfRange.Code:
				r.outOfRange = append(r.outOfRange, state)
			default:
				next, err := state.Sink.Take(Fetched{part, state.next, f.asked, f.breaks})
				f.continueFrom(state, next, part.HighWatermark, err)
				if state.replica != nil {
					r.pause += f.slowPartition(state, state.replica.Log().Backpressure(len(part.RecordBatches)))
				}
			}
		}
	}
	if len(r.outOfRange) == 0 {
		f.noteAnswered()
	}
	return r, nil
}

func (f *fetcher) finish(ctx context.Context, r rest) {
	for _, state := range r.outOfRange {
		leader := peers.Partition{Ask: f.ask, TP: state.TP, Epoch: state.Epoch, Replica: f.ReplicaID}
		next, err := state.Sink.OutOfRange(ctx, state.next, leader)
		f.continueFrom(state, next, 0, err)
	}
	if len(r.outOfRange) > 0 {
		f.noteAnswered()
	}
	PauseForDisk(ctx, f.Runner, r.pause)
}

func (f *fetcher) noteAnswered() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answers.Served = f.asked
}

// noteThrottled makes the next fetches smaller. Kafka 2.0 to 2.4 never serves one that exceeds the quota of its whole window
// (KAFKA-9677). The pause is the time for the excess, so the result is about half of what fits.
func (f *fetcher) noteThrottled(pauseMs int32) {
	const windowMs, leastBytes = 10_000, 4 << 10
	size := int64(f.TotalMaxBytes-f.forgone) * (windowMs / 2) / (windowMs + int64(pauseMs))
	f.forgone = max(f.TotalMaxBytes-int32(max(size, leastBytes)), 0)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answers.Throttled = f.asked
}

// ask uses the fetcher's connection between two fetches.
func (f *fetcher) ask(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := f.Runner.WithTimeout(ctx, f.Timeout)
	defer cancel()
	return f.client.Do(ctx, request)
}

func (f *fetcher) find(version int16, topic *kmsg.FetchResponseTopic, partition int32) *fetchState {
	f.mu.Lock()
	defer f.mu.Unlock()
	var state *fetchState
	if version > fetchVersionWithoutID {
		state = f.byID[partitionID{topic.TopicID, partition}]
	} else {
		state = f.parts[cluster.TopicPartition{Topic: topic.Topic, Partition: partition}]
	}
	// The response does not apply to a partition that has changed since the request.
	if state == nil || !state.session || state.sent != state.next {
		return nil
	}
	return state
}

// continueFrom sets the position of the next fetch, or handles an error of the partition.
func (f *fetcher) continueFrom(state *fetchState, next Position, highWatermark int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if state.removed {
		return
	}
	if err != nil {
		f.partFailedLocked(state, err)
		return
	}
	state.retry.Succeeded()
	if state.next != next {
		state.next = next
		f.listLocked(state)
		f.noteUnsyncedLocked(state)
	}
	state.lagging = highWatermark > int64(next.Offset)
	if pause := state.throttle(); pause > 0 {
		f.delayLocked(state, pause)
	}
}

// partFailedLocked either delays a partition, or ends its order.
func (f *fetcher) partFailedLocked(state *fetchState, err error) {
	tp := state.TP
	if state.replica != nil && state.replica.Ends(err) {
		level := slog.LevelInfo
		if errors.Is(err, kerr.FencedLeaderEpoch) { // the leader has heard of an election first
			level = slog.LevelDebug
		}
		f.logger.Log(context.Background(), level, "fetching stopped", "topic", tp.Topic, "partition", tp.Partition, "leaderEpoch", state.Epoch, "err", err)
		f.removeLocked(tp)
		return
	}
	if !state.retry.Failing() {
		level := slog.LevelDebug
		denied := errors.Is(err, kerr.TopicAuthorizationFailed)
		if denied || errors.Is(err, kerr.CorruptMessage) { // with that, none of the records were appended
			level = slog.LevelWarn
		}
		if denied && f.OnDenied != nil {
			f.OnDenied(f.key.leader)
		}
		f.logger.Log(context.Background(), level, "fetching delayed", "topic", tp.Topic, "partition", tp.Partition, "leaderEpoch", state.Epoch, "err", err)
	}
	f.delayLocked(state, state.retry.Next())
}

func (f *fetcher) delayLocked(state *fetchState, pause time.Duration) {
	if state.retryAt.IsZero() {
		state.delayedAt = len(f.delayed)
		f.delayed = append(f.delayed, state)
	}
	state.retryAt = f.Runner.Now().Add(pause)
	f.listLocked(state)
}
