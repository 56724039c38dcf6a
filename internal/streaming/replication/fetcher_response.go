package replication

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// process handles a response. After an error the caller closes the connection.
//
// The connection reuses one buffer, so the records of the response are valid until the next request.
// That is why process asks the leader for other offsets only after it has appended all records.
func (f *fetcher) process(ctx context.Context, response *kmsg.FetchResponse) error {
	if code := response.ErrorCode; code != 0 {
		f.sessionID, f.sessionEpoch = 0, 0
		return kerr.ErrorForCode(code)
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
	var outOfRange []*fetchState
	var pause time.Duration
	for i := range response.Topics {
		topic := &response.Topics[i]
		for p := range topic.Partitions {
			part := &topic.Partitions[p]
			state := f.find(topic, part.Partition)
			switch {
			case state == nil:
			case part.ErrorCode == kerr.OffsetOutOfRange.Code:
				outOfRange = append(outOfRange, state)
			default:
				next, err := f.processPart(state, part)
				f.continueFrom(state, next, part.HighWatermark, err)
				pause += f.slowPartition(state, state.host.log.Backpressure(len(part.RecordBatches)))
			}
		}
	}
	for _, state := range outOfRange {
		next, err := f.resolveOutOfRange(ctx, state)
		f.continueFrom(state, next, 0, err)
	}
	f.m.pauseForDisk(ctx, pause)
	return nil
}

func (f *fetcher) find(topic *kmsg.FetchResponseTopic, partition int32) *fetchState {
	f.mu.Lock()
	defer f.mu.Unlock()
	var state *fetchState
	if f.version >= 13 {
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

// processPart appends or truncates. It returns the position of the next fetch.
func (f *fetcher) processPart(state *fetchState, part *kmsg.FetchResponseTopicPartition) (next position, err error) {
	if part.ErrorCode == kerr.OffsetMovedToTieredStorage.Code {
		return f.skipRemote(state)
	}
	if err := kerr.ErrorForCode(part.ErrorCode); err != nil {
		return next, err
	}
	if part.DivergingEpoch.Epoch >= 0 {
		return state.host.truncateDiverging(state, part)
	}
	next, err = state.host.appendFetched(state, part)
	if start := cluster.Offset(part.LogStartOffset); errors.Is(err, errBroken) && start == next.offset && state.host.log.StartOffset() < start {
		// The log does not end where the leader's batch begins. All of it differs from what the leader has
		// deleted, or may differ: see truncateDiverging.
		return state.host.truncateFollower(state, start, true)
	}
	return next, err
}

// continueFrom sets the position of the next fetch, or handles an error of the partition.
func (f *fetcher) continueFrom(state *fetchState, next position, highWatermark int64, err error) {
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
	state.lagging = highWatermark > int64(next.offset)
	if pause := f.m.throttles.pause(state); pause > 0 {
		f.delayLocked(state, pause)
	}
}

// errUnfollowed means that the replica's role or epoch has changed since the fetch.
var errUnfollowed = errors.New("the partition is no longer followed in this epoch")

// errBroken ends the fetching of a partition until its leader epoch grows.
var errBroken = errors.New("the partition cannot be fetched in this leader epoch")

// partFailedLocked either delays a partition, or removes it until the next LeaderAndIsr.
func (f *fetcher) partFailedLocked(state *fetchState, err error) {
	tp := state.host.tp
	if errors.Is(err, errUnfollowed) || errors.Is(err, errBroken) ||
		errors.Is(err, kerr.FencedLeaderEpoch) || errors.Is(err, kerr.KafkaStorageError) && state.host.log.Failed() != nil {
		f.logger.Info("fetching stopped", "topic", tp.Topic, "partition", tp.Partition, "leaderEpoch", state.epoch, "err", err)
		f.removeLocked(tp)
		return
	}
	if !state.retry.Failing() {
		level := slog.LevelDebug
		denied := errors.Is(err, kerr.TopicAuthorizationFailed)
		if denied || errors.Is(err, kerr.CorruptMessage) { // with that, none of the records were appended
			level = slog.LevelWarn
		}
		if denied && f.m.config.OnDenied != nil {
			f.m.config.OnDenied(f.key.leader)
		}
		f.logger.Log(context.Background(), level, "fetching delayed", "topic", tp.Topic, "partition", tp.Partition, "leaderEpoch", state.epoch, "err", err)
	}
	f.delayLocked(state, state.retry.Next())
}

func (f *fetcher) delayLocked(state *fetchState, pause time.Duration) {
	if state.retryAt.IsZero() {
		state.delayedAt = len(f.delayed)
		f.delayed = append(f.delayed, state)
	}
	state.retryAt = f.m.background.Now().Add(pause)
	f.listLocked(state)
}

// resolveOutOfRange finds the offset to continue from when the leader does not have the one
// fetched.
func (f *fetcher) resolveOutOfRange(ctx context.Context, state *fetchState) (position, error) {
	latest, _, err := f.listOffset(ctx, f.client.Do, state, timestampLatest)
	if err != nil {
		return position{}, err
	}
	if latest < state.host.log.EndOffset() {
		return state.host.truncateFollower(state, latest, false)
	}
	earliest, history, err := f.listOffset(ctx, f.client.Do, state, timestampEarliest)
	if err != nil {
		return position{}, err
	}
	if earliest > state.host.log.EndOffset() {
		next, err := state.host.truncateFollower(state, earliest, true)
		if err == nil {
			state.host.log.AdoptHistory(history)
		}
		return next, err
	}
	next := positionOf(state.host.log, state.epoch)
	next.offset = max(earliest, next.offset)
	return next, nil
}

// listOffset asks the leader. On the fetcher's connection, no fetch is in flight then.
func (f *fetcher) listOffset(
	ctx context.Context, ask func(context.Context, kmsg.Request) (kmsg.Response, error), state *fetchState, timestamp int64,
) (cluster.Offset, cluster.LogTail, error) {
	request := kmsg.NewPtrListOffsetsRequest()
	request.SetVersion(listOffsetsVersion)
	request.ReplicaID = int32(f.m.config.Self)
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition = state.host.tp.Partition
	part.CurrentLeaderEpoch = int32(state.epoch)
	part.Timestamp = timestamp
	topic := kmsg.ListOffsetsRequestTopic{Topic: state.host.tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}
	request.Topics = []kmsg.ListOffsetsRequestTopic{topic}

	ctx, cancel := f.m.background.WithTimeout(ctx, f.m.config.SocketTimeout)
	defer cancel()
	answer, err := ask(ctx, request)
	if err != nil {
		return 0, cluster.LogTail{}, err
	}
	response := answer.(*kmsg.ListOffsetsResponse)
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return 0, cluster.LogTail{}, errors.New("the leader's ListOffsets response is for another partition")
	}
	found := &response.Topics[0].Partitions[0]
	return cluster.Offset(found.Offset), cluster.LogTailIn(&found.UnknownTags), kerr.ErrorForCode(found.ErrorCode)
}
