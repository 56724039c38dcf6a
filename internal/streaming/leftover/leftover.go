// Package leftover deletes the replicas that were moved off a broker while it was away, and so missed the controller's
// request. They would take room forever.
// If only a link was broken, such a replica may still lead, and has to resign first.
//
// The assignment alone proves nothing: after a restore of the ensemble or an unclean election, such a log can be the
// only copy. So the leader must confirm that it has the records, as it does for a follower (KIP-101).
package leftover

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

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
	epoch, err := l.OwnReader().ReadEpoch(end - 1)
	if err != nil || epoch == cluster.NoLeaderEpoch {
		return cluster.NoOffset, nil //nolint:nilerr // asking again does not help
	}
	leader := peers.Partition{Ask: peers.Shared(s.Peers, p.Leader), TP: l.TopicPartition(), Epoch: p.LeaderEpoch, Replica: s.Self}
	return compare(ctx, l, leader, epoch)
}

// compare is shared for a log whose last record has the epoch last.
//
// A replica learns epochs from batches. If the leader has copied a compacted log, its epochs end too early, or are
// missing. It then has no batch at all where the logs seem to differ. After a gap in the epochs that proves nothing:
// compaction may have removed other records there.
func compare(ctx context.Context, l *commitlog.Log, leader peers.Partition, last cluster.LeaderEpoch) (cluster.Offset, error) {
	epoch, agreed, err := leader.EndOfEpoch(ctx, last, true)
	if err != nil {
		return cluster.NoOffset, err
	}
	shared := agreed
	if epoch != last {
		if err := l.OwnReader().ConfirmEndOfEpoch(epoch); err != nil {
			return cluster.NoOffset, err
		}
		_, own := l.EndOffsetForEpoch(epoch)
		shared, agreed = cluster.NoOffset, min(agreed, own)
	}
	if agreed < 0 || shared >= l.EndOffset() || leader.Epoch.FollowsGap(last) {
		return shared, nil
	}
	batches, _, err := leader.Fetch(ctx, agreed, 1)
	if len(batches) >= record.HeaderSize && record.Batch(batches).BaseOffset() > agreed {
		shared = record.Batch(batches).BaseOffset()
	}
	if refused, ok := errors.AsType[*kerr.Error](err); ok && !refused.Retriable {
		err = nil // asking again does not help
	}
	return shared, err
}

// holdsAll reports whether a leader that shares a log's records below an offset has all that the log knows to be committed.
// A leader without any of them proves nothing: the high watermark of a broker that was killed may be old.
// After a gap in the leader epochs, the leader may lack committed records, so it must have all.
func holdsAll(start, committed, end, shared cluster.Offset, afterGap bool) bool {
	return shared >= end || !afterGap && shared >= committed && shared > start
}
