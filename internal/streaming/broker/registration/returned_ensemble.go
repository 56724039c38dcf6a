package registration

import (
	"context"
	"errors"
	"fmt"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// ErrOlderEnsemble ends a broker that finds another ensemble than the one it knows. At its next start,
// compareWithEnsemble repairs what has been forgotten, which cannot be done while other brokers work
// with the old facts.
var ErrOlderEnsemble = errors.New("ZooKeeper returned with older data, as after a restored backup; start all brokers again")

// recheck compares the ensemble with what this broker has seen of it. That is necessary when a session
// begins, and when no member could be reached for a while: nobody restores a backup while members run.
// It reports whether the broker can continue with this session.
func (k *Keeper) recheck(ctx context.Context, client Client) bool {
	for retry := registry.Retry(); client == k.Client() && ctx.Err() == nil; background.Sleep(ctx, k.runner, retry.Next()) {
		checking, cancel := k.runner.WithTimeout(ctx, 10*time.Second)
		err := k.CheckMemory(checking, client)
		cancel()
		switch {
		case err == nil:
			return true
		case errors.Is(err, zkclient.ErrSessionExpired): // the next session compares again
			return false
		case errors.Is(err, ErrOlderEnsemble):
			k.config.Abandon(err)
			return false
		}
		k.logger.Warn("cannot compare with the ensemble that returned; retrying", "error", err)
	}
	return false
}

// CheckMemory returns ErrOlderEnsemble if the ensemble belongs to another cluster, or has an older state of
// a partition than this broker. A topic that was deleted and created again begins with new states, and has
// another id. The broker may have partitions of both.
func (k *Keeper) CheckMemory(ctx context.Context, client Client) error {
	known, ids := map[cluster.TopicPartition]cluster.PartitionEpoch{}, map[cluster.TopicPartition]cluster.TopicID{}
	var partitions []cluster.TopicPartition
	for _, l := range k.logs.All() {
		if hosted, ok := k.followers.Load().Replicas.Describe(l.TopicPartition()); ok && !hosted.TopicID.IsZero() {
			known[hosted.TP], ids[hosted.TP] = hosted.PartitionEpoch, hosted.TopicID
			partitions = append(partitions, hosted.TP)
		}
	}
	if result := client.Do(ctx, zkclient.Sync(registry.PathClusterID)); result.Err != nil {
		return result.Err
	}
	if id, err := k.registry.KnownClusterID(ctx); err != nil {
		return err
	} else if id != k.clusterID {
		return fmt.Errorf("%w (the cluster id is %q, this broker's is %q)", ErrOlderEnsemble, id, k.clusterID)
	}
	states, err := k.registry.States(ctx, partitions)
	if err != nil {
		return err
	}
	for i := range states {
		tp := states[i].Partition
		if states[i].PartitionEpoch >= known[tp] {
			continue
		}
		topics, err := k.registry.TopicAssignments(ctx, []string{tp.Topic}, false)
		if err != nil {
			return err
		}
		if topics[tp.Topic].ID == ids[tp] {
			return fmt.Errorf("%w (the state of %v has version %d, and had %d)", ErrOlderEnsemble, tp, states[i].PartitionEpoch, known[tp])
		}
	}
	return nil
}
