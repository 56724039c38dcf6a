// Package leftover deletes the replicas that were moved off a broker while it was away, and so missed the controller's
// request. They would take room forever.
// If only a link was broken, such a replica may still lead, and has to resign first.
//
// The assignment alone proves nothing: after a restore of the ensemble or an unclean election, such a log can be the
// only copy. So the leader must confirm that it has the records, as it does for a follower (KIP-101).
package leftover

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
)

const (
	// stepEvery is how often a Sweeper looks whether the metadata have changed.
	stepEvery = time.Second
	// stepTimeout bounds the requests of one step.
	stepTimeout = time.Minute
)

// Sweeper runs on every broker, and has the parts of it that it uses.
type Sweeper struct {
	Self     cluster.BrokerID
	Logs     *commitlog.Manager
	Metadata *metadata.Cache
	Peers    peers.Network
	Delete   func(l *commitlog.Log, epoch cluster.LeaderEpoch, shared cluster.Offset) error // see replication.Manager.DeleteLeftover
	Resign   func(tp cluster.TopicPartition, epoch cluster.LeaderEpoch)                     // ends a leadership from before that epoch
	Logger   *slog.Logger
}

// Run works until ctx ends.
func (s *Sweeper) Run(ctx context.Context) {
	ticker := time.NewTicker(stepEvery)
	defer ticker.Stop()
	var done *metadata.Image // all leaders have answered for it
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if image := s.Metadata.Image(); image != done && image.Current() && s.step(ctx, image) {
			done = image
		}
	}
}

// step reports whether all leaders have answered.
func (s *Sweeper) step(ctx context.Context, image *metadata.Image) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	answered = true
	for _, l := range s.Logs.All() { // first, because a leader below may not answer
		if p, found := image.Partition(l.TopicPartition()); found && s.hasMoved(l, &p, image) {
			s.Resign(l.TopicPartition(), p.LeaderEpoch)
		}
	}
	for _, l := range s.Logs.All() {
		p, found := image.Partition(l.TopicPartition())
		if !found || !s.hasMoved(l, &p, image) {
			l.SetOnlyCopy(false)
			continue
		}
		if !image.Alive(p.Leader) {
			continue
		}
		shared, err := s.shared(ctx, l, &p)
		if err != nil {
			answered = false
			s.Logger.Debug("cannot compare a replica that has moved away with its leader", "folder", l.Path(), "error", err)
			continue
		}
		confirmed := holdsAll(l.LocalStartOffset(), l.HighWatermark(), l.EndOffset(), shared, p.LeaderEpoch.FollowsGap(l.LatestEpoch()))
		if !confirmed && !l.OnlyCopy() {
			s.Logger.Warn("a replica that has moved away may have the only copy of acknowledged records", "folder", l.Path())
		}
		if l.SetOnlyCopy(!confirmed); confirmed && len(p.ISR) >= len(p.Replicas) {
			if err := s.Delete(l, p.LeaderEpoch, shared); err != nil {
				s.Logger.Warn("cannot delete a replica that has moved away", "folder", l.Path(), "error", err)
			}
		}
	}
	return answered
}

func (s *Sweeper) hasMoved(l *commitlog.Log, p *metadata.Partition, image *metadata.Image) bool {
	return !slices.Contains(p.Replicas, s.Self) && !l.TopicID().IsZero() && l.TopicID() == image.TopicID(l.TopicPartition().Topic)
}

// shared returns the offset below which the leader has had the same records as a log, or NoOffset if that is not known.
func (s *Sweeper) shared(ctx context.Context, l *commitlog.Log, p *metadata.Partition) (cluster.Offset, error) {
	end := l.EndOffset()
	if end == l.LocalStartOffset() {
		return end, nil
	}
	epoch, err := commitlog.Reader{Log: l, MayWait: true}.ReadEpoch(end - 1)
	if err != nil || epoch == cluster.NoLeaderEpoch {
		return cluster.NoOffset, nil //nolint:nilerr // asking again does not help
	}
	tp := l.TopicPartition()
	request := &kmsg.OffsetForLeaderEpochRequest{
		Version: 4, ReplicaID: int32(s.Self),
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
			{Partition: tp.Partition, CurrentLeaderEpoch: int32(p.LeaderEpoch), LeaderEpoch: int32(epoch)},
		}}},
	}
	request.UnknownTags.Set(cluster.EpochHistoryTag, nil)
	response, err := s.Peers.Ask(ctx, p.Leader, request)
	if err != nil {
		return cluster.NoOffset, err
	}
	for _, topic := range response.(*kmsg.OffsetForLeaderEpochResponse).Topics {
		for _, answer := range topic.Partitions {
			if err = kerr.ErrorForCode(answer.ErrorCode); err == nil {
				return s.compare(ctx, l, p, epoch, answer)
			}
		}
	}
	return cluster.NoOffset, err
}

// compare is shared for the leader's answer about the epoch of a log's last record.
//
// A replica learns epochs from batches. If the leader has copied a compacted log, its epochs end too early, or are
// missing. It then has no batch at all where the logs seem to differ. After a gap in the epochs that proves nothing:
// compaction may have removed other records there.
func (s *Sweeper) compare(ctx context.Context, l *commitlog.Log, p *metadata.Partition, last cluster.LeaderEpoch,
	answer kmsg.OffsetForLeaderEpochResponseTopicPartition) (cluster.Offset, error) {
	epoch, agreed := cluster.LeaderEpoch(answer.LeaderEpoch), cluster.Offset(answer.EndOffset)
	shared := agreed
	if epoch != last {
		_, own := l.EndOffsetForEpoch(epoch)
		shared, agreed = cluster.NoOffset, min(agreed, own)
	}
	if agreed < 0 || shared >= l.EndOffset() || p.LeaderEpoch.FollowsGap(last) {
		return shared, nil
	}
	next, err := s.nextBatch(ctx, l.TopicPartition(), p, agreed)
	if next > agreed {
		shared = next
	}
	return shared, err
}

// nextBatch returns where the leader's first batch from an offset on begins, or NoOffset if it has none.
func (s *Sweeper) nextBatch(ctx context.Context, tp cluster.TopicPartition, p *metadata.Partition, from cluster.Offset) (cluster.Offset, error) {
	response, err := s.Peers.Ask(ctx, p.Leader, &kmsg.FetchRequest{
		Version: 11, ReplicaID: int32(cluster.DebugReplica), MaxBytes: 1, SessionEpoch: -1,
		Topics: []kmsg.FetchRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{{
			Partition: tp.Partition, CurrentLeaderEpoch: int32(p.LeaderEpoch), FetchOffset: int64(from), LogStartOffset: -1, PartitionMaxBytes: 1,
		}}}},
	})
	if err != nil {
		return cluster.NoOffset, err
	}
	for _, topic := range response.(*kmsg.FetchResponse).Topics {
		for _, answer := range topic.Partitions {
			if len(answer.RecordBatches) >= record.HeaderSize {
				return record.Batch(answer.RecordBatches).BaseOffset(), nil
			}
			if refused := kerr.ErrorForCode(answer.ErrorCode); kerr.IsRetriable(refused) {
				err = refused
			}
		}
	}
	return cluster.NoOffset, err
}

// holdsAll reports whether a leader that shares a log's records below an offset has all that the log knows to be committed.
// A leader without any of them proves nothing: the high watermark of a broker that was killed may be old.
// After a gap in the leader epochs, the leader may lack committed records, so it must have all.
func holdsAll(start, committed, end, shared cluster.Offset, afterGap bool) bool {
	return shared >= end || !afterGap && shared >= committed && shared > start
}
